//! Finds offsets in the logs of brokers.

use std::collections::{BTreeMap, HashMap};
use std::ops::RangeInclusive;
use std::time::Duration;

use crate::cluster::TopicPartition;
use crate::config::IsolationLevel;
use crate::error::{Error, ErrorCode};
use crate::net::broker::request_channel::RequestChannel;
use crate::net::broker::simple_consumer::SimpleConsumer;
use crate::net::broker::simple_consumer::found_offset::{FoundOffset, FoundOffsets};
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
    /// An end of the log, or the start of a file.
    At(i64),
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
            .filter_map(|(of, epoch)| Some(((*of).clone(), (*epoch)?)));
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
        let wanted = partitions.map(|of| (of.clone(), time)).collect();
        let found = self.request(wanted, ours)?.into_iter();
        let offsets = found.map(|(of, _, position)| match position? {
            LogPosition::At(offset) | LogPosition::Record(offset) => Ok(offset),
            _ => Err(self.lacks(format!("an offset of {of}"))),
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
        for (of, time, position) in positions {
            match position? {
                LogPosition::FilesOnly if is_exact => return Err(no_timestamps(of.to_string())),
                LogPosition::At(offset) => drop(found.insert(of, FoundOffset::at(offset))),
                LogPosition::Record(offset) => drop(found.insert(of, first_newer(offset, false))),
                LogPosition::BeforeAll => starts.push(of),
                LogPosition::AfterAll => after_all.push((of, time)),
                LogPosition::FilesOnly => by_files.push((of, time)),
            }
        }
        found.extend(self.by_files(by_files)?);
        found.extend(self.log_starts(starts)?);
        let ends = || after_all.iter().map(|(of, _)| of);
        for (of, end) in ends().zip(self.ends(ends(), OffsetTime::Latest)?) {
            found.insert(of.clone(), first_newer(end?, true));
        }
        // Request the time again. Otherwise a message that arrived before the end was read would be missed.
        for (of, _, position) in self.request(after_all, ANY_VERSION)? {
            if let LogPosition::Record(offset) = position? {
                found.insert(of, first_newer(offset, false));
            }
        }
        Ok(found)
    }

    /// Returns for each time the start of a file, or of the log, before which no message was written at that time.
    pub(super) fn by_files(&self, wanted: Times) -> Result<FoundOffsets, Error> {
        let (mut found, mut starts) = (FoundOffsets::new(), Vec::new());
        match self.request(wanted.clone(), VERSION_OF_FILES..=VERSION_OF_FILES) {
            // Kafka 4.0 has removed that version.
            Err(Error::UnsupportedVersion { .. }) => {
                starts.extend(wanted.into_iter().map(|it| it.0))
            }
            positions => {
                for (of, _, position) in positions? {
                    match position? {
                        LogPosition::At(offset) => drop(found.insert(of, FoundOffset::at(offset))),
                        _ => starts.push(of),
                    }
                }
            }
        }
        found.extend(self.log_starts(starts)?);
        Ok(found)
    }

    pub(super) fn log_starts(
        &self,
        partitions: Vec<TopicPartition>,
    ) -> Result<FoundOffsets, Error> {
        let starts = self.ends(partitions.iter(), OffsetTime::Earliest)?;
        let starts = partitions.into_iter().zip(starts);
        starts
            .map(|(of, start)| Ok((of, FoundOffset::at(start?))))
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
        let attempt = |channel: &mut RequestChannel| {
            let version = channel.common_version::<ListOffsetsRequest>(ours.clone())?;
            let request = ListOffsetsRequest {
                isolation: self.isolation,
                ..ListOffsetsRequest::default()
            };
            let mut request = wanted.iter().fold(request, |request, (of, time)| {
                request.list(of.clone(), requested_time(*time, version))
            });
            for it in &mut request.partitions {
                it.current_leader_epoch = self.leader_epochs.get(&it.topic_partition).copied();
            }
            Ok((version, channel.call(&request, version)?))
        };
        let (version, response) = self.leader.with_retry(Duration::ZERO, attempt, || true)?;
        let found = response.partitions.into_iter();
        let mut found: HashMap<TopicPartition, PartitionOffsets> =
            found.map(|it| (it.topic_partition.clone(), it)).collect();
        let positions = wanted.into_iter().map(|(of, time)| {
            let position = match found.remove(&of) {
                Some(offsets) => self.position(&offsets, time, version),
                None => Err(self.lacks(format!("partition {of}"))),
            };
            (of, time, position)
        });
        Ok(positions.collect())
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

fn first_newer(offset: i64, is_log_end: bool) -> FoundOffset {
    FoundOffset {
        is_log_end,
        is_exact: true,
        first_newer: Some(offset),
        ..FoundOffset::at(offset)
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
