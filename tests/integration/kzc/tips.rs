//! The advice for command lines that were written for other tools.

use super::kzc;
use super::running::cluster;
use crate::kit::Operator;

#[test]
fn a_rejected_option_gets_only_the_tip_that_fits() {
    for (line, tip) in [
        ("consume -zookeeper Z", "write --zookeeper"),
        ("consume -topic=a", "write --topic"),
        ("consume -from-beginning", "write --from-beginning"),
        ("produce -broker-list B", "write --broker-list"),
        ("groups describe -group g", "write --group"),
        ("groups describe --zkconnect Z", "use --zookeeper"),
        ("groups export-offsets -zkconnect Z", "use --zookeeper"),
        ("topics --time -1", "--json, and read `latest` for -1"),
        ("consume -torders", "for kcat's -t, use --topic"),
        ("consume --from-time -6h", "a time ago has no sign"),
        ("consume --time 1", "--timeout-ms"),
    ] {
        println!("{line}");
        let (status, _, stderr) = kzc(&Vec::from_iter(line.split(' ')), "");
        assert_eq!(status, 2, "{stderr}");
        assert!(stderr.contains(tip), "{stderr}");
        assert_eq!(stderr.matches("tip:").count(), 1, "{stderr}");
    }
}

#[test]
fn a_list_of_topics_gets_the_tip_to_repeat_the_option() {
    let cluster = cluster(1);
    let (_, stderr) = Operator::of(&cluster).run("topics --topic orders,b", "", 1);
    let error = "kzc: no topic matches orders,b; to name several topics, repeat --topic\n";
    assert_eq!(stderr, error);
}
