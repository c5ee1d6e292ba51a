//! `kzc groups` and `GroupAdmin` on a running cluster.

use std::thread;
use std::time::Duration;

use kafka_zk_consumer::Error;
use kafka_zk_consumer::admin::GroupAdmin;

use crate::kit::*;
use crate::support::*;

/// Threads that share repeated steps, because each step mostly waits for ZooKeeper.
const THREADS: u64 = 10;

/// Needs a cluster without the offsets topic, which it creates at the end.
pub(crate) fn reads_and_dry_runs_change_nothing(cluster: &impl Cluster) {
    let (kzc, shell) = (Operator::of(cluster), cluster.shell());
    cluster.create_topic("dry", 1, 1);
    produce(cluster, "dry", 1, 0, 9);
    kzc.import("dry", "dry,0,4");
    let run_all = || {
        for words in ["list", "describe", "export-offsets"] {
            assert!(kzc.groups(words).contains("dry"));
        }
        kzc.reports("check", 3, "1 of 1 partitions are unhealthy");
        kzc.run("topics missing", "", 1);
        kzc.reports(
            "reset-offsets dry --topic missing --to-latest",
            1,
            "missing",
        );
        for words in [
            "delete dry",
            "reset-offsets dry --all-topics --to-latest",
            "reset-offsets dry --all-topics --from-storage zookeeper",
        ] {
            kzc.reports(words, 0, "dry run, nothing changed");
        }
    };
    let before = znodes(&shell, "/");
    run_all();
    assert_eq!(znodes(&shell, "/"), before);
    assert!(!shell.exists("/brokers/topics/__consumer_offsets"));

    kzc.groups("reset-offsets dry --all-topics --from-storage zookeeper --execute");
    cluster.wait_for_leaders("__consumer_offsets");
    let state = || {
        (
            kzc.run("topics __consumer_offsets", "", 0),
            znodes(&shell, "/consumers"),
        )
    };
    wait_until(LIMIT, "all logs", || !state().0.0.contains(" -"));
    let before = state();
    run_all();
    assert_eq!(state(), before);
    assert!(!kzc.run("topics", "", 0).0.contains("__consumer_offsets"));
}

pub(crate) fn offsets_never_pass_the_log_end(cluster: &impl Cluster, samples: u64) {
    cluster.create_topic("busy", 1, 1);
    let producer = NumberedProducer::start(cluster, "busy", 1, Duration::from_millis(1));
    let settings = || zookeeper_config(&cluster.connect_string(), "busy");
    let member = InProcess::join(settings().set("auto.commit.interval.ms", "5"), "busy", 1);
    let admin = GroupAdmin::connect(&settings().build().unwrap()).unwrap();
    let sample = || {
        let (_, partition) = admin.describe("busy").ok()?.partitions.pop_first()?;
        partition.offset().zip(partition.log_end)
    };
    let first = wait_for(LIMIT, "a commit", sample);
    in_parallel(samples, |_| {
        let (offset, end) = wait_for(LIMIT, "a description", sample);
        assert!(offset <= end, "{offset} is after {end}");
    });
    wait_until(LIMIT, "progress", || {
        sample().is_some_and(|it| it.0 > first.0)
    });
    producer.stop();
    member.leave();
}

pub(crate) fn deletion_keeps_a_joining_member(cluster: &impl Cluster, runs: u64) {
    cluster.create_topic("race", 1, 1);
    produce(cluster, "race", 1, 0, 1);
    let zookeeper = cluster.connect_string();
    let settings = |group: &str| {
        zookeeper_config(&zookeeper, group)
            .consumer_id("a")
            .auto_commit_enable(false)
            .zookeeper_session_timeout(LIMIT / 4)
    };
    let admin = GroupAdmin::connect(&settings("admin").build().unwrap()).unwrap();
    in_parallel(runs, |run| {
        let (group, shell) = (format!("race{run}"), ZooKeeperShell::connect(&zookeeper));
        shell.put(&offset_path(&group, "race", 0), "0").unwrap();
        let connector = connect(settings(&group));
        let mut stream = thread::scope(|scope| {
            scope.spawn(|| match admin.delete(&group, None) {
                Ok(()) | Err(Error::GroupRunning { .. }) => {}
                Err(error) => panic!("{error:?}"),
            });
            thread::sleep(Duration::from_micros(run * 50_000 / runs));
            only_stream(&connector, "race")
        });
        assert!(shell.exists(&format!("/consumers/{group}/ids/{group}_a")));
        assert_eq!(take(&mut stream, 1), ["0/0"]);
        assert_eq!(connector.stats().nodes_lost, 0);
        drop(stream);
        connector.shutdown();
    });
}

pub(crate) fn manages_a_group_without_zookeeper(cluster: &impl Coordinators) {
    let kzc = Operator::of_brokers(&cluster.servers());
    kzc.reports("describe managed", 1, "does not exist");
    cluster.create("former", 1);
    produce_first(cluster.servers(), "former", 0);
    kzc.import("managed", "former,0,1");
    let group = BrokerGroup::start(cluster, "managed");
    let member = group.join("web");
    kzc.groups("check managed --wait 120 --progress");
    group.wait_for_commits();
    assert_eq!(
        columns(&kzc.groups("list managed"), &[0, 1, 2, 3, 5]),
        ["managed 1 4 0 -"]
    );
    let table = kzc.reports("describe managed", 0, "no member reads former");
    assert_eq!(table.matches(" web-").count(), 4, "{table}");
    for words in [
        "delete managed",
        "delete managed --topic managed",
        "reset-offsets managed --all-topics --to-earliest",
    ] {
        kzc.reports(&format!("{words} --execute"), 1, "running members: web-");
    }
    kzc.groups("delete managed --topic former --execute");
    assert_eq!(kzc.offsets("managed").len(), 4);
    group.finish([member]);

    kzc.reports("check managed", 3, "4 of 4");
    kzc.reports(
        "reset-offsets managed --all-topics --from-storage kafka",
        2,
        "--from-storage",
    );
    kzc.groups("reset-offsets managed --all-topics --to-offset 1 --execute");
    kzc.import("clone", &kzc.groups("export-offsets managed"));
    assert_eq!(
        coordinated_offsets(&cluster.servers(), "clone", "managed", 4),
        [Some(1); 4]
    );
    kzc.groups("delete managed --execute");
    let names = kzc.groups("list --names");
    assert!(
        names.contains("clone\n") && !names.contains("managed"),
        "{names}"
    );
    kzc.reports("describe managed", 1, "does not exist");
}

fn in_parallel(count: u64, step: impl Fn(u64) + Sync) {
    thread::scope(|scope| {
        for thread in 0..THREADS {
            let step = &step;
            scope.spawn(move || {
                (0..count)
                    .filter(|it| it % THREADS == thread)
                    .for_each(step)
            });
        }
    });
}
