//! Values of flags.

use std::fmt;
use std::net::IpAddr;
use std::path::PathBuf;
use std::time::Duration;

use runtime_core::units::{Bytes, BytesError, DurationError, DurationText, parse_duration};
use thiserror::Error;

use super::Kind;

/// The value of a flag.
#[derive(Debug, Clone, PartialEq)]
pub enum Value {
    /// A [`Kind::Bool`] value.
    Bool(bool),
    /// A [`Kind::Text`] value.
    Text(String),
    /// A [`Kind::Duration`] value.
    Duration(Duration),
    /// A [`Kind::Bytes`] value.
    Bytes(Bytes),
    /// A [`Kind::Integer`] value.
    Integer(i64),
    /// A finite [`Kind::Number`] value.
    Number(f64),
    /// A [`Kind::Path`] value.
    Path(PathBuf),
    /// A [`Kind::Json`] value.
    Json(serde_json::Value),
}

/// Error returned when a text is not a value of its flag's kind.
#[derive(Debug, Error)]
pub enum ValueError {
    /// The text is not a boolean.
    #[error("Expecting a boolean (e.g., true or false)")]
    Bool,
    /// The text is not a whole number.
    #[error("Expecting a whole number")]
    Integer,
    /// The text is not a finite number.
    #[error("Expecting a number")]
    Number,
    /// The text is not a duration.
    #[error(transparent)]
    Duration(#[from] DurationError),
    /// The text is not a size.
    #[error(transparent)]
    Bytes(#[from] BytesError),
    /// The text is not JSON.
    #[error("{0}")]
    Json(#[from] serde_json::Error),
}

impl Value {
    /// Parses a value from the command line.
    pub(super) fn parse(kind: Kind, text: &str) -> Result<Self, ValueError> {
        Ok(match kind {
            Kind::Bool => Self::Bool(match text {
                "true" | "1" => true,
                "false" | "0" => false,
                _ => return Err(ValueError::Bool),
            }),
            Kind::Text => Self::Text(text.to_owned()),
            Kind::Duration => Self::Duration(parse_duration(text)?),
            Kind::Bytes => Self::Bytes(text.parse()?),
            Kind::Integer => Self::Integer(text.parse().map_err(|_| ValueError::Integer)?),
            Kind::Number => match text.parse::<f64>() {
                Ok(number) if number.is_finite() => Self::Number(number),
                _ => return Err(ValueError::Number),
            },
            Kind::Path => Self::Path(text.into()),
            Kind::Json => Self::Json(serde_json::from_str(text)?),
        })
    }
}

/// Formats the value for `/flags`.
impl fmt::Display for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Bool(value) => value.fmt(f),
            Self::Text(value) => value.fmt(f),
            Self::Duration(value) => DurationText(*value).fmt(f),
            Self::Bytes(value) => value.fmt(f),
            Self::Integer(value) => value.fmt(f),
            Self::Number(value) => value.fmt(f),
            Self::Path(value) => value.display().fmt(f),
            Self::Json(value) => value.fmt(f),
        }
    }
}

/// A type that the value of a flag can be read as.
pub trait FromValue: Sized {
    /// Description of valid values, for error messages.
    const EXPECTED: &'static str;

    /// Converts a value. Returns `None` if it is of another kind or out of range.
    fn from_value(value: &Value) -> Option<Self>;

    /// Returns the result for a flag without value, or `None` if that is an error.
    fn unset() -> Option<Self> {
        None
    }
}

impl<T: FromValue> FromValue for Option<T> {
    const EXPECTED: &'static str = T::EXPECTED;

    fn from_value(value: &Value) -> Option<Self> {
        T::from_value(value).map(Some)
    }

    fn unset() -> Option<Self> {
        Some(None)
    }
}

macro_rules! from_value {
    ($($type:ty, $expected:literal, $pattern:pat => $value:expr;)+) => {$(
        impl FromValue for $type {
            const EXPECTED: &'static str = $expected;

            fn from_value(value: &Value) -> Option<Self> {
                match value {
                    $pattern => $value,
                    _ => None,
                }
            }
        }
    )+};
}

from_value! {
    bool, "a boolean", Value::Bool(value) => Some(*value);
    String, "a text", Value::Text(value) => Some(value.clone());
    Duration, "a duration", Value::Duration(value) => Some(*value);
    Bytes, "a size", Value::Bytes(value) => Some(*value);
    u8, "a number from 0 to 255", Value::Integer(value) => (*value).try_into().ok();
    u16, "a number from 0 to 65535", Value::Integer(value) => (*value).try_into().ok();
    u32, "a number from 0 to 4294967295", Value::Integer(value) => (*value).try_into().ok();
    u64, "a number from 0 up", Value::Integer(value) => (*value).try_into().ok();
    usize, "a number from 0 up", Value::Integer(value) => (*value).try_into().ok();
    i64, "a whole number", Value::Integer(value) => Some(*value);
    f64, "a number", Value::Number(value) => Some(*value);
    PathBuf, "a path", Value::Path(value) => Some(value.clone());
    serde_json::Value, "JSON", Value::Json(value) => Some(value.clone());
    IpAddr, "an IP address", Value::Text(value) => value.parse().ok();
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_parsed_and_formatted() {
        for (kind, text, printed) in [
            (Kind::Bool, "1", "true"),
            (Kind::Text, " x ", " x "),
            (Kind::Duration, "300secs", "5mins"),
            (Kind::Bytes, "1024MB", "1GB"),
            (Kind::Integer, "-5", "-5"),
            (Kind::Number, "0.50", "0.5"),
            (Kind::Number, "3", "3"),
            (Kind::Path, "/a//b", "/a//b"),
            (Kind::Json, "{\"b\": 1, \"a\": []}", "{\"a\":[],\"b\":1}"),
        ] {
            assert_eq!(Value::parse(kind, text).unwrap().to_string(), printed);
        }
    }

    #[test]
    fn invalid_values_are_refused() {
        for (kind, text) in [
            (Kind::Bool, "yes"),
            (Kind::Duration, "5"),
            (Kind::Bytes, "1.5MB"),
            (Kind::Integer, "1.5"),
            (Kind::Number, "nan"),
            (Kind::Number, "1e999"),
            (Kind::Json, "{"),
        ] {
            assert!(Value::parse(kind, text).is_err(), "{text}");
        }
    }

    #[test]
    fn integers_out_of_range_are_refused() {
        assert_eq!(u16::from_value(&Value::Integer(65535)), Some(65535));
        assert_eq!(u16::from_value(&Value::Integer(65536)), None);
        assert_eq!(Option::<u64>::from_value(&Value::Integer(-1)), None);
        assert_eq!(bool::from_value(&Value::Integer(1)), None);
        assert_eq!(Option::<bool>::unset(), Some(None));
    }
}
