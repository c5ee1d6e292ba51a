//! The embedded ZooKeeper server with ZooKeeper's client, real brokers and a JVM consumer.

use std::fs;
use std::time::Duration;

use kafka_zk_consumer::embedded::{EmbeddedZooKeeper, EmbeddedZooKeeperOptions};

use crate::support::*;

const SCRIPT: &str = "\
ls /
create /a one
create -s /a/n- x
create -e /a/e y
ls2 /a
set /a four 0
set /a again 0
get /a true
set /a five
getAcl /a
setAcl /a world:anyone:cdrwa
addauth digest user:secret
stat /missing
delete /a
sync /a
rmr /zookeeper
rmr /a/n-0000000000
quit
";

#[test]
fn zookeeper_client_gets_the_same_responses() {
    let embedded = EmbeddedZooKeeper::start(EmbeddedZooKeeperOptions::default()).unwrap();
    let original = ZooKeeper::start();
    let seen = play(&embedded.connect_string());
    assert_eq!(seen, play(&original.connect_string()));
    for line in [
        "[zookeeper]",
        "four",
        "WatchedEvent state:SyncConnected type:NodeDataChanged path:/a",
    ] {
        assert!(seen.0.iter().any(|seen| seen == line), "{seen:?}");
    }
    let shell = ZooKeeperShell::connect(&embedded.connect_string());
    assert_eq!(shell.get("/a").unwrap(), "five");
    assert_eq!(shell.children("/a").unwrap(), Vec::<String>::new());
}

#[test]
fn real_brokers_and_consumer_work_after_session_expiry() {
    const VERSION: KafkaVersion = KafkaVersion::V0_8_2_2;
    let server = EmbeddedZooKeeper::start(EmbeddedZooKeeperOptions {
        tick: Duration::from_millis(500),
        ..EmbeddedZooKeeperOptions::default()
    })
    .unwrap();
    let connect_string = server.connect_string();
    // Java's client waits up to 2 s before it reconnects to the restarted server.
    let session = ("zookeeper.session.timeout.ms", "10000");
    let mut brokers = [
        Kafka::start(VERSION, 0, &connect_string, &[]),
        Kafka::start(VERSION, 1, &connect_string, &[session]),
    ];
    let shell = ZooKeeperShell::connect(&connect_string);
    let topic = r#"{"version":1,"partitions":{"0":[0,1]}}"#;
    shell.put("/brokers/topics/letters", topic).unwrap();
    let is_led_by = |id: i32, replicas: &str| {
        let state = shell.get("/brokers/topics/letters/partitions/0/state");
        state.is_ok_and(|state| {
            state.contains(&format!(r#""leader":{id},"#)) && state.contains(replicas)
        })
    };
    wait_until(LIMIT, "a leader", || is_led_by(0, r#""isr":[0,1]"#));
    let all = format!("{},{}", brokers[0].address(), brokers[1].address());
    ConsoleProducer::produce(VERSION, &all, "letters", "none", &["a", "b"]);
    let options = ConsoleConsumerOptions {
        properties: &[("group.id", "g"), session],
        from_beginning: true,
        arguments: &[],
    };
    let mut consumer =
        ConsoleConsumer::start(VERSION, &connect_string, ["--topic", "letters"], &options);
    consumer.wait_for_lines(2, LIMIT);

    brokers[0].kill();
    wait_until(LIMIT, "another leader", || is_led_by(1, r#""isr":[1]"#));
    let owner = || {
        let sessions = server.sessions().into_iter();
        let mut owners = sessions.filter(|session| {
            let owned = "/consumers/g/owners/letters/0";
            session.ephemerals.iter().any(|path| path == owned)
        });
        owners.next().map(|session| session.id)
    };
    let first = owner().expect("an owner");
    assert!(server.expire_session(first));
    wait_until(LIMIT, "the consumer to claim its partition again", || {
        owner().is_some_and(|owner| owner != first)
    });
    server.restart().unwrap();
    ConsoleProducer::produce(VERSION, &brokers[1].address(), "letters", "none", &["c"]);
    // The session ended before a commit, so messages may be repeated.
    wait_until(LIMIT, "the last letter", || {
        consumer.lines().last().is_some_and(|line| line == "c")
    });
    consumer.stop();
    assert_eq!(owner(), None);
}

/// Runs the script in `zkCli.sh`. Returns the printed results and errors.
fn play(connect_string: &str) -> (Vec<String>, Vec<String>) {
    let folder = tempfile::tempdir().unwrap();
    let input = folder.path().join("input");
    fs::write(&input, SCRIPT).unwrap();
    let main_class = "org.apache.zookeeper.ZooKeeperMain";
    let printed = JavaCommand::new("zkCli", &jars_without_jline(), main_class)
        .arguments(["-server", connect_string])
        .input(&input)
        .run(folder.path(), LIMIT);
    let complained = fs::read_to_string(folder.path().join("zkCli.log")).unwrap();
    (comparable(&printed), comparable(&complained))
}

/// With JLine, the shell prints prompts between the events of another thread.
fn jars_without_jline() -> String {
    let all = KafkaVersion::V0_8_2_2.class_path();
    let jars = fs::read_dir(all.trim_end_matches('*')).unwrap();
    let jars = jars.map(|jar| jar.unwrap().path().display().to_string());
    Vec::from_iter(jars.filter(|jar| !jar.contains("/jline-"))).join(":")
}

fn comparable(text: &str) -> Vec<String> {
    // Drop times, sessions and ports, which vary.
    let varies = |line: &&str| {
        ["ctime", "mtime", "ephemeralOwner", "Connecting to", "20"]
            .iter()
            .any(|start| line.starts_with(start))
    };
    let lines = text.lines().filter(|line| !varies(line));
    let mut lines: Vec<String> = lines.map(str::to_owned).collect();
    // Another thread prints the events, each line after an empty one.
    lines.sort_by_key(|line| (line.is_empty(), line.to_lowercase().starts_with("watche")));
    lines
}
