//! The position of a chain of scans, and its text.
//!
//! The text is stored data, so another layout needs another version. It is one line, with a part for each topic:
//!
//! ```text
//!  checkpoint v2; bills 0:7; orders cluster=ID id=HEX created=MILLIS 0:120@3/118/CRC/MILLIS 1:98; crc=0a1b2c3d
//! ```
//!
//! `0:120@3` means that partition 0 continues at offset 120, and that the message before it has the leader epoch 3.
//! The last delivered message follows, with its offset, checksum and any timestamp. Version 1 lacks that message.
//! A topic has only the parts of its identity that the cluster has shown. The CRC-32 covers all before `; crc=`, because
//! a cut list or a changed digit would otherwise be a valid position, and repeat or skip messages.

use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

use crate::cluster::{TopicId, TopicPartition};
use crate::config::TextFile;
use crate::coordination::check_topic;
use crate::error::Error;
use crate::quoting::percent_encode;
use crate::topics::{LastMessage, LogIdentity, Position};

const NAME: &str = "checkpoint v";
const VERSION: &str = "2";
const SEPARATOR: &str = "; ";
const BEFORE_CHECKSUM: &str = "; crc=";
const ACCEPTED: &str = "accepted";

/// Where a [`TopicScan`](crate::TopicScan) has ended, so that the next one continues there.
///
/// Store it together with the result of the scan, in one rename or one transaction. The result then counts each message
/// once, however often a run fails. The default is before the oldest messages of all topics.
///
/// Each run of this program adds the messages that have arrived since the last successful run:
///
/// ```no_run
/// use std::io::{ErrorKind, Write};
/// use std::{error::Error, fs};
///
/// use kafka_zk_consumer::{Checkpoint, ConsumerConfig, TopicScan};
///
/// #[derive(Default, serde::Deserialize, serde::Serialize)]
/// struct State {
///     total: u64,
///     checkpoint: Checkpoint,
/// }
///
/// fn main() -> Result<(), Box<dyn Error>> {
///     env_logger::init_from_env(env_logger::Env::new().default_filter_or("warn"));
///     let mut state: State = match fs::read("total.json") {
///         Err(error) if error.kind() == ErrorKind::NotFound => State::default(),
///         bytes => serde_json::from_slice(&bytes?)?,
///     };
///     let config = ConsumerConfig::builder().load("consumer.properties")?;
///     let mut stream = TopicScan::new("orders").after(state.checkpoint.clone()).open(config)?;
///     for message in &mut stream {
///         message?;
///         state.total += 1;
///     }
///     state.checkpoint = stream.checkpoint()?;
///
///     let mut file = tempfile::NamedTempFile::new_in(".")?;
///     file.write_all(&serde_json::to_vec(&state)?)?;
///     file.as_file().sync_all()?;
///     file.persist("total.json")?; // One rename stores the total and the checkpoint.
///     println!("{}", state.total);
///     Ok(())
/// }
/// ```
///
/// Add its dependencies with `cargo add env_logger serde_json tempfile serde --features serde/derive`. Its property
/// file needs only the address.
///
/// A run that fails or is killed before the rename leaves `total.json` unchanged. In a database, store the total and
/// `checkpoint.to_string()` in one transaction. If runs can overlap, lock the checkpoint's row before you read it.
///
/// # If the checkpoint does not fit
/// [`open`](crate::TopicScan::open) fails before the first message if the log has changed under the checkpoint. Keep
/// the stored result, because it is still right, and apply the fix for that change. A fix affects all partitions of
/// the scan or of its topic, so first read the whole error:
///
/// | the error names | fix | effect |
/// |---|---|---|
/// | expired offsets | `fail_on_data_loss(false)` on the scan | the expired messages do not count |
/// | a topic that was created again | [`forget`](Self::forget) | all messages of the new topic count |
/// | another cluster | correct the address; for a copy with the same offsets, [`accept`](Self::accept) | the scan continues at those offsets |
/// | other messages before the offset | `accept`, or `forget` if the topic is new | `accept` skips the messages that replaced lost ones |
/// | an offset past the end | `forget` if the topic is new; otherwise `accept` and `fail_on_data_loss(false)` | as above |
///
/// **Add the call for one run, and then remove it.** If `forget` stays in a crontab, each night counts the whole topic
/// again, and the other calls hide the next change of the log.
///
/// If an ACL hides a topic from the filter, grant the right. Or call [`forget`](Self::forget), after which the topic
/// counts from its oldest message if it returns. If the cluster does not list a partition, run again when all brokers
/// have started.
///
/// Old brokers hide a new topic before Kafka 2.8 without ZooKeeper, and a log that has grown back before Kafka 0.11. The
/// scan then compares its last delivered message, unless that offset is gone, unreadable, or in a twice compressed set.
///
/// # The stored form
/// A checkpoint is one line of text for `Display` and `FromStr`, and that string for serde. Each later release reads
/// it. The line has a checksum, so damaged or edited text is an error.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Checkpoint {
    topics: BTreeMap<String, TopicEntry>,
}

