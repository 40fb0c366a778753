//! Logging to standard error and to files, in the format of glog.
//!
//! A background thread writes the lines. Lines that it can't write in time are dropped and
//! counted, so that logging never blocks an actor.

mod file;
mod flood;
mod plain;

use std::io::{self, Write};
use std::path::PathBuf;
use std::sync::atomic::{AtomicU8, AtomicUsize, Ordering};
use std::sync::{Mutex, OnceLock, PoisonError};
use std::time::{Duration, Instant};
use std::{fmt, panic};

use jiff::Timestamp;
use thiserror::Error;
use tokio::runtime::Handle;
use tokio::task::JoinHandle;
use tracing::level_filters::LevelFilter;
use tracing::span::{Attributes, Id, Record};
use tracing::subscriber::{SetGlobalDefaultError, set_global_default};
use tracing::{Event, Level, Metadata, Subscriber};
use tracing_appender::non_blocking::{ErrorCounter, NonBlockingBuilder, WorkerGuard};
use tracing_subscriber::fmt::format::{DefaultFields, Writer};
use tracing_subscriber::fmt::{FormatFields as _, MakeWriter};

use daemon_flags::{Flag, FlagError, Flags};
use file::LogFile;
use flood::{Verdict, Warnings};

/// Maximum number of lines to queue for the background thread.
const MAX_QUEUED_LINES: usize = 16_384;

/// Maximum length of an event's text. Longer ones are truncated.
const MAX_TEXT_BYTES: usize = 8 << 10;

/// The severities of glog and their levels.
const SEVERITIES: [(&str, Level); 3] = [
    ("INFO", Level::INFO),
    ("WARNING", Level::WARN),
    ("ERROR", Level::ERROR),
];

/// The logging flags of every daemon, with the names and defaults of Apache Mesos.
pub const FLAGS: &[Flag] = &[
    Flag::bool("quiet", "Disable logging to stderr.").default("false"),
    Flag::text(
        "logging_level",
        "Log messages at or above this level: INFO, WARNING or ERROR.\n\
         With --quiet this affects only the files in --log_dir.",
    )
    .default("INFO"),
    Flag::path(
        "log_dir",
        "Directory for log files. By default nothing is written to disk.\n\
         Logging to stderr is not affected.",
    ),
    Flag::integer("logbufsecs", "Has no effect: log lines are not buffered.").default("0"),
    Flag::bool(
        "logger",
        "Has no effect. With the packages of Apache Mesos, it sends the log to syslog.",
    ),
    Flag::bool(
        "initialize_driver_logging",
        "Has no effect: drivers write to the daemon's log.",
    )
    .default("true"),
    Flag::path(
        "external_log_file",
        "Log file written by another program, shown in the web UI instead of\n\
         the one in --log_dir.",
    ),
];

