//! Passes the arguments of a run to its job's command.

use std::borrow::Cow;

/// Splits a text at white space. Quotes and backslashes group as in a shell, but nothing is expanded.
pub(super) fn split(text: &str) -> Vec<String> {
    let (mut words, mut word) = (Vec::new(), None::<String>);
    let (mut chars, mut quote) = (text.chars(), None);
    while let Some(next) = chars.next() {
        let rest = chars.as_str();
        match (quote, next) {
            (None, _) if next.is_whitespace() => words.extend(word.take()),
            (None, '\'' | '"') if rest.contains(next) => {
                quote = Some(next);
                word.get_or_insert_default();
            }
            (Some(open), _) if open == next => quote = None,
            (None | Some('"'), '\\') if quote.is_none() || rest.starts_with(['"', '\\']) => {
                let escaped = chars.next().unwrap_or(next);
                word.get_or_insert_default().push(escaped);
            }
            _ => word.get_or_insert_default().push(next),
        }
    }
    words.extend(word);
    words
}

/// Returns the text of a run's arguments that its job gets as exactly these words.
pub fn join_arguments(words: &[String]) -> String {
    let quote = |word: &String| format!("\"{}\"", word.replace('\\', r"\\").replace('"', "\\\""));
    Vec::from_iter(words.iter().map(quote)).join(" ")
}

/// Returns a word as a shell's command line needs it: in quotes, unless it is plain.
pub fn shell_word(word: &str) -> Cow<'_, str> {
    match is_plain(word) {
        true => word.into(),
        false => in_quotes(word).into(),
    }
}

fn is_plain(word: &str) -> bool {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_./=:,@%+".contains(&byte);
    !word.is_empty() && word.bytes().all(is_plain)
}

fn in_quotes(word: &str) -> String {
    format!("'{}'", word.replace('\'', r"'\''"))
}

/// Returns a script whose last command gets these words as further arguments.
pub(super) fn with_words(script: &str, words: &[String]) -> String {
    if words.iter().all(|it| is_plain(it)) {
        return with_text(script, &words.join(" "));
    }
    // Inside the script, quotes would not protect them everywhere, such as in a here-document.
    let quoted = words.iter().map(|it| format!(" {}", in_quotes(it)));
    let script = with_text(script, "\"$@\"");
    format!("set --{}; {script}", String::from_iter(quoted))
}

/// Inserts a text after the last word of a script, and so before final comments, `;` and `&`.
pub(super) fn with_text(script: &str, text: &str) -> String {
    let (mut end, mut quote, mut chars) = (0, None, script.char_indices());
    while let Some((index, next)) = chars.next() {
        match (quote, next) {
            (None, ' ' | '\t' | '\r' | '\n' | ';' | '&' | '|') => continue,
            (None, '#') if index == 0 || index > end => {
                chars.find(|(_, it)| *it == '\n');
                continue;
            }
            (None, '\'' | '"') => quote = Some(next),
            (Some(open), _) if open == next => quote = None,
            (None | Some('"'), '\\') => {
                if let Some((_, '\n')) = chars.next() {
                    continue;
                }
            }
            _ => {}
        }
        end = chars.offset();
    }
    let (command, rest) = script.split_at(end);
    format!("{command} {text}{rest}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quotes_group_words_and_a_single_one_is_kept() {
        let words = split(r#" a "b \"c" 'd \e' f\ g '' $HOME #1 it's"#);
        assert_eq!(
            words,
            ["a", "b \"c", r"d \e", "f g", "", "$HOME", "#1", "it's"]
        );
    }

    #[test]
    fn arguments_follow_the_last_word() {
        for (script, expected) in [
            ("run", "run x"),
            ("a\nb\n\n", "a\nb x\n\n"),
            ("run; ", "run x; "),
            ("run &", "run x &"),
            ("run # it's late\n# end", "run x # it's late\n# end"),
            ("run 'a #;' $# ü", "run 'a #;' $# ü x"),
            (r"find -exec a \;", r"find -exec a \; x"),
        ] {
            assert_eq!(with_words(script, &split("x")), expected);
        }
    }

    #[test]
    fn arguments_are_never_commands() {
        assert_eq!(
            with_words("run\n", &split("a; $(b) it's")),
            "set -- 'a;' '$(b)' 'it'\\''s'; run \"$@\"\n"
        );
    }
}
