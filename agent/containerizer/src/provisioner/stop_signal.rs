//! The signal of an image's `STOPSIGNAL`.

use std::ops::RangeInclusive;

use nix::sys::signal::Signal;

/// The real-time signals that the C library leaves to programs.
const REAL_TIME: RangeInclusive<i32> = 34..=64;

/// Returns the number of a signal that is written as Docker accepts it: `SIGQUIT`, `quit`, `3` or `SIGRTMIN+3`.
pub(crate) fn parse(text: &str) -> Option<i32> {
    let text = text.to_ascii_uppercase();
    let name = text.strip_prefix("SIG").unwrap_or(&text);
    let from = |base: &i32, offset: &str| match offset {
        "" => Some(*base),
        _ => base.checked_add(offset.parse().ok()?),
    };
    let number = match name.split_at_checked("RTMIN".len()) {
        Some(("RTMIN", offset)) => from(REAL_TIME.start(), offset)?,
        Some(("RTMAX", offset)) => from(REAL_TIME.end(), offset)?,
        _ => match format!("SIG{name}").parse::<Signal>() {
            Ok(signal) => signal as i32,
            Err(_) => text.parse().ok()?,
        },
    };
    (Signal::try_from(number).is_ok() || REAL_TIME.contains(&number)).then_some(number)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_signal_is_a_name_or_a_number() {
        let valid = ["SIGQUIT", "quit", "3", "SIGRTMIN+3", "RTMAX-1", "SIGRTMIN"];
        assert_eq!(valid.map(parse), [3, 3, 3, 37, 63, 34].map(Some));
        let invalid = ["", "0", "32", "65", "SIG3", "SIGNONE", "RTMAX+1"];
        assert_eq!(invalid.map(parse), [None; 7]);
    }
}
