//! Command lines and configurations that `kzc` rejects.

use std::fs;
use std::net::TcpListener;
use std::time::{Duration, Instant};

use kafka_zk_consumer::embedded::{ConnectionFault, EmbeddedCluster};

use crate::kit::kzc_command;

const CONSUME: [&str; 5] = ["consume", "--zookeeper", "localhost:1", "--topic", "orders"];
const PERF: [&str; 5] = ["perf", "--zookeeper", "localhost:1", "--topic", "orders"];

fn kzc(words: &[&str], more: &[&str]) -> (i32, String, String) {
    super::kzc(&[words, more].concat(), "")
}

/// Returns the standard error of a rejected command line.
#[track_caller]
fn refused(words: &[&str], more: &[&str]) -> String {
    let (status, stdout, stderr) = kzc(words, more);
    assert_eq!((status, stdout.as_str()), (2, ""), "{stderr}");
    stderr
}

#[test]
fn errors_encode_a_line_break_in_a_path_or_value() {
    let options = "--config --ranges-out --summary-json --group --offset --from-time";
    let consume = options
        .split(' ')
        .map(|it| [&CONSUME[..], &["--exit-at-end", it]].concat());
    for words in consume.chain([vec!["archive", "--verify"], vec![]]) {
        let (_, _, stderr) = kzc(&words, &["missing/a\nsecond"]);
        assert!(
            stderr.contains("a%0Asecond") && !stderr.contains("\nsecond"),
            "{stderr}"
        );
    }
}

#[test]
fn errors_encode_a_line_break_in_a_key_or_topic() {
    for words in [
        "consume --topic t --zookeeper localhost:1 --property fetch.min.bytes=a\ns",
        "consume --topic t --property bootstrap.server\ns=a",
        "dev-cluster --topic a\ns:1:3",
    ] {
        let stderr = refused(&Vec::from_iter(words.split(' ')), &[]);
        assert!(
            stderr.contains("%0As") && stderr.lines().count() == 1,
            "{stderr}"
        );
    }
}

#[test]
fn help_and_version_go_to_standard_output() {
    let (status, stdout, _) = kzc(&["--version"], &[]);
    assert_eq!(status, 0);
    assert_eq!(stdout.trim(), concat!("kzc ", env!("CARGO_PKG_VERSION")));
    for words in [
        &["--help"][..],
        &["consume", "--help"],
        &["perf", "--help"],
        &["produce", "--help"],
    ] {
        let (status, stdout, _) = kzc(words, &[]);
        assert_eq!(status, 0);
        assert!(stdout.contains("xit status"), "{stdout}");
    }
    let (_, long, _) = kzc(&["consume", "--help"], &[]);
    assert!(long.contains("kzc consume --zookeeper"), "{long}");
    // Rare cases belong in the comments of their code.
    assert!(long.lines().count() <= 235, "{long}");
    let (_, short, _) = kzc(&["consume", "-h"], &[]);
    assert!(
        short.contains("ZooKeeper servers [env: ZOOKEEPER]"),
        "{short}"
    );
    // Each of the four headings after "Options" takes two lines.
    assert!(short.lines().count() < 40 + 4 * 2, "{short}");
}

#[test]
fn names_missing_and_unknown_arguments() {
    for (words, more, named) in [
        (
            &["consume", "--topic", "orders"][..],
            &[][..],
            "--zookeeper",
        ),
        (&["consume", "--zookeeper", "localhost:1"], &[], "--topic"),
        (&CONSUME, &["--print", "value,colour"], "colour"),
        (&CONSUME, &["--print", ""], "--print"),
        (&CONSUME, &["--json", "--print", "value"], "--print"),
        (
            &CONSUME,
            &["--property", "fetch.min.bytes"],
            "argument 7 after `kzc` is invalid: `=` is missing",
        ),
        (&CONSUME, &["--property", "=1"], "--property"),
        (&CONSUME, &["--streams", "0"], "--streams"),
        (&CONSUME, &["--offset", "5"], "requires --partition"),
        (&CONSUME, &["--whitelist", "o.*"], "--whitelist"),
        (&PERF, &["--json", "--hide-header"], "--json"),
        (&["publish"], &[], "publish"),
        (&["produce", "--topic", "orders"], &[], "--broker"),
    ] {
        let stderr = refused(words, more);
        assert!(stderr.contains(named), "{words:?} {more:?}: {stderr}");
    }
}

