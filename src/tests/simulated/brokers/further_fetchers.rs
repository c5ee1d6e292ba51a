//! Backlogs on connections with a limited window.

mod reading;

use std::num::NonZeroU32;

use crate::support::Random;
use crate::tests::kit::*;
use crate::tests::search::seeds;
use crate::tests::simulator::simulate_seed;
use reading::{Reading, distant, further_fetchers, small, write};

#[test]
fn a_backlog_is_read_three_times_as_fast() {
    for version in [BrokerVersion::V0_8_2, BrokerVersion::V4_4] {
        simulate(move || {
            let cluster = distant(modern().version(version), 8, 150);
            let mut fixed =
                Reading::start(small(&cluster).group_id("fixed").num_consumer_fetchers(1));
            let of_one = fixed.up_to(1200);
            assert_eq!(fixed.counts, [0]);
            let mut reading = Reading::start(small(&cluster));
            let took = reading.up_to(1200);
            assert!(took * 3 < of_one, "{took:?}, {of_one:?}");
            reading.wait(seconds(5));
            assert_eq!(reading.counts, [0, 3, 0]);
            (0..8).for_each(|it| reading.rewind(it));
            assert!(reading.up_to(1200) * 5 < of_one * 2);
            assert_no_warning(&reading.connector);
        });
    }
}

#[test]
fn large_fetches_do_not_delay_the_further_fetchers() {
    simulate(|| {
        let cluster = distant(modern(), 16, 0);
        network(|it| it.window = Some(160_000));
        (0..16).for_each(|it| _ = cluster.produce(TOPIC, it, [vec![0; 900_000]]).unwrap());
        let mut reading = Reading::start(config(&cluster));
        reading.up_to(4);
        assert_eq!(reading.counts, [0, 3]);
    });
}

#[test]
fn one_fetcher_stays_unless_its_connection_is_the_limit() {
    for case in ["near", "short", "one partition", "slow handler", "quota"] {
        simulate(move || {
            let is_short = matches!(case, "short" | "one partition");
            let cluster = distant(modern(), 4, if is_short { 12 } else { 100 });
            match case {
                "near" => network(|it| (it.round_trip, it.window) = (millis(1) / 2, Some(200))),
                "one partition" => {
                    write(&cluster, 0, 300);
                }
                "quota" => cluster.set_quota(0, NonZeroU32::new(50_000)).unwrap(),
                _ => {}
            }
            let size = if case == "one partition" {
                80_000
            } else {
                20_500
            };
            let mut reading = Reading::start(small(&cluster).fetch_message_max_bytes(size));
            reading.during(
                seconds(6),
                millis(if case == "slow handler" { 25 } else { 0 }),
            );
            assert_eq!(reading.counts, [0], "{case}");
        });
    }
}

#[test]
fn a_slow_handler_or_a_quota_ends_the_further_fetchers() {
    for (work, quota) in [(100, 0), (0, 50_000)] {
        simulate(move || {
            let cluster = distant(modern(), 4, 200);
            let mut reading = Reading::start(small(&cluster));
            reading.up_to(100);
            cluster.set_quota(0, NonZeroU32::new(quota)).unwrap();
            reading.during(seconds(30), millis(work));
            assert_eq!(reading.counts, [0, 3, 0]);
        });
    }
}

#[test]
fn a_load_for_two_connections_causes_no_oscillation() {
    // First the handler has that speed, then the producer.
    simulate(|| {
        let cluster = distant(modern(), 4, 200);
        let mut reading = Reading::start(small(&cluster));
        reading.during(seconds(8), millis(10));
        for _ in 0..40 {
            (0..4).for_each(|it| write(&cluster, it, 6));
            reading.wait(millis(200));
        }
        assert_eq!(reading.counts, [0, 3]);
    });
}

#[test]
fn a_member_has_at_most_16_further_fetchers() {
    simulate(|| {
        let cluster = distant(modern().brokers(6), 24, 40);
        let mut reading = Reading::start(small(&cluster));
        reading.up_to(960);
        assert_eq!(reading.counts.iter().max(), Some(&16));
    });
}

