//! Writes YAML as people would: short values on one line, and long texts as blocks.

use serde_json::{Map, Value};

/// Maximum length of a list or an object that is written on one line.
const MAX_INLINE_BYTES: usize = 70;

/// Writes an object. The keys in `order` come first, at any depth.
pub(super) fn write(object: &Value, order: &[&str]) -> String {
    let entries = object.as_object().map(|it| block(it, order));
    String::from_iter(entries.into_iter().flatten().map(|line| line + "\n"))
}

fn sorted<'a>(entries: &'a Map<String, Value>, order: &[&str]) -> Vec<(&'a String, &'a Value)> {
    let mut entries = Vec::from_iter(entries);
    entries.sort_by_key(|(key, _)| order.iter().position(|it| it == key).unwrap_or(order.len()));
    entries
}

/// Returns the lines of an object.
fn block(entries: &Map<String, Value>, order: &[&str]) -> Vec<String> {
    let entries = sorted(entries, order).into_iter();
    let lines = entries.flat_map(|(key, it)| entry(format!("{}:", text(key)), it, order));
    lines.collect()
}

/// Returns the lines of a value that follows a key or a dash.
fn entry(head: String, value: &Value, order: &[&str]) -> Vec<String> {
    let short = inline(value, order);
    let (head, below) = match value {
        Value::String(text) if is_block_text(text) => {
            let lines = text.lines().map(str::to_owned).collect();
            (format!("{head} |"), lines)
        }
        Value::Object(entries) if short.len() > MAX_INLINE_BYTES => (head, block(entries, order)),
        Value::Array(items) if short.len() > MAX_INLINE_BYTES => {
            let lines = items.iter().flat_map(|it| entry("-".to_owned(), it, order));
            (head, lines.collect())
        }
        _ => return vec![format!("{head} {short}")],
    };
    let mut below = below.into_iter();
    let first = (head == "-").then(|| below.next()).flatten();
    let head = first.map_or(head, |first| format!("- {first}"));
    let below = below.map(|line| {
        if line.is_empty() {
            line
        } else {
            format!("  {line}")
        }
    });
    [head].into_iter().chain(below).collect()
}

fn inline(value: &Value, order: &[&str]) -> String {
    match value {
        Value::String(it) => text(it),
        Value::Array(items) => {
            let items = Vec::from_iter(items.iter().map(|it| inline(it, order)));
            format!("[{}]", items.join(", "))
        }
        Value::Object(entries) => {
            let entries = sorted(entries, order).into_iter();
            let entries = entries.map(|(key, it)| format!("{}: {}", text(key), inline(it, order)));
            format!("{{{}}}", Vec::from_iter(entries).join(", "))
        }
        Value::Null | Value::Bool(_) | Value::Number(_) => value.to_string(),
    }
}

/// Writes a text, in quotes unless it is plain in any place.
fn text(text: &str) -> String {
    let is_plain = text.starts_with(|it: char| it.is_ascii_alphanumeric() || it == '/')
        && text
            .bytes()
            .all(|it| it.is_ascii_alphanumeric() || b" -_./=+@$:".contains(&it))
        && !text.ends_with([' ', ':'])
        && !text.contains(": ")
        && !text.ends_with(" -")
        && text != "null";
    match is_plain {
        true => text.to_owned(),
        false => Value::from(text).to_string(),
    }
}

/// Returns whether a text comes back unchanged from a block after `|`.
fn is_block_text(text: &str) -> bool {
    text.ends_with('\n')
        && !text.ends_with("\n\n")
        && !text.starts_with(char::is_whitespace)
        && text
            .chars()
            .all(|it| matches!(it, '\n' | '\t') || !it.is_control())
}
