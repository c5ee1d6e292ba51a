//! Tests with damaged logs, from the response of the broker to the messages that the application receives.

mod damaged_log;
mod misnumbered_batch;
mod small_parts;

use std::ops::Range;
use std::{env, process};

use crate::fetch::FetchContext;
use crate::fetch::tests::{PlannedFetch, unconnected_context};
use crate::protocol::OuterEntries;
use crate::support::{Random, search_depth};
use crate::tests::simulator::alone;

use super::*;
use damaged_log::DamagedLog;
use misnumbered_batch::MisnumberedBatch;
use small_parts::SmallParts;

/// Number of requests after which a log counts as stalled.
const MAX_REQUESTS: usize = 500;

/// Number of logs in a full search.
const LOGS: u64 = 2_000;

#[test]
fn damage_in_a_log_loses_only_the_damaged_entry() {
    for seed in seeds() {
        let mut random = Random::new(seed);
        let log = DamagedLog::new(&mut random, 3);
        let is_job = random.is_one_in(4);
        if let Err(problem) = check(&log, is_job) {
            panic!("KZC_DAMAGE_SEED={seed}, {}: {problem}", log.damage);
        }
    }
}

#[test]
fn damage_in_a_log_is_reported_alike_with_parts() {
    let (mut logs, mut parts) = (0, 0);
    for seed in seeds().step_by(4) {
        let mut random = Random::new(seed);
        let [whole, split] = [(); 2].map(|()| {
            random = Random::new(seed);
            DamagedLog::new(&mut random, 40)
        });
        // The first part ends near the damaged entry.
        let entries = whole.entries.iter().take(whole.damaged + random.below(4));
        let part_size = entries.map(|entry| entry.bytes.len()).sum::<usize>() + random.below(30);
        let is_job = random.is_one_in(4);
        let expected = read(&whole, is_job, 1 << 19, &mut SmallParts::new(usize::MAX));
        let mut small = SmallParts::new(part_size);
        let received = read(&split, is_job, 1 << 19, &mut small);
        assert_eq!(
            received, expected,
            "KZC_DAMAGE_SEED={seed}, {}",
            whole.damage
        );
        (logs, parts) = (logs + 1, parts + small.parts);
    }
    // Fewer logs can lack parts by chance.
    if search_depth(LOGS) >= LOGS {
        assert!(parts > logs / 8, "only {parts} parts in {logs} logs");
    }
}

#[test]
fn a_restart_within_a_batch_reports_its_low_offsets() {
    for (label, records, start) in [
        ("all records have the first offset", vec![0, 0, 0, 0], 1),
        ("two records share an offset", vec![0, 1, 1, 2], 2),
        ("the last offset goes back", vec![0, 1, 2, 0], 3),
    ] {
        println!("{label}");
        let batch = MisnumberedBatch { records, last: 3 };
        for codec in [None, Some(Codec::Gzip)] {
            let set = batch.stored(&[0, 1, 2, 3], codec);
            alone(|| {
                let mut harness = StreamHarness::with_end(start, None, &[]);
                let context = unconnected_context(harness.stream.reader.parts.context.clone());
                let mut received = StreamOutput::default();
                // The second response confirms the damage.
                for _ in 0..2 {
                    let fetch = PlannedFetch::new(&[&harness.info], &context);
                    SmallParts::new(usize::MAX).respond(fetch, 4, &set).unwrap();
                    receive(&mut harness, &mut received);
                }
                assert_eq!(received.corrupt, [start], "{label}, {codec:?}");
                assert_eq!(harness.info.consumed(), Some(start), "{label}, {codec:?}");
            });
        }
    }
}

#[test]
fn job_ends_after_a_large_batch_with_a_damaged_header() {
    for is_on_disk in [false, true] {
        // Byte 25 is a part of `lastOffsetDelta`.
        let longer = DamagedLog::with_header(|batch| batch[25] ^= 1 << 4, is_on_disk);
        assert_eq!(check(&longer, true), Ok(()), "on disk: {is_on_disk}");
        let zeroed = DamagedLog::with_header(|batch| batch[17..=60].fill(0), is_on_disk);
        assert_eq!(check(&zeroed, true), Ok(()), "on disk: {is_on_disk}");
    }
}

#[test]
fn skip_keeps_the_first_message_of_a_compacted_wrapper() {
    let compacted: Vec<i64> = [316].into_iter().chain(318..400).collect();
    let offsets = [vec![313], vec![315], compacted.clone()];
    let log = DamagedLog::of_wrappers(offsets, |it| drop(it.drain(16..19)));
    assert_reads(&log, 1 << 19, &[&[313], &compacted[..]].concat(), 1);
}

