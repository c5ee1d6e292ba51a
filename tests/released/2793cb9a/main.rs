//! Runs the example of 1.1.0 that the variable `EXAMPLE` names.
//!
//! Each needs its own process, because it reads the arguments, sets the logger and handles signals.

use std::process::{ExitCode, Termination};

macro_rules! examples {
    ($($(#[$condition:meta])? $name:ident),+) => {
        $(
            $(#[$condition])?
            // A later lint or deprecation must not force a change of released code.
            #[allow(warnings, clippy::all)]
            mod $name {
                include!(concat!("examples/", stringify!($name), ".rs"));

                pub(super) fn run() -> impl super::Termination {
                    main()
                }
            }
        )+

        fn main() -> ExitCode {
            match std::env::var("EXAMPLE").as_deref() {
                $($(#[$condition])? Ok(stringify!($name)) => $name::run().report(),)+
                _ => {
                    eprintln!("set EXAMPLE to one of {}", stringify!($($name),+));
                    ExitCode::FAILURE
                }
            }
        }
    };
}

examples!(
    batch_job,
    exactly_once,
    metrics,
    rebalance_listener,
    relay,
    #[cfg(feature = "async")]
    service,
    thread_pool,
    threads
);
