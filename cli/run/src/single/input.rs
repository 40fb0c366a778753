//! Passes the standard input on to a task.
//!
//! Agents attach input only to sessions. So the task reads from a named pipe in its sandbox, and a session writes into
//! that pipe. The session starts with the first input: a command that gets none needs no connection to its agent.
//!
//! | file | purpose |
//! | --- | --- |
//! | `data` | the command's standard input |
//! | `hold` | keeps `data` open until a line arrives here, so that a broken session is not taken for the input's end |
//! | `ended` | gets a line when the command has ended. The session passes it on, and this process stops sending |
//! | `unread` | the number of bytes that were sent, and that the command has not read |

use std::convert::Infallible;
use std::future::pending;
use std::time::Duration;

use client::cluster::Cluster;
use messages::v1::Task;
use tokio::time::{Instant, sleep};

use super::stdin::Stdin;
use super::{Attempts, CLUSTER_FAILED, SingleError, shell_command};
use crate::framework::ScriptReplacement;
use crate::program::caution;
use crate::session::{Container, Session, SessionError};
use crate::shell;

/// The folder with those files, in the sandbox.
const FOLDER: &str = ".mesos-input";

/// Time for which a task may go on after its session has failed. Usually the task's end is the cause.
const END_TIMEOUT: Duration = Duration::from_secs(10);
const RETRY_DELAY: Duration = Duration::from_millis(500);

/// The task's script after the pipes exist. `$1` is the command, and `$2` the folder. The command gets a pipe without a
/// name, since it would hang if it opened a named one as `/dev/stdin` after the input's end.
const TASK_SCRIPT: &str = r#"exec 4<>"$2/hold" 5<>"$2/ended"
read _ <&4 >"$2/data" &
trap : TERM
cat <"$2/data" | {
trap : TERM
/bin/sh -c "$1" 4>&- 5>&-
set -- $? "$2"
exec >"$2/unread"; echo >&4; echo >&5; wc -c; exit $1
}"#;

/// The session's script. `$1` is the folder. Its first line of output asks for input, and its second asks to stop.
const SESSION_SCRIPT: &str = r#"until [ -p "$1/data" ]; do sleep 0.05 2>/dev/null; done
exec 3>"$1/data"
[ ! -e "$1/unread" ] || exit
echo
{ read _ <"$1/ended"; echo; } 3>&- &
cat >&3 && echo 1<>"$1/hold""#;

/// The input of a single command.
pub(super) struct Input {
    stdin: Stdin,
    /// The failure of a session that has begun to send, if there was one.
    failure: Option<SessionError>,
}

impl Input {
    pub(super) const fn new(stdin: Stdin) -> Self {
        Self {
            stdin,
            failure: None,
        }
    }

    /// Returns the script that runs a command with this input.
    pub(super) fn script(&self) -> ScriptReplacement {
        // An image may lack `mkfifo`, and most commands need no input.
        let without_pipes = if self.stdin.has_data() && !self.stdin.is_terminal() {
            format!("exit {CLUSTER_FAILED}")
        } else {
            r#"exec /bin/sh -c "$1""#.to_owned()
        };
        Box::new(move |command| {
            let command = shell::argument(command);
            format!(
                r#"set -- {command} "$MESOS_SANDBOX/{FOLDER}"
command -v cat >/dev/null && mkdir "$2" && mkfifo "$2/hold" "$2/ended" "$2/data" ||
{{ echo "mesos run can't pass input on. To run the command without it, add </dev/null" >&2; {without_pipes}; }}
{TASK_SCRIPT}"#
            )
        })
    }

    /// Sends the input until it or the command ends. Returns if the command goes on without its input.
    pub(super) async fn pass_on(
        &mut self,
        mut attempts: Attempts<'_>,
    ) -> Result<Infallible, SingleError> {
        let ready = self.stdin.ready().await;
        ready.map_err(|error| SingleError::Input(error.into()))?;
        let (task, mut session) = connect(&mut attempts).await.map_err(SingleError::Input)?;
        attempts.commit_to(&task);
        self.failure = self.send(&mut session).await.err();
        if self.failure.is_some() {
            sleep(END_TIMEOUT).await;
        }
        match self.failure.take() {
            Some(error) => Err(SingleError::Input(error)),
            None => pending().await,
        }
    }

    async fn send(&mut self, session: &mut Session) -> Result<(), SessionError> {
        let Session { input, output, .. } = session;
        // No piece is dropped between its read and its send, since the count of unread bytes would miss it.
        loop {
            let piece = tokio::select! {
                biased;
                line = output.next() => line?.map(|_| Vec::new()).ok_or(SessionError::InputClosed)?,
                () = input.closed() => return Err(SessionError::InputClosed),
                piece = self.stdin.read() => piece?,
            };
            let is_last = piece.is_empty();
            input.send(piece).await?;
            if is_last {
                break;
            }
        }
        tokio::select! {
            ended = async { while output.next().await?.is_some() {} Ok(()) } => ended,
            () = input.closed() => Err(SessionError::InputClosed),
        }
    }

    /// Gives back what the command has not read, or else reports it.
    pub(super) async fn finish(
        self,
        task: Option<&Task>,
        cluster: &Cluster,
    ) -> Result<(), SingleError> {
        let sent = self.stdin.read_bytes();
        if sent == 0 {
            return Ok(());
        }
        let mut count = Vec::new();
        if let Some(task) = task {
            // A task that was killed has left no count.
            let _ = (cluster.download(task, &format!("{FOLDER}/unread"), &mut count)).await;
        }
        let unread: Option<u64> = String::from_utf8_lossy(&count).trim().parse().ok();
        let unread = unread.filter(|_| self.failure.is_none());
        if !self.stdin.give_back(unread.unwrap_or(sent)) {
            let amount = unread.map_or(format!("up to {sent}"), |unread| unread.to_string());
            caution(&format!(
                "the command has left {amount} bytes of its input unread, and they are gone. In a loop that reads a list, add </dev/null"
            ));
        }
        self.failure.map(SingleError::Input).map_or(Ok(()), Err)
    }
}

/// Starts a session that is ready for input. Tries again, since the task may be about to end or to be replaced.
async fn connect(attempts: &mut Attempts<'_>) -> Result<(Task, Session), SessionError> {
    let mut deadline = None;
    loop {
        let task = attempts.latest().await;
        let error = match start_session(&task, attempts.cluster).await {
            Ok(session) => return Ok((task, session)),
            Err(error) => error,
        };
        if Instant::now() > *deadline.get_or_insert(Instant::now() + END_TIMEOUT) {
            return Err(error);
        }
        sleep(RETRY_DELAY).await;
    }
}

async fn start_session(task: &Task, cluster: &Cluster) -> Result<Session, SessionError> {
    let script = format!("exec 2>/dev/null; set -- \"$MESOS_SANDBOX/{FOLDER}\"\n{SESSION_SCRIPT}");
    let container = Container::of(cluster, task).await?;
    let mut session = container.start(shell_command(script), None).await?;
    let first = session.output.next().await?;
    let lines = first.and_then(|message| message.data?.data);
    // Two lines at once mean that the command has ended already.
    if lines.is_some_and(|lines| lines.len() == 1) {
        Ok(session)
    } else {
        Err(SessionError::InputClosed)
    }
}
