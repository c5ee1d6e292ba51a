//! Parses the times in options, such as `--from-time`, into milliseconds since 1970.

use std::env;
use std::sync::LazyLock;

use jiff::tz::TimeZone;
use jiff::{Span, Timestamp};

/// The number of digits of the milliseconds since 1970, in the years 2002 to 2285.
const MILLIS_DIGITS: usize = 13;

const TIME_FORMS: &str =
    "a time such as 2026-12-17T08:30:00+01:00, 2026-12-17Z or 6h, or milliseconds since 1970";

/// The advice for a host whose offset is unknown.
const REPLACE_Z: &str = "for UTC, or replace the Z by your offset, such as +01:00";

/// The time from which all options count, so that midnight cannot come between `yesterday` and `today`.
static START: LazyLock<Timestamp> = LazyLock::new(Timestamp::now);

/// Parses a time, a day, a duration ago or a number into milliseconds since 1970.
///
/// A time or a day needs its zone unless the host is in UTC.
/// Times before 1970 become 0, because brokers give negative ones other meanings.
pub(crate) fn time(text: &str) -> Result<i64, String> {
    time_on_host(text, &host_zone())
}

/// Returns the zone of the host. It is unknown if `TZ` has a form that only the C library reads, such as `CET-1CEST`.
fn host_zone() -> TimeZone {
    // A small container has no zone data, and is in UTC unless `TZ` names another zone.
    TimeZone::try_system().unwrap_or_else(|_| match env::var_os("TZ") {
        Some(name) if !name.as_encoded_bytes().ends_with(b"UTC") => TimeZone::unknown(),
        _ => TimeZone::UTC,
    })
}

fn time_on_host(text: &str, host: &TimeZone) -> Result<i64, String> {
    let text = text.trim();
    let digits = text.trim_prefix('+');
    if !digits.is_empty() && digits.bytes().all(|byte| byte.is_ascii_digit()) {
        return millis(digits);
    }
    // `08:30:00` would be a valid duration, and `+6h` means the future.
    let ago = || {
        duration_ago(text)
            .ok()
            .filter(|_| !text.contains([':', '+']))
    };
    let time = match calendar_time(text).or_else(|| named_day(text, *START, host)) {
        Some(CalendarTime::Exact(time)) => Some(time),
        Some(CalendarTime::WithoutZone(time, form)) => {
            check_host_is_utc(text, time, form, host)?;
            Some(time)
        }
        None => None,
    };
    let time = time.map(|it| it.as_millisecond().max(0));
    time.or_else(ago).ok_or_else(|| format!("not {TIME_FORMS}"))
}

/// Parses the value of `--to-datetime`. Rejects the number 0, which would rewind a group to its start.
pub(crate) fn reset_time(text: &str) -> Result<i64, String> {
    if text.trim().parse() == Ok(0_i64) {
        return Err(String::from(
            "not a time such as 2026-12-17T08:30:00Z or 6h; for the start of the log, pass --to-earliest",
        ));
    }
    time(text)
}

/// Parses `PT6H`, `6h`, `06:00:00`, `2 days ago` or `now` into the milliseconds since 1970 of that long ago.
pub(crate) fn duration_ago(text: &str) -> Result<i64, String> {
    time_ago(text.trim(), *START)
        .map(|it| it.as_millisecond().max(0))
        .ok_or_else(|| "not a duration such as PT6H, 6h or 2 days".into())
}

