//! The scenarios of `tests/scenarios` on embedded clusters.

/// Creates a module with a test for each scenario. A repeat is ignored by default.
macro_rules! on_embedded {
    ($is_repeat:tt, $module:ident, $version:ident, $($folder:ident::$file:ident::$scenario:ident,)*) => {
        mod $module {
            use crate::scenarios;
            $(
                #[test]
                #[cfg_attr($is_repeat, ignore = "for tests/run.sh --all-brokers")]
                fn $scenario() {
                    $folder::$file::$scenario(
                        kafka_zk_consumer::embedded::BrokerVersion::$version,
                    );
                }
            )*
        }
    };
}

macro_rules! as_0_8_2 {
    ($($scenario:tt)*) => {
        on_embedded! { false, as_0_8_2, V0_8_2, $($scenario)* }
    };
}

macro_rules! as_each {
    ($($scenario:tt)*) => {
        on_embedded! { false, as_0_8_2, V0_8_2, $($scenario)* }
        on_embedded! { true, as_0_9_0, V0_9_0, $($scenario)* }
        on_embedded! { true, as_0_10_2, V0_10_2, $($scenario)* }
        on_embedded! { false, as_2_3, V2_3, $($scenario)* }
    };
}

macro_rules! from_0_11 {
    ($($scenario:tt)*) => {
        on_embedded! { false, as_2_3, V2_3, $($scenario)* }
    };
}

mod about_brokers {
    crate::scenarios::for_every_version!(as_each);
}

mod slow {
    crate::scenarios::slow_for_every_version!(as_each);
}

mod about_leader_epochs {
    crate::scenarios::for_versions_from_0_11!(from_0_11);
}

mod about_messages {
    crate::scenarios::for_both_versions!(as_each);
}

mod about_groups {
    crate::scenarios::for_one_version!(as_0_8_2);
}
