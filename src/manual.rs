//! The guides and examples. Begin with the [`guide`] to write a consumer, with [`migration`] to replace a JVM consumer,
//! or with the [`tour`] to learn how a consumer works.
//!
//! This module exists only in the documentation.

/// Makes a module of a page in `docs`. It contains the pictures, because rustdoc copies none.
macro_rules! page {
    ($name:ident, $file:literal $(, $picture:literal)*) => {
        #[doc = concat!(
            include_str!(concat!("../docs/", $file)),
            $(
                "\n<script type='image/svg+xml' id='", $picture, "'>",
                include_str!(concat!("../docs/", $picture)),
                "</script>\n",
            )*
            "\n<script data-file='", $file, "'>\n", include_str!("manual.js"), "</script>",
        )]
        pub mod $name {}
    };
}

/// Makes a module of a file in `docs/examples`.
macro_rules! example {
    ($name:ident) => {
        example!($name, ".rs", "rust");
    };
    ($name:ident, $extension:literal, $language:literal) => {
        #[doc = concat!("The file `", stringify!($name), $extension, "`.\n\n````", $language)]
        #[doc = include_str!(concat!("../docs/examples/", stringify!($name), $extension))]
        #[doc = "````"]
        pub mod $name {}
    };
}

page!(archive, "archive.md");
page!(benchmarks, "reference/benchmarks.md", "reference/speed.svg");
page!(compatibility, "reference/compatibility.md");
page!(configuration, "reference/configuration.md");
page!(copying, "copying.md");
page!(design, "design.md");
page!(drills, "drills.md");
page!(guarantees, "guarantees.md");
page!(guide, "guide.md");
page!(jobs, "jobs.md");
page!(kzc, "kzc.md", "top.svg");
page!(labs, "labs.md");
page!(leaving_zookeeper, "leaving_zookeeper.md");
page!(losses, "reference/losses.md");
page!(migration, "migration.md");
page!(production, "production.md");
page!(security, "reference/security.md");
page!(tour, "tour.md", "threads.svg", "demo.svg");
page!(troubleshooting, "troubleshooting.md");
page!(upgrading, "upgrading.md");

/// Programs to [copy](guide#examples), rules for alerts, and shell scripts.
pub mod examples {
    example!(alerts, ".yml", "yaml");
    example!(batch_job);
    example!(classic);
    example!(classic_group);
    example!(drill_consumer, ".py", "python");
    example!(env);
    example!(exactly_once);
    example!(export_orders, ".sh", "sh");
    example!(lost_log, ".sh", "sh");
    example!(metrics);
    example!(move_topic, ".sh", "sh");
    example!(probes);
    example!(rebalance_listener);
    example!(relay);
    example!(service);
    example!(thread_pool);
    example!(threads);
    example!(totals);
}
