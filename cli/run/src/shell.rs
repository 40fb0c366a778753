//! Shell commands from a file, or from the arguments of the program.

use daemon::text_file::{LineError, TextFile};
pub(crate) use scheduler_batch::shell::{argument, quote};

/// Returns a command for each line. As in a script, one that ends with a backslash goes on in the next.
/// `on_doubt` gets the lines that look like half a command. They run as they are.
pub(crate) fn parse(
    file: &TextFile,
    mut on_doubt: impl FnMut(LineError),
) -> Result<Vec<String>, LineError> {
    let mut commands = Vec::new();
    let mut lines = file.lines()?.into_iter().peekable();
    let mut untrimmed = file.untrimmed_lines();
    while let Some(first) = lines.next() {
        let (mut command, mut last) = (first.text.to_owned(), first);
        let mut scanner = Scanner::default();
        scanner.scan(last.text);
        while scanner.is_escaped {
            let whole = untrimmed.find(|line| line.number == last.number);
            let after = whole.and_then(|line| line.text.rsplit('\\').next()?.chars().next());
            if let Some(space) = after {
                // The backslash escapes a space, and not the end of the line.
                command.push(space);
                if lines.peek().is_some_and(|next| next.is_indented) {
                    on_doubt(
                        last.error("a space follows '\\', so the next line is another command"),
                    );
                }
                break;
            }
            let Some(next) = lines.next_if(|next| next.number == last.number + 1) else {
                on_doubt(last.error("it ends with '\\', but no command follows"));
                break;
            };
            last = next;
            command.pop();
            if !command.ends_with(' ') && last.is_indented {
                command.push(' ');
            }
            command.push_str(last.text);
            scanner.is_escaped = false;
            scanner.scan(last.text);
        }
        if scanner.quote.is_some() && !scanner.is_unsure {
            on_doubt(first.error("a quote is not closed"));
        }
        commands.push(command);
    }
    Ok(commands)
}

/// Follows the quotes and backslashes of a shell command.
#[derive(Default)]
struct Scanner {
    /// The quote that is open.
    quote: Option<char>,
    /// Whether the last character is a backslash that escapes the next.
    is_escaped: bool,
    /// Whether quotes may be nested, so that only a shell can tell if they are closed.
    is_unsure: bool,
    /// The text so far without comments, and with `_` for what is quoted or escaped.
    unquoted: String,
}

impl Scanner {
    fn scan(&mut self, line: &str) {
        let mut previous = ' ';
        for character in line.chars() {
            match (self.quote, character) {
                _ if self.is_escaped => self.is_escaped = false,
                (Some(quote), _) if character == quote => self.quote = None,
                (None | Some('"'), '\\') => self.is_escaped = true,
                (None, '#') if previous.is_whitespace() || previous == ';' => return,
                (None, '"' | '\'') => {
                    self.is_unsure |= previous == '$';
                    self.quote = Some(character);
                }
                (Some('"'), '(' | '{') if previous == '$' => self.is_unsure = true,
                (Some('"'), '`') => self.is_unsure = true,
                (None, _) => self.unquoted.push(character),
                _ => {}
            }
            if self.quote.is_some() || self.is_escaped {
                self.unquoted.push('_');
            }
            previous = character;
        }
    }
}

/// Returns the syntax of a shell command: its text without comments, and with `_` for what is quoted or escaped.
pub(crate) fn unquoted(script: &str) -> String {
    let mut scanner = Scanner::default();
    for line in script.split_inclusive('\n') {
        scanner.scan(line);
    }
    scanner.unquoted
}

/// Refuses a script in which a no-break space joins a program's name to the next word. Looks only at the lines before
/// the first here-document or open quote, since later ones may be data.
pub(crate) fn check_spaces(script: &str) -> Result<(), String> {
    for (number, line) in (1..).zip(script.lines()) {
        let word = line.split_ascii_whitespace().next().unwrap_or_default();
        let name = word.split(['"', '\'', '#', '=']).next().unwrap_or_default();
        if name.contains('\u{a0}') {
            return Err(format!(
                "line {number} of the command has a no-break space in {name:?}: type that space again"
            ));
        }
        if line.contains("<<") || line.matches(['"', '\'']).count() % 2 == 1 {
            break;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;

    #[test]
    fn a_no_break_space_is_refused_only_in_the_name_of_a_program() {
        assert!(
            check_spaces("true\n  echo\u{a0}a")
                .unwrap_err()
                .contains("no-break space")
        );
        for script in [
            "echo a\u{a0}b",
            "#\u{a0}a",
            "cat <<E\na\u{a0}!\nE",
            "echo '\na\u{a0}!'",
        ] {
            assert_eq!(check_spaces(script), Ok(()));
        }
    }

    fn commands(bytes: &[u8]) -> Result<Vec<String>, String> {
        parse(&TextFile::decode(bytes), |doubt| panic!("{doubt}"))
            .map_err(|error| error.to_string())
    }

    #[test]
    fn lines_are_commands_as_in_a_script() {
        let text =
            b"\xef\xbb\xbf# caf\xe9\r\n\r\necho a\\\r\n  b\\\r\nc\r\necho \\\\\r\nls # it's \\\n";
        assert_eq!(
            commands(text).unwrap(),
            ["echo a bc", r"echo \\", r"ls # it's \"]
        );
        let nested = r#"echo "$(echo "it's")""#;
        assert_eq!(commands(nested.as_bytes()).unwrap(), [nested]);
    }

    #[test]
    fn an_escaped_space_ends_its_command() {
        let found = commands(b"touch a\\ \r\ntouch \\\n b\\  \ntouch c").unwrap();
        assert_eq!(found, [r"touch a\ ", r"touch b\ ", "touch c"]);
    }

    #[test]
    fn half_a_command_runs_with_a_warning() {
        let (file, mut doubts) = (TextFile::decode(b"echo 'a\necho \\\n\nb"), Vec::new());
        let found = parse(&file, |doubt| doubts.push(doubt.to_string())).unwrap();
        assert_eq!(found, ["echo 'a", "echo \\", "b"]);
        assert_eq!(doubts[0], "line 1: a quote is not closed");
        assert!(doubts[1].starts_with("line 2: it ends with"));
    }

    #[test]
    fn only_another_encoding_is_refused() {
        let message = commands(b"true\necho caf\xe9").unwrap_err();
        assert!(
            message.starts_with("line 2: this is not UTF-8"),
            "{message}"
        );
        assert_eq!(commands("echo \u{fffd}".as_bytes()).unwrap().len(), 1);
    }

    #[test]
    fn the_shell_passes_quoted_arguments_on_unchanged() {
        let words = ["printf", "[%s]", "a b", "", "it's", "$HOME;*", "a=b\n"];
        let command = quote(&words.map(str::to_owned));
        let output = Command::new("sh").args(["-c", &command]).output().unwrap();
        assert_eq!(output.stdout, b"[a b][][it's][$HOME;*][a=b\n]");
    }
}
