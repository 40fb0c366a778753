//! The definition of a batch: its commands, and the settings that they share.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::RangeInclusive;
use std::time::Duration;

use model::uploads::Upload;
use serde::{Deserialize, Serialize};

use crate::Needs;
use crate::template::{PLACEHOLDER, Template};

/// Maximum number of commands of `--array`.
const MAX_NUMBERS: usize = 1_000_000;

/// Maximum number of digits of such a number.
const MAX_DIGITS: usize = 20;

/// The settings of all commands of a batch. They are those of the flags of `mesos run`.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Settings {
    /// The resources of each command.
    pub needs: Needs,
    /// Number of its own failures after which a command has failed.
    pub attempts: u32,
    /// Maximum number of commands that run at the same time. `None` for as many as there is room for.
    pub at_most: Option<usize>,
    /// Number of failed commands after which no further ones start.
    pub max_failures: Option<usize>,
    /// Time after which an attempt is killed.
    pub timeout: Option<Duration>,
    /// Whether the master must not kill a command for a service or job.
    pub forbids_preemption: bool,
    /// The time between SIGTERM and SIGKILL, unless it is the executor's.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub grace: Option<Duration>,
    /// The shell that runs the commands, unless that is `/bin/sh`.
    pub shell: Option<String>,
    /// The Docker image in which they run.
    pub image: Option<String>,
    /// The words that replace the image's command, as with `docker run`. `None` for shell commands.
    pub arguments: Option<Vec<String>>,
    /// The absolute path in which they run. `None` for their sandboxes.
    pub workdir: Option<String>,
    /// The files that each finds in its sandbox.
    pub upload: Option<Upload>,
    /// The script of `mesos submit`. The command then has only its arguments.
    pub script: Option<Script>,
    /// The patterns of the files that are results, besides the output.
    pub collect: Vec<String>,
    /// Whether a command may take over the container of another. `None` lets the size of the batch decide.
    pub shares_executors: Option<bool>,
    /// The Unix user, unless it is that of the framework.
    pub user: Option<String>,
    /// The value of `HOME`, unless the agent or the image chooses it.
    pub home: Option<String>,
    /// Whether the master holds the commands to the rights of a team's member.
    #[serde(skip)]
    pub is_confined: bool,
    /// The variables. They may be secret, so they are sent and stored apart.
    #[serde(skip)]
    pub env: Variables,
}

/// The names and values of variables. `Debug` hides the values.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Variables(pub BTreeMap<String, String>);

/// A script that travels with its task.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Script {
    /// Its file's name, without a folder.
    pub name: String,
    /// Its content.
    pub text: String,
}

/// The commands of a batch. Lines are one text, so that a list can be measured before it takes much memory.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum CommandList {
    /// One shell command.
    One(String),
    /// A shell command in each line.
    Lines(String),
    /// A command for each line.
    EachLine {
        /// The shell command, with `{}` for the line.
        template: String,
        /// The lines.
        lines: String,
    },
    /// A command for each number.
    Array {
        /// The shell command, with `{}` for the number.
        template: String,
        /// The numbers, such as `1-100` or `0-90:10,95`.
        ranges: String,
    },
}

/// The size of a [`CommandList`].
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Size {
    /// Number of commands.
    pub commands: usize,
    /// The length of all their texts and inputs, or a little more.
    pub bytes: usize,
    /// The length of the longest input, or else of the longest command.
    pub longest_bytes: usize,
}

/// A part of `--array`.
struct Range {
    numbers: RangeInclusive<u64>,
    step: usize,
    /// Minimum number of digits. `001-100` keeps its zeros.
    width: usize,
}

impl fmt::Debug for Variables {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.0.keys()).finish()
    }
}

impl Settings {
    /// Returns whether the commands get or leave files.
    pub const fn uses_sandbox(&self) -> bool {
        self.upload.is_some() || !self.collect.is_empty()
    }
}

impl CommandList {
    /// Returns the command with the placeholders, if there is one.
    pub fn template(&self) -> Option<&str> {
        match self {
            Self::EachLine { template, .. } | Self::Array { template, .. } => Some(template),
            Self::One(_) | Self::Lines(_) => None,
        }
    }

