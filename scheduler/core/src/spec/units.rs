//! Times and sizes, as users write them in definitions and in the flags of commands.

use std::time::Duration;

fn number(text: &str) -> Option<f64> {
    text.trim().parse().ok().filter(|it: &f64| it.is_finite())
}

/// Parses seconds (`90`), a time with units (`1m 30s`), or one of ISO 8601 (`PT90S`). Rounds to milliseconds.
pub fn duration(text: &str) -> Option<Duration> {
    let seconds = number(text).or_else(|| {
        let span: jiff::Span = text.trim().parse().ok()?;
        let days = jiff::SpanRelativeTo::days_are_24_hours();
        span.total((jiff::Unit::Second, days)).ok()
    })?;
    let is_valid = (0.0..=f64::from(u32::MAX)).contains(&seconds);
    is_valid.then(|| Duration::from_millis((seconds * 1000.0).round() as u64))
}

/// Parses the value of a command's flag: a [`duration`], or one of Apache Mesos, such as `1.5days`.
pub fn parse_duration(text: &str) -> Result<Duration, &'static str> {
    let of_apache = runtime_core::units::parse_duration(text).ok();
    (of_apache.or_else(|| duration(text)))
        .ok_or("write seconds, or a time such as 30s, 5m or 1h 30m")
}

/// Parses megabytes, or a size with a unit. As everywhere in Mesos, 1 GB is 1024 MB.
pub fn megabytes(text: &str) -> Option<f64> {
    let (amount, unit) = text.split_at(text.find(char::is_alphabetic).unwrap_or(text.len()));
    let factor = match &*unit.to_lowercase() {
        "" | "m" | "mb" | "mi" | "mib" => 1.0,
        "g" | "gb" | "gi" | "gib" => 1024.0,
        "t" | "tb" | "ti" | "tib" => 1024.0 * 1024.0,
        _ => return None,
    };
    Some(number(amount)? * factor)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_flag_takes_the_times_of_definitions_and_of_apache_mesos() {
        for text in ["90", "90s", "1m 30s", "PT90S", "90secs", "1.5mins"] {
            assert_eq!(parse_duration(text), Ok(Duration::from_secs(90)), "{text}");
        }
        assert!(parse_duration("-1").is_err() && parse_duration("soon").is_err());
    }
}
