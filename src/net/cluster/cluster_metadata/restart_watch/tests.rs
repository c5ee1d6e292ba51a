//! Which responses are in doubt. Before each outage, brokers 0 and 1 have listed 3 partitions of `a` and of `b`.

use super::*;
use crate::cluster::{Broker, BrokerAddress, TopicId};
use crate::protocol::{MetadataResponse, PartitionMetadata, TopicMetadata};

const BOTH: &[i32] = &[0, 1];
const FIRST: &[i32] = &[0];

/// The number of partitions of each topic. A topic without any is unknown.
type Topics<'a> = &'a [(&'a str, i32)];

const WHOLE: Topics<'_> = &[("a", 3), ("b", 3)];

#[test]
fn only_a_short_list_of_a_starting_cluster_is_partial() {
    let rows: [(&str, &[i32], Topics<'_>, bool); 8] = [
        ("no topic", FIRST, &[("a", 0), ("b", 0)], true),
        ("no topic, all brokers", BOTH, &[("a", 0), ("b", 0)], true),
        ("some partitions", FIRST, &[("a", 2), ("b", 3)], true),
        ("some topics", FIRST, &[("a", 0), ("b", 3)], false),
        ("a dead broker", FIRST, WHOLE, false),
        ("a deletion", BOTH, &[("a", 0), ("b", 3)], false),
        ("a request for one topic", FIRST, &[("b", 3)], false),
        ("a misspelt topic", FIRST, &[("c", 0)], false),
    ];
    for (label, brokers, topics, right) in rows {
        let response = response(brokers, topics);
        assert_eq!(Trial::after_outage().at(1, &response), right, "{label}");
        assert!(!Trial::new().at(1, &response), "{label}, without an outage");
    }
}

#[test]
fn a_response_without_brokers_is_an_outage_only_of_all() {
    use Confirmation::{IfDoubtful, IfReachable};
    for (label, brokers, confirmation, is_outage) in [
        ("the others have no more", BOTH, IfReachable, true),
        ("the only broker", FIRST, IfDoubtful, true),
        ("a rolling restart", BOTH, IfDoubtful, false),
    ] {
        let mut trial = Trial::new();
        trial.watch = RestartWatch::default();
        trial.confirmation = confirmation;
        trial.at(0, &response(brokers, WHOLE));
        assert!(trial.at(1, &response(&[], &[("a", 0)])), "{label}");
        let is_partial = trial.at(2, &response(FIRST, &[("a", 0)]));
        assert_eq!(is_partial, is_outage, "{label}");
    }
}

#[test]
fn a_list_of_all_topics_is_partial_if_empty_or_short() {
    let mut trial = Trial::after_outage();
    trial.finds_all = true;
    assert!(trial.at(1, &response(FIRST, &[])));
    assert!(trial.at(2, &response(FIRST, &[("a", 2), ("b", 3)])));
    assert!(!trial.at(3, &response(FIRST, WHOLE)));
}

#[test]
fn a_topic_that_was_never_requested_is_not_missed() {
    let mut trial = Trial::new();
    trial.finds_all = true;
    trial.at(1, &response(BOTH, &[("a", 3), ("b", 3), ("other", 3)]));
    trial.watch.on_outage();
    assert!(!trial.at(2, &response(FIRST, &[("a", 3), ("b", 3), ("other", 2)])));
}

#[test]
fn the_doubt_counts_from_the_first_response() {
    let (mut trial, missing) = (Trial::after_outage(), response(FIRST, &[("a", 0)]));
    let end = 1000 + START_TIME.as_secs();
    assert!(!trial.at(1000, &response(FIRST, &[("c", 0)])));
    assert!(trial.at(end - 1, &missing));
    assert!(!trial.at(end, &missing));
    trial.watch.on_outage();
    assert!(!trial.at(end + 1, &missing), "the deletion is known");
}

#[test]
fn a_whole_topic_ends_only_its_own_doubt() {
    let mut trial = Trial::after_outage();
    assert!(!trial.at(1, &response(FIRST, &[("a", 3)])));
    assert!(!trial.at(2, &response(FIRST, &[("a", 0)])));
    assert!(trial.at(3, &response(FIRST, &[("b", 0)])));
}

#[test]
fn a_slow_response_from_the_start_stays_in_doubt() {
    let mut trial = Trial::after_outage();
    assert!(!trial.at(3, &response(BOTH, WHOLE)));
    assert!(trial.during(1..4, &response(FIRST, &[("a", 0)])));
}

#[test]
fn a_new_id_ends_the_doubt() {
    let mut recreated = response(FIRST, &[("a", 1)]);
    recreated.topic_ids.insert("a".into(), id(2));
    assert!(!Trial::after_outage().at(1, &recreated));
}

#[test]
fn a_denial_neither_fails_nor_ends_the_doubt() {
    let (mut trial, missing) = (Trial::after_outage(), response(FIRST, &[("a", 0)]));
    let mut denied = missing.clone();
    denied.topics[0].error = Some(ErrorCode::TopicAuthorizationFailed);
    assert!(!trial.at(1, &denied));
    assert!(trial.at(2, &missing));
}

#[test]
fn a_wiped_cluster_is_not_doubted() {
    let mut wiped = response(FIRST, &[("a", 0)]);
    wiped.cluster_id = Some("new".into());
    assert!(!Trial::after_outage().at(1, &wiped));
}

#[test]
fn a_topic_without_an_id_is_not_doubted() {
    // Brokers before 0.10.1 lack the id of the cluster too.
    for cluster in [Some("home"), None] {
        let without_ids = |topics| {
            let mut response = response(FIRST, topics);
            response.cluster_id = cluster.map(String::from);
            response.topic_ids.clear();
            response
        };
        let mut trial = Trial::new();
        trial.at(1, &without_ids(WHOLE));
        trial.watch.on_outage();
        assert!(!trial.at(2, &without_ids(&[("a", 0)])), "{cluster:?}");
    }
}

struct Trial {
    watch: RestartWatch,
    start: Instant,
    finds_all: bool,
    confirmation: Confirmation,
}

impl Trial {
    fn new() -> Self {
        let mut trial = Self {
            watch: RestartWatch::default(),
            start: Instant::now(),
            finds_all: false,
            confirmation: Confirmation::IfReachable,
        };
        assert!(!trial.at(0, &response(BOTH, WHOLE)));
        trial
    }

    fn after_outage() -> Self {
        let mut trial = Self::new();
        trial.watch.on_outage();
        trial
    }

    /// Returns whether a response at this second is partial.
    fn at(&mut self, second: u64, response: &MetadataResponse) -> bool {
        self.during(second..second, response)
    }

    fn during(&mut self, seconds: Range<u64>, response: &MetadataResponse) -> bool {
        let time = |second| self.start + Duration::from_secs(second);
        let time = time(seconds.start)..time(seconds.end);
        let mut names = Vec::from_iter(response.topics.iter().map(|it| it.topic.clone()));
        names.retain(|_| !self.finds_all);
        let query = MetadataQuery {
            finds_all: self.finds_all,
            ..MetadataQuery::new(&names, self.confirmation)
        };
        self.watch.on_response(query, response, time)
    }
}

fn response(brokers: &[i32], topics: Topics<'_>) -> MetadataResponse {
    let broker = |id: &i32| Broker {
        id: *id,
        address: BrokerAddress::new("kafka", 9092),
    };
    let partition = |partition| PartitionMetadata {
        error: None,
        partition,
        leader: Some(0),
        replicas: vec![0],
        isr: vec![0],
        offline_replicas: Vec::new(),
    };
    let topic = |(name, count): &(&str, i32)| TopicMetadata {
        error: (*count == 0).then_some(ErrorCode::UnknownTopicOrPartition),
        topic: name.to_string(),
        is_internal: false,
        partitions: (0..*count).map(partition).collect(),
    };
    let mut response = MetadataResponse {
        brokers: brokers.iter().map(broker).collect(),
        topics: topics.iter().map(topic).collect(),
        cluster_id: Some("home".into()),
        ..MetadataResponse::default()
    };
    let existing = topics.iter().filter(|(_, count)| *count > 0);
    response.topic_ids = existing
        .map(|(name, _)| (name.to_string(), id(1)))
        .collect();
    response
}

fn id(number: u128) -> TopicId {
    TopicId::parse(&format!("{number:032x}")).unwrap()
}