#[test]
fn rejects_an_invalid_configuration_before_connecting() {
    for (more, named) in [
        (
            &["--config", "/nowhere/consumer.properties"][..],
            "/nowhere/consumer.properties",
        ),
        (&["--property", "fetch.min.bytes=many"], "`fetch.min.bytes`"),
        (&["--property", "offsets.storage=disk"], "offsets.storage"),
        (&["--group", "a/b"], "group.id"),
        (&["--group", ""], "group.id"),
        (
            &["--group", "a", "--property", "group.id=b"],
            "--property group.id is `b`",
        ),
    ] {
        for words in [&CONSUME, &PERF] {
            let stderr = refused(words, more);
            assert!(
                stderr.starts_with("kzc: ") && stderr.contains(named),
                "{more:?}: {stderr}"
            );
        }
    }
}

#[test]
fn a_misplaced_property_fails_without_its_password() {
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write(&file, "key.separator=: sasl.password=hunter2").unwrap();
    let file = file.path().to_str().unwrap();
    let reset = "groups reset-offsets g --zookeeper localhost:1 --topic t --to-earliest --execute";
    let reset = Vec::from_iter(reset.split(' '));
    for (words, more, place) in [
        (&reset[..], &["sasl.password=hunter2"][..], "argument 10 "),
        (
            &CONSUME,
            &["--property", "sasl.password:hunter2"],
            "argument 7 ",
        ),
        (&CONSUME, &["--formatter-config", file], "line 1"),
    ] {
        let stderr = refused(words, more);
        assert!(
            stderr.contains(place) && !stderr.contains("hunter2"),
            "{more:?}: {stderr}"
        );
    }
}

#[test]
fn log_hides_values_of_possible_secrets() {
    let properties = [
        "zookeeper.connection.timeout.ms=100",
        "security.protocol=plaintext",
        "database.password=hunter2",
        "client.id=hunter2",
    ];
    let more = properties.iter().flat_map(|it| ["--property", it]);
    let more: Vec<&str> = more.chain(["-v"]).collect();
    let (_, _, stderr) = kzc(&CONSUME, &more);
    for line in [
        "zookeeper.connection.timeout.ms is set to 100",
        "client.id is set",
        "database.password is unknown",
    ] {
        assert!(stderr.contains(line), "no {line:?} in {stderr}");
    }
    assert!(!stderr.contains("hunter2"), "{stderr}");
}

#[test]
fn conflicting_settings_name_both_sources() {
    let stderr = refused(
        &CONSUME,
        &["--property", "group.id=set", "--group", "flagged"],
    );
    for named in ["--property", "`set`", "--group", "`flagged`"] {
        assert!(stderr.contains(named), "{stderr}");
    }
    let stderr = refused(
        &CONSUME,
        &[
            "--property",
            "auto.offset.reset=largest",
            "--from-beginning",
        ],
    );
    for named in ["auto.offset.reset", "`largest`", "--from-beginning"] {
        assert!(stderr.contains(named), "{stderr}");
    }
}

#[test]
fn missing_zookeeper_address_names_flag_and_key() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("consumer.properties");
    fs::write(&file, "group.id=a\nzookeper.connect=h:1\n").unwrap();
    let file = file.to_str().unwrap();
    for command in ["consume", "perf"] {
        let stderr = refused(&[command, "--topic", "orders"], &["--config", file]);
        for named in [
            "--zookeeper",
            "$ZOOKEEPER",
            file,
            "is `zookeper.connect` a typo?",
        ] {
            assert!(stderr.contains(named), "no {named:?} in {stderr}");
        }
    }
}

#[test]
fn completions_name_commands_and_options() {
    for shell in ["bash", "elvish", "fish", "powershell", "zsh"] {
        let (status, stdout, _) = kzc(&["completions", shell], &[]);
        assert_eq!(status, 0);
        for word in ["dev-cluster", "from-beginning"] {
            assert!(stdout.contains(word), "{shell}: no {word} in {stdout}");
        }
    }
}

#[test]
fn malformed_property_file_names_file_and_line() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("consumer.properties");
    fs::write(&file, "a=1\nb=\\u00g0\n").unwrap();
    let stderr = refused(&CONSUME, &["--config", file.to_str().unwrap()]);
    assert!(stderr.contains("consumer.properties, line 2"), "{stderr}");
}

