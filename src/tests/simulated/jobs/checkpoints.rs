//! Scans that continue a checkpoint: what they deliver, when they have the next one, and what they refuse.

use std::assert_matches;

use crate::config::OnBadMessage;
use crate::configuration::IsolationLevel;
use crate::embedded::AccessRight;
use crate::protocol::{Codec, MessageSetBuilder, OffsetForLeaderEpochResponse, RequiredAcks};
use crate::tests::kit::old_logs::{PRESENT, system_time, timed_message};
use crate::tests::kit::*;
use crate::tests::logged_warnings::warnings_of;
use crate::tests::simulator::{StartPhase, before_requests, edit_responses};
use crate::{Checkpoint, Error, StreamError, TopicFilter, TopicScan};
use BrokerVersion::{V0_8_2, V0_10_2, V2_3, V4_4};

const NOTHING: [&str; 0] = [];

#[test]
fn each_scan_delivers_only_the_new_messages_on_any_broker() {
    for &version in BrokerVersion::VARIANTS {
        println!("{version}");
        simulate(move || {
            let cluster = start(modern().version(version), 1);
            let mut chain = Chain::on(&cluster);
            chain.config.remove("group.id");
            assert_eq!(chain.run(scan()), ["0", "1"]);
            assert_eq!(chain.run(scan()), NOTHING);
            cluster.add_partitions(TOPIC, 2).unwrap();
            cluster.produce(TOPIC, 0, ["2"]).unwrap();
            cluster.produce(TOPIC, 1, ["a"]).unwrap();
            assert_eq!(chain.run(scan()), ["2", "a"]);
            let writes = [Api::FindCoordinator, Api::OffsetCommit, Api::JoinGroup];
            assert!(
                cluster
                    .take_requests()
                    .iter()
                    .all(|it| !writes.contains(&it.0))
            );
        });
    }
}

#[test]
fn a_checkpoint_has_empty_partitions_and_keeps_its_epochs() {
    simulate(|| {
        let cluster = start(modern(), 2);
        cluster.add_partitions(TOPIC, 3).unwrap();
        cluster.set_log_start(TOPIC, 1, 2).unwrap();
        let mut chain = Chain::on(&cluster);
        for _ in 0..2 {
            assert_eq!(warnings_of(|| drop(chain.run(scan()))), "");
            let text = chain.checkpoint.to_string();
            assert!(text.contains(" 0:2@0/1/"), "{text}");
            assert!(text.contains(" 1:2 2:0; crc="), "{text}");
        }
    });
}

#[test]
fn since_applies_only_to_the_default_checkpoint() {
    simulate(|| {
        let cluster = with_times(&[10, 20, 30]);
        let mut chain = Chain::on(&cluster);
        assert_eq!(chain.run(scan().since(at(20)).until(at(30))), ["20"]);
        // An ignored `since` is not compared with `until` either.
        assert_eq!(chain.run(scan().since(at(90)).until(at(80))), ["30"]);
        chain.checkpoint.forget(TOPIC);
        assert_eq!(chain.run(scan().since(at(90))), ["10", "20", "30"]);
    });
}

#[test]
fn until_is_searched_from_the_checkpoint_on() {
    simulate(|| {
        // The first message would end each window up to 90.
        let cluster = with_times(&[90, 10]);
        let mut chain = Chain::on(&cluster);
        assert_eq!(chain.run(scan()), ["10", "90"]);
        write_times(&cluster, &[20, 30, 25]);
        assert_eq!(chain.run(scan().until(at(30))), ["20"]);
        let before = chain.checkpoint.clone();
        assert_eq!(chain.run(scan().until(at(5))), NOTHING);
        assert_eq!(chain.checkpoint, before);
        assert_eq!(chain.run(scan().until(at(40))), ["25", "30"]);
    });
}