    /// Measures it without making its commands.
    ///
    /// # Errors
    ///
    /// If the ranges of an array are invalid.
    pub fn size(&self) -> Result<Size, String> {
        let (commands, text, input_bytes) = match self {
            Self::One(command) => (1, command, 0),
            Self::Lines(lines) => (split(lines).count(), lines, 0),
            // A quote in an input takes four bytes in the command.
            Self::EachLine { lines, .. } => (
                split(lines).count(),
                lines,
                lines.len() + 3 * lines.matches('\'').count(),
            ),
            Self::Array { ranges: text, .. } => {
                let ranges = parse_ranges(text)?;
                let digits = ranges.iter().map(|it| it.count() * it.digits()).sum();
                (ranges.iter().map(Range::count).sum(), text, digits)
            }
        };
        let template = self.template().unwrap_or_default();
        let copies = 1 + template.matches(PLACEHOLDER).count();
        // A control character takes six bytes in JSON.
        let stored = text.len() + 5 * text.bytes().filter(|it| *it < b' ' && *it != b'\n').count();
        let filled = input_bytes.saturating_mul(copies);
        Ok(Size {
            commands,
            bytes: commands
                .saturating_mul(template.len())
                .saturating_add(filled)
                .saturating_add(stored),
            longest_bytes: match self {
                Self::One(command) => command.len(),
                Self::Lines(lines) | Self::EachLine { lines, .. } => {
                    split(lines).map(str::len).max().unwrap_or(0)
                }
                Self::Array { .. } => MAX_DIGITS,
            },
        })
    }

    /// Returns each command as a user would type it, with its input.
    ///
    /// # Errors
    ///
    /// If the ranges of an array are invalid.
    pub(crate) fn expand(&self) -> Result<Vec<(String, Option<String>)>, String> {
        let template = Template::parse(self.template().unwrap_or_default());
        let filled = |input: String| (template.shown(&input), Some(input));
        Ok(match self {
            Self::One(command) => vec![(command.clone(), None)],
            Self::Lines(lines) => split(lines).map(|it| (it.to_owned(), None)).collect(),
            Self::EachLine { lines, .. } => split(lines).map(str::to_owned).map(filled).collect(),
            Self::Array { ranges, .. } => {
                let ranges = parse_ranges(ranges)?.into_iter();
                ranges.flat_map(Range::texts).map(filled).collect()
            }
        })
    }
}

/// Unlike [`str::lines`], keeps a carriage return at the end of a line.
fn split(lines: &str) -> impl Iterator<Item = &str> {
    lines.split_terminator('\n')
}

fn parse_ranges(text: &str) -> Result<Vec<Range>, String> {
    let (mut ranges, mut count) = (Vec::new(), 0);
    for part in text.split(',') {
        let range = Range::parse(part.trim()).ok_or_else(|| {
            format!(
                "Invalid --array '{text:.100}': write rising ranges, such as 1-100 or 0-90:10,95"
            )
        })?;
        count = range.count().saturating_add(count);
        if count > MAX_NUMBERS {
            return Err(format!("--array has more than {MAX_NUMBERS} numbers"));
        }
        ranges.push(range);
    }
    Ok(ranges)
}

impl Range {
    fn parse(text: &str) -> Option<Self> {
        let (range, step) = text.split_once(':').unwrap_or((text, "1"));
        let (first, last) = range.split_once('-').unwrap_or((range, range));
        let range = Self {
            numbers: first.parse().ok()?..=last.parse().ok()?,
            step: step.parse().ok().filter(|step| *step > 0)?,
            width: if first.starts_with('0') {
                first.len()
            } else {
                0
            },
        };
        (!range.numbers.is_empty() && range.width <= MAX_DIGITS).then_some(range)
    }

    fn count(&self) -> usize {
        let span = usize::try_from(self.numbers.end() - self.numbers.start());
        (span.unwrap_or(usize::MAX) / self.step).saturating_add(1)
    }

    fn digits(&self) -> usize {
        self.width.max(self.numbers.end().to_string().len())
    }

    fn texts(self) -> impl Iterator<Item = String> {
        let width = self.width;
        (self.numbers.step_by(self.step)).map(move |it| format!("{it:0width$}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn array(ranges: &str) -> CommandList {
        let (template, ranges) = ("echo {}".to_owned(), ranges.to_owned());
        CommandList::Array { template, ranges }
    }

    #[test]
    fn an_array_has_ranges_steps_and_zeros() {
        let list = array("0-20:10, 7,08-10");
        let inputs: Vec<_> = list
            .expand()
            .unwrap()
            .into_iter()
            .flat_map(|it| it.1)
            .collect();
        assert_eq!(inputs.join(" "), "0 10 20 7 08 09 10");
        assert_eq!(list.size().unwrap().commands, 7);
        for wrong in [
            "",
            "3-1",
            "1-",
            "-1",
            "1..3",
            "1-3:0",
            "1-9%2",
            "0-99999999999",
            "0-18446744073709551615",
        ] {
            assert!(array(wrong).size().is_err(), "{wrong}");
        }
    }

    #[test]
    fn the_size_of_a_list_covers_its_commands() {
        let list = CommandList::EachLine {
            template: "cp {} {}.bak".to_owned(),
            lines: "it's\nplain\n".to_owned(),
        };
        let all = list.expand().unwrap();
        let bytes: usize = all
            .iter()
            .map(|it| it.0.len() + it.1.as_ref().unwrap().len())
            .sum();
        assert_eq!(list.size().unwrap().commands, all.len());
        assert!(list.size().unwrap().bytes >= bytes);
    }
}
