//! A pause ends when another member can have had the partition.

use crate::embedded::ResponseFault;
use crate::protocol::ErrorCode;
use crate::tests::kit::*;

#[test]
fn a_partition_that_leaves_in_a_failed_start_is_resumed() {
    simulate(|| {
        let cluster = start(modern(), 2);
        let (connector, mut stream) = join(config(&cluster).client_id("a"));
        connector.pause(&[orders(0), orders(1)]).unwrap();
        connector
            .commit_offsets_for([(orders(0), 0), (orders(1), 0)])
            .unwrap();
        // The member cannot start its next assignment before this transaction ends.
        let id = cluster.begin_transaction().unwrap();
        cluster
            .commit_offset_in_transaction(id, GROUP, TOPIC, 0, 0)
            .unwrap();
        let (other, _stream) = join(config(&cluster).client_id("b"));
        assert_eq!(other.owned_partitions(), [orders(1)]);
        other.shutdown();
        sleep(seconds(10));
        assert_eq!(connector.owned_partitions(), []);
        cluster.abort_transaction(id).unwrap();
        assert_eq!(stream.next().unwrap().unwrap().partition(), 1);
        let partitions = connector.stats().partitions;
        assert!(partitions.iter().map(|it| it.paused).eq([true, false]));
    });
}

#[test]
fn a_partition_that_is_lost_in_on_revoke_is_resumed() {
    simulate(|| {
        let cluster = start(modern().topic("bills", 1, 1), 1);
        let (connector, calls, release) = blocking_in("revoke", config(&cluster));
        let mut stream = connector.create_message_stream(TOPIC).unwrap();
        connector.pause(&[orders(0)]).unwrap();
        let other = connect(config(&cluster));
        let joining = spawn(move || other.create_message_stream("bills").unwrap());
        expect_calls(&calls, &["assign", "revoke"]);
        // The member keeps its id, so its next join does not show the loss.
        let fault = ResponseFault::Error(ErrorCode::IllegalGeneration);
        cluster.spoil_response(0, Api::Heartbeat, fault).unwrap();
        wait_for_event(&connector.events(), "the loss", |it| {
            matches!(it, Event::MembershipLost { .. })
        });
        drop(release);
        expect_calls(&calls, &["lost", "assign"]);
        let _other = joining.join().unwrap();
        assert_eq!(take(&mut stream, 2), ["0", "1"]);
    });
}
