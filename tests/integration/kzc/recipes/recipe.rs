//! Runs one block of a page in a temporary folder, on its own clusters.

use std::path::Path;
use std::process::{Command, Stdio};
use std::{env, fs};

use kafka_zk_consumer::embedded::BrokerVersion::{self, V0_8_2, V2_3, V4_4};

use super::old_topic::{TODAY, ZONE, empty_cluster, old_cluster};
use crate::kit::KZC;
use crate::support::assert_none;

const ROOT: &str = env!("CARGO_MANIFEST_DIR");

/// The schedule of a crontab, which its command follows.
const NIGHTLY: &str = "\n30 1 * * * ";

/// Functions for the steps around a block, and a `date` for which it is always `$TODAY`.
const FUNCTIONS: &str = r#"
    date() { case $2 in [0-9]*) command date "$@" ;; *) command date -d "$TODAY $2" "$3" ;; esac; }
    export -f date
    read_all() { kzc consume $CLUSTER --exit-at-end --topic "$@"; }
    values() { sed -E 's/.*"value(_json)?":"?([0-9.]*).*/\2/'; }
    column() { tail -n +2 out | tr -s ' ' | cut -d' ' -f"$1"; }
    mkdir data
    printf '%s\n' "$ADDRESS" group.id=readers auto.commit.interval.ms=200 >consumer.properties"#;

/// A block of a page, with its expected result.
#[derive(Clone)]
pub(super) struct Recipe {
    pub(super) page: &'static str,
    /// Text that only this block of the page has.
    pub(super) part: &'static str,
    versions: &'static [BrokerVersion],
    before: String,
    after: String,
    words: String,
    warnings: Vec<&'static str>,
}

impl Recipe {
    pub(super) fn new(page: &'static str, part: &'static str) -> Self {
        Self {
            page,
            part,
            versions: &[V0_8_2, V2_3, V4_4],
            before: ":".into(),
            after: "cat out".into(),
            words: String::new(),
            warnings: Vec::new(),
        }
    }

    pub(super) fn on(self, versions: &'static [BrokerVersion]) -> Self {
        Self { versions, ..self }
    }

    /// Sets the commands that prepare the cluster, whose options are in `$CLUSTER`.
    pub(super) fn before(self, commands: &str) -> Self {
        let before = commands.into();
        Self { before, ..self }
    }

    /// Sets the commands that print the result. The block is in the file `recipe`, and its output in `out`.
    pub(super) fn after(self, commands: &str) -> Self {
        let after = commands.into();
        Self { after, ..self }
    }

    /// Sets the words of the result, in any order.
    pub(super) fn prints(self, words: &str) -> Self {
        let words = words.into();
        Self { words, ..self }
    }

    /// Allows the warnings that contain `text`, which the page must quote.
    pub(super) fn warns(mut self, text: &'static str) -> Self {
        let is_announced = read(self.page).contains(&format!("`{text}`"));
        assert!(is_announced, "{} does not announce `{text}`", self.page);
        self.warnings.push(text);
        self
    }

    /// Returns what is wrong with a run.
    fn fault(&self, version: BrokerVersion) -> Option<String> {
        let folder = tempfile::tempdir().unwrap();
        let is_success = self.run(version, folder.path());
        let [result, log, steps] = ["result", "log", "steps"]
            .map(|it| fs::read_to_string(folder.path().join(it)).unwrap_or_default());
        let is_expected = |line: &str| {
            let is_problem = line.contains("warning:") || line.contains("error:");
            !is_problem || self.warnings.iter().any(|it| line.contains(it))
        };
        let fault = if !is_success {
            "a command has failed".into()
        } else if sorted(&result) != sorted(&self.words) {
            format!(
                "expected {}, found {}",
                sorted(&self.words),
                sorted(&result)
            )
        } else {
            let warning = log.lines().find(|it| !is_expected(it))?;
            format!("unannounced {warning}\nquote the warning on the page, and name it in `warns`")
        };
        let Self { page, part, .. } = self;
        Some(format!(
            "{page}, {part:?} on {version}: {fault}\nblock:\n{log}other steps:\n{steps}"
        ))
    }

    /// Returns whether the block and the steps around it have succeeded.
    fn run(&self, version: BrokerVersion, folder: &Path) -> bool {
        let (old, new) = (old_cluster(version), empty_cluster(V4_4, &["orders"]));
        let (zookeeper, brokers) = (old.connect_string(), old.bootstrap()[0].to_string());
        let (option, key, address) = match version {
            V4_4 => ("--bootstrap-server", "bootstrap.servers", &brokers),
            _ => ("--zookeeper", "zookeeper.connect", &zookeeper),
        };
        let text = localized(&block(self.page, self.part), version);
        fs::write(folder.join("recipe"), text).unwrap();
        let Self { before, after, .. } = self;
        let script = format!(
            "exec >steps 2>&1\n{FUNCTIONS}\n{before}\nbash -e -o pipefail recipe >out 2>log\n{{ {after}\n}} >result"
        );
        shell(&script, folder)
            .envs([("ROOT", ROOT), ("TZ", ZONE), ("TODAY", TODAY)])
            .envs([("ZOOKEEPER", &zookeeper), ("BROKERS", &brokers)])
            .env("NEW_BROKERS", new.bootstrap()[0].to_string())
            .env("CLUSTER", format!("{option} {address}"))
            .env("ADDRESS", format!("{key}={address}"))
            .status()
            .unwrap()
            .success()
    }
}