/// What a checkpoint has of one topic.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct TopicEntry {
    pub(crate) identity: LogIdentity,
    /// Whether the application has accepted another log since the last scan.
    pub(crate) is_accepted: bool,
    /// Empty if the application has forgotten the topic.
    pub(crate) partitions: BTreeMap<i32, Position>,
}

impl Checkpoint {
    /// Makes the next scan read `topic` from its oldest message, as it must after the topic was created again.
    ///
    /// If the log still has messages that earlier scans have delivered, they come again.
    pub fn forget(&mut self, topic: &str) {
        // The entry stays, because a checkpoint without topics is the default, for which a scan applies `since`.
        if let Some(entry) = self.topics.get_mut(topic) {
            *entry = TopicEntry::default();
        }
    }

    /// Makes the next scan continue `topic` at its offsets, even in another topic, cluster or history of leaders.
    ///
    /// That is right for a copy with the same offsets. In any other log, the scan skips the messages before them.
    ///
    /// The offsets must still be within their logs. Only if the next scan also has
    /// [`fail_on_data_loss(false)`](crate::TopicScan::fail_on_data_loss) does a shorter log continue at its end.
    pub fn accept(&mut self, topic: &str) {
        if let Some(entry) = self.topics.get_mut(topic) {
            entry.identity = LogIdentity::default();
            entry.is_accepted = true;
            for partition in entry.partitions.values_mut() {
                partition.leader_epoch = None;
                partition.last = None;
            }
        }
    }

    pub(crate) fn is_default(&self) -> bool {
        self.topics.is_empty()
    }

    pub(crate) fn topic(&self, topic: &str) -> Option<&TopicEntry> {
        self.topics.get(topic)
    }

    /// Returns the topics that have offsets, and so are not forgotten.
    pub(crate) fn read_topics(&self) -> impl Iterator<Item = &String> {
        let read = self
            .topics
            .iter()
            .filter(|(_, it)| !it.partitions.is_empty());
        read.map(|(topic, _)| topic)
    }

    /// Records the `identity` of a topic that a scan is about to read. That ends the effect of `accept`.
    pub(crate) fn set_identity(&mut self, topic: &str, identity: LogIdentity) {
        let entry = self.topics.entry(topic.to_owned()).or_default();
        entry.identity = identity;
        entry.is_accepted = false;
    }

    pub(crate) fn position_mut(&mut self, partition: &TopicPartition) -> &mut Position {
        let topic = self.topics.entry(partition.topic().to_owned()).or_default();
        topic.partitions.entry(partition.partition()).or_default()
    }
}

impl fmt::Display for Checkpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut text = format!("{NAME}{VERSION}");
        for (topic, entry) in &self.topics {
            text += &format!("{SEPARATOR}{topic}{entry}");
        }
        write!(f, "{text}{BEFORE_CHECKSUM}{}", checksum(&text))
    }
}

impl FromStr for Checkpoint {
    type Err = Error;

    /// Reads the text of `Display`. Ignores a byte order mark, and white space such as the end of a line.
    fn from_str(text: &str) -> Result<Self, Error> {
        let damaged = |cause: &str| {
            let reason =
                format!("the text is damaged: {cause}; restore it with its result from a backup");
            Error::invalid_argument("checkpoint", reason)
        };
        let file = TextFile::decode(text.as_bytes());
        let text = file.text().trim();
        let Some(after_name) = text.strip_prefix(NAME) else {
            return Err(damaged(&format!("it does not begin with `{NAME}`")));
        };
        if let Some((version, _)) = after_name.split_once(SEPARATOR)
            && let Ok(later @ 3..) = version.parse::<u32>()
        {
            let reason = format!("its format v{later} is from a later release; use that release");
            return Err(Error::invalid_argument("checkpoint", reason));
        }
        let Some((body, stored)) = text.rsplit_once(BEFORE_CHECKSUM) else {
            return Err(damaged("its end is missing"));
        };
        if stored != checksum(body) {
            return Err(damaged("its checksum is wrong"));
        }
        let topics = parse_topics(body).ok_or_else(|| damaged("it has an invalid entry"))?;
        Ok(Self { topics })
    }
}

