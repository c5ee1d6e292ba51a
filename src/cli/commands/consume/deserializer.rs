//! Prints bytes like the deserializers that come with Kafka.

use std::fmt::{Debug, LowerExp};

/// The package of these classes.
const PACKAGE: &str = "org.apache.kafka.common.serialization.";

/// The type of a key, a value or a header's value.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Deserializer {
    /// Unlike Kafka's `ByteArrayDeserializer`, which prints the address of a Java array.
    #[default]
    ByteArray,
    String,
    Short,
    Integer,
    Long,
    Float,
    Double,
}

impl Deserializer {
    pub(super) fn of_class(class: &str) -> Result<Self, String> {
        let name = class.trim().strip_circumfix(PACKAGE, "Deserializer");
        Ok(match name {
            Some("ByteArray") => Self::ByteArray,
            Some("String" | "UUID") => Self::String,
            Some("Short") => Self::Short,
            Some("Integer") => Self::Integer,
            Some("Long") => Self::Long,
            Some("Float") => Self::Float,
            Some("Double") => Self::Double,
            _ => {
                return Err(format!(
                    "cannot load the Java class {class}; pass --json, which prints binary data as base64"
                ));
            }
        })
    }

    pub(super) fn is_number(self) -> bool {
        !matches!(self, Self::ByteArray | Self::String)
    }

    /// Appends the text of `bytes`. Fails if a number has the wrong size.
    pub(super) fn append(self, bytes: &[u8], line: &mut Vec<u8>) -> Result<(), String> {
        let text = match self {
            Self::ByteArray => {
                line.extend_from_slice(bytes);
                return Ok(());
            }
            Self::String => String::from_utf8_lossy(bytes).into_owned(),
            Self::Short => i16::from_be_bytes(self.sized(bytes)?).to_string(),
            Self::Integer => i32::from_be_bytes(self.sized(bytes)?).to_string(),
            Self::Long => i64::from_be_bytes(self.sized(bytes)?).to_string(),
            Self::Float => java_text(f32::from_be_bytes(self.sized(bytes)?)),
            Self::Double => java_text(f64::from_be_bytes(self.sized(bytes)?)),
        };
        line.extend_from_slice(text.as_bytes());
        Ok(())
    }

    fn sized<const N: usize>(self, bytes: &[u8]) -> Result<[u8; N], String> {
        let wrong = |_| format!("{self:?}Deserializer needs {N} bytes, not {}", bytes.len());
        bytes.try_into().map_err(wrong)
    }
}

/// Formats a number like Java's `Double.toString`.
fn java_text<T: Copy + Debug + Into<f64> + LowerExp>(number: T) -> String {
    let size = number.into().abs();
    if size == 0.0 || (1e-3..1e7).contains(&size) {
        return format!("{number:?}");
    }
    let text = format!("{number:e}");
    match text.split_once('e') {
        Some((digits, exponent)) if digits.contains('.') => format!("{digits}E{exponent}"),
        Some((digit, exponent)) => format!("{digit}.0E{exponent}"),
        None => text.replace("inf", "Infinity"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn text(name: &str, bytes: &[u8]) -> Result<String, String> {
        let mut line = Vec::new();
        Deserializer::of_class(&format!("{PACKAGE}{name}Deserializer"))?
            .append(bytes, &mut line)?;
        Ok(String::from_utf8(line).unwrap())
    }

    #[test]
    fn prints_numbers_like_java() {
        assert_eq!(text("Short", &[0xff, 0xfe]).unwrap(), "-2");
        assert_eq!(text("Long", &7_i64.to_be_bytes()).unwrap(), "7");
        assert_eq!(text("Float", &0.1_f32.to_be_bytes()).unwrap(), "0.1");
        for (number, expected) in [
            (3.0, "3.0"),
            (-0.0, "-0.0"),
            (1e7, "1.0E7"),
            (0.000_25, "2.5E-4"),
            (f64::NEG_INFINITY, "-Infinity"),
            (f64::NAN, "NaN"),
        ] {
            assert_eq!(text("Double", &number.to_be_bytes()).unwrap(), expected);
        }
        let error = text("Integer", b"abc").unwrap_err();
        assert_eq!(error, "IntegerDeserializer needs 4 bytes, not 3");
    }
}
