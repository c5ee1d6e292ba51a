//! Streams of chosen partitions.

use std::assert_matches;

use crate::tests::kit::*;

#[test]
fn chosen_partitions_start_at_stored_offsets_or_a_seek() {
    simulate(|| {
        let cluster = cluster_with_orders(2, 10);
        let first = connect(steady_config(&cluster, "g").auto_commit_enable(false));
        first.commit_offsets_for([(orders(0), 6)]).unwrap();
        let mut stream = first
            .create_message_streams_for([orders(0)], 1)
            .unwrap()
            .remove(0);
        assert_eq!(value(&next(&mut stream).unwrap()), numbered(0, 6));
        next(&mut stream).unwrap();
        assert_eq!(first.commit_offsets().unwrap(), [(orders(0), 7)]);
        assert_eq!(stored(&cluster, 0), Some(7));
        first.shutdown();
        assert!(stream.next().is_none());

        let second = connect(steady_config(&cluster, "g"));
        let mut streams = second
            .create_message_streams_for([orders(0), orders(1)], 3)
            .unwrap();
        second.seek(&orders(1), 8).unwrap();
        assert_eq!(value(&next(&mut streams[0]).unwrap()), numbered(0, 7));
        assert_eq!(value(&next(&mut streams[1]).unwrap()), numbered(1, 8));
        assert_silent(&mut streams[2]);
    });
}

#[test]
fn ranges_are_checked_although_a_leader_stays_away() {
    for (end, is_valid) in [(2, true), (3, false)] {
        println!("end {end}");
        simulate(move || {
            let cluster = SimulatedCluster::start(modern().brokers(2));
            cluster
                .create_assigned_topic(TOPIC, &[vec![0], vec![1]])
                .unwrap();
            produce_numbers(&cluster, TOPIC, 2, 0..2);
            cluster.stop(1).unwrap();
            let connector = connect(config(&cluster).stop_wait(seconds(5)));
            let ranges = [(orders(0), 0..end), (orders(1), 0..2)];
            let streams = connector.create_message_streams_for_ranges(ranges, 1);
            assert_eq!(streams.is_ok(), is_valid);
            if let Ok(streams) = streams {
                let reader = Reader::read_to_the_end(streams);
                assert_eq!(reader.all_values(), values(0, 0..2));
                assert_matches!(job_cluster::incomplete(&reader)[..], [(1, _)]);
            }
        });
    }
}