#[test]
fn a_scan_ends_at_an_open_transaction_and_the_next_continues() {
    simulate(|| {
        let cluster = start(modern(), 1);
        let id = cluster.begin_transaction().unwrap();
        let message = timed_message("open", crate::sync::unix_millis());
        cluster
            .produce_in_transaction(id, TOPIC, 0, [message])
            .unwrap();
        cluster.produce(TOPIC, 0, ["later"]).unwrap();
        let mut chain = Chain::on(&cluster);
        let (values, took) = timed(|| chain.run(scan()));
        assert_eq!(values, ["0", "1"]);
        assert!(took < seconds(2), "{took:?}");
        cluster.commit_transaction(id).unwrap();
        assert_eq!(chain.run(scan()), ["later", "open"]);
    });
}

#[test]
fn a_transaction_that_hangs_fails_the_scan() {
    simulate(|| {
        let cluster = start(modern(), 1);
        let id = cluster.begin_transaction().unwrap();
        let message = timed_message("open", PRESENT);
        cluster
            .produce_in_transaction(id, TOPIC, 0, [message])
            .unwrap();
        let mut chain = Chain::on(&cluster);
        // The first scan has advanced, so only the second one has evidence.
        assert_eq!(chain.run(scan()), ["0", "1"]);
        let error = chain.try_run(scan()).unwrap_err().chain();
        assert!(error.contains("transaction"), "{error}");
        cluster.abort_transaction(id).unwrap();
        assert_eq!(chain.run(scan()), NOTHING);
    });
}

#[test]
fn a_partition_that_is_listed_late_fails_only_a_first_scan() {
    simulate(|| {
        let cluster = start(modern(), 1);
        let mut chain = Chain::on(&cluster);
        let grow_during_scan = |chain: &Chain, total| {
            let mut stream = chain.open(scan()).unwrap();
            cluster.add_partitions(TOPIC, total).unwrap();
            cluster.produce(TOPIC, total - 1, ["late"]).unwrap();
            stream.by_ref().for_each(drop);
            stream.checkpoint()
        };
        assert_refused(grow_during_scan(&chain, 2), "orders/1");
        assert_eq!(chain.run(scan()), ["0", "1", "late"]);
        chain.checkpoint = grow_during_scan(&chain, 3).unwrap();
        assert_eq!(chain.run(scan()), ["late"]);
    });
}

#[test]
fn an_offset_within_an_open_transaction_does_not_go_back() {
    simulate(|| {
        let cluster = start(modern(), 1);
        let id = cluster.begin_transaction().unwrap();
        let message = timed_message("open", crate::sync::unix_millis());
        cluster
            .produce_in_transaction(id, TOPIC, 0, [message])
            .unwrap();
        let mut chain = Chain::on(&cluster);
        chain.config = chain
            .config
            .isolation_level(IsolationLevel::ReadUncommitted);
        assert_eq!(chain.run(scan()), ["0", "1", "open"]);
        chain.config = chain.config.isolation_level(IsolationLevel::ReadCommitted);
        assert_eq!(chain.run(scan()), NOTHING);
        cluster.commit_transaction(id).unwrap();
        assert_eq!(chain.run(scan()), NOTHING);
    });
}

#[test]
fn a_filter_starts_new_topics_and_keeps_the_lost_ones() {
    simulate(|| {
        let cluster = start(modern(), 1);
        let filter = |text| TopicScan::new(TopicFilter::whitelist(text).unwrap());
        let mut chain = Chain::on(&cluster);
        assert_eq!(chain.run(filter("o.*")), ["0", "1"]);
        cluster.create_topic("offers", 1, 1).unwrap();
        cluster.produce("offers", 0, ["expired", "a"]).unwrap();
        cluster.set_log_start("offers", 0, 1).unwrap();
        cluster.produce(TOPIC, 0, ["2"]).unwrap();
        assert_eq!(chain.run(filter("of.*")), ["a"]);
        assert_eq!(chain.run(filter("o.*")), ["2"]);
    });
}

