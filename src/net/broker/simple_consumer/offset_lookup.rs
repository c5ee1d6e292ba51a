//! Sends ListOffsets requests, which find the start of a log, its end, or the offset of a time.
//!
//! A broker stores a log in *files*, which Kafka calls segments. Suppose the file with the offsets 0 to 49 was last
//! written at 8:00, and that with 50 to 99 at 10:00. The message at 70 is the first of 9:00. The result for 9:00 is:
//!
//! - 0 in version 0, which returns the start of the newest file that was not written after the time.
//! - 70 from version 1 on (KIP-79), which compares the timestamps of the records.
//!
//! This module returns the broker's results. `TimeLookup` checks them against the messages in the log.

use std::collections::{BTreeMap, HashMap};
use std::ops::RangeInclusive;
use std::time::Duration;

use crate::cluster::TopicPartition;
use crate::config::IsolationLevel;
use crate::error::{Error, ErrorCode};
use crate::net::broker::request_channel::{Call, RequestChannel};
use crate::net::broker::simple_consumer::SimpleConsumer;
use crate::net::broker::simple_consumer::found_offset::{FoundOffset, FoundOffsets};
use crate::net::broker::simple_consumer::time_evidence::{FileTimes, TimeBound};
use crate::protocol::{ListOffsetsRequest, OffsetTime, PartitionOffsets, Request};

/// Maximum error of a file's time on a broker. Java before 10 truncates it to seconds (JDK-8177809).
const FILE_TIME_ERROR_MS: i64 = 1000;

/// The version of ListOffsets that uses the times of files.
const VERSION_OF_FILES: i16 = 0;

/// The first version of ListOffsets that uses the timestamps of records.
const VERSION_OF_TIMESTAMPS: i16 = 1;

/// Offsets by partition.
pub(crate) type OffsetMap = BTreeMap<TopicPartition, i64>;

/// A time for each partition.
pub(crate) type Times = Vec<(TopicPartition, OffsetTime)>;

/// The result for a time in a partition.
type ListedResult = (TopicPartition, OffsetTime, Result<ListedOffset, Error>);

/// Requests offsets of partitions from the broker that leads them.
pub(crate) struct OffsetLookup<'a> {
    leader: &'a SimpleConsumer,
    isolation: IsolationLevel,
    /// The epochs that the leader must have.
    leader_epochs: HashMap<TopicPartition, i32>,
}

/// The kind of a request, which limits its version.
#[derive(Clone, Copy, PartialEq, Eq)]
enum LookupKind {
    /// An end of the log, or a time, as exactly as the broker can find it.
    Any,
    /// A time by the timestamps of the records. Needs Kafka 0.10.1.
    ByTimestamps,
    /// The start of a file. Here, the time `Latest` means the last file, and not the end of the log.
    FileStart,
    /// The first offset that is not only in tiered storage.
    LocalStart,
    LargestTimestamp,
}

/// The broker's result for one partition.
enum ListedOffset {
    /// An end of the log.
    At(i64),
    /// The start of the newest file that was not written after the time.
    File(i64),
    /// The first record of the time, which can be a transaction marker or an aborted message.
    Record(i64),
    /// All messages in the log are newer.
    BeforeAll,
    /// All messages in the log are older.
    AfterAll,
    /// The messages have no timestamps. Only the log's files have times.
    FilesOnly,
}

impl<'a> OffsetLookup<'a> {
    pub(crate) fn new(leader: &'a SimpleConsumer, isolation: IsolationLevel) -> Self {
        let leader_epochs = HashMap::new();
        Self {
            leader,
            isolation,
            leader_epochs,
        }
    }

    /// Makes the requests fail unless the leader has these epochs.
    pub(super) fn with_epochs(mut self, partitions: &[(&TopicPartition, Option<i32>)]) -> Self {
        let epochs = partitions
            .iter()
            .filter_map(|(partition, epoch)| Some(((*partition).clone(), (*epoch)?)));
        self.leader_epochs = epochs.collect();
        self
    }

