//! Starting and stopping a daemon's process.

use std::error::Error;
use std::future::Future;
use std::os::unix::net::UnixDatagram;
use std::process::ExitCode;

use crate::flags::{FlagError, Flags, Loaded, Program};
use runtime::Node;
use tokio::signal::unix::{SignalKind, signal};
use tracing::{info, warn};

/// The reason why a daemon ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ExitReason {
    /// It was asked to stop.
    Asked,
    /// It could not continue.
    Failed(String),
}

/// Runs a daemon's process: loads the flags, starts the log, and runs `daemon` to its end. Returns the exit code.
pub fn run(
    program: &Program,
    daemon: impl AsyncFnOnce(Flags) -> Result<ExitReason, Box<dyn Error>>,
) -> ExitCode {
    match load_flags(program) {
        Ok(flags) => main(async {
            crate::logging::start(program.name, &flags)?;
            log_ignored(&flags);
            daemon(flags).await
        }),
        Err(code) => code,
    }
}

/// Tells the log and systemd that a daemon is ready. Then waits until it has `ended`, or for SIGINT or SIGTERM.
pub async fn serve(node: &Node, ended: impl Future<Output = ExitReason>) -> ExitReason {
    if cfg!(debug_assertions) {
        info!(
            "this program is unoptimised; for real use, build it with `cargo build --release -p mesos`"
        );
    }
    info!("listening at {}", runtime::tls::url(node.address()));
    notify_ready();
    tokio::select! {
        () = interrupted() => {
            info!("received a signal, shutting down");
            ExitReason::Asked
        }
        reason = ended => reason,
    }
}

/// Loads a daemon's flags from the process's arguments and environment. Returns an exit code if the
/// process must end: help was printed, or a flag is invalid.
pub fn load_flags(program: &Program) -> Result<Flags, ExitCode> {
    load_flags_with_help(program, None)
}

/// Does the same for a program that may have its own `help`. Its errors are then in plain words, not Apache Mesos'.
///
/// # Errors
///
/// The same as for [`load_flags`].
pub fn load_flags_with_help(program: &Program, help: Option<&str>) -> Result<Flags, ExitCode> {
    if let Some(argument) = std::env::args_os().find(|it| it.to_str().is_none()) {
        complain(&format!("'{}' is not UTF-8", argument.display()));
        return Err(ExitCode::FAILURE);
    }
    complain_of_variables(program);
    match program.load_all(std::env::args().skip(1), environment()) {
        Ok(Loaded::Run(flags)) => {
            if program.arguments.is_empty()
                && let Some(stray) = flags.rest().first()
            {
                complain(&format!(
                    "'{stray}' is not a flag: flags are --name=value\nSee `{} --help`",
                    program.name
                ));
                return Err(ExitCode::FAILURE);
            }
            Ok(flags)
        }
        Ok(Loaded::Print(text)) => {
            use std::io::Write as _;
            let own = help.filter(|_| text.trim_end() != program.version);
            let _ = std::io::stdout().write_all(own.unwrap_or(&text).as_bytes());
            Err(ExitCode::SUCCESS)
        }
        Err(error) => {
            let error = help.map_or_else(|| error.to_string(), |_| error.in_plain_words());
            complain(&format!("{error}\nSee `{} --help`", program.name));
            Err(ExitCode::FAILURE)
        }
    }
}

/// Loads the flags again, to notice changes of the files that they name.
///
/// # Errors
///
/// If a file is missing or invalid.
pub fn reload_flags(program: &Program) -> Result<Flags, FlagError> {
    Ok(
        match program.load(std::env::args().skip(1), environment())? {
            Loaded::Run(flags) => flags,
            // Not possible: then the program would not run.
            Loaded::Print(_) => Flags::default(),
        },
    )
}

/// Logs the flags that have no effect, and other warnings about them.
pub fn log_ignored(flags: &Flags) {
    for warning in flags.warnings() {
        warn!("{warning}");
    }
    let needless = flags.needless().join(", --");
    if !needless.is_empty() {
        info!("these flags are needless here, and have no effect: --{needless}");
    }
}

/// Reports the variables of flags that are ignored because they are not UTF-8.
fn complain_of_variables(program: &Program) {
    for (name, _) in std::env::vars_os().filter(|(_, value)| value.to_str().is_none()) {
        let name = name.to_string_lossy();
        let flag = name.strip_prefix(program.environment_prefix);
        if flag.is_some_and(|flag| program.takes(&format!("--{flag}"))) {
            complain(&format!("Ignoring the variable {name}, which is not UTF-8"));
        }
    }
}

/// Returns the environment variables that are valid UTF-8.
fn environment() -> impl Iterator<Item = (String, String)> {
    std::env::vars_os()
        .filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)))
}

fn complain(text: &str) {
    use std::io::Write as _;
    let _ = writeln!(std::io::stderr(), "{text}");
}

/// Runs a daemon until it ends and returns its exit code. Prints errors to standard error.
pub fn main<F, E>(daemon: F) -> ExitCode
where
    F: Future<Output = Result<ExitReason, E>>,
    E: std::fmt::Display,
{
    runtime::open_files::raise_limit();
    runtime::open_files::reserve_table();
    let result = runtime::run(daemon);
    crate::logging::stop();
    match result {
        Ok(ExitReason::Asked) => ExitCode::SUCCESS,
        Ok(ExitReason::Failed(reason)) => {
            complain(&reason);
            ExitCode::FAILURE
        }
        Err(error) => {
            complain(&error.to_string());
            ExitCode::FAILURE
        }
    }
}

/// Tells systemd that the daemon has started, if its unit waits for that.
pub fn notify_ready() {
    let Some(path) = std::env::var_os("NOTIFY_SOCKET") else {
        return;
    };
    let sent = UnixDatagram::unbound().and_then(|socket| socket.send_to(b"READY=1", path));
    if let Err(error) = sent {
        warn!(%error, "cannot notify systemd");
    }
}

/// Waits for SIGINT or SIGTERM.
pub async fn interrupted() {
    next_interruption().await;
}

/// Like [`interrupted`], but returns the signal.
pub async fn next_interruption() -> SignalKind {
    let (Ok(mut interrupt), Ok(mut terminate)) = (
        signal(SignalKind::interrupt()),
        signal(SignalKind::terminate()),
    ) else {
        // Without handlers, the signals end the process.
        return std::future::pending().await;
    };
    tokio::select! {
        _ = interrupt.recv() => SignalKind::interrupt(),
        _ = terminate.recv() => SignalKind::terminate(),
    }
}