#[test]
fn a_filter_fails_for_a_hidden_topic_of_its_checkpoint() {
    simulate(|| {
        let cluster = start(modern(), 1);
        for topic in ["offers", "old"] {
            cluster.create_topic(topic, 1, 1).unwrap();
            cluster.produce(topic, 0, [topic]).unwrap();
        }
        let filter = |text| TopicScan::new(TopicFilter::whitelist(text).unwrap());
        let mut chain = Chain::on(&cluster);
        assert_eq!(chain.run(filter("o.*")), ["0", "1", "offers", "old"]);
        cluster.delete_topic("old").unwrap();
        cluster.produce("offers", 0, ["new"]).unwrap();
        cluster.set_denied(AccessRight::DescribeTopic, "offers", true);
        for fails in [true, false] {
            assert_refused(
                chain.open(filter("o.*").fail_on_data_loss(fails)),
                "call forget(\"offers\")",
            );
        }
        // These scans do not select the topic.
        assert_eq!(chain.run(filter("or.*")), NOTHING);
        assert_eq!(chain.run(scan()), NOTHING);

        cluster.set_denied(AccessRight::DescribeTopic, "offers", false);
        assert_eq!(
            warnings_of(|| assert_eq!(chain.run(filter("o.*")), ["new"])),
            ""
        );
        assert!(chain.checkpoint.to_string().contains("; old "));
        cluster.set_denied(AccessRight::DescribeTopic, "offers", true);
        chain.checkpoint.forget("offers");
        assert_eq!(chain.run(filter("o.*")), NOTHING);
    });
}

#[test]
fn no_checkpoint_exists_before_the_end_or_without_after() {
    simulate(|| {
        let cluster = start(modern(), 1);
        let mut stream = Chain::on(&cluster).open(scan()).unwrap();
        // After two calls, the loop has the last message, but may have left before it was done with that.
        for _ in 0..3 {
            assert_refused(stream.checkpoint(), "has not ended");
            stream.next();
        }
        stream.checkpoint().unwrap();

        let mut plain = scan().open(config(&cluster)).unwrap();
        assert_eq!(plain.by_ref().count(), 2);
        assert_refused(plain.checkpoint(), "TopicScan::after");
    });
}

#[test]
fn messages_that_the_program_keeps_do_not_hold_it_back() {
    simulate(|| {
        let cluster = start(modern(), 2);
        let mut chain = Chain::on(&cluster);
        let mut stream = chain.open(scan()).unwrap();
        let kept = Vec::from_iter(stream.by_ref().map(Result::unwrap));
        chain.checkpoint = stream.checkpoint().unwrap();
        assert_eq!(kept.len(), 4);
        assert_eq!(chain.run(scan()), NOTHING);
    });
}

#[test]
fn a_swallowed_error_leaves_no_checkpoint() {
    simulate(|| {
        let cluster = start(modern(), 2);
        let chain = Chain::on(&cluster);
        cluster.set_denied(AccessRight::ReadTopic, TOPIC, true);
        let mut stream = chain.open(scan()).unwrap();
        assert_eq!(stream.by_ref().flatten().count(), 0);
        assert_refused(stream.checkpoint(), "has returned an error");
    });
}

#[test]
fn a_bad_message_leaves_a_checkpoint_only_if_it_is_skipped() {
    simulate(|| {
        let cluster = start(modern(), 1);
        cluster.produce(TOPIC, 0, ["2"]).unwrap();
        cluster.corrupt(TOPIC, 0, 0).unwrap();
        let mut chain = Chain::on(&cluster);
        let mut stream = chain.open(scan()).unwrap();
        assert_eq!(stream.by_ref().flatten().count(), 0);
        assert_refused(stream.checkpoint(), "corrupt message");

        chain.config = chain.config.on_bad_message(OnBadMessage::Skip);
        let mut stream = chain.open(scan()).unwrap();
        assert_matches!(stream.next(), Some(Err(StreamError::Corrupt { .. })));
        assert_eq!(stream.by_ref().flatten().count(), 1);
        chain.checkpoint = stream.checkpoint().unwrap();
        assert_eq!(chain.run(scan()), NOTHING);
    });
}