#[test]
fn skip_takes_no_offset_from_within_the_damaged_entry() {
    // LZ4 stores message 1 as it is, and after the cut the bytes before it look like the offset 257.
    let offsets = [vec![0], vec![1], (2..300).collect()];
    let log = DamagedLog::of_wrappers(offsets, |it| drop(it.drain(8..43)));
    let intact: Vec<i64> = [0].into_iter().chain(2..300).collect();
    assert_reads(&log, 1 << 19, &intact, 1);
}

#[test]
fn a_high_offset_of_a_wrapper_of_format_0_skips_nothing() {
    // The response ends with the damaged entry, so no other one contradicts its offset.
    let log = DamagedLog::of_wrappers([vec![0, 1], vec![2, 3], vec![4, 5]], |it| it[7] = 5);
    let fetch_size = log.entries[0].bytes.len() + log.entries[1].bytes.len();
    assert_reads(&log, fetch_size, &[0, 1, 2, 3, 4, 5], 0);
}

#[test]
fn a_wrapper_that_claims_one_more_offset_skips_nothing() {
    let log = DamagedLog::of_wrappers([vec![0, 1], vec![2, 3], vec![4, 5]], |it| it[7] = 4);
    let fetch_size = log.entries[0].bytes.len() + log.entries[1].bytes.len();
    assert_reads(&log, fetch_size, &[0, 1, 2, 3, 4, 5], 0);
}

#[test]
fn a_skip_advances_past_two_wrappers_with_high_offsets() {
    let set = [(0..2, 5), (2..4, 6)].map(|(offsets, claimed)| {
        let mut wrapper = compressed(offsets).as_bytes().to_vec();
        wrapper[7] = claimed;
        wrapper
    });
    alone(|| {
        let mut harness = StreamHarness::with(4, &[("on.bad.message", "skip")]);
        for _ in 0..2 {
            harness.fetch(set.concat(), 7);
            assert!(harness.drain().is_empty());
        }
        assert_eq!(harness.position().offset, 5);
    });
}

#[test]
fn a_high_offset_that_hides_messages_on_disk_is_reported() {
    let offsets = [vec![0, 1], vec![2, 3], (4..9).collect()];
    let mut log = DamagedLog::of_wrappers(offsets, |it| it[7] = 6);
    log.is_on_disk = true;
    // A fetch at 4 begins with the damaged entry, so the size decides whether it reaches the next one.
    let (damaged, next) = (log.entries[1].bytes.len(), log.entries[2].bytes.len());
    for fetch_size in next..damaged + next {
        assert_reads(&log, fetch_size, &[0, 1, 2, 3, 4, 5, 6, 7, 8], 1);
    }
    assert_reads(&log, damaged + next, &[0, 1, 2, 3, 4, 5, 6, 7, 8], 0);
}

#[test]
fn first_offset_of_a_compacted_entry_allows_for_gaps() {
    for format in [MessageFormat::V0, MessageFormat::V1, MessageFormat::V2] {
        let set = MessageSetBuilder::compressed(Codec::Gzip).in_format(format);
        let set = filled(set, [316, 318, 325]);
        let entry = OuterEntries::new(set.as_bytes()).next().unwrap();
        assert_eq!(entry.first_offset(), Some(316), "{format}");
    }
}

/// Compares the offsets and the number of errors that a member and a job receive.
#[track_caller]
fn assert_reads(log: &DamagedLog, fetch_size: usize, offsets: &[i64], errors: usize) {
    for is_job in [false, true] {
        let received = read(log, is_job, fetch_size, &mut SmallParts::new(usize::MAX)).unwrap();
        let delivered: Vec<i64> = received.messages.iter().map(|it| it.0).collect();
        assert_eq!(delivered, offsets);
        assert_eq!(received.errors.len(), errors, "{:?}", received.errors);
    }
}

fn seeds() -> Range<u64> {
    let from_environment = |name| env::var(name).ok().map(|text| text.parse().unwrap());
    let first = from_environment("KZC_DAMAGE_SEED");
    let first: u64 = first.unwrap_or_else(|| Random::new(process::id().into()).number() >> 1);
    let logs = from_environment("KZC_DAMAGE_LOGS").unwrap_or(search_depth(LOGS));
    println!("KZC_DAMAGE_SEED={first} KZC_DAMAGE_LOGS={logs}");
    first..first + logs
}

/// The messages and errors that the application has received.
#[derive(Debug, Default, PartialEq)]
struct StreamOutput {
    messages: Vec<(i64, String)>,
    errors: Vec<String>,
    /// The offsets that the errors name as corrupt.
    corrupt: Vec<i64>,
}

/// Reads the log with short fetches, and compares the messages with the log.
fn check(log: &DamagedLog, is_job: bool) -> Result<(), String> {
    let largest = log.entries.iter().map(|entry| entry.bytes.len()).max();
    let received = read(
        log,
        is_job,
        largest.unwrap() + 100,
        &mut SmallParts::new(usize::MAX),
    )?;
    compare(log, &received)
}

