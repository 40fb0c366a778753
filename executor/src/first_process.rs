//! A task that is process 1 of its container, as with `docker run`.
//!
//! The executor must outlive the task, so it can't be in the task's PID namespace, and it has no right to create one.
//! So the launch helper starts this program twice: as the executor, and as process 1 of a nested namespace. That process
//! waits for the command on its standard input, a socket to the executor, and then becomes the task.
//!
//! The executor's children, such as checks, start in the nested namespace. This has two consequences for the executor:
//! `/proc` shows other process IDs than those that it knows, and the kernel lets it start no thread.

use std::convert::Infallible;
use std::ffi::OsString;
use std::fs::File;
use std::io::{self, IoSlice, IoSliceMut, Write as _};
use std::mem::MaybeUninit;
use std::net::Shutdown;
use std::os::fd::AsFd as _;
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt as _;

use rustix::net::{
    RecvAncillaryBuffer, RecvAncillaryMessage, RecvFlags, SendAncillaryBuffer,
    SendAncillaryMessage, SendFlags, recvmsg, sendmsg,
};
use rustix::stdio::{dup2_stderr, dup2_stdin, dup2_stdout, stdin};

use crate::command::Command;
use crate::output::Output;
use crate::program_search;

/// The argument with which the program waits for a task's command.
pub(crate) const ARGUMENT: &str = "become-task";

/// The ID by which the executor knows process 1 of the task, which is its first child.
pub(crate) const PID: u32 = 2;

/// Size of the control message with the task's standard output and error.
const CONTROL_BYTES: usize = rustix::cmsg_space!(ScmRights(2));

/// The executor's connection to the process that waits for the task's command.
#[derive(Debug)]
pub(crate) struct FirstProcess(UnixStream);

impl FirstProcess {
    /// Takes the connection from standard input.
    pub(crate) fn connect() -> io::Result<Self> {
        take_socket().map(Self)
    }

    /// Lets the process execute a command. Blocks until it has, as the start of a child does.
    pub(crate) fn start(&self, command: &Command, output: &Output) -> io::Result<()> {
        let pipes = [output.stdout.writer()?, output.stderr.writer()?];
        let pipes = pipes.each_ref().map(|it| it.as_fd());
        let mut space = [MaybeUninit::uninit(); CONTROL_BYTES];
        let mut control = SendAncillaryBuffer::new(&mut space);
        control.push(SendAncillaryMessage::ScmRights(&pipes));
        let mut socket = &self.0;
        sendmsg(
            socket,
            &[IoSlice::new(&[0])],
            &mut control,
            SendFlags::NOSIGNAL,
        )?;
        let variables: Vec<_> = command.variables.iter().collect();
        let message = (&command.program, &command.arguments, variables);
        socket.write_all(&serde_json::to_vec(&message)?)?;
        socket.shutdown(Shutdown::Write)?;
        // The socket closes when the command is executed. Any text is the reason why it wasn't.
        let reason = io::read_to_string(socket)?;
        if reason.is_empty() {
            Ok(())
        } else {
            Err(io::Error::other(reason))
        }
    }
}

/// Waits for the executor's command, and executes it. Only returns if that fails.
pub(crate) fn become_task() {
    if let Ok(mut socket) = take_socket() {
        let Err(error) = execute(&socket);
        // If the executor has ended, there is nobody to tell.
        let _ = socket.write_all(error.to_string().as_bytes());
    }
}

fn execute(socket: &UnixStream) -> io::Result<Infallible> {
    let mut space = [MaybeUninit::uninit(); CONTROL_BYTES];
    let mut control = RecvAncillaryBuffer::new(&mut space);
    recvmsg(
        socket,
        &mut [IoSliceMut::new(&mut [0])],
        &mut control,
        RecvFlags::CMSG_CLOEXEC,
    )?;
    let Some(RecvAncillaryMessage::ScmRights(mut pipes)) = control.drain().next() else {
        return Err(io::Error::other("the executor has sent no pipes"));
    };
    dup2_stdout(pipes.next().ok_or(io::ErrorKind::InvalidData)?)?;
    dup2_stderr(pipes.next().ok_or(io::ErrorKind::InvalidData)?)?;
    let (program, arguments, variables): (_, _, Vec<(OsString, OsString)>) =
        serde_json::from_str(&io::read_to_string(socket)?)?;
    let command = Command {
        program,
        arguments,
        variables: variables.into_iter().collect(),
    };
    program_search::start(&command, None, |program, arguments| {
        let mut starting = std::process::Command::new(program);
        if let [name, arguments @ ..] = arguments {
            starting.arg0(name).args(arguments);
        }
        Err(starting.env_clear().envs(&command.variables).exec())
    })
}

/// Takes the socket from standard input, and leaves `/dev/null` there.
fn take_socket() -> io::Result<UnixStream> {
    let socket = stdin().try_clone_to_owned()?;
    dup2_stdin(File::open("/dev/null")?)?;
    Ok(socket.into())
}