#[test]
fn a_failed_batch_comes_again_before_the_checkpoint() {
    simulate(|| {
        let cluster = start(modern(), 1);
        let mut chain = Chain::on(&cluster);
        let mut stream = chain.open(scan()).unwrap();
        let failed = stream.process_batch(seconds(1), |_| Err(Error::Closed));
        assert!(failed.is_err());
        assert_refused(stream.checkpoint(), "has not ended");
        let mut process = || {
            stream
                .process_batch(seconds(1), |_| Ok::<(), Error>(()))
                .unwrap()
        };
        assert_eq!(std::iter::from_fn(&mut process).sum::<usize>(), 2);
        chain.checkpoint = stream.checkpoint().unwrap();
        assert_eq!(chain.run(scan()), NOTHING);
    });
}

#[test]
fn expired_offsets_are_refused_unless_the_loss_is_allowed() {
    for (label, partition, lost) in [
        ("a known partition", 0, "2..3"),
        ("an added one", 1, "0..1"),
    ] {
        println!("{label}");
        simulate(move || {
            let cluster = start(modern(), 1);
            let mut chain = Chain::on(&cluster);
            chain.run(scan());
            cluster.add_partitions(TOPIC, 2).unwrap();
            let first = cluster.produce(TOPIC, partition, ["lost"]).unwrap();
            cluster.produce(TOPIC, partition, ["kept"]).unwrap();
            cluster.set_log_start(TOPIC, partition, first + 1).unwrap();
            let cause = format!("orders/{partition}: the offsets {lost} have expired unread");
            assert_refused(chain.open(scan()), &cause);
            let log =
                warnings_of(|| assert_eq!(chain.run(scan().fail_on_data_loss(false)), ["kept"]));
            assert_eq!(log.matches("is outside the log").count(), 1, "{log}");
            assert_eq!(chain.run(scan()), NOTHING);
        });
    }
}

#[test]
fn a_refusal_counts_the_expired_offsets_of_all_partitions() {
    simulate(|| {
        let cluster = start(modern(), 7);
        let mut chain = Chain::on(&cluster);
        chain.run(scan());
        for (partition, count) in (0..).zip([1, 100, 0, 100, 100, 50, 50]) {
            for _ in 0..count {
                cluster.produce(TOPIC, partition, ["lost"]).unwrap();
            }
            let kept = cluster.produce(TOPIC, partition, ["kept"]).unwrap();
            cluster.set_log_start(TOPIC, partition, kept).unwrap();
        }
        for part in [
            "6 partitions, in which 401 offsets have expired",
            "orders/0: the offsets 2..3 have expired unread, orders/1: the offsets 2..102",
            "and 1 more; to continue without their messages",
        ] {
            assert_refused(chain.open(scan()), part);
        }
        assert_eq!(chain.run(scan().fail_on_data_loss(false)), ["kept"; 7]);
    });
}

// The fix for the short log also accepts the other two changes.
#[test]
fn a_refusal_names_each_kind_of_misfit() {
    for version in [V0_8_2, V4_4] {
        println!("{version}");
        simulate(move || {
            let cluster = start(modern().version(version), 3);
            for partition in [0, 1] {
                cluster.produce(TOPIC, partition, ["lost"]).unwrap();
            }
            let mut chain = Chain::on(&cluster);
            chain.run(scan());
            for partition in [0, 1] {
                cluster.truncate(TOPIC, partition, 2).unwrap();
            }
            for value in ["skipped", "new"] {
                cluster.produce(TOPIC, 1, [value]).unwrap();
                cluster.produce(TOPIC, 2, [value]).unwrap();
            }
            cluster.set_log_start(TOPIC, 2, 3).unwrap();
            for part in [
                "it does not fit 3 partitions",
                "orders/0: its offset 3 is past the end",
                "orders/1: the log has other messages",
                "orders/2: the offsets 2..3 have expired",
            ] {
                assert_refused(chain.open(scan()), part);
            }
        });
    }
}

