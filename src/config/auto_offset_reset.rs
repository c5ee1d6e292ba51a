//! The values of `auto.offset.reset`, which are three words and `by_duration:PT6M` (KIP-1106).

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use crate::config::value::{Value, invalid};
use crate::error::Error;

const KEY: &str = "auto.offset.reset";

const WORDS: &str = "`smallest` or `earliest` or `beginning`, `largest` or `latest` or `end`, `none` or `error`, \
     `by_duration:` with a duration of ISO 8601";

/// Start position of a partition without a usable offset.
///
/// Value of `auto.offset.reset`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
#[non_exhaustive]
pub enum AutoOffsetReset {
    /// The oldest message that the broker still has.
    ///
    /// Written `smallest` or `earliest` or `beginning`.
    Smallest,
    /// The end of the log.
    ///
    /// Written `largest` or `latest` or `end`.
    Largest,
    /// None: the partition waits for a [`seek`](crate::ConsumerConnector::seek).
    ///
    /// Its stream reports [`StreamError::NoOffset`](crate::StreamError::NoOffset). Written `none` or `error`.
    None,
    /// The first message that is at most this old. The other rules of [`Largest`](Self::Largest) apply too.
    ///
    /// Written `by_duration:PT6M` for six minutes.
    ByDuration(Duration),
}

impl AutoOffsetReset {
    /// Whether a partition can start after messages that its log still has.
    pub(crate) fn can_skip(self) -> bool {
        matches!(self, Self::Largest | Self::ByDuration(_))
    }
}

impl FromStr for AutoOffsetReset {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self, Error> {
        if let Some((word, duration)) = text.split_once(':')
            && word.eq_ignore_ascii_case("by_duration")
        {
            let reason = format!("`{duration}` is not a duration such as PT6M or P1DT12H");
            return parse_duration(duration)
                .map(Self::ByDuration)
                .ok_or_else(|| invalid(KEY, reason));
        }
        match text.to_ascii_lowercase().as_str() {
            "smallest" | "earliest" | "beginning" => Ok(Self::Smallest),
            "largest" | "latest" | "end" => Ok(Self::Largest),
            "none" | "error" => Ok(Self::None),
            _ => Err(invalid(
                KEY,
                format!("`{text}` is not supported, only {WORDS}"),
            )),
        }
    }
}

impl fmt::Display for AutoOffsetReset {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Smallest => f.write_str("smallest"),
            Self::Largest => f.write_str("largest"),
            Self::None => f.write_str("none"),
            Self::ByDuration(age) => write!(f, "by_duration:PT{}S", age.as_secs_f64()),
        }
    }
}

impl Value for AutoOffsetReset {
    fn parse(_: &str, text: &str) -> Result<Self, Error> {
        text.parse()
    }

    fn write(&self) -> String {
        self.to_string()
    }

    fn words() -> String {
        WORDS.to_owned()
    }
}

/// Reads a duration of ISO 8601 in days, hours, minutes and seconds, as `java.time.Duration` does.
fn parse_duration(text: &str) -> Option<Duration> {
    let text = text.to_ascii_uppercase().replace(',', ".");
    let rest = text
        .strip_prefix('P')
        .filter(|it| !it.is_empty() && !it.ends_with('T'))?;
    let (days, time) = rest.split_once('T').unwrap_or((rest, ""));
    let seconds = seconds(days, &[('D', 86_400.0)])?
        + seconds(time, &[('H', 3600.0), ('M', 60.0), ('S', 1.0)])?;
    Duration::try_from_secs_f64(seconds).ok()
}

/// Adds up numbers that are followed by `units`, in that order.
fn seconds(mut text: &str, units: &[(char, f64)]) -> Option<f64> {
    let mut sum = 0.0;
    for (unit, seconds) in units {
        if let Some((number, rest)) = text.split_once(*unit) {
            let is_number = number.bytes().all(|it| it.is_ascii_digit() || it == b'.');
            sum += number.parse::<f64>().ok().filter(|_| is_number)? * seconds;
            text = rest;
        }
    }
    text.is_empty().then_some(sum)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_duration_survives_the_getter_and_the_setter() {
        let builder = || crate::ConsumerConfig::builder().bootstrap_servers("broker:9092");
        let config = builder().set(KEY, "By_Duration:PT6M0.5S").build().unwrap();
        let reset = config.auto_offset_reset();
        assert_eq!(
            reset,
            AutoOffsetReset::ByDuration(Duration::from_millis(360_500))
        );
        let copy = builder().auto_offset_reset(reset).build().unwrap();
        assert_eq!(copy.auto_offset_reset(), reset);
    }

    #[test]
    fn reads_the_durations_of_java() {
        for (text, millis) in [
            ("PT6M", 360_000),
            ("p1dt1h0,5s", 90_000_500),
            ("P2D", 172_800_000),
        ] {
            assert_eq!(
                parse_duration(text),
                Some(Duration::from_millis(millis)),
                "{text}"
            );
        }
        for text in [
            "", "P", "PT", "P1DT", "6M", "P6M", "PT-1S", "PT1S1M", "PT1e9S", "PTS",
        ] {
            assert_eq!(parse_duration(text), None, "{text}");
        }
    }
}