    /// Requests the start or the end of each log. Returns the results in the order of `partitions`.
    pub(crate) fn offsets<'p>(
        &self,
        partitions: impl Iterator<Item = &'p TopicPartition>,
        time: OffsetTime,
    ) -> Result<Vec<Result<i64, Error>>, Error> {
        self.offsets_at(partitions, time, LookupKind::Any)
    }

    /// Like [`offsets`](Self::offsets), for the first offsets that are not only in tiered storage.
    pub(crate) fn local_starts<'p>(
        &self,
        partitions: impl Iterator<Item = &'p TopicPartition>,
    ) -> Result<Vec<Result<i64, Error>>, Error> {
        let time = OffsetTime::EARLIEST_LOCAL;
        self.offsets_at(partitions, time, LookupKind::LocalStart)
    }

    fn offsets_at<'p>(
        &self,
        partitions: impl Iterator<Item = &'p TopicPartition>,
        time: OffsetTime,
        kind: LookupKind,
    ) -> Result<Vec<Result<i64, Error>>, Error> {
        let wanted = partitions
            .map(|partition| (partition.clone(), time))
            .collect();
        let found = self.request(wanted, kind)?.into_iter();
        let offsets = found.map(|(partition, _, position)| match position? {
            ListedOffset::At(offset)
            | ListedOffset::File(offset)
            | ListedOffset::Record(offset) => Ok(offset),
            _ => Err(self.lacks(format!("an offset of {partition}"))),
        });
        Ok(offsets.collect())
    }

    /// Returns the broker's offset for each time.
    ///
    /// One request is enough if the broker finds an offset in each log. The other logs need further requests.
    /// For the `bound` of an end, this fails if only files have times, because an early end would omit messages.
    pub(super) fn find(&self, wanted: Times, bound: TimeBound) -> Result<FoundOffsets, Error> {
        let has_timestamp = wanted
            .iter()
            .any(|(_, time)| matches!(time, OffsetTime::Timestamp(_)));
        let needs_timestamps = bound == TimeBound::End && has_timestamp;
        let positions = if needs_timestamps {
            self.request_by_timestamps(wanted)?
        } else {
            self.request(wanted, LookupKind::Any)?
        };

        let mut found = FoundOffsets::new();
        let mut before_all = Vec::new();
        let mut after_all = Times::new();
        let mut files_only = Times::new();
        for (partition, time, position) in positions {
            match position? {
                ListedOffset::At(offset) => {
                    found.insert(partition, FoundOffset::at(offset));
                }
                ListedOffset::File(start) => {
                    found.insert(partition, FoundOffset::at_older_file(start));
                }
                ListedOffset::Record(offset) => {
                    found.insert(partition, FoundOffset::listed(offset, false));
                }
                ListedOffset::BeforeAll => before_all.push(partition),
                ListedOffset::AfterAll => after_all.push((partition, time)),
                ListedOffset::FilesOnly if needs_timestamps => {
                    return Err(no_timestamps(partition.to_string()));
                }
                ListedOffset::FilesOnly => files_only.push((partition, time)),
            }
        }

        // Without timestamps, use the newest older file. If the broker names none, only the start of the log is safe.
        let older_files = self.file_starts(files_only.clone())?.unwrap_or_default();
        for (partition, _) in files_only {
            if let Some(start) = older_files.get(&partition) {
                found.insert(partition, FoundOffset::at_older_file(*start));
            } else {
                before_all.push(partition);
            }
        }
        found.extend(self.log_starts(before_all)?);
        found.extend(self.confirmed_ends(after_all)?);
        Ok(found)
    }

    fn request_by_timestamps(&self, wanted: Times) -> Result<Vec<ListedResult>, Error> {
        match self.request(wanted, LookupKind::ByTimestamps) {
            Err(Error::UnsupportedVersion { .. }) => {
                Err(no_timestamps(format!("broker {}", self.leader.address())))
            }
            positions => positions,
        }
    }

    /// Returns the ends of logs in which the broker has found no record of the time, unless one has arrived since.
    ///
    /// We request the end, the largest timestamp, and the time again. If the broker still finds no record although that
    /// timestamp reaches the time, the end `is_contradicted`. Without the last request, a record that has just arrived
    /// could be before the returned end, and would look like one that the broker has missed.
    fn confirmed_ends(&self, wanted: Times) -> Result<FoundOffsets, Error> {
        let partitions = || wanted.iter().map(|(partition, _)| partition);
        let mut found = FoundOffsets::new();
        let ends = self.offsets(partitions(), OffsetTime::Latest)?;
        for (partition, end) in partitions().zip(ends) {
            found.insert(partition.clone(), FoundOffset::listed(end?, true));
        }
        let largest = self.largest_timestamps(partitions())?;
        for (partition, time, position) in self.request(wanted, LookupKind::Any)? {
            if let ListedOffset::Record(offset) = position? {
                found.insert(partition, FoundOffset::listed(offset, false));
            } else if let OffsetTime::Timestamp(time) = time
                && let Some(end) = found.get_mut(&partition)
            {
                end.is_contradicted = largest.get(&partition).is_some_and(|it| *it >= time);
            }
        }
        Ok(found)
    }

    /// Returns the largest timestamp of each log for which the broker reports one. That needs Kafka 3.0.
    fn largest_timestamps<'p>(
        &self,
        partitions: impl Iterator<Item = &'p TopicPartition>,
    ) -> Result<HashMap<TopicPartition, i64>, Error> {
        let wanted = Times::from_iter(partitions.map(|it| (it.clone(), OffsetTime::MAX_TIMESTAMP)));
        if wanted.is_empty() {
            return Ok(HashMap::new());
        }
        let (_, results) = match self.send(&wanted, LookupKind::LargestTimestamp) {
            Err(Error::UnsupportedVersion { .. }) => return Ok(HashMap::new()),
            response => response?,
        };
        let accepted = results.into_iter().filter(|it| it.error.is_none());
        Ok(accepted
            .filter_map(|it| Some((it.topic_partition, it.timestamp?)))
            .collect())
    }

    /// Compares the times at which the files of each log were last written with its time.
    pub(super) fn file_times(
        &self,
        wanted: Times,
    ) -> Result<BTreeMap<TopicPartition, FileTimes>, Error> {
        // The last file comes first. Otherwise the cleaner could merge it with an older one between the requests.
        let latest = wanted
            .iter()
            .map(|(partition, _)| (partition.clone(), OffsetTime::Latest));
        let last_files = self.file_starts(latest.collect())?;
        let older_files = self.file_starts(wanted.clone())?;
        let partitions = wanted.into_iter().map(|(partition, _)| partition);
        let (Some(last_files), Some(older_files)) = (last_files, older_files) else {
            return Ok(partitions.map(|it| (it, FileTimes::Unknown)).collect());
        };
        let compared = partitions.map(|partition| {
            let times = match (older_files.get(&partition), last_files.get(&partition)) {
                (None, _) => FileTimes::AllNewer,
                (Some(older), Some(last)) if older >= last => FileTimes::AllOlder,
                (Some(older), _) => FileTimes::SomeOlder(*older),
            };
            (partition, times)
        });
        Ok(compared.collect())
    }

    /// Returns the start of the newest file that was not written after each time, for the logs that have one.
    ///
    /// `None` from Kafka 4.0 on, which has removed version 0.
    fn file_starts(&self, wanted: Times) -> Result<Option<OffsetMap>, Error> {
        let positions = match self.request(wanted, LookupKind::FileStart) {
            Err(Error::UnsupportedVersion { .. }) => return Ok(None),
            positions => positions?,
        };
        let mut starts = OffsetMap::new();
        for (partition, _, position) in positions {
            if let ListedOffset::At(start) | ListedOffset::File(start) = position? {
                starts.insert(partition, start);
            }
        }
        Ok(Some(starts))
    }

    pub(super) fn log_starts(
        &self,
        partitions: Vec<TopicPartition>,
    ) -> Result<FoundOffsets, Error> {
        let starts = self.offsets(partitions.iter(), OffsetTime::Earliest)?;
        let starts = partitions.into_iter().zip(starts);
        starts
            .map(|(partition, start)| Ok((partition, FoundOffset::at(start?))))
            .collect()
    }

    /// Sends one request, unless `wanted` is empty. Returns the results in the order of `wanted`.
    fn request(&self, wanted: Times, kind: LookupKind) -> Result<Vec<ListedResult>, Error> {
        if wanted.is_empty() {
            return Ok(Vec::new());
        }
        let (version, results) = self.send(&wanted, kind)?;
        let found = results.into_iter();
        let mut found: HashMap<TopicPartition, PartitionOffsets> =
            found.map(|it| (it.topic_partition.clone(), it)).collect();
        let positions = wanted.into_iter().map(|(partition, time)| {
            let position = match found.remove(&partition) {
                Some(mut found) => {
                    if kind.wants_last_file(time) {
                        // `position` uses the first offset, but the broker lists the end of the log before the file.
                        found.offsets.reverse();
                    }
                    self.position(&found, time, version)
                }
                None => Err(self.lacks(format!("partition {partition}"))),
            };
            (partition, time, position)
        });
        Ok(positions.collect())
    }

    /// Returns the version of the request, and the broker's results.
    fn send(
        &self,
        wanted: &Times,
        kind: LookupKind,
    ) -> Result<(i16, Vec<PartitionOffsets>), Error> {
        let attempt = |channel: &mut RequestChannel| {
            let version = channel.common_version::<ListOffsetsRequest>(kind.versions())?;
            let request = self.build_request(wanted, kind, version);
            Ok((version, channel.call(&request, version)?.partitions))
        };
        Call::start(&self.leader.channel, Duration::ZERO).with_retry(attempt, || true)
    }

    fn build_request(&self, wanted: &Times, kind: LookupKind, version: i16) -> ListOffsetsRequest {
        let mut request = ListOffsetsRequest {
            isolation: self.isolation,
            ..ListOffsetsRequest::default()
        };
        for (partition, time) in wanted {
            request = request.list(partition.clone(), requested_time(*time, version));
        }
        for entry in &mut request.partitions {
            if kind.wants_last_file(entry.time) {
                entry.max_offsets += 1;
            }
            entry.current_leader_epoch = self.leader_epochs.get(&entry.topic_partition).copied();
        }
        request
    }

    fn position(
        &self,
        found: &PartitionOffsets,
        time: OffsetTime,
        version: i16,
    ) -> Result<ListedOffset, Error> {
        let is_time = matches!(time, OffsetTime::Timestamp(_));
        let is_by_timestamps = is_time && version >= VERSION_OF_TIMESTAMPS;
        match (found.error, found.offset()) {
            (None, Some(offset)) if is_by_timestamps => Ok(ListedOffset::Record(offset)),
            (None, Some(offset)) if is_time => Ok(ListedOffset::File(offset)),
            (None, Some(offset)) => Ok(ListedOffset::At(offset)),
            (None, None) if version == VERSION_OF_FILES => Ok(ListedOffset::BeforeAll),
            (None, None) => Ok(ListedOffset::AfterAll),
            (Some(ErrorCode::UnsupportedForMessageFormat), _) if is_by_timestamps => {
                Ok(ListedOffset::FilesOnly)
            }
            (Some(code), _) => Err(Error::Partition {
                address: self.leader.address().clone(),
                api: ListOffsetsRequest::API,
                topic_partition: found.topic_partition.clone(),
                code,
            }),
        }
    }

    /// Returns the error for a response without `what`.
    pub(super) fn lacks(&self, what: String) -> Error {
        Error::Incomplete {
            address: self.leader.address().clone(),
            api: ListOffsetsRequest::API,
            what,
        }
    }
}

