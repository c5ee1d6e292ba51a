//! Runs the example `exactly_once` of 1.2.0. The other examples of that release still have their code.

// A later lint or deprecation must not force a change of released code.
#![allow(warnings, clippy::all)]

include!("examples/exactly_once.rs");
