//! The line that shows the progress of a batch in a terminal.

use std::convert::Infallible;
use std::io::{self, IsTerminal as _, Write as _};
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{Instant, sleep};

use crate::Tally;

/// Minimum time between two drawings.
const DRAW_INTERVAL: Duration = Duration::from_millis(100);

/// Number of characters of the bar.
const WIDTH: usize = 16;

/// Turn wrapping off and on. A line that wraps could not be drawn again.
const NO_WRAP: &str = "\x1b[?7l";
const WRAP: &str = "\x1b[?7h";

/// Erases the rest of the line, and returns to its start. A warning then overwrites the bar.
const END_OF_LINE: &str = "\x1b[K\r";

/// A bar on the standard error, which is erased when this is dropped.
struct Drawn;

impl Drop for Drawn {
    fn drop(&mut self) {
        let _ = io::stderr().write_all(END_OF_LINE.as_bytes());
    }
}

/// Draws the progress until the future is dropped, if it is wanted and there is a terminal.
pub(crate) async fn show(
    mut tallies: watch::Receiver<Option<Tally>>,
    is_wanted: bool,
) -> Infallible {
    let is_dumb = std::env::var_os("TERM").is_some_and(|it| it == "dumb");
    let (start, mut first) = (Instant::now(), None);
    while is_wanted && !is_dumb && io::stderr().is_terminal() && tallies.changed().await.is_ok() {
        let Some(tally) = *tallies.borrow_and_update() else {
            continue;
        };
        // Commands that an earlier process has run don't count for the rate.
        let (done_before, _) = first.get_or_insert_with(|| (tally.done, Drawn));
        let seconds = start.elapsed().as_secs_f64().max(1.0);
        let rate = tally.done.saturating_sub(*done_before) as f64 / seconds;
        let text = format!("{NO_WRAP}{}{END_OF_LINE}{WRAP}", line(tally, rate));
        let _ = io::stderr().write_all(text.as_bytes());
        sleep(DRAW_INTERVAL).await;
    }
    std::future::pending().await
}

fn line(tally: Tally, per_second: f64) -> String {
    let Tally {
        total,
        done,
        failed,
        running,
    } = tally;
    let bar = "#".repeat(done * WIDTH / total.max(1));
    let rate = match per_second < 1.0 {
        true => format!("{:.1}/min", per_second * 60.0),
        false => format!("{per_second:.1}/s"),
    };
    format!("[{bar:-<WIDTH$}] {done}/{total} done, {failed} failed, {running} running, {rate}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_line_has_the_counts_and_the_rate() {
        let tally = Tally {
            total: 400,
            done: 100,
            failed: 2,
            running: 8,
        };
        let start = "[####------------] 100/400 done, 2 failed, 8 running";
        assert_eq!(line(tally, 12.0), format!("{start}, 12.0/s"));
        assert_eq!(line(tally, 0.05), format!("{start}, 3.0/min"));
    }
}
