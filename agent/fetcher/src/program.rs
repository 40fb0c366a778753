//! `mesos-fetcher`: fetches the URIs in `MESOS_FETCHER_INFO`. It logs to standard error, which is a
//! file in the sandbox. If it fails, the last line of the log is the reason.

use std::io::{self, Write as _};
use std::process::ExitCode;

const HELP: &str = "\
Usage: mesos-fetcher [--wait | --image]
Fetches what a task needs into its sandbox; the agent runs it, people do not.
It reads what to do from the environment variable MESOS_FETCHER_INFO.
With --wait, it begins when its standard input ends.
With --image, it pulls or copies an image, as the agent orders on standard input.
";

/// Environment variable with the `FetcherInfo` as JSON.
const INFO_VARIABLE: &str = "MESOS_FETCHER_INFO";

/// Runs the program.
pub fn main() -> ExitCode {
    match std::env::args().nth(1).as_deref() {
        Some("--help") => {
            let _ = io::stdout().write_all(HELP.as_bytes());
            return ExitCode::SUCCESS;
        }
        Some(images::protocol::ARGUMENT) => return crate::image::main(),
        Some("--wait") => {
            // The agent finds the programs that this one starts by their session, or by their cgroups.
            let _ = rustix::process::setsid();
            let _ = io::copy(&mut io::stdin(), &mut io::sink());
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
    match crate::run(&info, &mut log) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            log(&error.to_string());
            ExitCode::FAILURE
        }
    }
}

/// Replaces the user and password of each URL in a line.
pub(crate) fn without_credentials(line: &str) -> String {
    let mut parts = line.split("://");
    let mut shown = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let url = part.split(' ').next().unwrap_or_default();
        // A password may contain a slash by mistake, so don't rely on that to end the host.
        let is_credentials = |it: &str| it.contains(':') || !it.contains('/');
        match url
            .rfind('@')
            .filter(|end| is_credentials(url.split_at(*end).0))
        {
            Some(end) => shown.extend(["://****", part.split_at(end).1]),
            None => shown.extend(["://", part]),
        }
    }
    shown
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_credentials_are_hidden() {
        assert_eq!(
            without_credentials("'http://u:p@s/s@a/b' or 'https://c/@d'"),
            "'http://****@a/b' or 'https://c/@d'"
        );
    }
}
