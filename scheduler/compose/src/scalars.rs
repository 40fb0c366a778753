//! Scalars as Go's libraries read them, since Compose is written in Go.

use std::time::Duration;

use crate::node::Value;

/// Returns the value of a scalar without quotes. A variable gets `1.1` for `1.10`, and `8` for `010`.
pub(crate) fn plain(text: &str) -> Value {
    match text {
        "" | "~" | "null" | "Null" | "NULL" => Value::Null,
        "true" | "True" | "TRUE" | "false" | "False" | "FALSE" => Value::Text(text.to_lowercase()),
        _ => match number(text) {
            Some(number) => Value::Number(number),
            None => Value::Text(timestamp(text).unwrap_or_else(|| text.to_owned())),
        },
    }
}

fn number(text: &str) -> Option<String> {
    if !text.starts_with(|it: char| it.is_ascii_digit() || "+-.".contains(it)) {
        return None;
    }
    let text = text.replace('_', "").to_ascii_lowercase();
    let unsigned = text.strip_prefix(['+', '-']).unwrap_or(&text);
    let (digits, radix) = match unsigned.split_at_checked(2) {
        Some(("0x", digits)) => (digits, 16),
        Some(("0o", digits)) => (digits, 8),
        Some(("0b", digits)) => (digits, 2),
        _ if unsigned.starts_with('0') => (unsigned, 8),
        _ => (unsigned, 10),
    };
    if let Some(whole) = u64::from_str_radix(digits, radix)
        .ok()
        .filter(|_| !digits.starts_with('+'))
    {
        let sign = if text.starts_with('-') { "-" } else { "" };
        return Some(format!("{sign}{whole}"));
    }
    let float = text.parse::<f64>().ok().filter(|it| it.is_finite())?;
    let scientific = format!("{float:e}");
    let (mantissa, exponent) = scientific.split_once('e')?;
    Some(match exponent.parse::<i32>().ok()? {
        -4..6 => float.to_string(),
        exponent => format!("{mantissa}e{exponent:+03}"),
    })
}

/// Returns a date, or a time in UTC, as Go prints it.
fn timestamp(text: &str) -> Option<String> {
    let has_shape = |text: &str, shape: &str| {
        let fits = |(it, wanted): (u8, u8)| it == wanted || wanted == b'0' && it.is_ascii_digit();
        text.len() == shape.len() && text.bytes().zip(shape.bytes()).all(fits)
    };
    let with_time = text.strip_suffix('Z').and_then(|it| it.split_once('T'));
    let (date, time) = with_time.unwrap_or((text, "00:00:00"));
    let is_date = has_shape(date, "0000-00-00")
        && ("01"..="12").contains(&date.get(5..7)?)
        && ("01"..="31").contains(&date.get(8..)?);
    (is_date && has_shape(time, "00:00:00")).then(|| format!("{date} {time} +0000 UTC"))
}

/// Parses a size such as `512m` or `1.5GB` into whole megabytes. A number means bytes.
pub(crate) fn megabytes(text: &str) -> Option<u64> {
    let text = text.to_ascii_lowercase();
    let number = text.trim_end_matches(char::is_alphabetic);
    let unit = text.get(number.len()..)?;
    let unit = unit
        .strip_suffix("ib")
        .or(unit.strip_suffix('b'))
        .unwrap_or(unit);
    let power = ["", "k", "m", "g", "t", "p"]
        .iter()
        .position(|it| *it == unit)?;
    let size = number.trim_end().parse::<f64>().ok()? * 1024_f64.powi(power as i32 - 2);
    // Docker takes -1 for no limit, as it does 0.
    (size >= 0.0 || text == "-1").then(|| size.ceil() as u64)
}

/// Parses a time such as `1m30s`.
pub(crate) fn duration(mut text: &str) -> Option<Duration> {
    let is_in_number = |it: char| it.is_ascii_digit() || it == '.';
    let mut seconds = 0.0;
    while text != "0" {
        let (number, rest) = text.split_at(text.find(|it| !is_in_number(it))?);
        let (unit, rest) = rest.split_at(rest.find(is_in_number).unwrap_or(rest.len()));
        seconds += number.parse::<f64>().ok()?
            * match unit {
                "ns" => 1e-9,
                "us" | "µs" => 1e-6,
                "ms" => 1e-3,
                "s" => 1.0,
                "m" => 60.0,
                "h" => 3600.0,
                "d" => 86_400.0,
                "w" => 604_800.0,
                _ => return None,
            };
        if rest.is_empty() {
            break;
        }
        text = rest;
    }
    // Go counts nanoseconds in 63 bits.
    (seconds < 9e9).then(|| Duration::from_millis((seconds * 1e3).round() as u64))
}
