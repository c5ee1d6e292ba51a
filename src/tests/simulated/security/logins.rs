//! Logins that expire or fail.

use crate::configuration::SecurityProtocol::{SaslPlaintext, SaslSsl};
use crate::embedded::BrokerVersion::{V2_3, V4_4};
use crate::embedded::{Api, EmbeddedCluster};
use crate::protocol::ProduceRequest;
use crate::tests::kit::secure_cluster::*;
use crate::tests::kit::*;

/// The producer never retries, so it fails unless it reconnects before the request.
#[test]
fn an_expiring_session_is_renewed_without_loss() {
    simulate(|| {
        let lifetime = seconds(2);
        let cluster = start_secure(secure(V2_3, SaslSsl).connections_max_reauth(lifetime));
        let producer = producer(&cluster, member(&cluster, V2_3));
        let (connector, reader) = join_reading(member(&cluster, V2_3), &[TOPIC]);
        producer.send(&ProduceRequest::default()).unwrap();
        for number in 5..30 {
            produce_numbers(&cluster, TOPIC, 2, number..number + 1);
            sleep(lifetime / 10);
        }
        producer.send(&ProduceRequest::default()).unwrap();
        reader.until_numbers(2, 30);
        reader.assert_once_in_order(2, 30);
        assert!(reader.errors().is_empty());
        connector.commit_offsets().unwrap();
    });
}

#[test]
fn logins_with_a_wrong_password_become_less_frequent() {
    simulate(|| {
        let cluster = start_secure(secure(V2_3, SaslPlaintext));
        let (connector, reader) = join_reading(member(&cluster, V2_3), &[TOPIC]);
        reader.until_numbers(2, 5);
        cluster.set_password("alice", "changed");
        cluster.take_requests();

        cluster.cut_connections(0).unwrap();
        wait_for_text(&connector, "broker rejected the login of alice");
        sleep(seconds(5));
        let count = logins(&cluster);
        assert!((2..=6).contains(&count), "{count}");
        sleep(seconds(25));
        let count = count + logins(&cluster);
        assert!(count <= 8, "{count}");
        sleep(seconds(60));
        cluster.take_requests();
        sleep(seconds(180));
        let count = logins(&cluster);
        assert!((2..=3).contains(&count), "{count} in three minutes");
    });
}

#[test]
fn a_member_keeps_its_lease_after_a_change_of_its_password() {
    simulate(|| {
        let cluster = start_secure(secure(V4_4, SaslPlaintext).brokers(2));
        let config = member(&cluster, V4_4)
            .rebalance_timeout(seconds(2))
            .drain_timeout(seconds(1))
            .metadata_max_age(millis(500));
        let (connector, reader) = join_reading(config, &[TOPIC]);
        reader.until_numbers(2, 5);
        cluster.set_password("alice", "changed");
        cluster.take_requests();
        let mut checks = 0;
        wait_until(LIMIT, "the checks of a whole lease", || {
            let requests = cluster.take_requests().into_iter().map(|(api, _)| api);
            checks += requests.filter(|it| *it == Api::FindCoordinator).count();
            checks > 4
        });
        produce_numbers(&cluster, TOPIC, 2, 5..10);
        reader.until_numbers(2, 10);
        connector.commit_offsets().unwrap();
    });
}

fn logins(cluster: &EmbeddedCluster) -> usize {
    requests(cluster, Api::SaslHandshake)
}
