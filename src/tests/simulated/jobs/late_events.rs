//! Lookups by time in a log with an empty file, whose last message is a late event.

use std::any::Any;
use std::ops::ControlFlow;
use std::sync::Arc;

use crate::embedded::ResponseFault;
use crate::error::ErrorCode;
use crate::protocol::{ListOffsetsRequest, OffsetTime};
use crate::tests::kit::old_logs::*;
use crate::tests::kit::*;
use crate::tests::simulator::{RequestTap, set_tap};

const LOG_END: i64 = 5;

#[test]
fn the_largest_timestamp_reveals_the_missed_messages() {
    simulate(|| {
        let cluster = cluster_with_late_event();
        assert_eq!(RECENT.map(|time| look_up(&cluster, time)), [1, 2, 3]);
    });
}

#[test]
fn a_time_after_the_largest_timestamp_needs_no_search() {
    simulate(|| {
        let cluster = cluster_with_late_event();
        assert_eq!(look_up(&cluster, RECENT[2] + 1), LOG_END);
        assert_eq!(requests(&cluster, Api::Fetch), 1);
    });
}

#[test]
fn a_search_that_finds_only_a_marker_is_accepted() {
    simulate(|| {
        let cluster = cluster_with_late_event();
        cluster.append_in_transaction(&orders(0), "late", UPGRADE);
        assert_eq!(look_up(&cluster, PRESENT), LOG_END + 2);
    });
}

#[test]
fn a_refused_largest_timestamp_keeps_the_brokers_result() {
    simulate(|| {
        let cluster = cluster_with_late_event();
        let tap = Arc::new(NoLargestTimestamp);
        set_tap(Arc::<NoLargestTimestamp>::downgrade(&tap));
        assert_eq!(look_up(&cluster, RECENT[1]), LOG_END);
    });
}

fn cluster_with_late_event() -> SimulatedCluster {
    let cluster = SimulatedCluster::start(modern().topic(TOPIC, 1, 1));
    cluster.fill(&orders(0), Past::Compacted, |it| it.to_string());
    cluster.append(&orders(0), timed_message("late", UPGRADE));
    cluster
}

fn look_up(cluster: &SimulatedCluster, time: i64) -> i64 {
    let times = [(orders(0), OffsetTime::Timestamp(time))];
    connect(config(cluster)).offsets_for_times(times).unwrap()[0].1
}

struct NoLargestTimestamp;

impl RequestTap for NoLargestTimestamp {
    fn before(&self, _: i32, _: Api, request: &dyn Any) -> ControlFlow<(), Option<ResponseFault>> {
        let request = request.downcast_ref::<ListOffsetsRequest>();
        let refuses = request.is_some_and(|it| it.partitions[0].time == OffsetTime::MAX_TIMESTAMP);
        let fault = ResponseFault::Error(ErrorCode::UnsupportedVersion);
        ControlFlow::Continue(refuses.then_some(fault))
    }

    fn after(&self, _: &dyn Any, _: &dyn Any) {}
}