/// Fails unless the clock of the `host` is known to have shown `text` at the time `in_utc`.
///
/// Kafka's tools read such a text as UTC, but users copy it from a local log, or mean their own day. Either guess would
/// skip messages of some users.
fn check_host_is_utc(
    text: &str,
    in_utc: Timestamp,
    form: Form,
    host: &TimeZone,
) -> Result<(), String> {
    let local = host.to_timestamp(TimeZone::UTC.to_datetime(in_utc));
    let local = local.unwrap_or(in_utc).to_zoned_datetime(host.clone());
    if local.offset().is_zero() && !host.is_unknown() {
        return Ok(());
    }
    let cause = if host.is_unknown() {
        "the zone in the variable TZ is unknown"
    } else {
        "this host is not in UTC"
    };
    // The shell would split a pasted time at its blank.
    let text = Vec::from_iter(text.split_whitespace()).join("T");
    let advice = match form {
        Form::TimeOfDay if host.is_unknown() => format!("write {text}Z {REPLACE_Z}"),
        Form::Date if host.is_unknown() => format!("write {in_utc} {REPLACE_Z}"),
        Form::TimeOfDay => format!(
            "write {text}{} for local time; for UTC, write {text}Z or set TZ=UTC",
            local.strftime("%:z")
        ),
        Form::Date => format!(
            "write {} for local time; for UTC, write {in_utc} or set TZ=UTC",
            local.strftime("%FT%T%:z")
        ),
        // With a fixed time, a crontab would read the same day each night.
        Form::NamedDay(name) => format!(
            "write \"$(date -d '{name} 00:00' -Iseconds)\" for local time; for UTC, set TZ=UTC"
        ),
    };
    Err(format!("the time has no zone, and {cause}; {advice}"))
}

/// Parses 0 or a number of 13 digits.
///
/// Other numbers are usually seconds or compact dates. As milliseconds they would mean 1970, and select the whole log.
fn millis(digits: &str) -> Result<i64, String> {
    match digits.parse() {
        Ok(millis) if digits == "0" || digits.len() == MILLIS_DIGITS => Ok(millis),
        _ => Err(format!(
            "a number must be milliseconds since 1970 with {MILLIS_DIGITS} digits, such as 1766000000000; \
             write other times as 2026-12-17T08:30:00Z or 6h"
        )),
    }
}

/// Parses `today` or `yesterday` into that date of the `host`.
fn named_day(text: &str, now: Timestamp, host: &TimeZone) -> Option<CalendarTime> {
    let today = host.to_datetime(now).date();
    let (name, day) = match text.to_ascii_lowercase().as_str() {
        "today" => ("today", today),
        "yesterday" => ("yesterday", today.yesterday().ok()?),
        _ => return None,
    };
    let midnight = TimeZone::UTC.to_timestamp(day.into()).ok()?;
    Some(CalendarTime::WithoutZone(midnight, Form::NamedDay(name)))
}

enum CalendarTime {
    /// A time or a date with a zone.
    Exact(Timestamp),
    /// A time or a day without a zone, read as UTC.
    WithoutZone(Timestamp, Form),
}

/// How a time without a zone is written, which decides the advice for it.
#[derive(Clone, Copy)]
enum Form {
    TimeOfDay,
    Date,
    /// With the word `today` or `yesterday`.
    NamedDay(&'static str),
}

/// Parses a date with an optional time and zone, which spaces can separate.
fn calendar_time(text: &str) -> Option<CalendarTime> {
    // A `Timestamp` parses only a text with a time of day and a zone.
    let exact = |text: &str| text.parse().ok().map(CalendarTime::Exact);
    if let Some(time) = exact(text) {
        return Some(time);
    }
    let text = text.to_ascii_uppercase();
    let names_utc = text.contains("UTC") || text.contains("GMT");
    let text = text.replace("UTC", " ").replace("GMT", " ");
    let text = text.replace('+', " +").replace('Z', " Z");
    let mut words = Vec::from_iter(text.split_whitespace());
    let zone = words.pop_if(|it| it.starts_with(['+', '-', 'Z']));
    let has_zone = names_utc || zone.is_some();
    let (mut time, zone) = (words.join("T"), zone.unwrap_or("Z"));
    if let Some((date, clock)) = time.split_once('T')
        && clock.find(':') == Some(1)
    {
        time = format!("{date}T0{clock}");
    }
    let parse = |text: String, form| match text.parse() {
        Ok(time) if has_zone => Some(CalendarTime::Exact(time)),
        Ok(time) => Some(CalendarTime::WithoutZone(time, form)),
        Err(_) => None,
    };
    parse(format!("{time}{zone}"), Form::TimeOfDay)
        .or_else(|| exact(&time))
        .or_else(|| parse(format!("{time}T00:00{zone}"), Form::Date))
}

fn time_ago(text: &str, now: Timestamp) -> Option<Timestamp> {
    let span: Span = match text {
        "now" => Span::new(),
        _ => text.parse().ok()?,
    };
    let time = now.to_zoned_datetime(TimeZone::UTC).checked_sub(span.abs());
    Some(time.map_or(Timestamp::MIN, |it| it.timestamp()))
}

#[cfg(test)]
mod tests {
    use super::*;

