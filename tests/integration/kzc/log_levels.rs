//! The effect of `RUST_LOG` on the log.

use kafka_zk_consumer::embedded::EmbeddedCluster;

use crate::kit::*;

/// A job that logs a harmless warning.
const JOB: &str = "consume --topic orders --from-beginning --exit-at-end --csv-reporter-enabled";

#[test]
fn only_a_filter_that_covers_a_warning_hides_it() {
    let cluster = cluster_with_orders(1, 1);
    for (filter, expected) in [
        ("", "WARN"),
        ("billing=debug", "WARN"),
        ("kafka_zk_consumer=info", "WARN INFO"),
        ("kzc=off", ""),
        ("off", ""),
        ("error", ""),
        ("info", "WARN INFO"),
        ("debug", "WARN INFO DEBUG"),
    ] {
        let log = log_of(&cluster, filter, &format!("{JOB} -vvv"));
        let mut levels = vec!["WARN", "INFO", "DEBUG", "TRACE"];
        levels.retain(|level| log.contains(&format!("Z {level} ")));
        assert_eq!(levels.join(" "), expected, "{filter:?}: {log}");
        let quiet = log_of(&cluster, filter, &format!("{JOB} --quiet"));
        assert_eq!(quiet, "", "{filter:?}");
    }
}

#[test]
fn an_archive_reports_a_deleted_topic_with_any_other_filter() {
    for filter in ["", "billing=debug"] {
        let cluster = cluster_with_orders(1, 1);
        cluster.create_topic("old", 1, 1).unwrap();
        cluster.produce("old", 0, ["a"]).unwrap();
        let folder = tempfile::tempdir().unwrap();
        let words = format!("archive {} --include o.* --quiet", folder.path().display());
        assert_eq!(log_of(&cluster, filter, &words), "", "{filter:?}");
        cluster.delete_topic("old").unwrap();
        let log = log_of(&cluster, filter, &words);
        assert!(
            log.contains(" WARN ") && log.contains(" old"),
            "{filter:?}: {log}"
        );
    }
}

#[test]
fn a_set_max_poll_records_lowers_the_size_of_logged_batches() {
    let cluster = cluster_with_orders(1, 0);
    cluster.produce("orders", 0, ["a"; 1001]).unwrap();
    for (more, expected) in [
        ("", "1000 messages, 1 message"),
        (
            " --property max.poll.records=500",
            "500 messages, 500 messages, 1 message",
        ),
        (
            " --property max.poll.records=5000",
            "1000 messages, 1 message",
        ),
    ] {
        let log = log_of(
            &cluster,
            "kafka_zk_consumer::stream=trace",
            &format!("{JOB}{more}"),
        );
        let batches = log
            .lines()
            .filter_map(|it| it.split_once(" takes a batch of "));
        let sizes = batches.map(|(_, rest)| rest.trim_end_matches(" from stream 0"));
        assert_eq!(Vec::from_iter(sizes).join(", "), expected, "{more}: {log}");
    }
}

/// Runs a command successfully with `filter` in `RUST_LOG`. Returns standard error.
fn log_of(cluster: &EmbeddedCluster, filter: &str, words: &str) -> String {
    let result = kzc_command()
        .env("RUST_LOG", filter)
        .args(words.split(' '))
        .args(["--zookeeper", &cluster.connect_string()])
        .assert()
        .success();
    String::from_utf8(result.get_output().stderr.clone()).unwrap()
}
