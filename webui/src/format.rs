//! Formats numbers and times for people.

use jiff::Timestamp;

/// Formats a number with up to three decimals: `7.9`, `8`, `0.125`.
pub fn amount(value: f64) -> String {
    let text = format!("{value:.3}");
    text.trim_end_matches('0').trim_end_matches('.').to_owned()
}

/// Formats megabytes in a suitable unit: `512 MB`, `7.5 GB`.
pub fn megabytes(value: f64) -> String {
    let (value, unit) = if value >= 1024.0 * 1024.0 {
        (value / (1024.0 * 1024.0), "TB")
    } else if value >= 1024.0 {
        (value / 1024.0, "GB")
    } else {
        (value, "MB")
    };
    format!("{} {unit}", amount((value * 10.0).round() / 10.0))
}

/// Formats bytes in a suitable unit: `12 kB`, `512 MB`.
pub fn bytes(value: f64) -> String {
    match value / 1024.0 {
        0.0 => "0".to_owned(),
        kilobytes if kilobytes < 1000.0 => format!("{} kB", kilobytes.ceil()),
        kilobytes => megabytes(kilobytes / 1024.0),
    }
}

/// Formats a number of processors: `1.25`, `0.004`.
pub fn cpus(value: f64) -> String {
    match value < 0.1 {
        true => amount(value),
        false => amount((value * 100.0).round() / 100.0),
    }
}

/// Formats amounts of resources: `2 cpus, 1.5 GB mem`, or `-` if there are none.
pub fn amounts<'a>(all: impl IntoIterator<Item = (&'a str, f64)>) -> String {
    let text = |(name, value)| match name {
        "mem" | "disk" => format!("{} {name}", megabytes(value)),
        _ => format!("{} {name}", amount(value)),
    };
    let texts: Vec<_> = all.into_iter().map(text).collect();
    match texts.is_empty() {
        true => "-".to_owned(),
        false => texts.join(", "),
    }
}

/// Formats a fraction: `12.5%`.
pub fn percent(fraction: f64) -> String {
    format!("{}%", amount((fraction * 1000.0).round() / 10.0))
}

/// Formats seconds since 1970: `2030-01-31 22:00 UTC`.
pub fn utc(seconds: f64) -> String {
    match Timestamp::from_second(seconds as i64) {
        Ok(time) => time.strftime("%F %R UTC").to_string(),
        Err(_) => format!("{seconds} s after 1970"),
    }
}

/// Formats an elapsed time in its two largest units: `3 h 12 min`.
pub fn ago(seconds: f64) -> String {
    let total = if seconds.is_finite() && seconds > 0.0 {
        seconds
    } else {
        0.0
    };
    let part = |unit: f64, of: f64| ((total / unit) % of).floor();
    if total >= 86_400.0 {
        format!("{} d {} h", (total / 86_400.0).floor(), part(3600.0, 24.0))
    } else if total >= 3600.0 {
        format!("{} h {} min", part(3600.0, 24.0), part(60.0, 60.0))
    } else if total >= 60.0 {
        format!("{} min {} s", part(60.0, 60.0), part(1.0, 60.0))
    } else {
        format!("{} s", total.floor())
    }
}

/// Shortens an ID to its last characters, which are usually enough to identify it. Pages show the
/// full ID in a tooltip.
pub fn short(id: &str) -> String {
    let mut start = id.len().saturating_sub(13);
    while !id.is_char_boundary(start) {
        start += 1;
    }
    match id.get(start..) {
        Some(end) if start > 0 => format!("…{end}"),
        _ => id.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_have_no_superfluous_digits() {
        assert_eq!(amount(8.0), "8");
        assert_eq!(amount(0.1 + 0.2), "0.3");
        assert_eq!(megabytes(512.0), "512 MB");
        assert_eq!(megabytes(7680.0), "7.5 GB");
        assert_eq!(
            amounts([("cpus", 2.0), ("mem", 1536.0)]),
            "2 cpus, 1.5 GB mem"
        );
        assert_eq!([bytes(12_000.0), bytes(3e9)], ["12 kB", "2.8 GB"]);
        assert_eq!([cpus(0.0041), cpus(1.256)], ["0.004", "1.26"]);
        assert_eq!(percent(1.0 / 8.0), "12.5%");
        assert_eq!(utc(86_400.0 + 3660.0), "1970-01-02 01:01 UTC");
        assert_eq!(ago(59.9), "59 s");
        assert_eq!(ago(3720.0), "1 h 2 min");
        assert_eq!(ago(90_000.0), "1 d 1 h");
        assert_eq!(ago(f64::NAN), "0 s");
        assert_eq!(short("abc"), "abc");
        assert_eq!(short("0123456789-0123456789-S0"), "…0123456789-S0");
    }
}
