//! Requests that only other clients send. The bytes are literal, so that they do not depend on our encoder.

use super::*;
use crate::protocol::tests::recorded::from_hex;

#[test]
fn a_member_with_old_versions_joins_and_leaves() {
    for (join, others) in [(0, 0), (1, 0), (2, 1), (3, 2)] {
        let cluster = start(BrokerVersion::V4_4);
        let mut client = Client::of(&cluster, 0);
        wait_until(LIMIT, "a coordinator without the member", || {
            exchange(&mut client, 10, 0, "000167");
            exchange(&mut client, 13, 0, "000167 0000") == "0019"
        });
        let timeouts = "0000ea60".repeat(if join == 0 { 1 } else { 2 });
        let throttle = if others == 0 { "" } else { "00000000" };
        let success = format!("{throttle}0000");
        // Group "g", no member id, protocol type "c", and strategy "r" with one byte.
        let request = format!("000167 {timeouts} 0000 000163 00000001 000172 00000001aa");
        let joined = exchange(&mut client, 11, join, &request);
        let rest = joined
            .strip_prefix(&format!("{success}00000001000172"))
            .unwrap();
        // A length, the client id, a hyphen and a UUID.
        let id = &rest[..2 * (2 + 1 + 1 + 36)];
        assert_eq!(rest, format!("{id}{id}00000001{id}00000001aa"));

        let member = format!("000167 00000001 {id}");
        let mut call = |key, body: &str| exchange(&mut client, key, others, body);
        let synced = call(14, &format!("{member} 00000001 {id} 00000001bb"));
        assert_eq!(synced, format!("{success}00000001bb"));
        assert_eq!(call(12, &member), success);
        assert_eq!(call(13, &format!("000167 {id}")), success);
        assert_eq!(call(12, &member), format!("{throttle}0019"));
    }
}

#[test]
fn only_producers_without_transactions_get_an_id() {
    let cluster = start(BrokerVersion::V4_4);
    let mut client = Client::of(&cluster, 0);
    let ids = [0, 1].map(|version| {
        let response = exchange(&mut client, 22, version, "ffff ffffffff");
        assert_eq!((&response[..12], &response[28..]), ("000000000000", "0000"));
        i64::from_str_radix(&response[12..28], 16).unwrap()
    });
    assert_ne!(ids[0], ids[1]);
    let refused = exchange(&mut client, 22, 1, "000174 0000ea60");
    assert_eq!(refused, "00000000002affffffffffffffff0000");
}

#[test]
fn the_cluster_names_each_unsupported_request_once() {
    let cluster = start(BrokerVersion::V4_4);
    for (key, version) in [(11, 9), (68, 1), (68, 1), (999, 0), (10, 1), (18, 3)] {
        exchange(&mut Client::of(&cluster, 0), key, version, "000174 01");
    }
    // A high version of ApiVersions is a normal part of the negotiation.
    let names = [
        "API key 999 v0",
        "ConsumerGroupHeartbeat v1",
        "JoinGroup v9",
        "key_type 1 in FindCoordinator v1",
    ];
    assert_eq!(cluster.unsupported_requests(), names);
}

fn start(version: BrokerVersion) -> EmbeddedCluster {
    let builder = EmbeddedCluster::builder().version(version);
    builder.brokers(1).offsets_topic(1, 1).start().unwrap()
}

/// Sends a body as client "k", and returns that of the response, both in hex. It is empty if the connection closes.
fn exchange(client: &mut Client, key: i16, version: i16, body: &str) -> String {
    let request = format!("{key:04x} {version:04x} 00000001 00016b {body}");
    let length = from_hex(&request).len();
    client.send_bytes(&from_hex(&format!("{length:08x} {request}")));
    let response = client.receive().unwrap_or_default();
    String::from_iter(response.iter().skip(4).map(|byte| format!("{byte:02x}")))
}
