//! Bad input gets an error before anything is written.

use std::fs::{self, Permissions};
use std::os::unix::fs::{PermissionsExt, symlink};

use kafka_zk_consumer::embedded::AccessRight;
use kafka_zk_consumer::embedded::BrokerVersion::{V0_8_2, V2_3};

use super::fixture::Archive;
use crate::kit::{connect, kzc_command, orders};
use crate::kzc::running::Running;

#[test]
fn a_missing_or_colliding_topic_creates_no_folder() {
    let archive = Archive::new(V0_8_2, 1, 3);
    archive.cluster.create_topic("_kzc", 1, 1).unwrap();
    archive.refuse(
        &["--topic", "orders", "--topic", "order"],
        1,
        "no topic matches order",
    );
    archive.refuse(&["--whitelist", "x.*"], 1, "no topic matches x.*");
    archive.refuse(&["--topic", "../x"], 2, "invalid topic name");
    archive.refuse(&["--whitelist", ".*"], 1, "cannot archive topic _kzc");
    archive.refuse(&["--verify"], 2, "cannot be used with");
    assert!(!archive.root.exists());
}

#[test]
fn a_url_is_refused_unless_it_is_an_existing_archive() {
    let archive = Archive::new(V0_8_2, 1, 3);
    let parent = archive.root.parent().unwrap();
    let run = |folder: &str| {
        let mut words = archive.words(&[]);
        words[1] = folder.to_owned();
        let mut kzc = kzc_command();
        kzc.current_dir(parent).args(words).assert()
    };
    for url in [
        "s3://bucket/kafka",
        "gs://bucket",
        "file:///kafka",
        "s3:bucket",
        "hdfs:/kafka",
    ] {
        let stderr = run(url).code(2).get_output().stderr.clone();
        let stderr = String::from_utf8(stderr).unwrap();
        assert!(
            stderr.contains("moving-files-to-an-object-store"),
            "{stderr}"
        );
    }
    assert_eq!(fs::read_dir(parent).unwrap().count(), 0);
    run("./s3://bucket/kafka").success();
    run("s3://bucket/kafka").success();
    for folder in ["day:1/kafka", "./s3:bucket", "s3:bucket"] {
        run(folder).success();
    }
}

#[test]
fn other_options_than_those_of_the_first_run() {
    // An empty topic has no receipt.
    for end in [0, 3] {
        let archive = Archive::new(V0_8_2, 1, end);
        assert_eq!(
            archive.run(&["--values", "json", "--quiet"]),
            (0, String::new(), String::new())
        );
        archive.add(0, 3..5);
        for more in [
            "text",
            "json --by-day",
            "json --property isolation.level=read_uncommitted",
        ] {
            let more = Vec::from_iter(["--values"].into_iter().chain(more.split(' ')));
            archive.refuse(&more, 2, "was begun with `--values json --property");
        }
    }
}

#[test]
fn a_missing_damaged_or_newer_receipt() {
    let archive = Archive::new(V0_8_2, 2, 3);
    archive.succeed(&["--max-file-bytes", "1"]);
    archive.add(1, 3..5);
    for number in 0..3 {
        let path = archive.receipt(number);
        let text = fs::read_to_string(&path).unwrap();
        fs::remove_file(&path).unwrap();
        archive.refuse(&[], 1, &format!("{number}.receipt is missing"));
        let other = fs::read_to_string(archive.receipt((number + 1) % 3)).unwrap();
        for (changed, part) in [
            (String::new(), "is damaged"),
            (other, "belongs to another place"),
            (text.replace("\"end\":", "\"end\":1"), "checksum is wrong"),
            (
                text.replace("\"version\":1", "\"version\":2"),
                "use a newer kzc",
            ),
        ] {
            fs::write(&path, changed).unwrap();
            let (status, report) = archive.verify(&[]);
            assert!(status == 3 && report.contains(part), "{report}");
            archive.refuse(&[], 1, part);
        }
        fs::write(&path, text).unwrap();
    }
    fs::remove_file(archive.receipt(2)).unwrap();
    fs::remove_file(archive.root.join("_kzc/orders/0/lock")).unwrap();
    let (status, _, stderr) = archive.run(&["--compression", "gzip"]);
    assert!(
        status == 1 && stderr.contains("2.jsonl.zst is missing"),
        "{stderr}"
    );
    fs::remove_file(archive.root.join("_kzc/+0.start")).unwrap();
    archive.refuse(&[], 1, "+0.start, with the start of orders, is missing");
    fs::remove_dir_all(archive.root.join("_kzc")).unwrap();
    archive.refuse(&[], 1, "the receipt of");
}

#[test]
fn a_folder_that_is_a_file_or_read_only() {
    let archive = Archive::new(V0_8_2, 1, 3);
    fs::write(&archive.root, "").unwrap();
    archive.refuse(&[], 1, "Not a directory");
    fs::remove_file(&archive.root).unwrap();
    let topic = archive.root.join("orders");
    fs::create_dir(&archive.root).unwrap();
    symlink("gone", &topic).unwrap();
    archive.refuse(&[], 1, "cannot write to");
    fs::remove_file(&topic).unwrap();
    fs::create_dir(&topic).unwrap();
    let wrapper: &[&str] = if rustix::process::geteuid().is_root() {
        &[
            "setpriv",
            "--bounding-set=-dac_override",
            "--inh-caps=-dac_override",
        ]
    } else {
        &["env"]
    };
    for folder in [&archive.root, &topic] {
        fs::set_permissions(folder, Permissions::from_mode(0o555)).unwrap();
        let words = archive.words(&[]);
        let mut run = Running::start_within(wrapper, &Vec::from_iter(words.iter().map(|it| &**it)));
        let (status, stderr) = (run.end(), run.stderr());
        assert!(
            status == 1 && stderr.contains("check the permissions"),
            "{stderr}"
        );
        assert!(!archive.root.join("_kzc").exists());
        fs::set_permissions(folder, Permissions::from_mode(0o755)).unwrap();
    }
}

#[test]
fn a_group_without_certain_offsets_starts_no_archive() {
    let archive = Archive::new(V2_3, 1, 3);
    let cluster = &archive.cluster;
    cluster.create_topic("others", 1, 1).unwrap();
    cluster.create_topic("__consumer_offsets", 1, 1).unwrap();
    let member = connect(cluster.consumer_config("nightly"));
    member.commit_offsets_for([(orders(0), 2)]).unwrap();
    let group = ["--from-group", "nightly"];
    let others = [group, ["--topic", "others"]].concat();
    archive.refuse(&others, 1, "it has none for others");
    // Kafka may have a newer offset than ZooKeeper.
    cluster.set_denied(AccessRight::DescribeGroup, "nightly", true);
    archive.refuse(&group, 1, "cannot start at the offsets of group nightly");
    assert!(!archive.root.exists());
}

#[cfg(target_os = "linux")]
#[test]
fn a_topic_folder_on_another_mount_is_refused() {
    let archive = Archive::new(V0_8_2, 1, 3);
    fs::create_dir(&archive.root).unwrap();
    // A minimal system has no second mount for files, but each process may write to this folder of `/proc`.
    symlink("/proc/self/fd", archive.root.join("orders")).unwrap();
    let (status, _, stderr) = archive.run(&[]);
    assert_eq!(status, 1, "{stderr}");
    assert!(stderr.contains("is on another mount"), "{stderr}");
    assert!(!archive.root.join("_kzc").exists());
}