/// Reads the log as a member does. With `is_job`, the stream must end at the end of the log.
///
/// The clock is simulated. Otherwise the search past a large batch could outlast `stop.wait.ms` on a busy machine.
fn read(
    log: &DamagedLog,
    is_job: bool,
    fetch_size: usize,
    parts: &mut SmallParts,
) -> Result<StreamOutput, String> {
    let fetch_size = fetch_size.to_string();
    let properties = [
        ("on.bad.message", "skip"),
        ("fetch.message.max.bytes", fetch_size.as_str()),
    ];
    alone(|| {
        let mut harness = StreamHarness::with_end(0, is_job.then_some(log.end), &properties);
        let connector = Context {
            events: Context::with(&properties).0.events,
            ..harness.stream.reader.parts.context.clone()
        };
        let context = unconnected_context(connector);
        let mut received = StreamOutput::default();
        for _ in 0..MAX_REQUESTS {
            let is_over = receive(&mut harness, &mut received);
            if is_over || (!is_job && harness.info.consumed() == Some(log.end)) {
                return Ok(received);
            }
            fetch(log, &harness.info, &context, parts)?;
        }
        let position = harness.info.fetched();
        let errors = &received.errors;
        Err(format!("stalls at {position:?} of {}: {errors:?}", log.end))
    })
}

/// Receives fetched messages. Returns whether the stream has ended.
fn receive(harness: &mut StreamHarness, received: &mut StreamOutput) -> bool {
    loop {
        match harness.try_next() {
            Some(Ok(message)) => {
                let value = String::from_utf8_lossy(message.value().unwrap_or_default());
                received
                    .messages
                    .push((message.offset(), value.into_owned()));
            }
            Some(Err(StreamError::Timeout)) => return false,
            Some(Err(error)) => {
                if let StreamError::Corrupt { offset, .. } = error {
                    received.corrupt.push(offset);
                }
                received.errors.push(error.to_string());
            }
            None => return true,
        }
    }
}

/// Sends one request and handles the response.
fn fetch(
    log: &DamagedLog,
    info: &Arc<PartitionTopicInfo>,
    context: &FetchContext,
    parts: &mut SmallParts,
) -> Result<(), String> {
    let offset = match info.next_step() {
        Next::Fetch(ticket) if ticket.offset <= log.end => ticket.offset,
        // The leader epoch of a batch is damaged.
        Next::Verify(position) => position.ticket.offset,
        other => return Err(format!("{other:?} in a log up to {}", log.end)),
    };
    let most = context.connector.config.fetch_message_max_bytes();
    let (high_watermark, set) = log.fetch(offset, usize::try_from(most).unwrap());
    let sent = parts.respond(PlannedFetch::new(&[info], context), high_watermark, &set);
    sent.map(drop).map_err(|error| error.to_string())
}

fn compare(log: &DamagedLog, received: &StreamOutput) -> Result<(), String> {
    let (messages, errors) = (&received.messages, &received.errors);
    // The checksum does not cover offset and size of an entry, so such damage may affect its neighbours.
    let reach = usize::from(log.damaged_at < 12);
    let mut rest = messages.clone();
    let damaged = log.entries[log.damaged].offsets.iter();
    let damaged: Vec<String> = damaged.map(|offset| value(*offset)).collect();
    let is_complete = damaged
        .iter()
        .all(|value| rest.iter().any(|it| it.1 == *value));
    if reach > 0 && is_complete {
        // A smaller offset can bring the messages of the damaged entry before those of the one before it.
        rest.retain(|(_, value)| !damaged.contains(value));
    }
    let mut rest = rest.as_slice();
    for (index, entry) in log.entries.iter().enumerate() {
        if index == log.damaged && reach > 0 && is_complete {
            continue;
        }
        let is_near = index.abs_diff(log.damaged) <= reach;
        let is_reported = if log.is_misnumbered {
            received.corrupt.iter().any(|it| log.find(*it) == index)
        } else {
            !errors.is_empty()
        };
        for offset in &entry.offsets {
            let is_next = |(claimed, next): &(i64, String)| {
                *next == value(*offset) && (claimed == offset || index == log.damaged)
            };
            match rest.split_first() {
                Some((next, after)) if is_next(next) => rest = after,
                _ if is_near && is_reported => {}
                _ if index >= log.damaged && log.misled_to.get() >= Some(*offset) => {}
                next => {
                    let next = next.map(|(next, _)| next);
                    return Err(format!("{offset} is missing before {next:?}: {errors:?}"));
                }
            }
        }
    }
    match rest.first() {
        None => Ok(()),
        Some(next) => Err(format!("{next:?} comes again, or out of order: {errors:?}")),
    }
}
