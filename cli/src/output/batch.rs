//! The one view of a batch, whether it is attached or detached.

use std::fmt;

use messages::v1::Task;

use super::hints::polish;
use crate::batches::Batch;
use crate::table::table;

/// Maximum number of commands to list in one state.
pub(super) const MAX_FAILURES: usize = 10;

/// The text of `mesos status`, with which `mesos why` begins.
#[derive(Default)]
pub(crate) struct BatchView {
    pub(super) name: String,
    pub(super) summary: String,
    pub(super) facts: Vec<(&'static str, String)>,
    /// The tables of the commands that need attention.
    pub(super) tables: Vec<String>,
    /// Whole lines.
    pub(super) advice: String,
}

impl BatchView {
    /// Creates a view with only the progress of a batch that is a framework of its own.
    pub(crate) fn brief(batch: &Batch) -> Self {
        Self {
            name: batch.name.clone(),
            summary: batch.summary(),
            ..Self::default()
        }
    }

    /// Does the same with its failures.
    pub(crate) fn full(batch: &Batch, failures: &[Task]) -> Self {
        let mut view = Self::brief(batch);
        let rows = failures.iter().take(MAX_FAILURES).map(|task| {
            let reason = task.statuses.last().map_or("", |status| status.message());
            [task.name.clone(), polish(reason)]
        });
        view.add_commands(
            ["FAILED", "REASON"],
            &rows.collect::<Vec<_>>(),
            failures.len(),
        );
        view
    }

    /// Adds a table with the first of `count` commands, if there are any.
    pub(super) fn add_commands<const N: usize>(
        &mut self,
        titles: [&str; N],
        rows: &[[String; N]],
        count: usize,
    ) {
        let more = (count > rows.len())
            .then(|| format!("… and {} more. --json lists all.\n", count - rows.len()));
        (self.tables).extend((count > 0).then(|| table(titles, rows) + &more.unwrap_or_default()));
    }

    /// Returns its name, kind and state, for a list.
    pub(crate) fn row(self) -> [String; 3] {
        [self.name, "batch".to_owned(), polish(&self.summary)]
    }
}

impl fmt::Display for BatchView {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{} {}", self.name, polish(&self.summary))?;
        let facts: String = (self.facts.iter())
            .map(|(title, value)| format!("{title:11}{value}\n"))
            .collect();
        let advice = polish(&self.advice);
        let mut sections = [&facts]
            .into_iter()
            .chain(&self.tables)
            .chain([&advice])
            .filter(|text| !text.is_empty());
        sections.try_for_each(|text| write!(f, "\n{text}"))
    }
}
