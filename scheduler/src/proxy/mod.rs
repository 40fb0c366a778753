//! `mesos-proxy`: forwards TCP connections and UDP datagrams from published ports to the instances of services.
//!
//! The scheduler runs one on each agent, connects to its control port, and sends it each version of the address lists
//! (`wire.rs`, `control.rs`). The proxy keeps the latest lists for as long as it gets no others. It listens on each
//! port (`ports.rs`), and takes the instances in turn (`balancer.rs`). It forwards connections (`tcp.rs`, `relay.rs`) and
//! flows of datagrams (`udp.rs`). One thread does all of it.

mod balancer;
mod control;
mod insiders;
mod interfaces;
mod metrics;
mod ports;
mod relay;
mod tcp;
#[cfg(test)]
mod tests;
mod udp;
pub(crate) mod wire;

use std::error::Error;
use std::io::{self, Write as _};
use std::process::ExitCode;
use std::rc::Rc;
use std::time::Duration;

use scheduler_core::proxy::{IP_VARIABLE, IPV6_VARIABLE, KEY_VARIABLE, NAME};
use tokio::net::TcpListener;

pub use control::{Control, Table};
use ports::Ports;
pub use wire::{Audience, Lists, Signer};

/// Time for which connections may go on after a request to end.
const SHUTDOWN_GRACE: Duration = Duration::from_secs(2);

/// Delay after a failed `accept`, which usually lacks a file descriptor.
const ACCEPT_RETRY: Duration = Duration::from_millis(100);

/// Runs the program `mesos-proxy`.
pub fn main() -> ExitCode {
    runtime::open_files::raise_limit();
    match runtime::run(run()) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            log(&error.to_string());
            ExitCode::FAILURE
        }
    }
}

async fn run() -> Result<(), Box<dyn Error>> {
    let variable = |name: &str| {
        std::env::var(name).map_err(|_| format!("needs {name}: only the scheduler starts it"))
    };
    let key = variable(KEY_VARIABLE)?;
    let machine = variable(IP_VARIABLE)?;
    let ip = interfaces::listen_address(&machine);
    let control = TcpListener::bind((ip, variable("PORT0")?.parse::<u16>()?)).await?;
    let ports = Rc::new(Ports::new(machine, variable(IPV6_VARIABLE).is_ok()));
    tokio::select! {
        () = control::serve(control, key.as_bytes().into(), Rc::clone(&ports)) => {}
        () = ports.keep_trying() => {}
        () = ports.keep_rechecking() => {}
        () = daemon::interrupted() => {}
    }
    let _ = tokio::time::timeout(SHUTDOWN_GRACE, ports.close()).await;
    Ok(())
}

/// Writes a line to the task's output.
fn log(text: &str) {
    let _ = writeln!(io::stderr(), "{NAME}: {text}");
}
