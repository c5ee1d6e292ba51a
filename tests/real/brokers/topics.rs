//! Deletions during consumption, and logs that grow all the time.

use std::time::Duration;

use crate::kit::*;
use crate::scenarios::busy_logs::read_busy_log;
use crate::scenarios::topics::AUTO_CREATE;
use crate::support::*;

// An embedded broker deletes topics too quickly for this test.
pub(crate) fn recreates_none_of_many_deleted_topics(version: KafkaVersion) {
    const TOPICS: usize = 20;
    let cluster = version.start_with(1, AUTO_CREATE);
    let names: Vec<String> = (0..TOPICS).map(|number| format!("t{number}")).collect();
    for name in &names {
        cluster.create_topic(name, 2, 1);
    }
    let names: Vec<&str> = names.iter().map(String::as_str).collect();
    let settings =
        zookeeper_config(&cluster.connect_string(), "g").refresh_leader_backoff(Duration::ZERO);
    let (connector, reader) = join_reading(settings, &names);
    for name in &names {
        produce_to(&cluster, name, 1, 0..3);
        reader.wait_for_numbers(name, 1, 0..3);
    }
    let shell = cluster.shell();
    for name in &names {
        cluster.request_deletion(name);
    }
    wait_until(LIMIT, "all deletions", || {
        shell.children("/admin/delete_topics").unwrap().is_empty()
            && connector.owned_partitions().is_empty()
    });
    assert_eq!(shell.children("/brokers/topics").unwrap(), [""; 0]);
    shut_down(&connector);
    reader.finish();
}

pub(crate) fn no_fetch_fails_in_a_minute_at_the_end_of_a_busy_log(version: KafkaVersion) {
    // The race is rare: without the fix it caused three failures in 75 s.
    read_busy_log(version, Duration::from_mins(1));
}
