//! Group ids that ZooKeeper could not store.

use kafka_zk_consumer::admin::GroupAdmin;
use kafka_zk_consumer::embedded::Api;

use super::{kafka_4, requests_of};
use crate::kit::*;

#[test]
fn library_accepts_any_group_id() {
    let cluster = kafka_4().topic(TOPIC, 1, 1).start().unwrap();
    cluster.produce(TOPIC, 0, ["first"]).unwrap();
    for name in [
        "billing:v2",
        "team/billing",
        "$Default",
        "a b",
        "..",
        "\u{e4}\0\n%",
    ] {
        let config = || broker_config(&cluster.servers(), name);
        let connector = connect(config());
        let mut stream = only_stream(&connector, TOPIC);
        assert_eq!(value(&next(&mut stream).unwrap()), "first");
        stream.commit().unwrap();
        let admin = GroupAdmin::connect(&config().build().unwrap()).unwrap();
        let group = admin.describe(name).unwrap();
        assert_eq!(
            (group.members[0].name.as_str(), group.lag()),
            (name, Some(0))
        );
        drop(stream);
        connector.shutdown();
        assert!(!requests_of(&cluster, name, &[Api::Fetch]).is_empty());
        assert_eq!(admin.groups().unwrap(), [name]);
        admin.delete(name, None).unwrap();
    }
}

#[test]
fn kzc_accepts_any_group_id() {
    let cluster = kafka_4().topic(TOPIC, 1, 1).start().unwrap();
    cluster.produce(TOPIC, 0, ["first"]).unwrap();
    let kzc = Operator::of_brokers(&cluster.servers());
    for name in ["svc@prod:v2", "/team/offsets/billing,1"] {
        let consume = |words: &str| {
            let words = format!("consume --topic orders --exit-at-end {words}");
            kzc.run(&words, "", 0).0
        };
        assert_eq!(
            consume(&format!("--group {name} --from-beginning")),
            "first\n"
        );
        let exported = kzc.groups(&format!("export-offsets {name}"));
        kzc.groups(&format!("delete {name} --execute"));
        kzc.import("", &exported);
        assert_eq!(kzc.offsets(name), ["1"]);
        let client = format!("--property client.id={name}");
        assert_eq!(
            consume(&format!("--partition 0 --offset 0 {client}")),
            "first\n"
        );
        kzc.groups(&format!(
            "reset-offsets {name} --all-topics --to-datetime 2001-01-01T00:00:00Z --execute {client}"
        ));
        assert_eq!(kzc.offsets(name), ["0"]);
    }
}
