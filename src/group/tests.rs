mod harness;
mod pauses;
mod revocations;
mod schedule;
