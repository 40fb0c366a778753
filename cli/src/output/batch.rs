//! Formats the status of a batch that is a framework of its own.

use std::fmt::Write as _;

use model::batch::Progress;

use super::hints::{polish, quote};
use crate::batches::Batch;
use crate::batches::results::Outcome;
use crate::table::table;

/// Maximum number of failed commands to list.
pub(super) const MAX_FAILURES: usize = 10;

/// Returns the name, kind and state of a batch.
pub(crate) fn row(batch: &Batch, progress: Option<Progress>) -> [String; 3] {
    [
        batch.name.clone(),
        "batch".to_owned(),
        batch.summary(progress),
    ]
}

pub(crate) fn details(batch: &Batch, Outcome { progress, failures }: &Outcome) -> String {
    let mut text = format!("{} {}\n", batch.name, batch.summary(*progress));
    let shown = failures.iter().take(MAX_FAILURES);
    let rows: Vec<_> = shown
        .map(|it| {
            [
                it.name.clone(),
                polish(it.statuses.last().map_or("", |it| it.message())),
            ]
        })
        .collect();
    if !rows.is_empty() {
        let _ = write!(text, "\n{}", table(["FAILED", "REASON"], &rows));
    }
    let Some(job) = &batch.job else {
        return text;
    };
    let is_unfinished = progress.is_none_or(|it| it.done < it.total());
    let again = (batch.is_over() && is_unfinished).then(|| {
        format!(
            "`mesos trigger {}` runs the commands that are not done.",
            quote(&job.name)
        )
    });
    if let Some(advice) = job.advice.as_ref().or(again.as_ref()) {
        let _ = writeln!(text, "\n{}", polish(advice));
    }
    text
}
