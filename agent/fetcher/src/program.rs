//! `mesos-fetcher`: fetches the URIs in `MESOS_FETCHER_INFO`. It logs to standard error, which is a
//! file in the sandbox. If it fails, the last line of the log is the reason.

use std::io::{self, Read as _, Write as _};
use std::process::ExitCode;

use crate::fetch::run_with_data;
use crate::redact::without_credentials;

const HELP: &str = "\
Usage: mesos-fetcher [--wait | --image | --volume ORDER]
Fetches what a task needs into its sandbox; the agent runs it, people do not.
It reads what to do from the environment variable MESOS_FETCHER_INFO.
With --wait, it begins when its standard input ends, which has the task's data.
With --image, it pulls or copies an image, as the agent orders on standard input.
With --volume, it packs or unpacks the archive of a persistent volume.
";

/// Environment variable with the `FetcherInfo` as JSON.
const INFO_VARIABLE: &str = "MESOS_FETCHER_INFO";

/// Runs the program.
pub fn main() -> ExitCode {
    let mut task_data = Vec::new();
    match std::env::args().nth(1).as_deref() {
        Some("--help") => {
            let _ = io::stdout().write_all(HELP.as_bytes());
            return ExitCode::SUCCESS;
        }
        Some(images::protocol::ARGUMENT) => return crate::image::main(),
        Some(extensions::transfers::FETCHER_ARGUMENT) => return archives::volume::main(),
        Some("--wait") => {
            // The agent finds the programs that this one starts by their session, or by their cgroups.
            let _ = rustix::process::setsid();
            let _ = io::stdin().read_to_end(&mut task_data);
        }
        _ => {}
    }
    let mut log = |line: &str| {
        // If logging fails, the exit status still tells the result.
        let _ = writeln!(io::stderr(), "{}", without_credentials(line));
    };
    let info = match std::env::var(INFO_VARIABLE) {
        Ok(info) => info,
        Err(error) => {
            log(&format!(
                "Missing {INFO_VARIABLE} environment variable: {error}"
            ));
            return ExitCode::FAILURE;
        }
    };
    match run_with_data(&info, &task_data, &mut log) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            log(&error.to_string());
            ExitCode::FAILURE
        }
    }
}
