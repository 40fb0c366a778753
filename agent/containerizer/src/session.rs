//! Commands in running containers, with their input and output.

use std::fs::File as StdFile;
use std::io;
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::fs::fchown;

use bytes::Bytes;
use launch::{Input, LaunchInfo};
use rustix::fs::{Mode, OFlags, fstatfs, open, openat};
use rustix::pty::{OpenptFlags, ioctl_tiocgptpeer, openpt, unlockpt};
use rustix::termios::{Winsize, tcsetwinsize};
use task::output::pipe;
use tokio::fs::File;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::sync::mpsc;

use crate::sandbox::Output;

/// Number of pieces that can wait in each direction.
pub(crate) const MAX_WAITING: usize = 16;
/// Maximum size of a piece of output.
const MAX_PIECE_BYTES: usize = 16 << 10;
/// The character by which a terminal's user ends the input.
const END_OF_TRANSMISSION: u8 = 4;

/// The input and output of a command.
#[derive(Debug)]
pub struct Session {
    /// Input for the command.
    pub input: mpsc::Sender<SessionInput>,
    /// Output of the command. Ends when the command has closed it.
    pub output: mpsc::Receiver<SessionOutput>,
}

/// Input for a command.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SessionInput {
    /// Data for its standard input.
    Data(Bytes),
    /// The end of the data.
    End,
    /// A new size of the terminal.
    Resize(WindowSize),
}

/// The size of a terminal in characters.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct WindowSize {
    /// Height.
    pub rows: u16,
    /// Width.
    pub columns: u16,
}

/// Output of a command.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SessionOutput {
    /// Whether it comes from the standard error output. With a terminal there is only one output.
    pub is_error: bool,
    /// The data.
    pub data: Bytes,
}

/// The ends of a session's files that the command gets.
#[derive(Debug)]
pub(crate) struct SessionFiles {
    pub(crate) input: StdFile,
    pub(crate) output: Output,
    pub(crate) input_kind: Input,
}

/// Creates a session, and the files for its command. With a size, they are a terminal. `in_image` is a process of the
/// image in which the command runs.
pub(crate) fn create(
    size: Option<WindowSize>,
    in_image: Option<i32>,
) -> io::Result<(Session, SessionFiles)> {
    let (input, pieces) = mpsc::channel(MAX_WAITING);
    let (sender, output) = mpsc::channel(MAX_WAITING);
    let files = match size {
        Some(size) => open_terminal(size, in_image, pieces, sender)?,
        None => open_pipes(pieces, sender)?,
    };
    Ok((Session { input, output }, files))
}

/// Gives a session's terminal to the user of its command, as login(1) does. Otherwise `/dev/stdout` would not open.
pub(crate) fn give_terminal(input: Option<&StdFile>, info: &LaunchInfo) -> io::Result<()> {
    match (input, info.input, &info.user) {
        (Some(terminal), Input::Terminal, Some(user)) => fchown(terminal, Some(user.uid), None),
        _ => Ok(()),
    }
}

fn open_pipes(
    pieces: mpsc::Receiver<SessionInput>,
    sender: mpsc::Sender<SessionOutput>,
) -> io::Result<SessionFiles> {
    let (input, writer) = pipe()?;
    let (stdout_reader, stdout) = pipe()?;
    let (stderr_reader, stderr) = pipe()?;
    tokio::spawn(write(pieces, writer, false));
    tokio::spawn(read(stdout_reader, sender.clone(), false));
    tokio::spawn(read(stderr_reader, sender, true));
    Ok(SessionFiles {
        input: input.into(),
        output: Output {
            stdout: stdout.into(),
            stderr: stderr.into(),
        },
        input_kind: Input::File,
    })
}

/// Creates a terminal in the `/dev/pts` that a process sees, so that programs beside it find the terminal's name.
fn terminal_beside(pid: i32) -> Option<OwnedFd> {
    let flags = OFlags::PATH | OFlags::DIRECTORY | OFlags::CLOEXEC;
    let folder = open(format!("/proc/{pid}/root/dev/pts"), flags, Mode::empty()).ok()?;
    // The task can put anything at that path, but nothing into such a file system.
    let is_devpts = fstatfs(&folder).ok()?.f_type == libc::DEVPTS_SUPER_MAGIC;
    let flags = OFlags::RDWR | OFlags::NOCTTY | OFlags::CLOEXEC;
    is_devpts.then(|| openat(&folder, "ptmx", flags, Mode::empty()).ok())?
}

fn open_terminal(
    size: WindowSize,
    in_image: Option<i32>,
    pieces: mpsc::Receiver<SessionInput>,
    sender: mpsc::Sender<SessionOutput>,
) -> io::Result<SessionFiles> {
    let flags = OpenptFlags::RDWR | OpenptFlags::NOCTTY | OpenptFlags::CLOEXEC;
    let own = in_image
        .and_then(terminal_beside)
        .map_or_else(|| openpt(flags), Ok)?;
    unlockpt(&own)?;
    resize(&own, size)?;
    let theirs = StdFile::from(ioctl_tiocgptpeer(&own, flags)?);
    tokio::spawn(write(pieces, own.try_clone()?, true));
    tokio::spawn(read(own, sender, false));
    Ok(SessionFiles {
        input: theirs.try_clone()?,
        output: Output {
            stdout: theirs.try_clone()?,
            stderr: theirs,
        },
        input_kind: Input::Terminal,
    })
}

fn resize(terminal: impl AsFd, size: WindowSize) -> io::Result<()> {
    let size = Winsize {
        ws_row: size.rows,
        ws_col: size.columns,
        ws_xpixel: 0,
        ws_ypixel: 0,
    };
    Ok(tcsetwinsize(terminal, size)?)
}

/// Writes input until its end, or until the command has closed it.
async fn write(mut pieces: mpsc::Receiver<SessionInput>, file: OwnedFd, is_terminal: bool) {
    let mut file = File::from_std(file.into());
    while let Some(piece) = pieces.recv().await {
        let written = match piece {
            SessionInput::Data(data) => file.write_all(&data).await,
            SessionInput::End if is_terminal => file.write_all(&[END_OF_TRANSMISSION]).await,
            SessionInput::End => return,
            SessionInput::Resize(size) if is_terminal => resize(&file, size),
            SessionInput::Resize(_) => Ok(()),
        };
        if written.is_err() || file.flush().await.is_err() {
            return;
        }
    }
}

/// Reads output until all processes have closed it.
async fn read(file: OwnedFd, sender: mpsc::Sender<SessionOutput>, is_error: bool) {
    let mut file = File::from_std(file.into());
    let mut buffer = vec![0; MAX_PIECE_BYTES];
    // A terminal ends with an error.
    while let Ok(count @ 1..) = file.read(&mut buffer).await {
        let data = Bytes::copy_from_slice(buffer.get(..count).unwrap_or_default());
        if sender.send(SessionOutput { is_error, data }).await.is_err() {
            return;
        }
    }
}