/// Error returned when logging can't start.
#[derive(Debug, Error)]
pub enum LoggingError {
    /// `--logging_level` names no level.
    #[error(
        "'{0}' is not a valid logging level. Possible values for 'logging_level' flag are: \
         'INFO', 'WARNING', 'ERROR'."
    )]
    UnknownLevel(String),
    /// A flag of [`FLAGS`] can't be read.
    #[error(transparent)]
    Flag(#[from] FlagError),
    /// A log file or its directory can't be created.
    #[error("Could not initialize logging: Failed to create files in '{0}': {1}")]
    Files(PathBuf, io::Error),
    /// This process has a `tracing` subscriber already.
    #[error("Could not initialize logging: it has been initialized already")]
    AlreadyStarted(#[from] SetGlobalDefaultError),
}

/// Error returned when the verbosity of a program is changed that doesn't log.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error("Logging is not initialized.")]
pub struct NotStarted;

static LOG: OnceLock<Log> = OnceLock::new();

/// Number of repeated warnings that were left out, and of lines that could not be written.
static FAILED_LINES: AtomicUsize = AtomicUsize::new(0);

/// The log of this process.
struct Log {
    verbosity: AtomicU8,
    /// Runs the timer that resets the verbosity.
    runtime: Handle,
    reset: Mutex<Option<JoinHandle<()>>>,
    queue: ErrorCounter,
    worker: Mutex<Option<WorkerGuard>>,
    file: Option<PathBuf>,
}

/// Returns the value of `--logging_level`.
pub fn level(flags: &Flags) -> Result<Level, LoggingError> {
    let name: String = flags.get("logging_level")?;
    let severity = SEVERITIES.iter().find(|severity| severity.0 == name);
    Ok(severity.ok_or(LoggingError::UnknownLevel(name))?.1)
}

/// Logs the `tracing` events and panics of this process, as the flags of [`FLAGS`] say, until
/// [`stop`] is called. Needs a tokio runtime that lives as long as the program.
pub fn start(program: &str, flags: &Flags) -> Result<(), LoggingError> {
    let threshold = level(flags)?;
    let mut outputs: Vec<Output> = Vec::new();
    if !flags.get::<bool>("quiet")? {
        outputs.push((threshold, Box::new(io::stderr())));
    }
    let mut file: Option<PathBuf> = flags.get("external_log_file")?;
    if let Some(directory) = flags.get::<Option<PathBuf>>("log_dir")? {
        for (severity, level) in SEVERITIES {
            if level <= threshold {
                let log = LogFile::create(&directory, program, severity)
                    .map_err(|error| LoggingError::Files(directory.clone(), error))?;
                file.get_or_insert_with(|| log.link.clone());
                outputs.push((level, Box::new(log)));
            }
        }
    }
    let level = match outputs.is_empty() {
        true => LevelFilter::OFF,
        false => threshold.into(),
    };
    let (writer, worker) = NonBlockingBuilder::default()
        .buffered_lines_limit(MAX_QUEUED_LINES)
        .thread_name("log")
        .finish(Outputs(outputs));
    let queue = writer.error_counter();
    set_global_default(Logger {
        level,
        format: glog_line,
        writer,
        warnings: Warnings::default(),
    })?;
    LOG.get_or_init(|| Log {
        verbosity: AtomicU8::new(0),
        runtime: Handle::current(),
        reset: Mutex::default(),
        queue,
        worker: Mutex::new(Some(worker)),
        file,
    });
    let previous = panic::take_hook();
    panic::set_hook(Box::new(move |panic| {
        tracing::error!("{panic}");
        stop();
        previous(panic);
    }));
    Ok(())
}

/// Writes the queued lines, for a second at most, and ends logging. Call it before the
/// program exits.
pub fn stop() {
    if let Some(log) = LOG.get() {
        drop(
            log.worker
                .lock()
                .unwrap_or_else(PoisonError::into_inner)
                .take(),
        );
    }
}

/// Logs events of the given level and above to standard error, from the calling thread. For small
/// programs.
pub fn to_stderr(level: Level) -> Result<(), SetGlobalDefaultError> {
    to_writer(level, glog_line, io::stderr)
}

/// Prints warnings and errors to standard error as sentences, without time and place. For commands.
pub fn to_terminal() -> Result<(), SetGlobalDefaultError> {
    to_writer(Level::WARN, plain::line, io::stderr)
}

/// Like [`to_stderr`], but logs to an open file.
pub fn to_file(level: Level, file: std::fs::File) -> Result<(), SetGlobalDefaultError> {
    to_writer(level, glog_line, file)
}

fn to_writer<W>(level: Level, format: Format, writer: W) -> Result<(), SetGlobalDefaultError>
where
    W: for<'a> MakeWriter<'a> + Send + Sync + 'static,
{
    set_global_default(Logger {
        level: level.into(),
        format,
        writer,
        warnings: Warnings::default(),
    })
}

/// Returns whether an event is a warning, or comes from this project. The ZooKeeper client logs its
/// internal states as information.
fn is_ours(metadata: &Metadata<'_>) -> bool {
    *metadata.level() <= Level::WARN || !metadata.target().starts_with("zookeeper_client")
}

/// Returns the current verbosity: 0 is normal, 1 adds `debug!` events, 2 and more `trace!`.
pub fn verbosity() -> u8 {
    LOG.get()
        .map_or(0, |log| log.verbosity.load(Ordering::Relaxed))
}

/// Changes the verbosity for the given time.
pub fn toggle(verbosity: u8, duration: Duration) -> Result<(), NotStarted> {
    let log = LOG.get().ok_or(NotStarted)?;
    let mut reset = log.reset.lock().unwrap_or_else(PoisonError::into_inner);
    if let Some(earlier) = reset.take() {
        earlier.abort();
    }
    log.set_verbosity(verbosity);
    *reset = Some(log.runtime.spawn(async move {
        tokio::time::sleep(duration).await;
        log.set_verbosity(0);
    }));
    Ok(())
}

/// Returns the path of the log file to show to users.
pub fn file() -> Option<PathBuf> {
    LOG.get()?.file.clone()
}

/// Returns the number of lines that were lost, because the queue was full, a write failed or a warning
/// was repeated too often.
pub fn dropped_lines() -> usize {
    let dropped = LOG.get().map_or(0, |log| log.queue.dropped_lines());
    dropped + FAILED_LINES.load(Ordering::Relaxed)
}

impl Log {
    fn set_verbosity(&self, verbosity: u8) {
        self.verbosity.store(verbosity, Ordering::Relaxed);
        tracing::callsite::rebuild_interest_cache();
    }
}

/// A destination of lines, and the most verbose level that it takes.
type Output = (Level, Box<dyn Write + Send>);

/// Writes each line to all outputs that take its level. Called with one line at a time.
struct Outputs(Vec<Output>);

impl Write for Outputs {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        let level = match line.first() {
            Some(b'E') => Level::ERROR,
            Some(b'W') => Level::WARN,
            _ => Level::INFO,
        };
        let mut result = Ok(());
        for (most_verbose, output) in &mut self.0 {
            if level <= *most_verbose {
                result = output.write_all(line).and(result);
            }
        }
        if result.is_err() {
            FAILED_LINES.fetch_add(1, Ordering::Relaxed);
        }
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Escapes control characters, with which a client could write lines of its own into the log.
fn on_one_line(text: String) -> String {
    if !text.contains(char::is_control) {
        return text;
    }
    let escape = |letter: char| match letter.is_control() {
        true => letter.escape_default().to_string(),
        false => letter.to_string(),
    };
    text.chars().map(escape).collect()
}

/// A function that makes a line of an event and a text to append.
type Format = fn(&Event<'_>, &str) -> Result<String, fmt::Error>;

/// Writes a line for each event. Unlike the subscribers of `tracing_subscriber`, it keeps no table of spans,
/// which every executor would allocate without a use for it.
struct Logger<W> {
    level: LevelFilter,
    format: Format,
    writer: W,
    warnings: Warnings,
}

impl<W> Logger<W> {
    /// Returns the most verbose level to log. As in glog, `--logging_level=WARNING` also hides verbose lines.
    fn max_level(&self) -> LevelFilter {
        match (self.level, verbosity()) {
            (LevelFilter::INFO, 1) => LevelFilter::DEBUG,
            (LevelFilter::INFO, 2..) => LevelFilter::TRACE,
            (level, _) => level,
        }
    }
}

impl<W: for<'a> MakeWriter<'a> + 'static> Subscriber for Logger<W> {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        metadata.is_event() && *metadata.level() <= self.max_level() && is_ours(metadata)
    }

    fn max_level_hint(&self) -> Option<LevelFilter> {
        Some(self.max_level())
    }

    fn event(&self, event: &Event<'_>) {
        let metadata = event.metadata();
        let verdict = match *metadata.level() {
            Level::WARN => self.warnings.count(metadata.callsite(), Instant::now()),
            _ => Verdict::Write,
        };
        let notice = match verdict {
            Verdict::Write => "",
            Verdict::WriteLast => flood::NOTICE,
            Verdict::Drop => {
                FAILED_LINES.fetch_add(1, Ordering::Relaxed);
                return;
            }
        };
        if let Ok(line) = (self.format)(event, notice) {
            // There is nowhere to report that the log can't be written.
            let _ = self.writer.make_writer().write_all(line.as_bytes());
        }
    }

    // Spans are never enabled.
    fn new_span(&self, _: &Attributes<'_>) -> Id {
        Id::from_u64(1)
    }
    fn record(&self, _: &Id, _: &Record<'_>) {}
    fn record_follows_from(&self, _: &Id, _: &Id) {}
    fn enter(&self, _: &Id) {}
    fn exit(&self, _: &Id) {}
}

/// Formats an event as glog does, in UTC:
/// `I1217 08:03:47.123456 12345 file.rs:12] message key=value`.
fn glog_line(event: &Event<'_>, notice: &str) -> Result<String, fmt::Error> {
    let metadata = event.metadata();
    let severity = match *metadata.level() {
        Level::ERROR => 'E',
        Level::WARN => 'W',
        _ => 'I',
    };
    let now = Timestamp::now().strftime("%m%d %T%.6f");
    let path = metadata.file().unwrap_or_default();
    let mut text = String::new();
    DefaultFields::new().format_fields(Writer::new(&mut text), event)?;
    text.truncate(text.floor_char_boundary(MAX_TEXT_BYTES));
    let text = on_one_line(text);
    Ok(format!(
        "{severity}{now} {:>5} {}:{}] {text}{notice}\n",
        rustix::thread::gettid().as_raw_nonzero(),
        path.rsplit('/').next().unwrap_or(path),
        metadata.line().unwrap_or_default(),
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_client_cannot_begin_a_line() {
        let text = on_one_line("user 'é'\nW1224 forged\u{1b}[0m".to_owned());
        assert_eq!(text, r"user 'é'\nW1224 forged\u{1b}[0m");
    }
}
