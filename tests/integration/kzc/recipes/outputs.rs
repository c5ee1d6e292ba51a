//! Follows `kzc.md` from top to bottom, on the cluster that it names, and compares the outputs that it shows.

use std::fs;
use std::path::Path;

use regex::Regex;

use super::recipe::{quoted, read, shell};
use super::{KZC, README};

/// A shell block of the page.
struct Example {
    commands: String,
    /// The block that follows directly. The page omits it if the commands print nothing new.
    output: Option<String>,
}

#[test]
fn each_command_of_kzc_md_prints_the_shown_output() {
    let mut examples = examples();
    // Only the full test run installs jq. That example changes nothing, so the others do not depend on it.
    examples.retain(|it| cfg!(feature = "real-brokers") || !it.commands.contains("jq "));
    let folder = tempfile::tempdir().unwrap();
    run(&examples, folder.path());

    let mut shown = vec![String::new()];
    for (number, Example { commands, output }) in examples.iter().enumerate() {
        let [printed, log, status] = ["out", "log", "status"]
            .map(|it| fs::read_to_string(folder.path().join(format!("{number}.{it}"))).unwrap());
        println!("{commands}{printed}{log}");
        // The page shows a check that fails.
        let is_check = commands.contains("groups check");
        assert_eq!(status.trim(), if is_check { "3" } else { "0" });
        assert!(!log.contains("warning:"), "the page shows no warning");

        let printed = without_times(&printed);
        match output {
            Some(output) => assert_eq!(
                printed,
                without_times(output),
                "correct the output in {KZC}"
            ),
            None => assert!(shown.contains(&printed), "add this output to {KZC}"),
        }
        shown.push(printed);
    }
}

fn examples() -> Vec<Example> {
    let blocks = Regex::new(r"```(?:sh|bash)\n([^`]*)```(?:\n\n```(?:text|json)\n([^`]*)```)?");
    let (blocks, page) = (blocks.unwrap(), read(KZC));
    let examples = Vec::from_iter(blocks.captures_iter(&page).map(|it| Example {
        commands: it[1].to_owned(),
        output: it.get(2).map(|output| output.as_str().to_owned()),
    }));
    assert_eq!(examples.len(), super::blocks(KZC).len());
    examples
}

/// Runs the examples in their order. The first leaves the files `0.out`, `0.log` and `0.status`.
fn run(examples: &[Example], folder: &Path) {
    for (number, example) in examples.iter().enumerate() {
        fs::write(folder.join(format!("{number}.sh")), &example.commands).unwrap();
    }
    let readme = read(README);
    let (_, rest) = readme.split_once("```properties\n").unwrap();
    let (properties, _) = rest.split_once("```").unwrap();
    fs::write(folder.join("readme.properties"), properties).unwrap();

    let start_cluster = quoted(KZC, "kzc dev-cluster");
    let last = examples.len() - 1;
    let script = format!(
        r#"{start_cluster} --zookeeper-port 0 --broker-port 0 >addresses &
        trap "kill $!; wait" EXIT
        until [ -s addresses ]; do kill -0 $!; sleep 0.1; done
        . ./addresses
        sed "s/^zookeeper.connect=.*/zookeeper.connect=$ZOOKEEPER/" readme.properties >consumer.properties
        grep -qxF "zookeeper.connect=$ZOOKEEPER" consumer.properties
        for number in $(seq 0 {last}); do
            status=0
            bash -e -o pipefail $number.sh >$number.out 2>$number.log || status=$?
            echo $status >$number.status
        done"#
    );
    let ended = shell(&script, folder).output().unwrap();
    assert!(ended.status.success(), "{ended:?}");
}

/// Replaces the timestamp of a message and the age of a commit, which differ in each run.
fn without_times(output: &str) -> String {
    let times = Regex::new(r"(?m)\d{13}|\d+s$").unwrap();
    times.replace_all(output, "TIME").into_owned()
}
