//! The advice for command lines that were written for other tools.

use kafka_zk_consumer::monitoring::Event;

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
        ("consume --security-protocol SSL", "security.protocol=VALUE"),
        ("produce --security-protocol SSL", "security.protocol=VALUE"),
        ("consume --consumer-timeout-ms 5", "use --timeout-ms"),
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
fn a_group_with_a_start_gets_the_tip_to_reset_it() {
    for (options, has_tip) in [
        ("--group g --from-time 6h", true),
        ("--from-time=6h --group=g", true),
        ("--group g --offset -5", true),
        ("--partition 0 --offset 5 --group g", true),
        ("--partition 0 --group g", false),
        ("--from-time 6h --from-beginning", false),
        ("--group g --group h --from-time 6h", false),
    ] {
        println!("{options}");
        let line = format!("consume --topic orders {options}");
        let (status, _, stderr) = kzc(&Vec::from_iter(line.split(' ')), "");
        assert_eq!(status, 2, "{stderr}");
        assert!(stderr.contains("cannot be used"), "{stderr}");
        assert_eq!(stderr.contains("reset-offsets once"), has_tip, "{stderr}");
    }
}

#[test]
fn a_missing_address_names_a_pasted_dash() {
    let hint = "an en dash or an em dash, but an option needs --";
    for (line, end) in [
        ("groups list \u{2013}zookeeper Z", hint),
        ("topics \u{2013}bootstrap-server B", hint),
        ("top g \u{2014}zookeeper=Z", hint),
        ("groups describe a\u{2013}b", "by --config or --property"),
    ] {
        println!("{line}");
        let (status, _, stderr) = kzc(&Vec::from_iter(line.split(' ')), "");
        assert_eq!(status, 2, "{stderr}");
        assert!(stderr.trim_end().ends_with(end), "{stderr}");
    }
}

#[test]
fn a_group_can_begin_with_an_en_dash() {
    let cluster = cluster(1);
    let operator = Operator::of(&cluster);
    operator.import("\u{2013}zookeeper", "orders,0,0");
    assert_eq!(operator.offsets("\u{2013}zookeeper"), ["0"]);
}

#[test]
fn a_supported_formatter_names_its_stray_character() {
    for (class, part) in [
        (
            r"kafka.server.OffsetManager\$OffsetsMessageFormatter",
            "remove the backslash",
        ),
        (
            r"kafka.tools.DefaultMessageFormatter\",
            "remove the backslash",
        ),
        (
            "kafka.server.OffsetManager $OffsetsMessageFormatter",
            "remove the blank",
        ),
        ("kafka.tools.\u{a0}NoOpMessageFormatter", "remove the blank"),
        (r"com.example.Outer\$Formatter", "cannot load Java classes"),
        // The class is accepted, so the run fails at its next check.
        (" kafka.tools.DefaultMessageFormatter ", "no address"),
    ] {
        println!("{class}");
        let (status, _, stderr) = kzc(&["consume", "--topic", "t", "--formatter", class], "");
        assert_eq!(status, 2, "{stderr}");
        assert!(stderr.contains(part), "{stderr}");
    }
}

#[test]
fn a_list_of_topics_gets_the_tip_to_repeat_the_option() {
    let cluster = cluster(1);
    let (_, stderr) = Operator::of(&cluster).run("topics --topic orders,b", "", 1);
    let error = "kzc: no topic matches orders,b; to name several topics, repeat --topic\n";
    assert_eq!(stderr, error);
}

#[test]
fn a_filter_with_a_shell_wildcard_gets_its_expression() {
    let cluster = cluster(1);
    cluster.create_topic("ev-b", 1, 1).unwrap();
    for (filter, end) in [
        ("ev-*", "the whitelist ev-.*, or the topic ev-b?"),
        ("x.*,ord*", "; did you mean the whitelist x.*|ord.*?"),
        ("ev-c", "; did you mean ev-b?"),
        ("missing-.*", "matches missing-.*"),
    ] {
        println!("{filter}");
        let words = format!("consume --exit-at-end --whitelist {filter}");
        let (_, stderr) = Operator::of(&cluster).run(&words, "", 1);
        assert!(stderr.trim_end().ends_with(end), "{stderr}");
    }
}

#[test]
fn a_service_gets_the_expression_in_its_warning() {
    for (regex, end) in [
        ("ev-*", "did you mean the whitelist ev-.*?"),
        ("ev-.*", "`"),
        (r"ev-\d*", "`"),
        ("ev-[a-z]*", "`"),
    ] {
        println!("{regex}");
        let regex = regex.to_owned();
        let text = Event::NoTopics { regex }.to_string();
        assert!(text.ends_with(end), "{text}");
    }
}
