//! Sequences with a name.
