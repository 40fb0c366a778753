//! Checks that run a command in the container.

use std::io::{self, Write as _};
use std::time::Duration;

use docker::exec::StartExecResults;
use docker::{Docker, Error, explain};
use futures_util::StreamExt as _;
use messages::v1::CommandInfo;
use rustix::process::{Pid, Signal, kill_process, kill_process_group};
use tokio::time::{sleep, timeout};

use executor::check::{Finding, ProbeResult};

/// Polling interval for the end of a command that has closed its output.
const EXIT_POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Runs a command in a container. Kills it if it takes longer than `time`.
pub(super) async fn run(
    engine: &Docker,
    container: &str,
    command: &CommandInfo,
    time: Duration,
) -> ProbeResult {
    let explained = |error: Error| explain(&error);
    let config = docker::exec_config(command).map_err(|error| error.to_string())?;
    let created = engine.create_exec(container, config).await;
    let id = created.map_err(explained)?.id;
    if let Ok(code) = timeout(time, exit_code(engine, &id)).await {
        let code = code.map_err(explained)?;
        let code = code.and_then(|code| i32::try_from(code).ok());
        let finding = code.map(Finding::Exited);
        return finding.ok_or_else(|| "its exit status is unknown".to_owned());
    }
    let found = engine.inspect_exec(&id).await.map_err(explained)?;
    let pid = found.pid.filter(|_| found.running == Some(true));
    if let Some(pid) = pid.and_then(|pid| Pid::from_raw(i32::try_from(pid).ok()?)) {
        // With runc, the command leads a process group, which has the programs that it has started.
        let _ = kill_process_group(pid, Signal::KILL);
        let _ = kill_process(pid, Signal::KILL);
    }
    Err("the command took too long".to_owned())
}

/// Starts a command and waits for its end.
async fn exit_code(engine: &Docker, id: &str) -> Result<Option<i64>, Error> {
    if let StartExecResults::Attached { mut output, .. } = engine.start_exec(id, None).await? {
        while let Some(Ok(part)) = output.next().await {
            // For people who look for the reason of a failure.
            let _ = io::stderr().write_all(part.as_ref());
        }
    }
    loop {
        let found = engine.inspect_exec(id).await?;
        if found.running != Some(true) {
            return Ok(found.exit_code);
        }
        sleep(EXIT_POLL_INTERVAL).await;
    }
}
