mod harness;
mod revocations;
