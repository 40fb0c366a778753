//! A waterfall as text.

use std::fmt::Write as _;

use runtime::inspect::{Phase, Row, Waterfall};

use super::time;
use crate::table::{Narrowing, cut, table};
use crate::terminal;

/// Maximum number of characters for the whole time. A pipe gets these.
const MAX_WIDTH: i64 = 40;
/// Minimum number of characters for the whole time: those of the column's title.
const MIN_WIDTH: i64 = 16;
/// Keeps a row on one line of a narrow terminal, and the bars in view.
const NARROWING: Narrowing<'static> = Narrowing {
    hide_first: &["TIME", "ACTOR"],
    cut: &["ACTOR", "EVENT"],
};
/// Number of the longest parts that are listed.
const MAX_SHARES: usize = 6;

fn micros(time_us: i64) -> String {
    time(time_us as f64 / 1e3)
}

/// Formats the rows of the critical path or all of them, and then the longest parts of that path.
pub(super) fn format(waterfall: &Waterfall, shows_all: bool) -> String {
    let rows = waterfall.rows.iter();
    let rows: Vec<_> = rows.filter(|it| shows_all || it.is_critical).collect();
    let total = rows.iter().map(|row| range(row).1).max().unwrap_or(0);
    // In a terminal the bars get a quarter of the width, and the actors a sixth.
    let columns = terminal::size().map(|it| it.columns);
    let width = columns.map_or(MAX_WIDTH, |it| (it as i64 / 4).clamp(MIN_WIDTH, MAX_WIDTH));
    let actor_width = columns.map_or(usize::MAX, |it| it / 6);
    let rows = rows.iter().map(|row| {
        let (start, end) = range(row);
        let bar = bar(row, total.max(1), width);
        [
            cut(&row.actor, actor_width),
            row.name.clone(),
            micros(end - start),
            bar,
        ]
    });
    let titles = ["ACTOR", "EVENT", "TIME", "█ works  ░ waits"];
    let mut text = NARROWING.table(titles, &rows.collect::<Vec<_>>());
    let state = match waterfall.is_complete {
        true => "",
        false => " so far, not finished",
    };
    let (title, took) = (&waterfall.title, micros(waterfall.took_us));
    let _ = writeln!(text, "\n{title}: {took}{state}");
    let shares = waterfall.shares.iter().take(MAX_SHARES).map(|it| {
        let share = it.took_us as f64 * 100.0 / waterfall.took_us.max(1) as f64;
        let (owner, activity) = (it.owner.clone(), it.activity.clone());
        [format!("{share:.0}%"), micros(it.took_us), owner, activity]
    });
    text += &table(
        ["SHARE", "TIME", "WHO", "WHAT"],
        &shares.collect::<Vec<_>>(),
    );
    for (node, ahead) in &waterfall.clocks_ahead_us {
        let side = if *ahead > 0 { "ahead" } else { "behind" };
        let by = micros(ahead.abs());
        let _ = writeln!(
            text,
            "The clock of {node} is {by} {side}, which is corrected here."
        );
    }
    text
}

/// Returns the start and the end of a row.
fn range(row: &Row) -> (i64, i64) {
    let start = row.spans.first().map_or(0, |it| it.start_us);
    let end = row.spans.last().map_or(0, |it| it.start_us + it.took_us);
    (start, end)
}

/// Draws a row with at least one character. Each shows the span at its middle.
fn bar(row: &Row, total: i64, width: i64) -> String {
    let (start, end) = range(row);
    let column = |time: i64| (time.saturating_mul(width) / total).clamp(0, width - 1);
    let draw = |at: i64| {
        let middle = total.saturating_mul(2 * at + 1) / (2 * width);
        let span = row
            .spans
            .iter()
            .find(|it| middle < it.start_us + it.took_us);
        match span.or(row.spans.last()).map(|it| it.phase) {
            _ if at < column(start) => ' ',
            _ if end - start < total / width && at == column(start) => '|',
            Some(Phase::Handler) if middle < end => '█',
            _ if middle >= end => ' ',
            _ => '░',
        }
    };
    (0..=column(end)).map(draw).collect()
}
