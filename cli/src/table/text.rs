//! Wraps and cuts texts. Widths are columns of a terminal, of which a character may take two.

use unicode_width::{UnicodeWidthChar as _, UnicodeWidthStr as _};

/// Stands for the part of a text that was cut.
pub(super) const ELLIPSIS: char = '…';

/// Breaks a text into lines at its spaces, and inside a word only if that is too long for a line.
pub(crate) fn wrap(mut text: &str, width: usize) -> Vec<&str> {
    let mut lines = Vec::new();
    loop {
        let fitting = fitting_bytes(text.chars(), width).max(text.ceil_char_boundary(1));
        let (head, rest) = text.split_at(fitting);
        let line = match head.rsplit_once(' ') {
            _ if rest.is_empty() || rest.starts_with(' ') => head,
            Some((words, _)) if !words.trim().is_empty() => words,
            _ => head,
        };
        lines.push(line.trim_end());
        text = text.split_at(line.len()).1.trim_start();
        if text.is_empty() {
            return lines;
        }
    }
}

/// Cuts the middle out of a text that is too wide. Names differ most at their ends.
pub(crate) fn cut(text: &str, width: usize) -> String {
    if text.width() <= width {
        return text.to_owned();
    }
    let room = width.saturating_sub(1);
    let (start, _) = text.split_at(fitting_bytes(text.chars(), room / 2));
    let end_bytes = fitting_bytes(text.chars().rev(), room - room / 2);
    let (_, end) = text.split_at(text.len() - end_bytes);
    format!("{start}{ELLIPSIS}{end}")
}

/// Returns the length of the first characters that fit into `width`.
fn fitting_bytes(characters: impl Iterator<Item = char>, width: usize) -> usize {
    let mut used = 0;
    let fitting = characters.take_while(|it| {
        used += it.width().unwrap_or(1);
        used <= width
    });
    fitting.map(char::len_utf8).sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_break_at_spaces_or_else_inside_a_word() {
        assert_eq!(wrap("one two three", 7), ["one two", "three"]);
        assert_eq!(wrap("  one three", 8), ["  one", "three"]);
        assert_eq!(wrap("a 日本語です", 5), ["a", "日本", "語で", "す"]);
        assert_eq!(wrap("ab", 0), ["a", "b"]);
        assert_eq!(wrap("", 5), [""]);
    }

    #[test]
    fn a_cut_keeps_both_ends() {
        assert_eq!(cut("worker-123", 10), "worker-123");
        assert_eq!(cut("worker-123", 8), "wor…-123");
        assert_eq!(cut("日本語です", 6), "日…す");
    }
}
