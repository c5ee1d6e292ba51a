//! Logs that are replaced while a member gets no error.

use crate::tests::kit::two_brokers::*;
use crate::tests::kit::*;

#[test]
fn a_partition_that_was_not_fetched_notices_a_new_topic() {
    simulate(|| {
        let cluster = cluster_on(&[0]);
        write(&cluster, 0..5);
        let connector = connect(settings(&cluster));
        let mut stream = only_stream(&connector, TOPIC);
        take(&mut stream, 5);
        connector.pause(&[orders(0)]).unwrap();
        sleep(seconds(1));
        recreate(&cluster, 100..108);
        connector.resume(&[orders(0)]).unwrap();
        assert_eq!(take(&mut stream, 8), values(0, 100..108));
    });
}

#[test]
fn a_member_leaves_a_leader_that_is_cut_off() {
    simulate(|| {
        let cluster = cluster_on(&[1, 0]);
        write(&cluster, 0..1);
        let config = settings(&cluster).metadata_max_age(millis(500));
        let mut stream = only_stream(&connect(config), TOPIC);
        take(&mut stream, 1);
        cluster.set_isolated(1, true).unwrap();
        write(&cluster, 1..5);
        assert_eq!(take(&mut stream, 4), values(0, 1..5));
    });
}

#[test]
fn a_leader_that_is_cut_off_resets_no_offset() {
    simulate(|| {
        let cluster = cluster_on(&[1, 0]);
        write(&cluster, 0..10);
        cluster.set_isolated(1, true).unwrap();
        write(&cluster, 10..20);
        let healthy = |group| broker_config(&cluster.servers()[..1], group);
        let stale_first = Vec::from_iter(cluster.servers().into_iter().rev());
        // The member chooses the broker for its metadata at random.
        for (round, group) in (20..).zip(["a", "b", "c", "d", "e", "f", "g", "h"]) {
            if round % 2 == 0 {
                run_job(healthy(group));
            } else {
                // This offset has no leader epoch.
                connect(healthy(group))
                    .commit_offsets_for([(orders(0), round.into())])
                    .unwrap();
            }
            let connector = connect(broker_config(&stale_first, group));
            let mut stream = only_stream(&connector, TOPIC);
            write(&cluster, round..round + 1);
            assert_eq!(take(&mut stream, 1), values(0, round..round + 1));
        }
    });
}
