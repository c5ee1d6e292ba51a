//! Writes and recognises the names of visible files. The owner of the folder can keep other files in it.

use std::ops::Range;

use jiff::Timestamp;
use jiff::civil::Date;

/// The folder of messages without a usable timestamp.
pub(crate) const UNDATED: &str = "day=__HIVE_DEFAULT_PARTITION__";

/// Follow `.jsonl`. A run of another build can have had a codec that this one lacks.
pub(crate) const CODEC_ENDINGS: [&str; 3] = ["", ".gz", ".zst"];

const DAY_MILLIS: i64 = 86_400_000;

/// Days since 1970 with a date of four digits.
const DAYS: Range<i64> = -719_162..2_932_896;

/// Returns the days since 1970. `None` if no folder can have that date.
pub(crate) fn day_of(millis: i64) -> Option<i64> {
    Some(millis.div_euclid(DAY_MILLIS)).filter(|it| DAYS.contains(it))
}

pub(crate) fn day_folder(day: Option<i64>) -> String {
    match day.and_then(|it| Timestamp::from_millisecond(it * DAY_MILLIS).ok()) {
        Some(time) => format!("day={}", time.strftime("%Y-%m-%d")),
        None => String::from(UNDATED),
    }
}

pub(crate) fn is_day_folder(name: &str) -> bool {
    let is_date = |text: &str| text.parse::<Date>().is_ok_and(|it| it.to_string() == text);
    name == UNDATED || name.strip_prefix("day=").is_some_and(is_date)
}

/// Returns the name of a file without its extension.
pub(crate) fn file_stem(partition: i32, start: i64) -> String {
    format!("{partition}-{start:020}")
}

/// Returns the partition and the start in the name of a file, if a run could have written it.
pub(crate) fn origin(name: &str) -> Option<(i32, i64)> {
    let (stem, ending) = name.split_once(".jsonl")?;
    let (partition, start) = stem.split_once('-')?;
    let (partition, start) = partition.parse().ok().zip(start.parse().ok())?;
    let is_own = stem == file_stem(partition, start) && CODEC_ENDINGS.contains(&ending);
    is_own.then_some((partition, start))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_day_in_the_range_has_a_date() {
        for (day, name) in [
            (Some(DAYS.start), "day=0001-01-01"),
            (Some(-1), "day=1969-12-31"),
            (Some(DAYS.end - 1), "day=9999-12-30"),
            (None, UNDATED),
        ] {
            assert_eq!(day_folder(day), name);
            assert!(is_day_folder(name), "{name}");
        }
    }

    #[test]
    fn only_the_names_of_runs_are_recognised() {
        let own = "3-00000000000000001400.jsonl";
        for ending in CODEC_ENDINGS {
            assert_eq!(origin(&format!("{own}{ending}")), Some((3, 1400)));
        }
        let copies = [
            format!("{own}.gz.bak"),
            format!("0{own}"),
            format!("+{own}"),
        ];
        let others = ["2026-11.jsonl.gz", "3-1400.jsonl"].map(String::from);
        for name in copies.iter().chain(&others) {
            assert_eq!(origin(name), None, "{name}");
        }
        for name in [
            "day=old",
            "day=2026-11",
            "day=20261101",
            "day=2026-11-01-copy",
        ] {
            assert!(!is_day_folder(name), "{name}");
        }
    }
}
