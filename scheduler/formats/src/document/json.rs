//! Builds a document from JSON.

use std::cell::Cell;
use std::{fmt, io};

use serde::de::{self, DeserializeSeed, Deserializer, MapAccess, SeqAccess, Visitor};
use serde_json::{Map, Value};

use super::{Document, Lines, OBJECT_BYTES, Size, SyntaxError, VALUE_BYTES, error};
use crate::Finding;
use crate::field::MAX_FINDINGS;

pub(super) fn parse(text: &str) -> Result<Document, SyntaxError> {
    let line = Cell::new(1);
    let mut parser = serde_json::Deserializer::from_reader(LineCounter {
        rest: text.as_bytes(),
        line: &line,
    });
    let mut json = Json {
        line: &line,
        path: String::new(),
        lines: Lines::default(),
        size: Size::default(),
        warnings: Vec::new(),
        too_large: None,
    };
    let parsed = (&mut json).deserialize(&mut parser);
    match (
        parsed.and_then(|it| parser.end().map(|()| it)),
        json.too_large,
    ) {
        (_, Some(too_large)) => Err(too_large),
        (Ok(value), None) => Ok(Document {
            value,
            warnings: json.warnings,
            lines: json.lines,
            root: "",
        }),
        (Err(cause), None) => {
            let message = cause.to_string();
            let message = message.split(" at line ").next().unwrap_or_default();
            error(cause.line(), format!("invalid JSON: {message}"))
        }
    }
}

/// A text that tells the line up to which it was read. The parser reads at most one byte ahead.
struct LineCounter<'a> {
    rest: &'a [u8],
    line: &'a Cell<usize>,
}

impl io::Read for LineCounter<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let (Some(place), Some((byte, rest))) = (buffer.first_mut(), self.rest.split_first())
        else {
            return Ok(0);
        };
        (*place, self.rest) = (*byte, rest);
        self.line.set(self.line.get() + usize::from(*byte == b'\n'));
        Ok(1)
    }
}

/// Builds values for the JSON parser.
struct Json<'a> {
    line: &'a Cell<usize>,
    /// The path of the value that is being read.
    path: String,
    lines: Lines,
    size: Size,
    warnings: Vec<Finding>,
    /// Set when the size has stopped the parser.
    too_large: Option<SyntaxError>,
}

impl Json<'_> {
    fn count<E: de::Error>(&mut self, bytes: usize) -> Result<(), E> {
        let counted = self.size.add(bytes, self.line.get());
        counted.map_err(|cause| E::custom(self.too_large.insert(cause)))
    }
}

impl<'de> DeserializeSeed<'de> for &mut Json<'_> {
    type Value = Value;

    fn deserialize<D: Deserializer<'de>>(self, parser: D) -> Result<Value, D::Error> {
        self.size.path_bytes += self.path.len();
        self.count::<D::Error>(VALUE_BYTES)?;
        self.lines.insert(&self.path, self.line.get());
        parser.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for &mut Json<'_> {
    type Value = Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a value")
    }

    fn visit_unit<E: de::Error>(self) -> Result<Value, E> {
        Ok(Value::Null)
    }

    fn visit_bool<E: de::Error>(self, value: bool) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_u64<E: de::Error>(self, value: u64) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_i64<E: de::Error>(self, value: i64) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_f64<E: de::Error>(self, value: f64) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_str<E: de::Error>(self, text: &str) -> Result<Value, E> {
        self.count::<E>(text.len())?;
        Ok(text.into())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<Value, A::Error> {
        let (mut items, length) = (Vec::new(), self.path.len());
        loop {
            self.path.push_str(&format!("({})", items.len()));
            let item = list.next_element_seed(&mut *self)?;
            self.path.truncate(length);
            match item {
                Some(item) => items.push(item),
                None => break,
            }
        }
        items.shrink_to_fit();
        Ok(Value::Array(items))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut object: A) -> Result<Value, A::Error> {
        self.count::<A::Error>(OBJECT_BYTES)?;
        let (mut map, length) = (Map::new(), self.path.len());
        while let Some(key) = object.next_key::<String>()? {
            self.count::<A::Error>(key.len())?;
            self.path.extend(["/", key.as_str()]);
            let value = object.next_value_seed(&mut *self)?;
            if map.insert(key, value).is_some() && self.warnings.len() < MAX_FINDINGS {
                self.warnings.push(Finding {
                    path: self.path.clone(),
                    message: "is set twice: the last value counts".to_owned(),
                });
            }
            self.path.truncate(length);
        }
        Ok(Value::Object(map))
    }
}
