//! `mesos-master`: the master daemon.

use std::error::Error;
use std::process::ExitCode;

use daemon::ExitReason;
use daemon::flags::Flags;

use crate::{Options, PROGRAM, Ports, Running, Surroundings, start};

/// Runs the program.
pub fn main() -> ExitCode {
    daemon::run(&PROGRAM, async |flags| {
        daemon::Modules::read(&flags)?.warn_of_others();
        let options = Options::read(&flags, |name| std::env::var(name).ok())?;
        let mut running = start_real(options, &flags).await?;
        running.watch_acls(&PROGRAM);
        let ended = async {
            let reason = (&mut running.ended).await;
            ExitReason::Failed(reason.unwrap_or_else(|_| "the master ended".to_owned()))
        };
        let reason = daemon::serve(&running.node, ended).await;
        running.resign().await;
        Ok(reason)
    })
}

/// Starts a master on this machine.
///
/// # Errors
///
/// If a flag is invalid, or the registry or the port can't be opened.
pub async fn start_real(options: Options, flags: &Flags) -> Result<Running, Box<dyn Error>> {
    options
        .common
        .address
        .remember(options.common.work_dir.as_deref());
    let ports = Ports::real(&options)?;
    Ok(start(options, ports, Surroundings::real(flags)?).await?)
}
