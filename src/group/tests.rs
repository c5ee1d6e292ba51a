mod harness;
mod pauses;
mod revocations;
