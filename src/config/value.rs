//! Types of values, read from and written as the text of a property file.

use std::fmt::Display;
use std::time::Duration;

use crate::config::broker_address_map::BrokerAddressMap;
use crate::error::Error;

/// Type of the value of a configuration key.
pub(super) trait Value: Sized {
    /// Whether the value cannot be a secret, so that logs and `Debug` output can contain it.
    const IS_PUBLIC: bool = true;

    fn parse(key: &str, text: &str) -> Result<Self, Error>;

    /// Returns the text that `parse` turns into this value.
    fn write(&self) -> String;

    /// Returns the value of a key without text and default, or `None` if the key is required.
    fn unset() -> Option<Self> {
        None
    }

    /// Lists all values, if they are a few words.
    fn words() -> String {
        String::new()
    }
}

/// Returns the error for a value of `key`.
pub(crate) fn invalid(key: &str, reason: impl Display) -> Error {
    Error::InvalidConfig {
        key: key.to_owned(),
        reason: reason.to_string(),
    }
}

/// Implements [`Value`] for numbers, whose text has the range of another type, as in Kafka.
macro_rules! numbers {
    ($($type:ident as $text:ident,)+) => {$(
        impl Value for $type {
            fn parse(key: &str, text: &str) -> Result<Self, Error> {
                let bits = $text::BITS;
                let malformed = |_| invalid(key, format!("`{text}` is not a {bits}-bit integer"));
                let number: $text = text.parse().map_err(malformed)?;
                Self::try_from(number).map_err(|_| invalid(key, format!("{number} is less than 0")))
            }

            fn write(&self) -> String {
                self.to_string()
            }
        }
    )+};
}

numbers! {
    i32 as i32,
    u32 as i32,
    usize as i32,
    i64 as i64,
}

impl Value for bool {
    fn parse(key: &str, text: &str) -> Result<Self, Error> {
        let malformed = |_| invalid(key, format!("`{text}` is neither `true` nor `false`"));
        text.to_ascii_lowercase().parse().map_err(malformed)
    }

    fn write(&self) -> String {
        self.to_string()
    }
}

/// Milliseconds.
impl Value for Duration {
    fn parse(key: &str, text: &str) -> Result<Self, Error> {
        u32::parse(key, text).map(|millis| Self::from_millis(millis.into()))
    }

    /// Rounds up, so that no positive time becomes 0.
    fn write(&self) -> String {
        self.as_nanos().div_ceil(1_000_000).to_string()
    }
}

/// Milliseconds; a negative number is `None`.
impl Value for Option<Duration> {
    fn parse(key: &str, text: &str) -> Result<Self, Error> {
        let millis = i32::parse(key, text)?;
        Ok(u64::try_from(millis).ok().map(Duration::from_millis))
    }

    fn write(&self) -> String {
        self.map_or_else(|| String::from("-1"), |time| time.write())
    }
}

/// -1 is `None`.
impl Value for Option<i64> {
    fn parse(key: &str, text: &str) -> Result<Self, Error> {
        match text.parse() {
            Ok(-1) => Ok(None),
            Ok(millis @ 0..) => Ok(Some(millis)),
            _ => Err(invalid(
                key,
                format!("`{text}` is neither milliseconds since 1970 nor -1"),
            )),
        }
    }

    fn write(&self) -> String {
        self.unwrap_or(-1).to_string()
    }
}

/// 0 or a negative number is `None`.
impl Value for Option<usize> {
    fn parse(key: &str, text: &str) -> Result<Self, Error> {
        let number = i32::parse(key, text)?;
        Ok(usize::try_from(number).ok().filter(|number| *number > 0))
    }

    fn write(&self) -> String {
        self.map_or(String::from("-1"), |number| number.to_string())
    }
}

impl Value for String {
    const IS_PUBLIC: bool = false;

    fn parse(_: &str, text: &str) -> Result<Self, Error> {
        Ok(text.to_owned())
    }

    fn write(&self) -> String {
        self.clone()
    }
}

impl Value for Option<String> {
    const IS_PUBLIC: bool = false;

    fn parse(_: &str, text: &str) -> Result<Self, Error> {
        Ok(Some(text.to_owned()))
    }

    fn write(&self) -> String {
        self.clone().unwrap_or_default()
    }

    fn unset() -> Option<Self> {
        Some(None)
    }
}

impl Value for BrokerAddressMap {
    fn parse(_: &str, text: &str) -> Result<Self, Error> {
        text.parse()
    }

    fn write(&self) -> String {
        self.to_string()
    }

    fn unset() -> Option<Self> {
        Some(Self::default())
    }
}