    const LONDON: &str = "GMT0BST,M3.5.0/1,M10.5.0";

    #[test]
    fn parses_times_dates_and_milliseconds() {
        const EVENING: i64 = 1_766_000_000_000;
        const MIDNIGHT: i64 = 1_765_929_600_000;
        for (text, millis) in [
            ("1766000000123", EVENING + 123),
            ("2025-12-17T19:33:20.123Z", EVENING + 123),
            ("2025-12-17T19:33:20.123", EVENING + 123),
            ("2025-12-17 19:33:20,123", EVENING + 123),
            ("2025-12-17T20:33:20+01:00", EVENING),
            ("2025-12-17T20:33:20.000+0100", EVENING),
            ("2025-12-17 20:33:20 +0100", EVENING),
            ("2025-12-17 14:33:20 -05:00", EVENING),
            ("2025-12-17 20:33:20 UTC+01:00", EVENING),
            ("2025-12-17 19:33:20 +0000 UTC", EVENING),
            ("2025-12-17T19:33:20Z[UTC]", EVENING),
            (" 2025-12-17  19:33:20 utc\r", EVENING),
            ("2025-12-17T19:33:20UTC", EVENING),
            ("2025-12-17 19:33", EVENING - 20_000),
            ("2025-12-17 8:30", MIDNIGHT + 30_600_000),
            ("2025-12-17T9:30:00+01:00", MIDNIGHT + 30_600_000),
            ("20251217T193320", EVENING),
            ("2025-12-17", MIDNIGHT),
            ("2025-12-17 UTC", MIDNIGHT),
            ("2025-12-17+0100", MIDNIGHT - 3_600_000),
            ("1970-01-01T00:00:00+01:00", 0),
            ("0", 0),
            ("+1766000000000", EVENING),
            ("0946684800000", 946_684_800_000),
        ] {
            assert_eq!(time_on_host(text, &TimeZone::UTC), Ok(millis), "{text}");
        }
    }

    #[test]
    fn parses_durations_as_times_ago() {
        let now = Timestamp::from_second(1_766_000_000).unwrap();
        for text in [
            "PT48H",
            "P2D",
            "48h",
            "-48h",
            "+48h",
            "48:00:00",
            "2 days",
            "2 days ago",
        ] {
            let time = time_ago(text, now).expect(text);
            assert_eq!(now.duration_since(time).as_hours(), 48, "{text}");
        }
        assert_eq!(time_ago("now", now), Some(now));
    }

    #[test]
    fn today_and_yesterday_are_dates_of_the_host() {
        let now = "2028-03-02T00:30:00+01:00".parse().unwrap();
        let day = |text, zone| match named_day(text, now, &TimeZone::posix(zone).unwrap()) {
            Some(CalendarTime::WithoutZone(time, _)) => time.to_string(),
            _ => panic!("{text}"),
        };
        assert_eq!(day("today", "UTC0"), "2028-03-01T00:00:00Z");
        assert_eq!(day("Yesterday", "UTC0"), "2028-02-29T00:00:00Z");
        assert_eq!(day("today", "CET-1"), "2028-03-02T00:00:00Z");
        let in_utc = |text| time_on_host(text, &TimeZone::UTC).unwrap();
        assert_eq!(in_utc(" yesterday"), in_utc("today") - 86_400_000);
    }