impl Serialize for Checkpoint {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&self.to_string())
    }
}

impl<'de> Deserialize<'de> for Checkpoint {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        text.parse().map_err(de::Error::custom)
    }
}

impl fmt::Display for TopicEntry {
    /// Writes a space before each word.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(cluster) = &self.identity.cluster_id {
            // Kafka generates 22 digits of Base64, but accepts any text.
            let is_special = |it: char| !(it.is_ascii_alphanumeric() || "-_".contains(it));
            write!(f, " cluster={}", percent_encode(cluster, is_special))?;
        }
        if let Some(id) = &self.identity.topic_id {
            write!(f, " id={id}")?;
        }
        if let Some(created) = self.identity.created {
            write!(f, " created={created}")?;
        }
        if self.is_accepted {
            write!(f, " {ACCEPTED}")?;
        }
        for (number, entry) in &self.partitions {
            write!(f, " {number}:{}", entry.offset)?;
            if let Some(epoch) = entry.leader_epoch {
                write!(f, "@{epoch}")?;
            }
            if let Some(last) = entry.last {
                write!(f, "/{}/{:08x}", last.offset, last.checksum)?;
                last.timestamp.map_or(Ok(()), |it| write!(f, "/{it}"))?;
            }
        }
        Ok(())
    }
}

fn percent_decode(word: &str) -> Option<String> {
    let mut parts = word.split('%');
    let mut bytes = Vec::from(parts.next()?);
    for part in parts {
        let (digits, rest) = part.split_at_checked(2)?;
        bytes.push(u8::from_str_radix(digits, 16).ok()?);
        bytes.extend(rest.bytes());
    }
    String::from_utf8(bytes).ok()
}

fn checksum(body: &str) -> String {
    format!("{:08x}", crc32fast::hash(body.as_bytes()))
}

/// Reads the text before the checksum.
fn parse_topics(body: &str) -> Option<BTreeMap<String, TopicEntry>> {
    let mut parts = body.strip_prefix(NAME)?.split(SEPARATOR);
    if !matches!(parts.next()?, "1" | VERSION) {
        return None;
    }
    let mut topics = BTreeMap::new();
    for part in parts {
        let mut words = part.split(' ');
        let topic = words.next()?;
        check_topic(topic).ok()?;
        let earlier = topics.insert(topic.to_owned(), parse_entry(words)?);
        if earlier.is_some() {
            return None;
        }
    }
    Some(topics)
}

fn parse_entry<'a>(words: impl Iterator<Item = &'a str>) -> Option<TopicEntry> {
    let mut entry = TopicEntry::default();
    for word in words {
        match word.split_once('=') {
            Some(("cluster", id)) => entry.identity.cluster_id = Some(percent_decode(id)?),
            Some(("id", id)) => entry.identity.topic_id = Some(TopicId::parse(id)?.to_string()),
            Some(("created", time)) => entry.identity.created = Some(time.parse().ok()?),
            Some(_) => return None,
            None if word == ACCEPTED => entry.is_accepted = true,
            None => {
                let (number, partition) = parse_partition(word)?;
                if entry.partitions.insert(number, partition).is_some() {
                    return None;
                }
            }
        }
    }
    Some(entry)
}

/// Reads a word such as `0:120@3/118/0a1b2c3d`.
fn parse_partition(word: &str) -> Option<(i32, Position)> {
    let mut parts = word.splitn(4, '/');
    // Only the timestamp can be negative.
    let (number, start) = parts
        .next()
        .filter(|it| !it.contains('-'))?
        .split_once(':')?;
    let mut numbers = start.splitn(2, '@');
    let mut position = Position {
        offset: numbers.next()?.parse().ok()?,
        leader_epoch: numbers.next().map(str::parse).transpose().ok()?,
        last: None,
    };
    if let Some(offset) = parts.next() {
        position.last = Some(LastMessage {
            offset: offset.parse().ok().filter(|it| *it >= 0)?,
            checksum: u32::from_str_radix(parts.next()?, 16).ok()?,
            timestamp: parts.next().map(str::parse).transpose().ok()?,
        });
    }
    Some((number.parse().ok()?, position))
}

