//! Parses the values of options.

use std::fmt::Display;
use std::ops::RangeInclusive;
use std::str::FromStr;
use std::time::Duration;

use jiff::Timestamp;

/// The value of `--offset`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum OffsetArgument {
    Earliest,
    Latest,
    Number(i64),
    /// This many offsets before the end.
    Last(i64),
}

impl FromStr for OffsetArgument {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text {
            "earliest" => Ok(Self::Earliest),
            "latest" => Ok(Self::Latest),
            number => match number.parse() {
                Ok(offset @ 0..) => Ok(Self::Number(offset)),
                Ok(negative) => Ok(Self::Last(i64::saturating_neg(negative))),
                Err(_) => Err(String::from("not earliest, latest or a whole number")),
            },
        }
    }
}

/// Parses a time or a date, by default in UTC, into milliseconds since 1970.
///
/// Rejects numbers: as milliseconds, `20150301` would rewind a group to 1970.
pub(crate) fn datetime(text: &str) -> Result<i64, String> {
    let endings = ["", "Z", "T00:00Z"].into_iter();
    endings
        .filter(|_| text.parse::<i64>().is_err())
        .find_map(|ending| format!("{text}{ending}").parse().ok())
        .map(Timestamp::as_millisecond)
        .ok_or_else(|| "not a time such as 2026-12-17 or 2026-12-17T08:30:00Z".into())
}

/// Parses `--from-time` and `--until-time`: a [`datetime`], or milliseconds since 1970.
pub(crate) fn time(text: &str) -> Result<i64, String> {
    let millis = text.parse().ok().or_else(|| datetime(text).ok());
    millis.filter(|millis| *millis >= 0).ok_or_else(|| {
        String::from(
            "not a time such as 2026-12-17 or 2026-12-17T08:30:00Z, nor milliseconds since 1970",
        )
    })
}

/// Returns a parser for whole numbers in `range`. Unlike clap's parser, it names the range in every error.
pub(crate) fn within<T>(range: RangeInclusive<T>) -> impl Fn(&str) -> Result<T, String> + Clone
where
    T: Clone + Display + FromStr + PartialOrd,
{
    move |text| {
        let number = text.parse().ok().filter(|number| range.contains(number));
        number.ok_or_else(|| {
            format!(
                "not a whole number from {} to {}",
                range.start(),
                range.end()
            )
        })
    }
}

/// Returns a parser for milliseconds, from `least` to the maximum of `consumer.timeout.ms`.
pub(crate) fn millis_from(least: u64) -> impl Fn(&str) -> Result<Duration, String> + Clone {
    let millis = within(least..=i32::MAX.unsigned_abs().into());
    move |text| millis(text).map(Duration::from_millis)
}

/// Splits a property at its first `=`. The value can be empty.
///
/// Unlike Kafka 1.1.1, the value can contain `=`, as in `broker.address.map`.
pub(crate) fn property(text: &str) -> Result<(String, String), String> {
    match text.split_once('=') {
        Some(("", _)) => Err(String::from("the key is missing")),
        Some((key, value)) => Ok((key.trim().to_owned(), value.to_owned())),
        None => Err(String::from("`=` is missing")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_offsets_by_name_and_by_number() {
        assert_eq!("earliest".parse(), Ok(OffsetArgument::Earliest));
        assert_eq!("latest".parse(), Ok(OffsetArgument::Latest));
        assert_eq!("0".parse(), Ok(OffsetArgument::Number(0)));
        assert_eq!("-5".parse(), Ok(OffsetArgument::Last(5)));
        for text in ["", "-", "end", "9223372036854775808"] {
            let error = text.parse::<OffsetArgument>().unwrap_err();
            assert!(error.contains("earliest, latest"), "{text}: {error}");
        }
    }

    #[test]
    fn parses_times_dates_and_milliseconds() {
        for (text, millis) in [
            ("1766000000123", 1_766_000_000_123),
            ("2025-12-17T19:33:20.123Z", 1_766_000_000_123),
            ("2025-12-17T20:33:20+01:00", 1_766_000_000_000),
            ("2025-12-17T19:33:20", 1_766_000_000_000),
            ("2025-12-17 19:33:20", 1_766_000_000_000),
            ("2025-12-17", 1_765_929_600_000),
            ("0", 0),
        ] {
            assert_eq!(time(text), Ok(millis), "{text}");
        }
        for text in [
            "",
            "-1",
            "yesterday",
            "2025-12",
            "2025-02-30",
            "1969-12-31T23:59:59Z",
        ] {
            assert!(time(text).unwrap_err().contains("T08:30:00Z"), "{text}");
        }
    }
}
