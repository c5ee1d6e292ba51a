//! Tests seeks while a request is in flight.

use super::*;
use crate::protocol::Request;

#[test]
fn a_seek_during_an_offset_lookup_is_no_failure() {
    for rule in ["smallest", "none"] {
        let properties = [("auto.offset.reset", rule)];
        let harness = seek_during(None, &properties, ScriptedCluster::list_offsets);
        assert_eq!(harness.next_chunk(0), 500);
        assert_eq!(harness.context.stats().partition_errors.get(), 0, "{rule}");
    }
}

#[test]
fn a_seek_during_a_fetch_keeps_the_high_watermark() {
    // As in a fetch session, only the first response contains the high watermark.
    let harness = seek_during(Some(0), &[], |cluster, request: &FetchRequest| {
        let mut response = cluster.fetch(request);
        if request.partitions[0].fetch_offset > 0 {
            response.partitions[0].header.high_watermark = None;
        }
        response
    });
    assert_eq!(harness.next_chunk(0), 500);
    assert_eq!(harness.infos[0].stats().high_watermark, Some(1000));
}

/// Seeks to offset 500 before the broker responds to the first request of type `Q`.
fn seek_during<Q: Request + 'static>(
    start: Option<i64>,
    properties: &[(&str, &str)],
    respond: fn(&ScriptedCluster, &Q) -> Q::Response,
) -> FetchHarness {
    let cluster = Arc::new(ScriptedCluster::default());
    let of_broker = Arc::clone(&cluster);
    let (sender, receiver) = bounded::<Arc<PartitionTopicInfo>>(1);
    let broker = scripted(&cluster)
        .respond(move |request: Q| {
            if let Ok(info) = receiver.recv() {
                info.seek(500);
            }
            respond(&of_broker, &request)
        })
        .start();
    cluster.brokers.lock().push(broker.as_broker(0));
    let harness = FetchHarness::start_on(cluster, vec![broker], &[start], properties);
    sender.send(Arc::clone(&harness.infos[0])).unwrap();
    harness
}
