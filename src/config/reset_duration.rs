//! Reads `auto.offset.reset=by_duration:PT6M` (KIP-1106).

use std::time::Duration;

/// Returns the text after `by_duration:`, if there is one.
pub(super) fn duration_text(value: &str) -> Option<&str> {
    let (word, duration) = value.split_once(':')?;
    word.eq_ignore_ascii_case("by_duration").then_some(duration)
}

/// Reads a duration of ISO 8601 in days, hours, minutes and seconds, as `java.time.Duration` does.
pub(super) fn parse(text: &str) -> Option<Duration> {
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
    fn reads_the_durations_of_java() {
        for (text, millis) in [
            ("PT6M", 360_000),
            ("p1dt1h0,5s", 90_000_500),
            ("P2D", 172_800_000),
        ] {
            assert_eq!(parse(text), Some(Duration::from_millis(millis)), "{text}");
        }
        for text in [
            "", "P", "PT", "P1DT", "6M", "P6M", "PT-1S", "PT1S1M", "PT1e9S", "PTS",
        ] {
            assert_eq!(parse(text), None, "{text}");
        }
    }
}
