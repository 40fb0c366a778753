//! Quotes words for a shell.

/// Returns the shell command that runs a program with exactly these arguments.
pub fn quote(words: &[String]) -> String {
    let quoted = words.iter().enumerate().map(|(index, word)| {
        // The shell would take a first word with `=` for a variable.
        match index == 0 && word.contains('=') {
            true => in_quotes(word),
            false => argument(word),
        }
    });
    quoted.collect::<Vec<_>>().join(" ")
}

/// Returns a text as one argument of a shell command.
pub fn argument(text: &str) -> String {
    let is_plain = |it: char| it.is_ascii_alphanumeric() || "_-+./:,@%=".contains(it);
    match !text.is_empty() && text.chars().all(is_plain) {
        true => text.to_owned(),
        false => in_quotes(text),
    }
}

fn in_quotes(text: &str) -> String {
    format!("'{}'", text.replace('\'', r"'\''"))
}
