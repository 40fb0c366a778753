//! The text of `--help`.

use super::{Flag, Kind, Program, Support};

/// Width of the help. It fits the usual terminal.
const COLUMNS: usize = 80;

/// The column in which descriptions start. `help2man` needs at least 20 below a long flag.
const INDENT: usize = 24;

/// Minimum number of spaces between a flag and its description.
const COLUMN_GAP: usize = 2;

/// Returns the usage of a program: its flags in a column, sorted by name, and their help beside.
pub(super) fn usage(program: &Program, flags: &[&Flag]) -> String {
    let mut listed = Vec::from_iter(
        flags
            .iter()
            .copied()
            .filter(|it| it.support == Support::Implemented),
    );
    listed.sort_by_key(|flag| flag.name);
    let usage = format!("Usage: {} [options] {}", program.name, program.arguments);
    let mut text = format!(
        "{}\n\n{}",
        usage.trim_end(),
        rows(listed.iter().map(|it| (it.usage(), it.description())))
    );
    if flags.iter().any(|it| it.support != Support::Implemented) {
        text.push_str(
            "\nOther flags of Apache Mesos have no effect. See docs/reference/flags.md.\n",
        );
    }
    text
}

/// Returns flags in a column, with their help beside them.
pub(super) fn rows(flags: impl IntoIterator<Item = (String, String)>) -> String {
    let mut text = String::new();
    for (usage, description) in flags {
        let mut left = format!("  {usage}");
        if left.len() + COLUMN_GAP > INDENT {
            text.extend([&std::mem::take(&mut left), "\n"]);
        }
        for line in fill(&description) {
            text.push_str(format!("{:INDENT$}{line}", std::mem::take(&mut left)).trim_end());
            text.push('\n');
        }
    }
    text
}

/// Breaks a description into lines that fit beside the flags. An indented line, or one that starts with
/// a bracket, belongs to an example: it stays a line of its own.
fn fill(description: &str) -> Vec<String> {
    let mut lines: Vec<String> = Vec::new();
    for written in description.lines() {
        let words = written.trim_start();
        let indent = " ".repeat(written.len() - words.len());
        let mut starts_line = written.starts_with([' ', '{', '}', '[', ']']);
        for word in words.split(' ') {
            let fits = |line: &String| INDENT + line.len() + 1 + word.len() <= COLUMNS;
            match lines.last_mut() {
                Some(line) if !starts_line && fits(line) => line.extend([" ", word]),
                _ => lines.push(format!("{indent}{word}")),
            }
            starts_line = false;
        }
    }
    lines
}

impl Flag {
    /// Returns the usage and the help as `mesos` words them. A switch that is off needs no negation and no default.
    pub(super) fn row_with_hyphens(&self) -> (String, String) {
        let (usage, description) = match (self.kind, self.default) {
            (Kind::Bool, Some("false")) => (format!("--{}", self.name), self.help.to_owned()),
            _ => (self.usage(), self.description()),
        };
        (usage.replace('_', "-"), description)
    }

    /// Returns how to give the flag, such as `--port=VALUE`.
    pub fn usage(&self) -> String {
        let names: Vec<_> = [self.name]
            .iter()
            .chain(self.aliases)
            .map(|name| match self.kind {
                Kind::Bool => format!("--[no-]{name}"),
                _ => format!("--{name}=VALUE"),
            })
            .collect();
        names.join(", ")
    }

    /// Returns the flag's help with its default.
    pub fn description(&self) -> String {
        match (self.default, self.required) {
            (Some(""), _) | (None, false) => self.help.to_owned(),
            (Some(default), _) => format!("{} (default: {default})", self.help),
            (None, true) => format!("{} (required)", self.help),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn two_columns_sorted_by_name() {
        let flags = [
            Flag::text(
                "zk",
                "The servers of ZooKeeper,\nand the path of the cluster, as in\n  zk://host/mesos",
            )
            .required(),
            Flag::bool("quiet", "Be quiet.")
                .default("false")
                .aliases(&["silent"]),
        ];
        let program = Program {
            name: "x",
            version: "",
            environment_prefix: "",
            arguments: "[FILE]",
            flags: &[],
        };
        assert_eq!(
            usage(&program, &flags.iter().collect::<Vec<_>>()),
            "Usage: x [options] [FILE]\n\n\
             \x20 --[no-]quiet, --[no-]silent\n\
             \x20                       Be quiet. (default: false)\n\
             \x20 --zk=VALUE            The servers of ZooKeeper, and the path of the cluster,\n\
             \x20                       as in\n\
             \x20                         zk://host/mesos (required)\n"
        );
    }
}