#[test]
fn retention_during_a_scan_is_passed_only_if_that_is_allowed() {
    // The log can even begin after the end of the scan, which is 30.
    for (version, log_start) in [(V0_8_2, 20), (V4_4, 20), (V4_4, 35)] {
        for fails in [true, false] {
            println!("{version}, from {log_start}, fail_on_data_loss({fails})");
            simulate(move || {
                let cluster = SimulatedCluster::start(modern().version(version).topic(TOPIC, 1, 1));
                write_numbers(&cluster, 0..30);
                let mut chain = Chain::on(&cluster);
                chain.config = chain
                    .config
                    .fetch_message_max_bytes(100)
                    .set("queued.max.message.chunks", "1");
                let mut stream = chain.open(scan().fail_on_data_loss(fails)).unwrap();
                stream.next().unwrap().unwrap();
                write_numbers(&cluster, 30..40);
                cluster.set_log_start(TOPIC, 0, log_start).unwrap();
                let mut read = Ok(Vec::new());
                let log = warnings_of(|| {
                    read = stream.by_ref().map(|it| it.map(|it| it.offset())).collect()
                });
                if fails {
                    let error = read.unwrap_err().to_string();
                    assert!(error.contains("fail_on_data_loss(false)"), "{error}");
                    return assert_refused(stream.checkpoint(), "has returned an error");
                }
                let after_gap = read.unwrap().into_iter().filter(|it| *it >= 20);
                assert!(after_gap.eq(log_start..30));
                assert_eq!(log.matches("offsets during the job").count(), 1, "{log}");
                chain.checkpoint = stream.checkpoint().unwrap();
                let next = chain.run(scan().fail_on_data_loss(log_start < 30));
                assert_eq!(
                    next,
                    Vec::from_iter((log_start.max(30)..40).map(|it| it.to_string()))
                );
            });
        }
    }
}

#[test]
fn a_recreated_topic_is_refused_until_it_is_forgotten() {
    for version in [V0_8_2, V2_3, V4_4] {
        println!("{version}");
        simulate(move || {
            let cluster = start(modern().version(version), 2);
            let mut chain = Chain::on(&cluster);
            chain.run(scan());
            recreate(&cluster);
            let cause =
                "orders/0: the topic was deleted and created again; call forget(\"orders\")";
            assert_refused(chain.open(scan().fail_on_data_loss(false)), cause);
            chain.checkpoint.forget(TOPIC);
            assert_eq!(chain.run(scan()), ["a", "b", "c"]);
            assert_eq!(chain.run(scan()), NOTHING);
        });
    }
}

#[test]
fn a_topic_that_is_replaced_during_open_gives_no_checkpoint() {
    for version in [V2_3, V4_4] {
        for request in 0..16 {
            println!("{version}, before request {request}");
            simulate(move || {
                let cluster = std::sync::Arc::new(start(modern().version(version), 1));
                let mut chain = Chain::on(&cluster);
                chain.run(scan());
                cluster.produce(TOPIC, 0, ["2"]).unwrap();
                let (servers, count) = (cluster.clone(), std::sync::atomic::AtomicUsize::new(0));
                let _tap = before_requests(move |_, _| {
                    if count.fetch_add(1, std::sync::atomic::Ordering::Relaxed) == request {
                        recreate(&servers);
                    }
                    None
                });
                if let Ok(values) = chain.try_run(scan()) {
                    assert_eq!(values, ["2"]);
                }
            });
        }
    }
}

#[test]
fn another_cluster_is_refused_until_it_is_accepted() {
    simulate(|| {
        let [first, copy] = [0; 2].map(|_| start(modern(), 1));
        let mut chain = Chain::on(&first);
        chain.run(scan());
        copy.produce(TOPIC, 0, ["2"]).unwrap();
        chain.config = config(&copy);
        assert_refused(chain.open(scan()), "orders/0: it belongs to cluster");
        chain.checkpoint.accept(TOPIC);
        assert_eq!(chain.run(scan()), ["2"]);
        // The checkpoint has the identity of the copy.
        chain.config = config(&first);
        assert_refused(chain.open(scan()), "it belongs to cluster");
    });
}

