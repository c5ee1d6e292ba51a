//! Finds offsets in the logs of brokers.

use std::collections::{BTreeMap, HashMap};
use std::ops::RangeInclusive;
use std::time::Duration;

use crate::cluster::TopicPartition;
use crate::config::IsolationLevel;
use crate::error::{Error, ErrorCode};
use crate::net::broker::request_channel::{Call, RequestChannel};
use crate::net::broker::simple_consumer::SimpleConsumer;
use crate::net::broker::simple_consumer::found_offset::{FoundOffset, FoundOffsets};
use crate::net::broker::simple_consumer::time_evidence::FileTimes;
use crate::protocol::{ListOffsetsRequest, OffsetTime, PartitionOffsets, Request};

/// Maximum error of a file's time on a broker. Java before 10 truncates it to seconds (JDK-8177809).
const FILE_TIME_ERROR_MS: i64 = 1000;

/// The version of ListOffsets that uses the times of files.
const VERSION_OF_FILES: i16 = 0;

/// All versions that find times and the ends of logs.
const ANY_VERSION: RangeInclusive<i16> = ListOffsetsRequest::USUAL_VERSIONS;

/// Offsets by partition.
pub(crate) type OffsetMap = BTreeMap<TopicPartition, i64>;

/// A time for each partition.
pub(crate) type Times = Vec<(TopicPartition, OffsetTime)>;

/// The result for a time in a partition.
type Found = (TopicPartition, OffsetTime, Result<LogPosition, Error>);

/// Requests offsets of partitions from the broker that leads them.
pub(crate) struct OffsetLookup<'a> {
    leader: &'a SimpleConsumer,
    isolation: IsolationLevel,
    /// The epochs that the leader must have.
    leader_epochs: HashMap<TopicPartition, i32>,
}

