//! The command line of `kzc drill`.

use std::ffi::OsString;

use clap::{Args, ValueEnum};
use kafka_zk_consumer::embedded::BrokerVersion;

use crate::cli::options::embedded_arguments::kafka_version;

pub(crate) const DRILL_EXAMPLE: &str = "\
Examples:
  kzc drill -- sh -c 'kzc consume --config $CONSUMER_PROPERTIES \\
      --topic $TOPIC --group $GROUP'
  kzc drill crash zombie --kafka-version 4.4 -- python3 consumer.py

The program gets $ZOOKEEPER, $BROKERS, $TOPIC, $GROUP, and the path of a
property file in $CONSUMER_PROPERTIES. When it has processed a message, it must
print a line with the value, and flush: buffered output counts as lost in a
crash. Other output is ignored, only the first value in a line counts, and
standard input is empty.

Print the whole value, because its bytes fill the pipe, and so hold a fast
program in the middle of its work. The call that prints must wait for a full
pipe, which Node's console.log does not. A thread pool prints out of order, so
omit the drill `read`. `zombie` passes a program that never commits.

Signals go to the process group of a copy, so do not use timeout or setsid.
They do not reach into a container, and the drill cannot detect that, so run kzc
in the same one.

The topic has six partitions on three brokers. The file sets a session of 4 s,
and a commit every 500 ms. A drill also fails if a copy exits without a signal,
prints no message in its first 60 s, or later makes no progress for 15 s. It
waits a minute for the session of a copy that has not closed its consumer. At
the end, each copy gets SIGTERM and then SIGKILL. It cannot read the terminal.
`crash` finds a wrong commit only if it comes within 6 s of the last line.

The exit status is 3 if a drill fails, and 1 if the command cannot be started
or ended, or the run is interrupted.";

#[derive(Args, Debug)]
pub(crate) struct DrillArguments {
    /// Drills to run; by default all
    #[arg(value_name = "NAME")]
    pub(super) drills: Vec<Drill>,

    /// Kafka version of the brokers
    ///
    /// Takes the versions of `kzc dev-cluster`. With 4.4 there is no ZooKeeper, and the brokers coordinate the group.
    #[arg(long, value_name = "VERSION", default_value = "0.8.2", value_parser = kafka_version)]
    pub(super) kafka_version: BrokerVersion,

    /// Program to test, with its arguments
    #[arg(value_name = "COMMAND", last = true, required = true)]
    pub(super) command: Vec<OsString>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum Drill {
    /// Compressed batches: each message once, and in order
    Read,
    /// One broker is silent: the other partitions continue
    SlowBroker,
    /// A leader dies: no message is lost or repeated
    Leader,
    /// SIGKILL and a restart: no message is lost, and not all are repeated
    Crash,
    /// A second copy comes and goes: the copies share the partitions, in ZooKeeper with owner nodes
    Join,
    /// SIGSTOP beyond the session: no commit goes back
    Zombie,
}