#[test]
fn a_refused_connection_is_neither_reported_nor_retried() {
    for kind in 0..=PROTOCOLS.len() {
        simulate(move || {
            let cluster = distant(of_kind(kind), 4, 100);
            network(|it| it.limit = Some(3));
            let mut reading = Reading::start(small(&cluster).auto_commit_interval(millis(300)));
            reading.up_to(150);
            let before = connections();
            assert!(reading.up_to(400) < seconds(6));
            assert_eq!((connections(), &reading.counts[..]), (before, &[0][..]));
            assert_no_warning(&reading.connector);
        });
    }
}

#[test]
fn further_connections_yield_to_a_necessary_one() {
    for kind in 0..=PROTOCOLS.len() {
        simulate(move || {
            let cluster = distant(of_kind(kind), 4, 150);
            let mut reading = Reading::start(small(&cluster).set("connections.max.idle.ms", "500"));
            reading.up_to(200);
            network(|it| it.limit = Some(3));
            // The connection of the pool expires.
            reading.wait(millis(600));
            let (ranges, took) = timed(|| reading.connector.log_ranges([orders(0)]));
            assert!(ranges.is_ok() && took < seconds(1), "{ranges:?}, {took:?}");
            reading.up_to(600);
            assert_eq!(reading.counts, [0, 3, 0]);
            assert_no_warning(&reading.connector);
        });
    }
}

#[test]
fn further_connections_yield_at_a_silent_limit() {
    simulate(|| {
        let cluster = distant(modern(), 4, 600);
        let mut reading = Reading::start(small(&cluster).set("connections.max.idle.ms", "500"));
        reading.up_to(200);
        network(|it| (it.limit, it.is_limit_silent) = (Some(3), true));
        reading.wait(millis(600));
        let (committed, took) = timed(|| reading.connector.commit_offsets());
        assert!(
            committed.is_ok() && took < seconds(5),
            "{committed:?}, {took:?}"
        );
    });
}

#[test]
fn a_lost_further_connection_is_not_reported() {
    for (silence, total) in [Some(Duration::ZERO), None]
        .into_iter()
        .flat_map(|it| [(it, 21), (it, 100)])
    {
        simulate(move || {
            let cluster = distant(modern(), 4, 100);
            let mut reading = Reading::start(small(&cluster));
            reading.up_to(total);
            network(|it| it.cut_latest(silence));
            assert!(reading.up_to(400) < seconds(9));
            assert_eq!(reading.counts, [0, 3, 0]);
            assert_no_warning(&reading.connector);
        });
    }
}

#[test]
fn random_seeks_rebalances_and_elections_keep_the_order() {
    const STEPS: usize = 8;
    for seed in seeds(6) {
        println!("seed {seed}");
        simulate_seed(seed, move || {
            let mut random = Random::new(seed);
            let builder = of_kind(random.below(PROTOCOLS.len() + 1)).brokers(2);
            let cluster = distant(builder, 10, 80);
            let room = *random.choice(&[300_000, 1 << 26]).unwrap();
            let mut reading = Reading::start(
                small(&cluster)
                    .queued_max_bytes(room)
                    .metadata_max_age(seconds(1)),
            );
            let mut partitions = 10;
            for _ in 0..STEPS {
                reading.wait(random.millis(0, 2500));
                let [partition, broker] =
                    [10, 2].map(|it| i32::try_from(random.below(it)).unwrap());
                match random.below(9) {
                    0..3 => (0..=partition).for_each(|it| reading.rewind(it)),
                    3..6 => cluster.move_leader(TOPIC, partition, broker).unwrap(),
                    6 => network(|it| it.cut_latest(Some(Duration::ZERO))),
                    _ => {
                        // A new partition causes a rebalance.
                        partitions += 1;
                        cluster.add_partitions(TOPIC, partitions).unwrap();
                    }
                }
            }
            reading.up_to(800);
            reading.wait(seconds(6));
            let counts = &reading.counts;
            let starts = counts.windows(2).filter(|it| it[0] < it[1]).count();
            assert!(
                (1..=STEPS).contains(&starts) && counts.iter().all(|it| *it <= 6),
                "{counts:?}"
            );
            assert_eq!(further_fetchers(), 0);
        });
    }
}

/// Configures a broker for each of the protocols, and then one without a handshake.
fn of_kind(kind: usize) -> ClusterBuilder {
    let old = || modern().version(BrokerVersion::V0_8_2);
    PROTOCOLS.get(kind).copied().map_or_else(old, over)
}
