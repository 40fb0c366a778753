//! The user's terminal: its size, and changes of its settings that are always undone.

use std::io;
use std::panic;

use rustix::termios::{OptionalActions, Termios, tcgetattr, tcgetwinsize, tcsetattr};
use tokio::signal::unix::{Signal, SignalKind, signal};

/// Shells report the end by a signal as this plus the signal's number.
pub const SIGNAL_STATUS: i32 = 128;

/// The size of a terminal, in characters.
#[derive(Debug, Clone, Copy)]
pub struct Size {
    /// The width.
    pub columns: usize,
    /// The height.
    pub rows: usize,
}

/// Returns the size of the standard output. Returns `None` for a pipe, a file, or a terminal that
/// doesn't know its size.
pub fn size() -> Option<Size> {
    let size = tcgetwinsize(io::stdout()).ok()?;
    (size.ws_col > 0 && size.ws_row > 0).then(|| Size {
        columns: size.ws_col.into(),
        rows: size.ws_row.into(),
    })
}

/// Changed settings of the standard input. Dropping it restores them, and so does a panic.
pub struct Mode(Termios);

impl Mode {
    /// Changes the settings. Create [`EndingSignals`] first, or a signal leaves them changed.
    pub fn enter(change: impl FnOnce(&mut Termios)) -> io::Result<Self> {
        let before = tcgetattr(io::stdin())?;
        let mut changed = before.clone();
        change(&mut changed);
        // The programs abort in their panic hook, so nothing is dropped then.
        let (saved, next_hook) = (before.clone(), panic::take_hook());
        panic::set_hook(Box::new(move |panic| {
            restore(&saved);
            next_hook(panic);
        }));
        tcsetattr(io::stdin(), OptionalActions::Now, &changed)?;
        Ok(Self(before))
    }
}

impl Drop for Mode {
    fn drop(&mut self) {
        restore(&self.0);
    }
}

fn restore(settings: &Termios) {
    let _ = tcsetattr(io::stdin(), OptionalActions::Now, settings);
}

/// The signals that ask a process to end. Once this was created, they no longer end it by themselves.
pub struct EndingSignals(Vec<(SignalKind, Signal)>);

impl EndingSignals {
    /// Installs their handlers.
    pub fn catch() -> io::Result<Self> {
        let kinds = [
            SignalKind::hangup(),
            SignalKind::interrupt(),
            SignalKind::quit(),
            SignalKind::terminate(),
        ];
        let caught = kinds.into_iter().map(|kind| Ok((kind, signal(kind)?)));
        caught.collect::<io::Result<_>>().map(Self)
    }

    /// Waits for one of them, and returns the exit status that stands for it.
    pub async fn exit_status(&mut self) -> i32 {
        let waits = self.0.iter_mut().map(|(kind, signal)| {
            Box::pin(async move {
                signal.recv().await;
                SIGNAL_STATUS + kind.as_raw_value()
            })
        });
        futures_util::future::select_all(waits).await.0
    }
}
