//! Reads and writes messages in the JSON format of Apache Mesos.

mod scalars;
mod strict;

use crate::binary;
use crate::read;
use crate::table::{Described, Table};
use serde::Serialize;
use serde_json::Value;
use thiserror::Error;

pub(crate) use scalars::{decode_base64, parse_bool, parse_number};
pub use strict::from_value_strictly;

/// Maximum size of a text that is parsed into a tree of values. In memory, the tree takes up to a
/// hundred times the size of the text.
const MAX_TREE_BYTES: usize = 1 << 20;

/// The reason why a text could not be read as a message. `Display` gives the error text of Apache
/// Mesos without the prefix that its endpoints add; see [`JsonError::refusal`].
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum JsonError {
    /// The text is not valid JSON.
    #[error("{0}")]
    Syntax(String),
    /// The JSON does not match the message type.
    #[error("{0}")]
    Convert(String),
}

impl JsonError {
    /// Returns the body of the 400 response that Apache Mesos would send. `message` is the short
    /// name of the type: `Failed to convert JSON into Call protobuf: Expecting a JSON object`.
    pub fn refusal(&self, message: &str) -> String {
        match self {
            Self::Syntax(text) => format!("Failed to parse body into JSON: {text}"),
            Self::Convert(text) => {
                format!("Failed to convert JSON into {message} protobuf: {text}")
            }
        }
    }
}

/// Reads a message.
///
/// The parser is as lenient as that of Apache Mesos:
///
/// - Unknown keys are ignored, and `null` means unset.
/// - A single object is accepted where a list is expected.
/// - Numbers and booleans may be written as strings.
/// - An unknown value of an optional enum means unset.
///
/// # Errors
///
/// [`JsonError`] with the error text of Apache Mesos.
pub fn from_json<T: Described>(text: &[u8]) -> Result<T, JsonError> {
    from_binary(to_binary::<T>(text)?)
}

/// Converts a message from JSON to binary protobuf. Required fields may be missing.
///
/// # Errors
///
/// [`JsonError`] with the error text of Apache Mesos.
pub fn to_binary<T: Described>(text: &[u8]) -> Result<Vec<u8>, JsonError> {
    match read_fast(T::table(), text) {
        Ok(bytes) => Ok(bytes),
        Err(error) if text.len() > MAX_TREE_BYTES => Err(if error.is_data() {
            JsonError::Convert(error.to_string())
        } else {
            JsonError::Syntax(error.to_string())
        }),
        Err(_) => read_value(T::table(), &parse(text)?),
    }
}

/// Reads a message from parsed JSON.
///
/// # Errors
///
/// [`JsonError::Convert`] with the error text of Apache Mesos.
pub fn from_value<T: Described>(value: &Value) -> Result<T, JsonError> {
    from_binary(read_value(T::table(), value)?)
}

/// Reads a list of messages.
///
/// # Errors
///
/// [`JsonError`] with the error text of Apache Mesos.
pub fn list_from_json<T: Described>(text: &[u8]) -> Result<Vec<T>, JsonError> {
    match parse(text)? {
        Value::Array(elements) => elements.iter().map(from_value).collect(),
        _ => Err(JsonError::Convert("Expecting a JSON array".to_owned())),
    }
}

/// Parses any JSON.
///
/// # Errors
///
/// [`JsonError::Syntax`] with the error text of Apache Mesos.
pub fn parse(text: &[u8]) -> Result<Value, JsonError> {
    serde_json::from_slice(text).map_err(|error| JsonError::Syntax(error.to_string()))
}

/// Writes a message on one line.
pub fn to_json<T: Serialize>(message: &T) -> Result<Vec<u8>, serde_json::Error> {
    serde_json::to_vec(message)
}

/// Shows binary protobuf with some fields of a `T` as an object, without decoding it. The values of
/// a repeated field must be adjacent.
pub fn fields<T: Described>(bytes: &[u8]) -> impl Serialize {
    let table = T::table();
    crate::write::Fields(crate::write::MessageView { table, bytes })
}

/// Reads a message in one pass. Fails on any irregularity, including duplicate keys; [`read_value`]
/// then determines the error text, because it sees the keys in the same order as Apache Mesos.
fn read_fast(table: &'static Table, text: &[u8]) -> serde_json::Result<Vec<u8>> {
    let mut parser = serde_json::Deserializer::from_slice(text);
    let bytes = read::to_binary(table, &mut parser)?;
    parser.end()?;
    Ok(bytes)
}

fn read_value(table: &'static Table, value: &Value) -> Result<Vec<u8>, JsonError> {
    if !value.is_object() {
        return Err(JsonError::Convert("Expecting a JSON object".to_owned()));
    }
    read::to_binary(table, value).map_err(|error| JsonError::Convert(error.to_string()))
}

fn from_binary<T: Described>(bytes: Vec<u8>) -> Result<T, JsonError> {
    binary::decode_bytes(bytes.into()).map_err(|error| JsonError::Convert(error.to_string()))
}
