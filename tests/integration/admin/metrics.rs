//! The Prometheus text of a running member.

use kafka_zk_consumer::monitoring::prometheus_text;

use crate::kit::*;
use crate::support::*;

#[test]
fn rebalances_leave_no_samples_of_lost_partitions() {
    let cluster = cluster_with_orders(2, 5);
    let join = |id| {
        InProcess::join(
            member_config(&cluster.connect_string(), id, LIMIT / 4)
                .set("rebalance.backoff.ms", "20")
                .rebalance_max_retries(5000),
            TOPIC,
            1,
        )
    };
    let member = join("a");
    let settled = |partitions: usize| {
        wait_for(LIMIT, "a lag of 0 in each partition", || {
            let text = prometheus_text(&[(&[("group", "g\"\n")], &member.connector.stats())]);
            // A partition that arrives in a handover can have its lag before its first fetch, which sets the other one.
            let is_lag = |it: &str| it.starts_with("kzc_lag{") || it.starts_with("kzc_fetch_lag{");
            let lags = text.lines().filter(|it| is_lag(it) && it.ends_with(" 0"));
            (lags.count() == 2 * partitions && value_of(&text, "consuming") == 1.0).then_some(text)
        })
    };
    let before = settled(2);
    for _ in 0..25 {
        let guest = join("b");
        assert!(!settled(1).contains("partition=\"1\""));
        guest.leave();
        assert_eq!(settled(2).lines().count(), before.lines().count());
    }
    let after = settled(2);
    assert_eq!(value_of(&after, "messages_total"), 10.0);
    assert!(value_of(&after, "rebalances_total") >= 50.0);
    for name in ["fetch_seconds_total", "rebalance_seconds_total"] {
        assert!(value_of(&after, name) > value_of(&before, name), "{name}");
    }
    member.leave();
}

fn value_of(text: &str, name: &str) -> f64 {
    let start = format!(r#"kzc_{name}{{group="g\"\n"}} "#);
    text.lines()
        .find_map(|it| it.strip_prefix(&start)?.parse().ok())
        .expect(text)
}