impl LookupKind {
    fn versions(self) -> RangeInclusive<i16> {
        match self {
            Self::Any => ListOffsetsRequest::USUAL_VERSIONS,
            Self::ByTimestamps => VERSION_OF_TIMESTAMPS..=*ListOffsetsRequest::USUAL_VERSIONS.end(),
            Self::FileStart => VERSION_OF_FILES..=VERSION_OF_FILES,
            Self::LocalStart => ListOffsetsRequest::LOCAL_VERSIONS,
            Self::LargestTimestamp => ListOffsetsRequest::MAX_TIMESTAMP_VERSIONS,
        }
    }

    /// For `Latest`, version 0 lists the end of the log, and then the start of the last file. So a request for that
    /// file allows two offsets, and uses the last one.
    fn wants_last_file(self, time: OffsetTime) -> bool {
        self == Self::FileStart && time == OffsetTime::Latest
    }
}

/// Returns the error for an end time that `source`, a broker or a partition, cannot find exactly.
pub(super) fn no_timestamps(source: String) -> Error {
    Error::InvalidConfig {
        key: String::from("stop.at.time"),
        reason: format!(
            "{source} cannot find a message by its time, which needs Kafka 0.10.1 and message format 1 on both the broker and the producer; \
             read ranges of offsets instead, or for a trial, start `kzc dev-cluster --kafka-version 2.3`"
        ),
    }
}

/// Returns the time to request.
///
/// A file can seem a second older than it is, so version 0 gets an earlier time. Otherwise it could miss messages.
fn requested_time(time: OffsetTime, version: i16) -> OffsetTime {
    match time {
        OffsetTime::Timestamp(time) if version == VERSION_OF_FILES => {
            let early = time.saturating_sub(FILE_TIME_ERROR_MS).max(0);
            OffsetTime::Timestamp(early)
        }
        time => time,
    }
}