#[test]
fn a_change_to_bootstrap_servers_is_no_other_cluster() {
    for version in [V0_8_2, V2_3, V4_4] {
        println!("{version}");
        simulate(move || {
            let cluster = start(modern().version(version), 1);
            let empty = ConsumerConfigBuilder::default;
            let with_zookeeper = empty().zookeeper_connect(cluster.connect_string());
            let without = empty().bootstrap_servers(cluster.bootstrap()[0].to_string());
            let mut chain = Chain::on(&cluster);
            chain.config = with_zookeeper.clone();
            chain.run(scan());
            for config in [without, with_zookeeper] {
                cluster.produce(TOPIC, 0, ["new"]).unwrap();
                chain.config = config;
                assert_eq!(chain.run(scan()), ["new"]);
            }
        });
    }
}

#[test]
fn a_log_that_has_lost_its_end_needs_both_fixes() {
    for version in [V0_8_2, V4_4] {
        println!("{version}");
        simulate(move || {
            let cluster = start(modern().version(version), 1);
            cluster.produce(TOPIC, 0, ["lost"]).unwrap();
            let mut chain = Chain::on(&cluster);
            chain.run(scan());
            cluster.truncate(TOPIC, 0, 2).unwrap();
            let cause = "orders/0: its offset 3 is past the end of the log, 2";
            assert_refused(chain.open(scan().fail_on_data_loss(false)), cause);
            chain.checkpoint.accept(TOPIC);
            assert_refused(chain.open(scan()), cause);
            assert_eq!(chain.run(scan().fail_on_data_loss(false)), NOTHING);
            cluster.produce(TOPIC, 0, ["new"]).unwrap();
            assert_eq!(chain.run(scan()), ["new"]);
        });
    }
}

#[test]
fn a_log_that_has_grown_back_is_refused_until_accepted() {
    for (version, from) in [
        (V0_8_2, "than"),
        (V0_10_2, "than"),
        (V2_3, "from offset 2 on"),
        (V4_4, "from offset 2 on"),
    ] {
        println!("{version}");
        simulate(move || {
            let cluster = start(modern().version(version), 1);
            cluster.produce(TOPIC, 0, ["lost"]).unwrap();
            let mut chain = Chain::on(&cluster);
            chain.run(scan());
            // A scan without a new message keeps the evidence.
            chain.run(scan());
            cluster.truncate(TOPIC, 0, 2).unwrap();
            for value in ["skipped", "new"] {
                cluster.produce(TOPIC, 0, [value]).unwrap();
            }
            let cause = format!("orders/0: the log has other messages {from}");
            assert_refused(chain.open(scan().fail_on_data_loss(false)), &cause);
            chain.checkpoint.accept(TOPIC);
            assert_eq!(chain.run(scan()), ["new"]);
        });
    }
}

