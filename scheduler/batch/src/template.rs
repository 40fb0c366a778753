//! A shell command with placeholders for a line or number.
//!
//! The input never becomes part of the text that the shell parses. It travels in a variable, and each
//! placeholder becomes a reference to that, quoted so that it yields one argument.

use crate::shell;

/// The text that stands for the line or number.
pub const PLACEHOLDER: &str = "{}";

/// The variable with the line or number.
pub const INPUT_VARIABLE: &str = "MESOS_COMMAND_INPUT";

/// The same number without leading zeros, with which a shell would take it as octal.
pub const DECIMAL_VARIABLE: &str = "MESOS_COMMAND_DECIMAL";

/// The other placeholders of GNU parallel, each with the way to get its value here.
const FOREIGN_PLACEHOLDERS: [(&str, &str); 5] = [
    ("{.}", r#""${MESOS_COMMAND_INPUT%.*}""#),
    ("{/}", r#""$(basename {})""#),
    ("{//}", r#""$(dirname {})""#),
    ("{/.}", r#""$(basename "${MESOS_COMMAND_INPUT%.*}")""#),
    ("{#}", "$MESOS_COMMAND_NUMBER"),
];

/// Refuses a placeholder of GNU parallel. Left as it is, it would make all commands write the same file.
pub fn check_placeholders(text: &str) -> Result<(), String> {
    for (foreign, ours) in FOREIGN_PLACEHOLDERS {
        let mut befores = text
            .match_indices(foreign)
            .filter_map(|it| text.get(..it.0));
        if befores.any(|before| !before.ends_with(['$', '\\'])) {
            return Err(format!(
                "Only {PLACEHOLDER} is a placeholder. Write {ours} for {foreign}, or \\{foreign} to keep it"
            ));
        }
    }
    Ok(())
}

/// A parsed command.
#[derive(Debug)]
pub struct Template<'a> {
    /// The text before each placeholder, and the syntax around that.
    parts: Vec<(&'a str, Syntax)>,
    /// The text after the last one.
    end: &'a str,
}

/// A part of a shell command with its own rules for quoting.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Syntax {
    /// The command itself, or one in parentheses.
    Command,
    Backquotes,
    SingleQuotes,
    DoubleQuotes,
    /// One pair of parentheses in `$(( ))`.
    Arithmetic,
    /// The end of a number or a name there, as in `1{}`, for which leading zeros count.
    Digits,
    /// The rest of a line after `#`, in which quotes mean nothing.
    Comment,
}

impl<'a> Template<'a> {
    /// Finds the placeholders of a command.
    pub fn parse(text: &'a str) -> Self {
        use Syntax::{Arithmetic, Backquotes, Command, Comment, DoubleQuotes, SingleQuotes};
        let (mut parts, mut open, mut start, mut at) = (Vec::new(), Vec::new(), 0, 0);
        let (mut begins_word, mut is_in_parameter) = (true, false);
        while let Some(rest @ [_, ..]) = text.as_bytes().get(at..) {
            let syntax = open.last().copied().unwrap_or(Command);
            let mut length = 1;
            match (syntax, rest) {
                (_, [b'{', b'}', ..]) => {
                    let before = text.get(start..at).unwrap_or_default();
                    let continues = syntax == Arithmetic
                        && before.ends_with(|it: char| it.is_alphanumeric() || it == '_');
                    parts.push((before, if continues { Syntax::Digits } else { syntax }));
                    (start, length) = (at + PLACEHOLDER.len(), PLACEHOLDER.len());
                }
                (SingleQuotes, [b'\'', ..])
                | (DoubleQuotes, [b'"', ..])
                | (Backquotes, [b'`', ..])
                | (Comment, [b'\n', ..])
                | (Command | Arithmetic, [b')', ..]) => {
                    open.pop();
                }
                (SingleQuotes | Comment, _) => {}
                (Command, [b'#', ..]) if begins_word => open.push(Comment),
                (_, [b'\\', ..]) => length = 2,
                (_, [b'$', b'(', b'(', ..]) => {
                    open.extend([Arithmetic, Arithmetic]);
                    length = 3;
                }
                (_, [b'$', b'(', ..]) => {
                    open.push(Command);
                    length = 2;
                }
                (_, [b'`', ..]) => open.push(Backquotes),
                (DoubleQuotes, _) => {}
                (Arithmetic, [b'(', ..]) => open.push(Arithmetic),
                (_, [b'(', ..]) => open.push(Command),
                (_, [b'\'', ..]) => open.push(SingleQuotes),
                (_, [b'"', ..]) => open.push(DoubleQuotes),
                _ => {}
            }
            // A space in `${name% #*}` ends no word.
            is_in_parameter = rest.starts_with(b"${") || is_in_parameter && !rest.starts_with(b"}");
            begins_word = !is_in_parameter
                && matches!(rest, [b' ' | b'\t' | b'\n' | b';' | b'&' | b'|' | b'(', ..]);
            at += length;
        }
        let end = text.get(start..).unwrap_or_default();
        Self { parts, end }
    }

    /// Returns whether it has a placeholder, or names the variable.
    pub fn uses_input(&self) -> bool {
        !self.parts.is_empty() || self.end.contains(INPUT_VARIABLE)
    }

    /// Returns whether the shell calculates with the input, and so would evaluate any other than a number.
    pub fn needs_number(&self) -> bool {
        self.parts
            .iter()
            .any(|it| matches!(it.1, Syntax::Arithmetic | Syntax::Digits))
    }

    /// Returns whether a placeholder may be in a here-document, where the quotes around the input would stay.
    pub fn may_be_in_here_document(&self) -> bool {
        let before: String = self.parts.iter().map(|it| it.0).collect();
        before
            .split_once("<<")
            .is_some_and(|(_, rest)| rest.contains('\n'))
    }

    /// Returns the shell command that takes the input from its variable.
    pub fn script(&self) -> String {
        self.fill(|syntax| match syntax {
            Syntax::Command | Syntax::Backquotes => format!("\"${{{INPUT_VARIABLE}}}\""),
            Syntax::SingleQuotes => format!("'\"${{{INPUT_VARIABLE}}}\"'"),
            Syntax::DoubleQuotes | Syntax::Digits | Syntax::Comment => {
                format!("${{{INPUT_VARIABLE}}}")
            }
            Syntax::Arithmetic => format!("${{{DECIMAL_VARIABLE}}}"),
        })
    }

    /// Returns the command as a user would type it for this input.
    pub fn shown(&self, input: &str) -> String {
        let quoted = shell::argument(input);
        if self.parts.is_empty() {
            return format!("{INPUT_VARIABLE}={quoted}; {}", self.end);
        }
        self.fill(|syntax| match syntax {
            Syntax::SingleQuotes => input.replace('\'', r"'\''"),
            Syntax::DoubleQuotes if quoted != input => format!("\"{quoted}\""),
            _ => quoted.clone(),
        })
    }

    fn fill(&self, replacement: impl Fn(Syntax) -> String) -> String {
        let parts = self.parts.iter();
        let parts = parts.map(|&(before, syntax)| format!("{before}{}", replacement(syntax)));
        parts.collect::<String>() + self.end
    }
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;

    fn printed(script: &str, input: &str) -> String {
        let mut shell = Command::new("sh");
        shell.args(["-c", script]).env(INPUT_VARIABLE, input);
        shell.env(DECIMAL_VARIABLE, input.trim_start_matches('0'));
        String::from_utf8(shell.output().unwrap().stdout).unwrap()
    }

    #[test]
    fn an_input_is_one_argument_inside_any_quotes() {
        let input = r#" a  'b' "c" $(echo d) `echo e`; * \ {} é "#;
        for argument in [
            "{}",
            "'{}'",
            r#""{}""#,
            r#""$(printf %s {})""#,
            r#""$( (printf %s '{}') )""#,
            r#""$MESOS_COMMAND_INPUT""#,
        ] {
            let text = format!(r#"printf '[%s]' "é's" {argument} \{{}}"#);
            let template = Template::parse(&text);
            assert!(template.uses_input() && !template.needs_number());
            let expected = format!("[é's][{input}][{{}}]");
            assert_eq!(printed(&template.script(), input), expected, "{text}");
            assert_eq!(printed(&template.shown(input), ""), expected, "{text}");
        }
    }

    #[test]
    fn a_quote_in_a_comment_opens_nothing() {
        let template = Template::parse("# it's {}\nprintf '[%s]' a#'{}' \\ #'' $# {} # it's");
        assert_eq!(printed(&template.script(), "b c"), "[a#b c][ #][0][b c]");
        let template = Template::parse("a='x #y'; printf '[%s]' ${a% #*} {}");
        assert_eq!(printed(&template.script(), "b c"), "[x][b c]");
    }

    #[test]
    fn a_here_document_is_noticed() {
        let is_noticed = |text| Template::parse(text).may_be_in_here_document();
        assert!(is_noticed("cat <<END\n{}\nEND"));
        assert!(!is_noticed("cat <<END > {}\ntext\nEND"));
    }

    #[test]
    fn a_placeholder_of_gnu_parallel_is_refused_with_one_that_works() {
        let values = ["a b/c d", "c d.e", "a b", "c d", "7"];
        for ((foreign, ours), value) in FOREIGN_PLACEHOLDERS.into_iter().zip(values) {
            let error = check_placeholders(&format!("cp {{}} {foreign}.bak")).unwrap_err();
            assert!(error.contains(ours), "{error}");
            let text = format!("MESOS_COMMAND_NUMBER=7; printf '[%s]' {ours}");
            let script = Template::parse(&text).script();
            assert_eq!(printed(&script, "a b/c d.e"), format!("[{value}]"));
        }
        assert_eq!(check_placeholders(r"echo {} ${#} \{.}"), Ok(()));
    }

    #[test]
    fn the_shell_can_calculate_with_a_number() {
        let template = Template::parse("echo $(( ({} + 1) * 2 )) {} $((1{}))");
        assert!(template.needs_number());
        let script = template.script();
        assert_eq!(printed(&script, "010"), "22 010 1010\n");
    }
}
