//! Kafka's console consumer as a member of a group.

use std::io::{BufRead, BufReader};
use std::process::ChildStdout;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};
use std::{fs, thread};

use tempfile::TempDir;

use crate::support::{Components, JavaCommand, JavaProcess, KafkaVersion, POLL, wait_until};

const STOP_LIMIT: Duration = Duration::from_secs(90);

/// Options of a [`ConsoleConsumer`].
#[derive(Clone, Debug, Default)]
pub struct ConsoleConsumerOptions<'a> {
    /// Lines of the consumer's property file, such as `("group.id", "g")`.
    ///
    /// Without `group.id`, the consumer generates a group.
    /// `from_beginning` overrides `auto.offset.reset`.
    pub properties: &'a [(&'a str, &'a str)],
    /// Starts at the smallest offset. Fails if the group already has offsets.
    pub from_beginning: bool,
    /// More arguments, such as `["--property", "print.key=true"]`.
    pub arguments: &'a [&'a str],
}

/// A `kafka.tools.ConsoleConsumer` process whose output is collected.
pub struct ConsoleConsumer {
    process: JavaProcess,
    lines: Arc<Mutex<Vec<String>>>,
    _folder: TempDir,
}

impl ConsoleConsumer {
    /// Consumes the topics of a selector, such as `["--topic", "orders"]` or `["--whitelist", "orders-.*"]`.
    pub fn start(
        version: KafkaVersion,
        zookeeper: &str,
        selector: [&str; 2],
        options: &ConsoleConsumerOptions<'_>,
    ) -> Self {
        let command = JavaCommand::new(
            "console-consumer",
            &version.class_path(),
            "kafka.tools.ConsoleConsumer",
        )
        .arguments(["--zookeeper", zookeeper])
        .arguments(selector)
        .arguments(["--consumer.config", "consumer.properties"])
        .arguments(options.from_beginning.then_some("--from-beginning"))
        .arguments(options.arguments);
        Self::run(command, options.properties)
    }

    /// Consumes a topic with the `KafkaConsumer` of Kafka 4.4, in a group that a broker coordinates.
    pub fn start_without_zookeeper(
        servers: &str,
        topic: &str,
        properties: &[(&str, &str)],
    ) -> Self {
        let tools = Components::kafka("tools-4.4.0");
        let class_path = format!("{tools}:{}", Components::logger());
        let main_class = "org.apache.kafka.tools.consumer.ConsoleConsumer";
        let command = JavaCommand::new("console-consumer", &class_path, main_class)
            .arguments(["--bootstrap-server", servers, "--topic", topic])
            .arguments([
                "--from-beginning",
                "--command-config",
                "consumer.properties",
            ]);
        Self::run(command, properties)
    }

    fn run(command: JavaCommand, properties: &[(&str, &str)]) -> Self {
        let folder = tempfile::Builder::new()
            .prefix("kzc-console-consumer-")
            .tempdir()
            .expect("temporary folder");
        let properties = properties
            .iter()
            .map(|(key, value)| format!("{key}={value}\n"))
            .collect::<String>();
        fs::write(folder.path().join("consumer.properties"), properties)
            .expect("write consumer.properties");
        let mut process = command
            .jaas_of(&folder.path().join("consumer.properties"))
            .piped()
            .start(folder.path());
        let lines = Arc::new(Mutex::new(Vec::new()));
        collect(
            process.take_stdout().expect("standard output is piped"),
            Arc::clone(&lines),
        );
        Self {
            process,
            lines,
            _folder: folder,
        }
    }

    /// Messages printed so far, one per line.
    pub fn lines(&self) -> Vec<String> {
        self.lines
            .lock()
            .expect("the collector does not panic")
            .clone()
    }

    /// Waits for this number of lines, and returns all lines printed.
    #[track_caller]
    pub fn wait_for_lines(&mut self, count: usize, limit: Duration) -> Vec<String> {
        let deadline = Instant::now() + limit;
        while self.lines().len() < count {
            let running = self.process.is_running() && Instant::now() < deadline;
            assert!(
                running || self.lines().len() >= count,
                "console consumer printed fewer than {count} lines within {limit:?}: {:?}",
                self.lines()
            );
            thread::sleep(POLL);
        }
        self.lines()
    }

    /// Sends SIGTERM and waits for the exit. The consumer commits its offsets and leaves the group.
    pub fn stop(&mut self) {
        self.process.terminate();
        self.process.wait_for_exit(STOP_LIMIT);
        wait_until(STOP_LIMIT, "the last line", || {
            Arc::strong_count(&self.lines) == 1
        });
    }

    /// Sends SIGKILL. The ephemeral nodes remain until the session expires.
    pub fn kill(&mut self) {
        self.process.kill();
    }

    pub fn process(&mut self) -> &mut JavaProcess {
        &mut self.process
    }
}

fn collect(stdout: ChildStdout, lines: Arc<Mutex<Vec<String>>>) {
    thread::spawn(move || {
        for line in BufReader::new(stdout).lines().map_while(Result::ok) {
            match lines.lock() {
                Ok(mut lines) => lines.push(line),
                Err(_) => return,
            }
        }
    });
}
