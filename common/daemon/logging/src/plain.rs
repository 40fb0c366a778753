//! The format of a command's warnings.

use std::fmt;

use tracing::field::{Field, Visit};
use tracing::{Event, Level};

use crate::{MAX_TEXT_BYTES, on_one_line};

#[derive(Default)]
struct Sentence {
    message: String,
    details: Vec<String>,
}

/// Formats an event as `warning: message (details)`.
pub(crate) fn line(event: &Event<'_>, notice: &str) -> Result<String, fmt::Error> {
    let mut sentence = Sentence::default();
    event.record(&mut sentence);
    let mut text = sentence.message;
    if !sentence.details.is_empty() {
        text += &format!(" ({})", sentence.details.join(", "));
    }
    text.truncate(text.floor_char_boundary(MAX_TEXT_BYTES));
    let severity = match *event.metadata().level() {
        Level::ERROR => "error",
        _ => "warning",
    };
    Ok(format!("{severity}: {}{notice}\n", on_one_line(text)))
}

impl Visit for Sentence {
    fn record_str(&mut self, field: &Field, value: &str) {
        match field.name() {
            "message" => self.message = value.to_owned(),
            "error" | "reason" => self.details.push(value.to_owned()),
            name => self.details.push(format!("{name}: {value}")),
        }
    }

    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        self.record_str(field, &format!("{value:?}"));
    }
}
