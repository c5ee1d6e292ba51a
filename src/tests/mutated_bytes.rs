//! Checks that damaged bytes make no decoder panic, hang, or allocate what a length claims.

use std::panic::AssertUnwindSafe;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};
use std::{env, panic, process, thread};

use crate::support::{Random, search_depth};
use crate::tests::own_process;
use crate::tests::own_process::MEMORY;

/// Time limit for one decoding on a busy machine.
const TIMEOUT: Duration = Duration::from_secs(20);

/// Bytes that a decoder may allocate for any input.
const MIN_MEMORY: usize = 4 << 20;

/// Further bytes that it may allocate for each byte of input.
const MEMORY_PER_BYTE: usize = 64;

/// The limits of 32 and 64 bits and their neighbours, for numbers in text.
const DECIMAL_EXTREMES: [&str; 11] = [
    "-9223372036854775808",
    "-2147483648",
    "-1",
    "0",
    "2147483647",
    "2147483648",
    "4294967295",
    "9223372036854775807",
    "9223372036854775808",
    "18446744073709551615",
    "18446744073709551616",
];

type Decode = dyn Fn(&[u8]);

/// Valid bytes and their decoder.
pub(crate) struct Sample {
    pub(crate) decoder: &'static str,
    pub(crate) name: String,
    pub(crate) bytes: Vec<u8>,
    pub(crate) decode: Box<Decode>,
}

#[test]
fn mutated_bytes_neither_panic_nor_hang_nor_take_memory() {
    let name = "tests::mutated_bytes::mutated_bytes_neither_panic_nor_hang_nor_take_memory";
    own_process::run(name, decode_mutations);
}

/// Decodes mutations for a while. Each has its own seed, so a failure can be repeated alone.
fn decode_mutations() {
    let from_environment = |name| env::var(name).ok().map(|text| text.parse().unwrap());
    let first = from_environment("KZC_MUTATION_SEED");
    let first: u64 = first.unwrap_or_else(|| Random::new(process::id().into()).number() >> 1);
    let seconds = from_environment("KZC_MUTATION_SECONDS").unwrap_or(search_depth(10));
    println!("KZC_MUTATION_SEED={first} KZC_MUTATION_SECONDS={seconds}");
    let samples = [
        crate::protocol::tests::hostile::samples(),
        crate::protocol::tests::written_samples::samples(),
        crate::coordination::tests::znode_samples::samples(),
        crate::config::property_samples(),
        #[cfg(feature = "security")]
        crate::security::jaas::tests::samples(),
        #[cfg(feature = "security")]
        crate::security::samples(),
        #[cfg(feature = "security")]
        crate::zk::login_samples(),
        #[cfg(feature = "oauth")]
        crate::security::oauth::tests::samples::samples(),
    ];
    let samples: Vec<Sample> = samples.into_iter().flatten().collect();
    watch(first);
    let started = Instant::now();
    let mut seed = first;
    while started.elapsed() < Duration::from_secs(seconds) {
        CURRENT.store(seed, Ordering::Relaxed);
        check(&samples, seed);
        seed = seed.wrapping_add(1);
    }
    println!("{} mutations decoded", seed.wrapping_sub(first));
}

/// Seed of the current mutation.
static CURRENT: AtomicU64 = AtomicU64::new(0);

/// Ends the process if one decoding takes too long.
fn watch(first: u64) {
    CURRENT.store(first, Ordering::Relaxed);
    thread::spawn(|| {
        let mut last = (CURRENT.load(Ordering::Relaxed), Instant::now());
        loop {
            thread::sleep(Duration::from_millis(100));
            let seed = CURRENT.load(Ordering::Relaxed);
            if seed != last.0 {
                last = (seed, Instant::now());
            }
            if last.1.elapsed() > TIMEOUT {
                println!("hangs: KZC_MUTATION_SEED={seed}");
                process::exit(1);
            }
        }
    });
}

fn check(samples: &[Sample], seed: u64) {
    let mut random = Random::new(seed);
    let sample = random.choice(samples).unwrap();
    let bytes = mutated(&sample.bytes, &mut random);
    let before = MEMORY.current_usage();
    MEMORY.reset_peak_usage();
    let outcome = panic::catch_unwind(AssertUnwindSafe(|| (sample.decode)(&bytes)));
    let memory = MEMORY.peak_usage().saturating_sub(before);
    let most = MIN_MEMORY + MEMORY_PER_BYTE * bytes.len();
    assert!(
        outcome.is_ok() && memory <= most,
        "{} of {} took {memory} bytes of memory, {most} are allowed: KZC_MUTATION_SEED={seed}\n{}",
        sample.decoder,
        sample.name,
        bytes.escape_ascii()
    );
}

/// Returns a copy of `bytes` with one to four mutations.
fn mutated(bytes: &[u8], random: &mut Random) -> Vec<u8> {
    let mut bytes = bytes.to_vec();
    for _ in 0..=random.below(4) {
        if bytes.is_empty() {
            break;
        }
        let at = random.below(bytes.len());
        match random.below(8) {
            0 => bytes[at] ^= 1 << random.below(8),
            1 => bytes[at] = random.number().to_be_bytes()[0],
            2 => {
                // Possible claims of a hostile length or count.
                let claims = [i32::MIN, -1, 0, 1, 1 << 16, 1 << 24, i32::MAX];
                let claim = random.choice(&claims).unwrap().to_be_bytes();
                overwrite(&mut bytes[at..], &claim);
            }
            3 => bytes.truncate(at),
            4 => {
                let end = at + random.below(bytes.len() - at);
                bytes.drain(at..end);
            }
            5 => {
                // Offsets and times whose sums or differences overflow.
                let extremes = [i64::MIN, i64::MIN + 1, -1, 1 << 32, i64::MAX - 1, i64::MAX];
                let extreme = random.choice(&extremes).unwrap().to_be_bytes();
                overwrite(&mut bytes[at..], &extreme);
            }
            6 => replace_number(&mut bytes, at, random.choice(&DECIMAL_EXTREMES).unwrap()),
            _ => {
                let end = at + random.below(bytes.len() - at);
                let repeated = bytes[at..end].repeat(1 + random.below(3));
                bytes.splice(at..at, repeated);
            }
        }
    }
    bytes
}

fn overwrite(bytes: &mut [u8], new: &[u8]) {
    let length = new.len().min(bytes.len());
    bytes[..length].copy_from_slice(&new[..length]);
}

/// Replaces the next digits from `at` on. If there are none, inserts `number` there.
fn replace_number(bytes: &mut Vec<u8>, at: usize, number: &str) {
    let start = at + bytes[at..].iter().position(u8::is_ascii_digit).unwrap_or(0);
    let digits = bytes[start..].iter().take_while(|it| it.is_ascii_digit());
    let end = start + digits.count();
    bytes.splice(start..end, number.bytes());
}
