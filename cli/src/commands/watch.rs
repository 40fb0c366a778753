//! `--watch`: shows a text again and again.

use std::error::Error;
use std::io::{self, Write as _};
use std::process;
use std::time::Duration;

use rustix::process::{Signal, getpgrp, getpid, kill_process};
use rustix::termios::{LocalModes, SpecialCodeIndex, tcgetpgrp};
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::{sleep, timeout};

use crate::output::printable;
use crate::table::wrap;
use crate::terminal::{self, EndingSignals, Mode, Size};

/// Time between two reads of the keyboard.
const KEY_INTERVAL: Duration = Duration::from_millis(50);

/// Moves the cursor to the top, and erases the screen from there. Some terminals would copy each
/// screen to their history if it were cleared as a whole.
const ERASE_SCREEN: &str = "\x1b[H\x1b[K\x1b[2H\x1b[J\x1b[H";

/// Shows `first`, and then a text from `next` after each interval.
///
/// In a terminal each text replaces the last one, until the user types `q`. A signal ends the process.
/// A pipe gets one text after the other, until its reader has gone.
pub(super) async fn repeat(
    interval: Duration,
    first: String,
    mut next: impl AsyncFnMut() -> Result<String, Box<dyn Error>>,
) -> Result<(), Box<dyn Error>> {
    let mut text = first;
    if terminal::size().is_none() {
        while write(&printable(&text)) {
            sleep(interval).await;
            text = next().await?;
        }
        return Ok(());
    }
    let mut ending = EndingSignals::catch()?;
    let mut resized = signal(SignalKind::window_change())?;
    let show = async {
        while terminal::size().is_none_or(|size| write(&screen(&printable(&text), size))) {
            let _ = timeout(interval, resized.recv()).await;
            text = next().await?;
        }
        Ok::<_, Box<dyn Error>>(())
    };
    // The keys come first, so that they count once the first text is seen.
    let status = tokio::select! {
        biased;
        result = quit() => return Ok(result?),
        status = ending.exit_status() => status,
        result = show => return result,
    };
    process::exit(status)
}

/// Writes to the standard output. Returns `false` if its reader has gone.
fn write(text: &str) -> bool {
    let mut stdout = io::stdout().lock();
    stdout.write_all(text.as_bytes()).is_ok() && stdout.flush().is_ok()
}

/// Returns the output that replaces the screen by the start of a text. The cursor takes the last row.
fn screen(text: &str, size: Size) -> String {
    let lines = text.trim_matches('\n').lines();
    let mut lines = Vec::from_iter(lines.flat_map(|it| wrap(it, size.columns)));
    let room = size.rows.saturating_sub(2).max(1);
    let footer = match lines.len().saturating_sub(room) {
        0 => "q quits.".to_owned(),
        1 => "q quits. 1 more line needs a taller terminal.".to_owned(),
        more => format!("q quits. {more} more lines need a taller terminal."),
    };
    lines.truncate(room);
    lines.extend(wrap(&footer, size.columns).first());
    format!("{ERASE_SCREEN}{}\n", lines.join("\n"))
}

/// Waits until the user types `q`. The terminal has its own settings back while the process is
/// suspended, and once this future is dropped.
async fn quit() -> io::Result<()> {
    let mut suspended = signal(SignalKind::from_raw(Signal::TSTP.as_raw()))?;
    let mut continued = signal(SignalKind::from_raw(Signal::CONT.as_raw()))?;
    loop {
        let is_suspended = tokio::select! {
            result = read_keys() => return result,
            _ = suspended.recv() => true,
            // The process may have moved to the foreground or background.
            _ = continued.recv() => false,
        };
        if is_suspended {
            kill_process(getpid(), Signal::STOP)?;
        }
    }
}

/// Reads single keys until `q`. Never returns if the keys are not for this process.
async fn read_keys() -> io::Result<()> {
    if tcgetpgrp(io::stdin()) != Ok(getpgrp()) {
        return std::future::pending().await;
    }
    let _mode = Mode::enter(|settings| {
        settings.local_modes -= LocalModes::ICANON | LocalModes::ECHO;
        // Reads return at once. `O_NONBLOCK` would also affect the output, and the shell.
        settings.special_codes[SpecialCodeIndex::VMIN] = 0;
        settings.special_codes[SpecialCodeIndex::VTIME] = 0;
    })?;
    let mut keys = [0; 64];
    loop {
        let count = rustix::io::read(io::stdin(), &mut keys)?;
        if keys.iter().take(count).any(|it| matches!(it, b'q' | b'Q')) {
            return Ok(());
        }
        sleep(KEY_INTERVAL).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_screen_shows_the_start_of_a_long_text() {
        let shown = |rows| screen("\na\nb\nc\nd\n", Size { columns: 80, rows });
        assert_eq!(shown(6), format!("{ERASE_SCREEN}a\nb\nc\nd\nq quits.\n"));
        let footer = "q quits. 2 more lines need a taller terminal.";
        assert_eq!(shown(4), format!("{ERASE_SCREEN}a\nb\n{footer}\n"));
    }
}
