//! The one view of a batch, whether it is attached, detached, or detached by release 1.13.

use std::fmt;

use model::batch::Progress;

use super::hints::{polish, quote};
use crate::batches::Batch;
use crate::batches::results::Outcome;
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
    pub(crate) fn brief(batch: &Batch, progress: Option<Progress>) -> Self {
        Self {
            name: batch.name.clone(),
            summary: batch.summary(progress),
            ..Self::default()
        }
    }

    /// Does the same with failures and advice.
    pub(crate) fn full(batch: &Batch, Outcome { progress, failures }: &Outcome) -> Self {
        let mut view = Self::brief(batch, *progress);
        let rows = failures.iter().take(MAX_FAILURES).map(|task| {
            let reason = task.statuses.last().map_or("", |status| status.message());
            [task.name.clone(), polish(reason)]
        });
        view.add_commands(
            ["FAILED", "REASON"],
            &rows.collect::<Vec<_>>(),
            failures.len(),
        );
        if let Some(job) = &batch.job {
            let is_unfinished = progress.is_none_or(|progress| progress.done < progress.total());
            let again = (batch.is_over() && is_unfinished).then(|| {
                format!(
                    "`mesos trigger {}` runs the commands that are not done.",
                    quote(&job.name)
                )
            });
            view.advice
                .extend(job.advice.clone().or(again).map(|line| line + "\n"));
        }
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