#[test]
fn a_new_topic_without_identity_is_refused_by_its_message() {
    let write_compressed = |cluster: &EmbeddedCluster| {
        let mut set = MessageSetBuilder::compressed(Codec::Gzip);
        set.message(0, None, Some(b"0")).unwrap();
        set.message(1, None, Some(b"1")).unwrap();
        cluster
            .produce_set(&orders(0), &set.build().unwrap(), RequiredAcks::Leader)
            .unwrap();
    };
    let write_before_markers = |cluster: &EmbeddedCluster| {
        let [committed, aborted] = [0; 2].map(|_| cluster.begin_transaction().unwrap());
        for (id, text) in [(committed, "0"), (committed, "1"), (aborted, "aborted")] {
            let message = timed_message(text, PRESENT);
            cluster
                .produce_in_transaction(id, TOPIC, 0, [message])
                .unwrap();
        }
        cluster.commit_transaction(committed).unwrap();
        cluster.abort_transaction(aborted).unwrap();
    };
    let rows: [(_, _, fn(&EmbeddedCluster)); 3] = [
        ("a wrapper", V0_8_2, write_compressed),
        ("a compressed batch", V2_3, write_compressed),
        ("before markers", V2_3, write_before_markers),
    ];
    for (label, version, write) in rows {
        println!("{label}");
        simulate(move || {
            let cluster = SimulatedCluster::start(modern().version(version).topic(TOPIC, 1, 1));
            write(&cluster);
            let mut chain = Chain::without_zookeeper(&cluster);
            assert_eq!(chain.run(scan()), ["0", "1"]);
            assert_eq!(chain.run(scan()), NOTHING);
            assert!(
                chain.checkpoint.to_string().contains("/1/"),
                "{}",
                chain.checkpoint
            );
            recreate(&cluster);
            cluster.produce(TOPIC, 0, ["d", "e"]).unwrap();
            assert_refused(
                chain.open(scan()),
                "orders/0: the log has other messages than",
            );
            chain.checkpoint.forget(TOPIC);
            assert_eq!(chain.run(scan()), ["a", "b", "c", "d", "e"]);
        });
    }
}

#[test]
fn a_last_message_that_is_gone_or_unreadable_proves_nothing() {
    let rows: [(_, fn(&EmbeddedCluster) -> _); 3] = [
        ("expired", |it| it.set_log_start(TOPIC, 0, 3)),
        ("compacted", |it| it.compact(TOPIC, 0, 2..3)),
        ("damaged", |it| it.corrupt(TOPIC, 0, 2)),
    ];
    for (label, change) in rows {
        for version in [V0_8_2, V2_3] {
            println!("{label}, {version}");
            simulate(move || {
                let cluster = start(modern().version(version), 1);
                cluster.produce(TOPIC, 0, ["last"]).unwrap();
                let mut chain = Chain::without_zookeeper(&cluster);
                chain.run(scan());
                cluster.produce(TOPIC, 0, ["new"]).unwrap();
                change(&cluster).unwrap();
                assert_eq!(chain.run(scan()), ["new"]);
            });
        }
    }
}

#[test]
fn the_last_message_is_fetched_only_without_other_evidence() {
    for (version, has_zookeeper, fetches) in [
        (V0_8_2, true, 1),
        (V2_3, false, 1),
        (V2_3, true, 0),
        (V4_4, false, 0),
    ] {
        println!("{version}, ZooKeeper: {has_zookeeper}");
        simulate(move || {
            let cluster = start(modern().version(version), 3);
            let mut chain = Chain::without_zookeeper(&cluster);
            if has_zookeeper {
                chain.config =
                    ConsumerConfigBuilder::default().zookeeper_connect(cluster.connect_string());
            }
            chain.run(scan());
            cluster.take_requests();
            assert_eq!(chain.run(scan()), NOTHING);
            assert_eq!(requests(&cluster, Api::Fetch), fetches);
        });
    }
}

#[test]
fn elections_and_compaction_cause_no_refusal() {
    simulate(|| {
        let cluster = SimulatedCluster::start(modern().brokers(2).topic(TOPIC, 1, 2));
        for (leader, time) in [(1, 10), (0, 20), (1, 30)] {
            cluster.move_leader(TOPIC, 0, leader).unwrap();
            write_times(&cluster, &[time]);
        }
        // The last message before offset 2 is then one of the first epoch, which ends at 1.
        cluster.compact(TOPIC, 0, 1..2).unwrap();
        let mut chain = Chain::on(&cluster);
        assert_eq!(chain.run(scan().until(at(30))), ["10"]);
        cluster.move_leader(TOPIC, 0, 0).unwrap();
        // Kafka remembers where an epoch has ended, whereas the embedded broker derives that from the remaining batches.
        let _tap = edit_responses(|response: &mut OffsetForLeaderEpochResponse| {
            for partition in &mut response.partitions {
                partition.end_offset = Some(1);
            }
        });
        assert_eq!(warnings_of(|| assert_eq!(chain.run(scan()), ["30"])), "");
    });
}

