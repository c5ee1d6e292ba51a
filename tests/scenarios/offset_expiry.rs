//! The expiry of a group's offsets (KIP-211). The expected values are those of Kafka 4.4.

use crate::kit::*;
use crate::support::*;

const PLACE: Place<'_> = ("expiry", 0);
const UNSUBSCRIBED: Place<'_> = ("expiry-unsubscribed", 0);

pub(crate) fn offsets_expire_after_the_last_member_has_left(cluster: &impl Transactional) {
    cluster.create(PLACE.0, 1);
    cluster.create(UNSUBSCRIBED.0, 1);
    produce_first(cluster.servers(), PLACE.0, 0);
    let join = |group| {
        let config = broker_config(&cluster.servers(), group).auto_commit_enable(false);
        let connector = connect(config);
        let streams = streams(&connector, PLACE.0, 1);
        (connector, streams)
    };
    let mut transaction = cluster.begin("expiry");
    let groups = ["pending", "live", "rejoined", "left", "renewed", "outside"];
    let has_offset =
        |group, place| cluster.open().group_offset(group, place, false).unwrap().0 == 1;
    let with_offsets = || Vec::from_iter(groups.into_iter().filter(|it| has_offset(it, PLACE)));
    for group in groups {
        cluster.commit_outside(group, PLACE, 1);
    }
    cluster.send_offset(&mut transaction, "pending", PLACE, 2);
    cluster.commit_outside("live", UNSUBSCRIBED, 1);
    let live = join("live");
    join("rejoined").0.shutdown();
    join("left").0.shutdown();

    cluster.pass_half_retention();
    assert_eq!(with_offsets(), groups);
    assert!(has_offset("live", UNSUBSCRIBED));
    join("rejoined").0.shutdown();
    // A commit from outside renews an offset only if its group has never had a member.
    cluster.commit_outside("left", PLACE, 1);
    cluster.commit_outside("renewed", PLACE, 1);

    cluster.pass_half_retention();
    wait_until(LIMIT, "the expiry", || !has_offset("left", PLACE));
    assert_eq!(with_offsets(), ["pending", "live", "rejoined", "renewed"]);
    assert!(!has_offset("live", UNSUBSCRIBED));
    cluster.abort(transaction);
    live.0.shutdown();
}