#[test]
fn unreachable_zookeeper_fails_in_time_with_its_address() {
    let address = "127.0.0.1:1";
    let began = Instant::now();
    let words = ["consume", "--zookeeper", address, "--topic", "orders"];
    let (status, _, stderr) = kzc(
        &words,
        &["--property", "zookeeper.connection.timeout.ms=500"],
    );
    assert_eq!(status, 1, "{stderr}");
    assert!(stderr.contains(address), "{stderr}");
    assert!(began.elapsed() < Duration::from_secs(10));
}

#[test]
fn names_a_zookeeper_address_that_never_responds() {
    // The system completes the connection, although no program accepts it.
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let output = kzc_command()
        .args(["produce", "--topic", "orders", "--broker", &address])
        .timeout(Duration::from_secs(8))
        .output()
        .unwrap();
    let stderr = String::from_utf8(output.stderr).unwrap();
    let warning = format!("{address} accepts connections but has not responded");
    assert!(stderr.contains(&warning), "{stderr}");
    // A suspended broker behaves the same way.
    assert!(!stderr.contains("another service"), "{stderr}");
}

#[test]
fn unknown_property_suggests_the_nearest_known_one() {
    let more = [
        "--property",
        "fetch.mim.bytes=1",
        "--property",
        "session.timeout.ms=10000",
        "--property",
        "zookeeper.connection.timeout.ms=100",
    ];
    let (_, _, stderr) = kzc(&CONSUME, &more);
    for warning in [
        "property fetch.mim.bytes is unknown, and ignored; did you mean fetch.min.bytes?",
        "property session.timeout.ms has no effect on a ZooKeeper group; \
         set zookeeper.session.timeout.ms",
    ] {
        let line = format!("warning: {warning}\n");
        assert!(stderr.contains(&line), "no {line:?} in {stderr}");
    }
}

/// Invalid addresses were detected only while connecting, and ended with status 1.
#[test]
fn invalid_address_exits_with_a_usage_error() {
    for address in ["localhost:99999", "localhost:1/../x"] {
        let words = ["consume", "--zookeeper", address, "--topic", "orders"];
        let stderr = refused(&words, &[]);
        assert!(stderr.contains("zookeeper.connect"), "{stderr}");
    }
}

#[test]
fn an_address_option_is_quoted_unless_it_has_a_login() {
    for command in [
        "consume --topic orders --zookeeper",
        "consume --topic orders --bootstrap-server",
        "produce --topic orders --zookeeper",
        "produce --topic orders --broker",
        "produce --topic orders --broker 127.0.0.1:1 --broker-address-map",
        "groups list --bootstrap-server",
    ] {
        println!("{command}");
        let words = Vec::from_iter(command.split(' '));
        let stderr = refused(&words, &["localhost:port"]);
        assert!(stderr.contains("`localhost:port`"), "{stderr}");
        let stderr = refused(&words, &["localhost:1?password=hunter2"]);
        assert!(stderr.contains("sasl.username"), "{stderr}");
        assert!(!stderr.contains("hunter2"), "{stderr}");
    }
}

/// Each of five attempts per second was logged in addition to the event.
#[test]
fn reports_an_unreachable_broker_only_periodically() {
    let cluster = EmbeddedCluster::builder()
        .topic("orders", 1, 1)
        .start()
        .unwrap();
    cluster.disturb(0, ConnectionFault::Refuse).unwrap();
    let zookeeper = cluster.connect_string();
    let words = ["consume", "--zookeeper", &zookeeper, "--topic", "orders"];
    let (_, _, stderr) = kzc(&words, &["--timeout-ms", "2000"]);
    let reports = stderr.matches("no response from").count();
    assert_eq!(reports, 1, "{stderr}");
    assert!(!stderr.contains("no metadata from broker"), "{stderr}");
}

#[test]
fn common_mistakes_get_the_right_form() {
    for (more, form) in [
        (["--topic", "a,b"], "for several topics, repeat it"),
        (["--from-time", "-1d"], "write --from-time 1d"),
        (["--until-time", "-PT6H"], "write --until-time PT6H"),
    ] {
        let error = refused(&CONSUME, &more);
        assert!(error.contains(form), "{error}");
    }
}