#[test]
fn a_known_partition_that_is_omitted_is_awaited_or_refused() {
    simulate(|| {
        let cluster = SimulatedCluster::start(modern().brokers(2));
        cluster
            .create_assigned_topic(TOPIC, &[vec![0], vec![1]])
            .unwrap();
        let mut chain = Chain::on(&cluster);
        chain.run(scan());
        cluster.produce(TOPIC, 1, ["new"]).unwrap();
        cluster.cut_power();
        // The list has only partition 0, and looks whole.
        cluster.start_alone(0, StartPhase::OwnPartitions);
        let refusal = chain.open(scan().fail_on_data_loss(false));
        assert_refused(refusal, "orders/1: the cluster does not list the partition");
        let waiting = spawn(move || chain.run(scan()));
        sleep(seconds(20));
        cluster.finish_start();
        assert_eq!(waiting.join().unwrap(), ["new"]);
    });
}

/// The scans of one program.
struct Chain {
    config: ConsumerConfigBuilder,
    checkpoint: Checkpoint,
}

impl Chain {
    fn on(cluster: &EmbeddedCluster) -> Self {
        Self {
            config: config(cluster),
            checkpoint: Checkpoint::default(),
        }
    }

    fn without_zookeeper(cluster: &EmbeddedCluster) -> Self {
        let address = cluster.bootstrap()[0].to_string();
        Self {
            config: ConsumerConfigBuilder::default().bootstrap_servers(address),
            checkpoint: Checkpoint::default(),
        }
    }

    fn open(&self, scan: TopicScan) -> Result<MessageStream, Error> {
        scan.after(self.checkpoint.clone())
            .open(self.config.clone())
    }

    /// Returns the sorted values of a scan that must succeed, and keeps its checkpoint.
    #[track_caller]
    fn run(&mut self, scan: TopicScan) -> Vec<String> {
        self.try_run(scan).unwrap()
    }

    fn try_run(&mut self, scan: TopicScan) -> Result<Vec<String>, Error> {
        let mut stream = self.open(scan)?;
        let mut values = Vec::new();
        for message in &mut stream {
            values.push(value(&message?));
        }
        self.checkpoint = stream.checkpoint()?.to_string().parse()?;
        values.sort();
        Ok(values)
    }
}

fn scan() -> TopicScan {
    TopicScan::new(TOPIC)
}

fn at(time: i64) -> std::time::SystemTime {
    system_time(PRESENT + time)
}

fn with_times(times: &[i64]) -> SimulatedCluster {
    let cluster = SimulatedCluster::start(modern().topic(TOPIC, 1, 1));
    write_times(&cluster, times);
    cluster
}

/// Writes a message for each time, which is also its value.
fn write_times(cluster: &EmbeddedCluster, times: &[i64]) {
    for time in times {
        let text = time.to_string();
        let message = timed_message(&text, PRESENT + time);
        cluster.produce_messages(TOPIC, 0, [message]).unwrap();
    }
}

/// Writes each number in its own batch.
fn write_numbers(cluster: &EmbeddedCluster, numbers: std::ops::Range<i64>) {
    for number in numbers {
        cluster.produce(TOPIC, 0, [number.to_string()]).unwrap();
    }
}

/// Replaces the topic by one with a single partition, whose log has a batch at offset 2.
fn recreate(cluster: &EmbeddedCluster) {
    cluster.delete_topic(TOPIC).unwrap();
    cluster.create_topic(TOPIC, 1, 1).unwrap();
    cluster.produce(TOPIC, 0, ["a", "b"]).unwrap();
    cluster.produce(TOPIC, 0, ["c"]).unwrap();
}

#[track_caller]
fn assert_refused<T: std::fmt::Debug>(result: Result<T, Error>, cause: &str) {
    let error = result.unwrap_err().to_string();
    assert!(
        error.starts_with("invalid checkpoint: ") && error.contains(cause),
        "{error}"
    );
}
