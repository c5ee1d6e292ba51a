//! Replaces `std::env` in the examples, so that they also run without a cluster. A copy of an example does not need it.
use std::error::Error;
use std::io::Write;
use std::{env, process};

use kafka_zk_consumer::embedded::EmbeddedCluster;
use tempfile::NamedTempFile;

/// Returns the arguments of the program. Without any, returns those of a job on an embedded cluster.
///
/// That cluster runs until the iterator is dropped.
pub(crate) fn args() -> Box<dyn Iterator<Item = String>> {
    if env::args().len() > 1 {
        return Box::new(env::args());
    }
    let (cluster, file) = start_cluster().unwrap_or_else(|error| {
        eprintln!("cannot start the embedded cluster: {error}");
        process::exit(1)
    });
    let args = env::args().chain([file.path().display().to_string(), "orders".into()]);
    Box::new(args.inspect(move |_| {
        let _owned_by_the_iterator = (&cluster, &file);
    }))
}

/// Returns a cluster with 20 orders, and its property file.
fn start_cluster() -> Result<(EmbeddedCluster, NamedTempFile), Box<dyn Error>> {
    let cluster = EmbeddedCluster::builder().auto_create_topics(1, 1);
    let cluster = cluster.topic("orders", 4, 1).start()?;
    for id in 1..=20 {
        let order = format!(r#"{{"id":{id},"item":"order {id}"}}"#);
        cluster.produce("orders", id % 4, [order])?;
    }
    let mut file = NamedTempFile::new()?;
    writeln!(file, "zookeeper.connect={}", cluster.connect_string())?;
    writeln!(file, "group.id=readers")?;
    writeln!(file, "stop.at.end=true")?;
    Ok((cluster, file))
}
