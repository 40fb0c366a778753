//! The text of `--help`.

use super::{Flag, Kind, Program, Support};

/// Number of spaces between the columns.
const COLUMN_GAP: usize = 5;

/// Returns the usage of a program: its flags in a column, sorted by name, and their help beside.
pub(super) fn usage(program: &Program, flags: &[&Flag]) -> String {
    let mut rows: Vec<_> = flags
        .iter()
        .filter(|flag| flag.support == Support::Implemented)
        .map(|flag| (format!("  {}", flag.usage()), flag.description(), flag.name))
        .collect();
    rows.sort_by_key(|(_, _, name)| *name);
    let width = rows
        .iter()
        .map(|(left, _, _)| left.len())
        .max()
        .unwrap_or_default()
        + COLUMN_GAP;
    let usage = format!("Usage: {} [options] {}", program.name, program.arguments);
    let mut text = format!("{}\n\n", usage.trim_end());
    for (left, right, _) in rows {
        let mut left = left.as_str();
        for line in right.lines() {
            text.push_str(format!("{left:width$}{line}").trim_end());
            text.push('\n');
            left = "";
        }
    }
    if flags.iter().any(|it| it.support != Support::Implemented) {
        text.push_str(
            "\nOther flags of Apache Mesos have no effect. See docs/reference/flags.md.\n",
        );
    }
    text
}

impl Flag {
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
            Flag::text("zk", "Where ZooKeeper is.\nSeveral lines.").required(),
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
             \x20 --[no-]quiet, --[no-]silent     Be quiet. (default: false)\n\
             \x20 --zk=VALUE                      Where ZooKeeper is.\n\
             \x20                                 Several lines. (required)\n"
        );
    }
}
