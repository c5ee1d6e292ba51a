//! Runs the example of a release that the variable `EXAMPLE` names, such as `v1_3_0/threads`.
//!
//! Each needs its own process, because it reads the arguments, sets the logger and handles signals.

use std::process::{ExitCode, Termination};

macro_rules! examples {
    ($($release:ident: $($(#[$condition:meta])? $name:ident),+;)+) => {
        // A later lint or deprecation must not force a change of released code.
        $(#[allow(warnings, clippy::all)]
        mod $release {$(
            $(#[$condition])?
            pub(super) mod $name {
                include!(concat!(stringify!($release), "/examples/", stringify!($name), ".rs"));

                pub(crate) fn run() -> impl crate::Termination {
                    main()
                }
            }
        )+})+

        fn main() -> ExitCode {
            let example = std::env::var("EXAMPLE").unwrap_or_default();
            match example.split_once('/') {
                $($(
                    $(#[$condition])?
                    Some((stringify!($release), stringify!($name))) => $release::$name::run().report(),
                )+)+
                _ => {
                    eprintln!("set EXAMPLE to a release and its example, such as v1_3_0/threads");
                    ExitCode::FAILURE
                }
            }
        }
    };
}

examples! {
    v1_1_0:
        batch_job, exactly_once, metrics, rebalance_listener, relay,
        #[cfg(feature = "async")] service, thread_pool, threads;
    v1_2_0: exactly_once;
    v1_3_0: thread_pool, threads;
    v1_7_0:
        batch_job, metrics, rebalance_listener, relay,
        #[cfg(feature = "async")] service, thread_pool, threads;
}
