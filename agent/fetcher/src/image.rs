//! `mesos-fetcher --image`: pulls an image for the agent's store, or copies its layers for a container.
//!
//! [`images::protocol`] describes the exchange with the store.

mod address;
mod certificates;
mod challenge;
mod context;
mod endpoint;
pub(crate) mod files;
mod full_disk;
#[doc(hidden)]
pub mod fuzzing;
mod health_check;
mod http;
mod json;
mod layer;
mod login;
mod manifest;
mod merge;
mod mirrors;
mod origin;
mod pull;
mod registry;
mod resume;
mod retry;
mod saved;
mod session;
mod status;
mod tap;

use std::fs::File;
use std::io::{self, BufReader};
use std::os::fd::AsFd as _;
use std::process::{self, ExitCode};
use std::sync::mpsc::{self, Receiver};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread;

use images::protocol::{self, Order, Report};
use rustix::process::{Signal, getpid, kill_process_group};

use crate::redact::without_credentials;

/// Maximum length of an error or a warning. It may quote a registry or an archive, and ends up in a task's status.
const MAX_ERROR_CHARS: usize = 2000;

/// Carries out one order of the store, which is at the other end of the standard input.
pub(crate) fn main() -> ExitCode {
    let Ok((reporter, orders)) = connect() else {
        return ExitCode::FAILURE;
    };
    let reporter = Arc::new(reporter);
    let result = match orders.recv() {
        Ok(Order::Pull(order)) => pull::run(*order, &orders, Arc::clone(&reporter)),
        Ok(Order::Copy { layers, target }) => merge::merge(&layers, &target).map(|lost| {
            lost.report("a copy of an image", &reporter);
        }),
        Ok(Order::Layers(_)) | Err(_) => Err(unexpected_order()),
    };
    match result {
        Ok(()) => reporter.send(&Report::Done),
        Err(error) => reporter.fail(&error),
    }
    ExitCode::SUCCESS
}

/// Sends reports to the store, from any thread.
struct Reporter(Mutex<File>);

impl Reporter {
    fn send(&self, report: &Report) {
        // If the store is gone, the thread that reads orders ends the program.
        let _ = protocol::send(&*lock(&self.0), report);
    }

    /// Reports a failure. The store then kills this program.
    fn fail(&self, error: &io::Error) {
        self.send(&Report::Failed(printable(&error.to_string())));
    }

    fn warn(&self, text: &str) {
        self.send(&Report::Warning(printable(text)));
    }
}

/// Returns a text as one line of limited length, without passwords.
fn printable(text: &str) -> String {
    let text = without_credentials(text);
    let text = text.chars().take(MAX_ERROR_CHARS);
    text.map(|c| if c.is_control() { ' ' } else { c }).collect()
}

/// Starts the thread that reads orders, and that ends the program when the store is gone.
fn connect() -> io::Result<(Reporter, Receiver<Order>)> {
    let socket = File::from(io::stdin().as_fd().try_clone_to_owned()?);
    let mut input = BufReader::new(socket.try_clone()?);
    let (sender, orders) = mpsc::channel();
    thread::Builder::new().spawn(move || {
        while let Ok(Some(order)) = protocol::receive(&mut input) {
            let _ = sender.send(order);
        }
        // The store has made this process the leader of a group, which includes credential helpers.
        let _ = kill_process_group(getpid(), Signal::KILL);
        process::exit(1);
    })?;
    Ok((Reporter(Mutex::new(socket)), orders))
}

fn unexpected_order() -> io::Error {
    io::Error::other("mesos-fetcher doesn't understand the agent: restart the agent")
}

/// Returns a function that says what an error is about, and keeps its kind.
fn about(subject: impl std::fmt::Display) -> impl Fn(io::Error) -> io::Error {
    move |error| io::Error::new(error.kind(), format!("{subject}: {error}"))
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