/// Runs each recipe on its versions, and reports all faults.
pub(super) fn check(recipes: Vec<Recipe>) {
    let mut faults = Vec::new();
    for recipe in recipes {
        faults.extend(recipe.versions.iter().filter_map(|it| recipe.fault(*it)));
    }
    assert_none(&faults, "correct the block, its Recipe, or kzc");
}

/// Returns a command that runs `script` in `folder`, with the tested `kzc` and a deadline.
pub(super) fn shell(script: &str, folder: &Path) -> Command {
    let programs = Path::new(KZC).parent().unwrap();
    let path = format!("{}:{}", programs.display(), env::var("PATH").unwrap());
    // Unlike `Child::kill`, `timeout` also ends the processes that the script has started.
    let mut command = Command::new("timeout");
    command
        .args(["--kill-after=10s", "90s"])
        .args(["bash", "-e", "-o", "pipefail", "-c", script])
        .current_dir(folder)
        .env_remove("RUST_LOG")
        .env("PATH", path)
        .env("TMPDIR", folder)
        .stdin(Stdio::null());
    command
}

/// Returns the shell blocks and crontabs of a page, each with its closing fence. A script is one block.
pub(super) fn blocks(page: &str) -> Vec<String> {
    let text = read(page);
    if text.starts_with("#!") {
        return vec![text];
    }
    let fenced = text.split("```").skip(1).step_by(2);
    let split = fenced.filter_map(|it| it.split_once('\n'));
    let shell = split.filter(|it| ["sh", "bash"].contains(&it.0) || it.1.contains(NIGHTLY));
    shell.map(|it| format!("{}```", it.1)).collect()
}

/// Returns the only block of a page that contains `part`.
pub(super) fn block(page: &str, part: &str) -> String {
    let mut found = blocks(page);
    found.retain(|it| it.contains(part));
    assert_eq!(
        found.len(),
        1,
        "{page} needs one block with {part:?}; choose a part of the block that no other block of the page has"
    );
    found.remove(0)
}

/// Returns the first text in code font that begins with `start`, outside the blocks of a page.
pub(super) fn quoted(page: &str, start: &str) -> String {
    let text = read(page);
    let prose = text.split("```").step_by(2);
    let mut quotes = prose.flat_map(|it| it.split('`').skip(1).step_by(2));
    let found = quotes.find(|it| it.starts_with(start));
    found
        .unwrap_or_else(|| panic!("{page} lacks `{start}`"))
        .into()
}

/// Replaces the addresses and paths of a block by those of the test. Refuses a block that keeps one.
fn localized(block: &str, version: BrokerVersion) -> String {
    let commands = block.split_once(NIGHTLY).map_or(block, |it| it.1);
    let mut text = commands.trim_end_matches('`').to_owned();
    for (written, ours) in [
        ("localhost:2181", "$ZOOKEEPER"),
        ("127.0.0.1:2181", "$ZOOKEEPER"),
        ("old-zookeeper:2181", "$ZOOKEEPER"),
        ("localhost:9092", "$BROKERS"),
        ("127.0.0.1:9092", "$BROKERS"),
        ("new-broker:9092", "$NEW_BROKERS"),
        ("\"$ZOOKEEPER\"", "$ZOOKEEPER"),
        ("/data/", "data/"),
        ("docs/examples/", "\"$ROOT\"/docs/examples/"),
    ] {
        text = text.replace(written, ours);
    }
    if version == V4_4 {
        text = text.replace("--zookeeper $ZOOKEEPER", "--bootstrap-server $BROKERS");
    }
    let foreign = r"localhost|[[:alnum:]]:[0-9]{4}|[ =]/[[:alpha:]]|dev-cluster";
    let checked = text.replace("dev-cluster --zookeeper-port 0 --broker-port 0", "");
    let found = regex::Regex::new(foreign).unwrap().find(&checked);
    assert_eq!(found, None, "a foreign address or path in {block}");
    text
}

pub(super) fn read(page: &str) -> String {
    fs::read_to_string(Path::new(ROOT).join(page)).unwrap()
}

fn sorted(text: &str) -> String {
    let mut words = Vec::from_iter(text.split_whitespace());
    words.sort_unstable();
    words.join(" ")
}
