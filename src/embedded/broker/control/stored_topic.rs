//! The topics that an earlier cluster stored in ZooKeeper and in the log folder.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::Path;

use serde_json::Value;

use crate::cluster::TopicId;
use crate::embedded::broker::control::registry::Registry;
use crate::embedded::broker::control::topic_name;
use crate::embedded::broker::log::partition::Partition;
use crate::embedded::broker::log::partition_store::PartitionStore;
use crate::error::Error;

/// The file with the id of a topic, next to the folders of its partitions.
const ID_FILE: &str = "id";

#[derive(Debug)]
pub(crate) struct StoredTopic {
    pub(crate) name: String,
    /// Replicas and leader epoch of each partition.
    partitions: Vec<(Vec<i32>, i32)>,
}

impl StoredTopic {
    /// Loads the logs below `folder`. Each replica gets a copy.
    pub(crate) fn restore(
        &self,
        folder: &Path,
        segment_bytes: usize,
        will_start: impl Fn(i32) -> bool,
    ) -> Result<Vec<Partition>, Error> {
        let mut id = stored_id(&folder.join(&self.name))?;
        let numbered = (0..).zip(&self.partitions);
        let restored = numbered.map(|(number, (replicas, epoch)): (usize, _)| {
            let folder = folder.join(&self.name).join(number.to_string());
            let opened = PartitionStore::open(&folder, segment_bytes);
            let (store, log) = opened.map_err(|source| Error::DataFolder {
                path: folder,
                source,
            })?;
            let mut partition = Partition::with_log(replicas.clone(), log, &will_start);
            partition.leader_epoch = epoch.saturating_add(1);
            partition.topic_id = id.take();
            partition.store = Some(store);
            Ok(partition)
        });
        restored.collect()
    }
}

/// Writes the id of a new topic to its `folder`.
pub(crate) fn store_id(folder: &Path, id: TopicId) -> Result<(), Error> {
    let path = folder.join(ID_FILE);
    let written = File::create(&path).and_then(|mut file| {
        writeln!(file, "{id}")?;
        file.sync_all()
    });
    written.map_err(|source| Error::DataFolder { path, source })
}

/// Returns `None` for a topic of version 0.3.0 or earlier.
///
/// Such a topic gets no new id: commits and archives have its first one, so it would seem to be another topic.
fn stored_id(folder: &Path) -> Result<Option<TopicId>, Error> {
    let path = folder.join(ID_FILE);
    let invalid = || io::Error::other("invalid topic id; delete this file to continue without one");
    match fs::read_to_string(&path).and_then(|it| TopicId::parse(it.trim()).ok_or_else(invalid)) {
        Ok(id) => Ok(Some(id)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(source) => Err(Error::DataFolder { path, source }),
    }
}

/// Reads the epoch of the last controller, and all topics.
pub(crate) fn stored_topics(registry: &mut Registry) -> Result<(i32, Vec<StoredTopic>), Error> {
    let epoch = integer(Some(&read(registry, "/controller_epoch")?));
    let path = "/brokers/topics";
    let names = registry.children(path);
    let names = names.map_err(|error| unusable(path, error.into()))?;
    let topics = names.into_iter().map(|name| stored_topic(registry, name));
    Ok((epoch.unwrap_or(0), topics.collect::<Result<_, _>>()?))
}

fn stored_topic(registry: &mut Registry, name: String) -> Result<StoredTopic, Error> {
    topic_name::check(&name)?;
    let path = format!("/brokers/topics/{name}");
    let topic = read(registry, &path)?;
    let assignment = topic.get("partitions").and_then(Value::as_object);
    let assignment = assignment.ok_or_else(|| unusable(&path, "no `partitions` in it".into()))?;
    let mut partitions = Vec::new();
    for number in 0..assignment.len() {
        let replicas = assignment.get(&number.to_string()).and_then(|value| {
            let ids = value.as_array()?.iter().map(|id| integer(Some(id)));
            ids.collect::<Option<Vec<i32>>>()
        });
        let replicas = replicas.filter(|replicas| !replicas.is_empty());
        let missing = || unusable(&path, format!("no partition {number} in it").into());
        let state = read(registry, &format!("{path}/partitions/{number}/state"))?;
        let epoch = integer(state.get("leader_epoch")).unwrap_or(0);
        partitions.push((replicas.ok_or_else(missing)?, epoch));
    }
    Ok(StoredTopic { name, partitions })
}

/// Reads a JSON node. Returns `null` if it is missing or empty.
fn read(registry: &mut Registry, path: &str) -> Result<Value, Error> {
    let data = registry.read(path);
    let data = data.map_err(|error| unusable(path, error.into()))?;
    match data.as_deref() {
        None | Some([]) => Ok(Value::Null),
        Some(data) => serde_json::from_slice(data).map_err(|error| unusable(path, error.into())),
    }
}

fn integer(value: Option<&Value>) -> Option<i32> {
    i32::try_from(value?.as_i64()?).ok()
}

fn unusable(path: &str, source: Box<dyn std::error::Error + Send + Sync>) -> Error {
    Error::ZooKeeper {
        doing: format!("restoring {path}"),
        source,
    }
}
