//! Runs `kzc groups`, `kzc top` and `kzc topics`.

use std::collections::BTreeMap;

use super::kzc_command;
use crate::support::{Cluster, LIMIT, ZooKeeperShell};

/// Runs `kzc` with the address of one cluster.
pub(crate) struct Operator {
    pub(crate) options: String,
}

impl Operator {
    pub(crate) fn of(cluster: &impl Cluster) -> Self {
        Self::with(&format!("--zookeeper {}", cluster.connect_string()))
    }

    pub(crate) fn of_brokers(servers: &[String]) -> Self {
        Self::with(&format!("--bootstrap-server {}", servers.join(",")))
    }

    fn with(address: &str) -> Self {
        let properties = [
            "zookeeper.session.timeout.ms=30000",
            "offsets.channel.backoff.ms=100",
            "offsets.commit.max.retries=600",
        ];
        Self {
            options: format!("{address} --property {}", properties.join(" --property ")),
        }
    }

    /// Checks the exit status. Returns standard output and standard error.
    #[track_caller]
    pub(crate) fn run(&self, words: &str, input: &str, status: i32) -> (String, String) {
        let output = kzc_command()
            .args(words.split_whitespace().chain(self.options.split(' ')))
            .write_stdin(input)
            .timeout(2 * LIMIT)
            .output()
            .unwrap();
        let [stdout, stderr] =
            [output.stdout, output.stderr].map(|it| String::from_utf8(it).unwrap());
        assert_eq!(
            output.status.code(),
            Some(status),
            "{words}\n{stdout}{stderr}"
        );
        (stdout, stderr)
    }

    /// Runs `kzc groups` successfully, and returns standard output.
    #[track_caller]
    pub(crate) fn groups(&self, words: &str) -> String {
        self.run(&format!("groups {words}"), "", 0).0
    }

    /// Runs `kzc groups`, and checks the status and a part of standard error. Returns standard output.
    #[track_caller]
    pub(crate) fn reports(&self, words: &str, status: i32, part: &str) -> String {
        let (stdout, stderr) = self.run(&format!("groups {words}"), "", status);
        assert!(stderr.contains(part), "{words}: no {part:?} in {stderr}");
        stdout
    }

    #[track_caller]
    pub(crate) fn import(&self, group: &str, file: &str) {
        self.run(
            &format!("groups reset-offsets {group} --from-file - --execute"),
            file,
            0,
        );
    }

    #[track_caller]
    pub(crate) fn offsets(&self, group: &str) -> Vec<String> {
        columns(&self.groups(&format!("describe {group}")), &[3])
    }
}

/// Returns some columns of each row after the header, separated by one space.
pub(crate) fn columns(table: &str, wanted: &[usize]) -> Vec<String> {
    let rows = table.trim().lines().skip(1).map(|line| {
        let cells = Vec::from_iter(line.split_whitespace());
        Vec::from_iter(wanted.iter().map(|it| *cells.get(*it).expect(table))).join(" ")
    });
    rows.collect()
}

/// Returns the data and version of each node below `root`, by relative path.
pub(crate) fn znodes(shell: &ZooKeeperShell, root: &str) -> BTreeMap<String, (String, i32)> {
    let mut nodes = BTreeMap::new();
    for child in shell.children(root).unwrap() {
        let path = format!("{}/{child}", root.trim_end_matches('/'));
        nodes.extend(
            znodes(shell, &path)
                .into_iter()
                .map(|(it, node)| (format!("{child}/{it}"), node)),
        );
        nodes.insert(
            child,
            (
                shell.get(&path).unwrap(),
                shell.stat(&path).unwrap().version,
            ),
        );
    }
    nodes
}