    #[test]
    fn rejects_other_numbers_with_an_example() {
        for (label, text) in [
            ("seconds", "1766000000"),
            ("microseconds", "1766000000000000"),
            ("nanoseconds", "1766000000000000000"),
            ("more than 64 bits", "17660000000000000000000"),
            ("a date of a spreadsheet", "46380"),
            ("a time of day", "0830"),
            ("midnight", "0000"),
            ("a year", "2028"),
            ("a date", "20280130"),
            ("a date with minutes", "202801300830"),
            ("a date with seconds", "20280130083015"),
            ("a duration in milliseconds", "86400000"),
        ] {
            let error = time(text).unwrap_err();
            assert!(error.contains("such as 1766000000000"), "{label}: {error}");
        }
    }

    #[test]
    fn rejects_ambiguous_times_with_the_right_form() {
        for text in [
            "",
            "-1",
            "tomorrow",
            "08:30:00",
            "+6h",
            "1766000000.5",
            "2025-12",
            "2025-02-30",
            "2025-12-17-08",
            "2025-12-17 19:33:20 CET",
            "01/02/2025",
        ] {
            assert_eq!(time(text), Err(format!("not {TIME_FORMS}")), "{text}");
        }
    }

    #[test]
    fn a_time_without_a_zone_names_both_readings_outside_utc() {
        for (zone, text, offset) in [
            ("EET-2", "2025-12-17T08:30:00.000", "+02:00"),
            ("EET-2", "20251217T083000", "+02:00"),
            ("EET-2", "2025-12-17T00:00", "+02:00"),
            ("EET-2", "2025-12-17T08", "+02:00"),
            ("EST5", "2025-12-17 8:30", "-05:00"),
            ("IST-5:30", "2025-12-17 08:30:00,123", "+05:30"),
            (LONDON, "2025-07-17T08:30", "+01:00"),
            // The clock shows this time twice.
            (LONDON, "2025-10-26T01:30", "+01:00"),
        ] {
            println!("{text} in {zone}");
            let host = TimeZone::posix(zone).unwrap();
            let error = time_on_host(text, &host).unwrap_err();
            let [in_utc, local] = ["Z", offset].map(|it| {
                let advice = format!("{}{it}", text.replace(' ', "T"));
                assert!(error.contains(&advice), "{error}");
                Timestamp::from_millisecond(time_on_host(&advice, &host).unwrap()).unwrap()
            });
            assert_eq!(host.to_datetime(local), TimeZone::UTC.to_datetime(in_utc));
        }
    }

    #[test]
    fn a_date_names_both_of_its_starts_outside_utc() {
        for (zone, local) in [
            ("JST-9", "2025-09-07T00:00:00+09:00"),
            (LONDON, "2025-09-07T00:00:00+01:00"),
            // The clock skips this midnight.
            ("CLT4CLST,M9.1.6/24,M4.1.6/24", "2025-09-07T01:00:00-03:00"),
        ] {
            let error = time_on_host("2025-09-07", &TimeZone::posix(zone).unwrap()).unwrap_err();
            for advice in [local, "2025-09-07T00:00:00Z", "TZ=UTC"] {
                assert!(error.contains(advice), "{zone}: {error}");
            }
        }
    }

    #[test]
    fn other_times_do_not_depend_on_the_zone_of_the_host() {
        for (zone, text) in [
            ("EET-2", "2025-12-17Z"),
            ("EET-2", "2025-12-17+02:00"),
            ("EET-2", "20251217T083000Z"),
            ("EET-2", "2025-12-17 8:30 utc"),
            ("EET-2", "2025-12-17 8:30-01:00"),
            ("EET-2", "2025-12-17 21:00 -0100"),
            ("EET-2", "1766000000000"),
            ("EET-2", "6h"),
            (LONDON, "2025-12-17T08:30"),
            (LONDON, "2025-12-17"),
        ] {
            let in_utc = time_on_host(text, &TimeZone::UTC).unwrap();
            let host = TimeZone::posix(zone).unwrap();
            assert_eq!(time_on_host(text, &host), Ok(in_utc), "{text} in {zone}");
        }
    }

    #[test]
    fn a_reset_rejects_small_numbers() {
        for text in ["0", "6", "+6", "0830", "1500", "86400000"] {
            assert!(reset_time(text).is_err(), "{text}");
        }
        assert_eq!(reset_time("1766000000123"), Ok(1_766_000_000_123));
    }
}