/// The result of a lookup by time.
enum LogPosition {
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
    pub(crate) fn ends<'p>(
        &self,
        partitions: impl Iterator<Item = &'p TopicPartition>,
        time: OffsetTime,
    ) -> Result<Vec<Result<i64, Error>>, Error> {
        self.offsets_at(partitions, time, ANY_VERSION)
    }

    /// Like [`ends`](Self::ends), for the first offsets that are not only in tiered storage.
    pub(crate) fn local_starts<'p>(
        &self,
        partitions: impl Iterator<Item = &'p TopicPartition>,
    ) -> Result<Vec<Result<i64, Error>>, Error> {
        let time = OffsetTime::EARLIEST_LOCAL;
        self.offsets_at(partitions, time, ListOffsetsRequest::LOCAL_VERSIONS)
    }

    fn offsets_at<'p>(
        &self,
        partitions: impl Iterator<Item = &'p TopicPartition>,
        time: OffsetTime,
        ours: RangeInclusive<i16>,
    ) -> Result<Vec<Result<i64, Error>>, Error> {
        let wanted = partitions
            .map(|partition| (partition.clone(), time))
            .collect();
        let found = self.request(wanted, ours)?.into_iter();
        let offsets = found.map(|(partition, _, position)| match position? {
            LogPosition::At(offset) | LogPosition::File(offset) | LogPosition::Record(offset) => {
                Ok(offset)
            }
            _ => Err(self.lacks(format!("an offset of {partition}"))),
        });
        Ok(offsets.collect())
    }

    /// Returns the broker's offset for each time. `is_end` rejects the times of files, which give earlier offsets.
    pub(super) fn find(&self, wanted: Times, is_end: bool) -> Result<FoundOffsets, Error> {
        let mut found = FoundOffsets::new();
        let (mut starts, mut after_all, mut by_files) = (Vec::new(), Vec::new(), Vec::new());
        let is_exact = is_end
            && wanted
                .iter()
                .any(|(_, it)| matches!(it, OffsetTime::Timestamp(_)));
        let versions = VERSION_OF_FILES + i16::from(is_exact)..=*ANY_VERSION.end();
        let positions = self
            .request(wanted, versions)
            .map_err(|error| match error {
                Error::UnsupportedVersion { .. } if is_exact => {
                    no_timestamps(format!("broker {}", self.leader.address()))
                }
                error => error,
            })?;
        for (topic_partition, time, position) in positions {
            match position? {
                LogPosition::FilesOnly if is_exact => {
                    return Err(no_timestamps(topic_partition.to_string()));
                }
                LogPosition::At(offset) => {
                    _ = found.insert(topic_partition, FoundOffset::at(offset))
                }
                LogPosition::File(start) => {
                    _ = found.insert(topic_partition, FoundOffset::at_older_file(start))
                }
                LogPosition::Record(offset) => {
                    _ = found.insert(topic_partition, FoundOffset::listed(offset, false))
                }
                LogPosition::BeforeAll => starts.push(topic_partition),
                LogPosition::AfterAll => after_all.push((topic_partition, time)),
                LogPosition::FilesOnly => by_files.push((topic_partition, time)),
            }
        }
        let files = self.file_starts(by_files.clone())?.unwrap_or_default();
        starts.extend(
            by_files
                .into_iter()
                .map(|it| it.0)
                .filter(|topic_partition| !files.contains_key(topic_partition)),
        );
        found.extend(
            files
                .into_iter()
                .map(|(topic_partition, it)| (topic_partition, FoundOffset::at_older_file(it))),
        );
        found.extend(self.log_starts(starts)?);
        let ends = || after_all.iter().map(|(topic_partition, _)| topic_partition);
        for (topic_partition, end) in ends().zip(self.ends(ends(), OffsetTime::Latest)?) {
            found.insert(topic_partition.clone(), FoundOffset::listed(end?, true));
        }
        // Before the time is repeated. Otherwise a new message would look like one that the broker has missed.
        let largest = self.largest_timestamps(ends())?;
        // Request the time again. Otherwise a message that arrived before the end was read would be missed.
        for (partition, time, position) in self.request(after_all, ANY_VERSION)? {
            if let LogPosition::Record(offset) = position? {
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
        let (_, results) = match self.send(&wanted, &ListOffsetsRequest::MAX_TIMESTAMP_VERSIONS) {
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
        let files = self
            .file_starts(latest.collect())?
            .zip(self.file_starts(wanted.clone())?);
        let times = |partition| match files
            .as_ref()
            .map(|(last, older)| (last.get(partition), older.get(partition)))
        {
            None => FileTimes::Unknown,
            Some((_, None)) => FileTimes::AllNewer,
            Some((Some(last), Some(older))) if older >= last => FileTimes::AllOlder,
            Some((_, Some(older))) => FileTimes::SomeOlder(*older),
        };
        Ok(wanted
            .iter()
            .map(|(partition, _)| (partition.clone(), times(partition)))
            .collect())
    }

    /// Returns the start of the newest file that was not written after each time, for the logs that have one.
    ///
    /// `None` from Kafka 4.0 on, which has removed that version.
    fn file_starts(&self, wanted: Times) -> Result<Option<OffsetMap>, Error> {
        let positions = match self.request(wanted, VERSION_OF_FILES..=VERSION_OF_FILES) {
            Err(Error::UnsupportedVersion { .. }) => return Ok(None),
            positions => positions?,
        };
        let mut starts = OffsetMap::new();
        for (partition, _, position) in positions {
            if let LogPosition::At(start) | LogPosition::File(start) = position? {
                starts.insert(partition, start);
            }
        }
        Ok(Some(starts))
    }

    pub(super) fn log_starts(
        &self,
        partitions: Vec<TopicPartition>,
    ) -> Result<FoundOffsets, Error> {
        let starts = self.ends(partitions.iter(), OffsetTime::Earliest)?;
        let starts = partitions.into_iter().zip(starts);
        starts
            .map(|(partition, start)| Ok((partition, FoundOffset::at(start?))))
            .collect()
    }

    /// Sends one request, in one of the versions `ours`.
    ///
    /// Version 0 uses the times at which files were last written. It returns the start of the newest file that was not
    /// written after the time. No message of that time is before this offset. From version 1 on (KIP-79), it returns
    /// the first record of that time.
    fn request(&self, wanted: Times, ours: RangeInclusive<i16>) -> Result<Vec<Found>, Error> {
        if wanted.is_empty() {
            return Ok(Vec::new());
        }
        let (version, results) = self.send(&wanted, &ours)?;
        let found = results.into_iter();
        let mut found: HashMap<TopicPartition, PartitionOffsets> =
            found.map(|it| (it.topic_partition.clone(), it)).collect();
        let positions = wanted.into_iter().map(|(partition, time)| {
            let position = match found.remove(&partition) {
                Some(mut found) => {
                    if wants_last_file(time, &ours) {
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
        ours: &RangeInclusive<i16>,
    ) -> Result<(i16, Vec<PartitionOffsets>), Error> {
        let attempt = |channel: &mut RequestChannel| {
            let version = channel.common_version::<ListOffsetsRequest>(ours.clone())?;
            let request = ListOffsetsRequest {
                isolation: self.isolation,
                ..ListOffsetsRequest::default()
            };
            let mut request = wanted.iter().fold(request, |request, (partition, time)| {
                request.list(partition.clone(), requested_time(*time, version))
            });
            for it in &mut request.partitions {
                it.max_offsets += i32::from(wants_last_file(it.time, ours));
                it.current_leader_epoch = self.leader_epochs.get(&it.topic_partition).copied();
            }
            Ok((version, channel.call(&request, version)?.partitions))
        };
        Call::start(&self.leader.channel, Duration::ZERO).with_retry(attempt, || true)
    }

    fn position(
        &self,
        found: &PartitionOffsets,
        time: OffsetTime,
        version: i16,
    ) -> Result<LogPosition, Error> {
        let is_time = matches!(time, OffsetTime::Timestamp(_));
        match (found.error, found.offset()) {
            (None, Some(offset)) if is_time && version > 0 => Ok(LogPosition::Record(offset)),
            (None, Some(offset)) if is_time => Ok(LogPosition::File(offset)),
            (None, Some(offset)) => Ok(LogPosition::At(offset)),
            (None, None) if version == VERSION_OF_FILES => Ok(LogPosition::BeforeAll),
            (None, None) => Ok(LogPosition::AfterAll),
            (Some(ErrorCode::UnsupportedForMessageFormat), _) if is_time && version > 0 => {
                Ok(LogPosition::FilesOnly)
            }
            (Some(code), _) => Err(Error::Partition {
                address: self.leader.address().clone(),
                api: ListOffsetsRequest::API,
                topic_partition: found.topic_partition.clone(),
                code,
            }),
        }
    }

    pub(super) fn lacks(&self, what: String) -> Error {
        Error::Incomplete {
            address: self.leader.address().clone(),
            api: ListOffsetsRequest::API,
            what,
        }
    }
}

pub(super) fn no_timestamps(of: String) -> Error {
    Error::InvalidConfig {
        key: String::from("stop.at.time"),
        reason: format!(
            "{of} cannot find a message by its time, which needs Kafka 0.10.1 and message format 1, also from the producer; read ranges of offsets instead"
        ),
    }
}

/// For the latest time, version 0 lists the end of the log, and then the start of the last file.
fn wants_last_file(time: OffsetTime, versions: &RangeInclusive<i16>) -> bool {
    *versions.end() == VERSION_OF_FILES && time == OffsetTime::Latest
}

/// Returns the time to request. One second earlier for brokers that use the times of files.
fn requested_time(time: OffsetTime, version: i16) -> OffsetTime {
    match time {
        OffsetTime::Timestamp(time) if version == VERSION_OF_FILES => {
            let early = time.saturating_sub(FILE_TIME_ERROR_MS).max(0);
            OffsetTime::Timestamp(early)
        }
        time => time,
    }
}