#[cfg(test)]
mod tests {
    use super::*;

    const BODY: &str = "checkpoint v2; bills 0:7/6/0000000a; \
                        orders cluster=eu%20west id=000000000000000100000000000000ff created=5 0:120@3/118/0a1b2c3d/-7 1:0";

    fn signed(body: &str) -> String {
        format!("{body}{BEFORE_CHECKSUM}{}", checksum(body))
    }

    #[test]
    fn each_checkpoint_is_read_back_from_its_text() {
        let full: Checkpoint = signed(BODY).parse().unwrap();
        assert_eq!(full.to_string(), signed(BODY));
        let [mut forgotten, mut accepted] = [full.clone(), full.clone()];
        forgotten.forget("orders");
        accepted.accept("orders");
        assert_eq!(
            forgotten.to_string(),
            signed("checkpoint v2; bills 0:7/6/0000000a; orders")
        );
        assert_eq!(
            accepted.to_string(),
            signed("checkpoint v2; bills 0:7/6/0000000a; orders accepted 0:120 1:0")
        );
        for checkpoint in [Checkpoint::default(), full, forgotten, accepted] {
            println!("{checkpoint}");
            assert_eq!(
                format!("{checkpoint}\r\n").parse().ok(),
                Some(checkpoint.clone())
            );
            let json = serde_json::to_string(&checkpoint).unwrap();
            assert_eq!(json, format!("\"{checkpoint}\""));
            assert_eq!(serde_json::from_str(&json).ok(), Some(checkpoint));
        }
    }

    #[test]
    fn a_byte_order_mark_is_ignored() {
        let marked = format!("\u{feff}{}\r\n", signed(BODY));
        let checkpoint: Checkpoint = marked.parse().unwrap();
        assert_eq!(checkpoint.to_string(), signed(BODY));
    }

    #[test]
    fn any_cut_or_changed_character_is_an_error() {
        let text = signed(BODY);
        for at in 0..text.len() {
            let mut variants = vec![
                text[..at].to_owned(),
                [&text[..at], &text[at + 1..]].concat(),
            ];
            for other in ["0", "9", " ", ";", "\0", "\u{e9}"] {
                variants.push([&text[..at], other, &text[at + 1..]].concat());
            }
            for damaged in variants.iter().filter(|it| **it != text) {
                assert!(damaged.parse::<Checkpoint>().is_err(), "{damaged}");
            }
        }
        for json in ["null", "\"\"", "{}", "0"] {
            assert!(serde_json::from_str::<Checkpoint>(json).is_err(), "{json}");
        }
    }

    #[test]
    fn a_right_checksum_does_not_excuse_an_invalid_entry() {
        for entries in [
            "a 0:-1",
            "a -1:0",
            "a 0:1@-1",
            "a 0:1 0:2",
            "a 0:1/0",
            "a 0:1/-1/0a",
            "a 0:1/0/0a/1/2",
            "a cluster=%2",
            "a cluster=%ff",
            "a; a",
            "a/b",
            "a 0",
            "a id=1",
            "a next=1",
            "",
        ] {
            let text = signed(&format!("checkpoint v2; {entries}"));
            let error = text.parse::<Checkpoint>().unwrap_err().to_string();
            assert!(error.contains("an invalid entry"), "{text}: {error}");
        }
    }

    #[test]
    fn a_later_version_is_not_called_damaged() {
        let error = "checkpoint v3; anything".parse::<Checkpoint>().unwrap_err();
        assert!(error.to_string().contains("a later release"), "{error}");
    }

    #[test]
    fn any_id_of_a_cluster_is_read_from_both_versions() {
        let old = signed("checkpoint v1; a cluster=a-B_9%3b%20crc%3d%25%c3%a9");
        let checkpoint: Checkpoint = old.parse().unwrap();
        let id = &checkpoint.topic("a").unwrap().identity.cluster_id;
        assert_eq!(id.as_deref(), Some("a-B_9; crc=%\u{e9}"));
        assert_eq!(checkpoint.to_string().parse().ok(), Some(checkpoint));
    }
}
