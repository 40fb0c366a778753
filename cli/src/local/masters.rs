//! The masters of the cluster: one in this process, or several in processes of their own.

use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use runtime::tls;

use crate::local::flags::Local;
use crate::local::several::Several;
use crate::local::{Problem, load, say};

/// Time for which services wait for an agent of the last start. All agents start with the master, or not at all.
const AGENT_RETURN_TIMEOUT: Duration = Duration::from_secs(10);

pub(crate) enum Masters {
    One(Box<master::Running>),
    Several(Several),
}

impl Masters {
    /// Starts the masters.
    pub(crate) async fn start(
        local: &Local,
        rest: &[String],
        log_dir: &Path,
    ) -> Result<Self, Problem> {
        if local.masters > 1 {
            return Several::start(local, rest, log_dir).map(Self::Several);
        }
        let master = start_one(local, rest).await?;
        say(&format!("  master    {}", tls::url(master.node.address())));
        Ok(Self::One(Box::new(master)))
    }

    /// Returns the value of `--master` for agents and frameworks.
    pub(crate) fn locator(&self) -> String {
        match self {
            Self::One(master) => master.node.address().to_string(),
            Self::Several(several) => several.locator.to_string(),
        }
    }

    /// Returns the address of a master, which redirects to the leading one.
    pub(crate) fn address(&self) -> SocketAddr {
        match self {
            Self::One(master) => master.node.address(),
            Self::Several(several) => several.address,
        }
    }

    /// Waits until no master can continue, and returns the reason. Prints which one leads if there are
    /// several.
    pub(crate) async fn ended(&mut self) -> String {
        match self {
            Self::One(master) => {
                let reason = (&mut master.ended).await;
                reason.unwrap_or_else(|_| "the master ended".to_owned())
            }
            Self::Several(several) => several.report_leaders().await,
        }
    }
}

async fn start_one(local: &Local, rest: &[String]) -> Result<master::Running, Problem> {
    let set = vec![
        format!("--ip={}", local.ip),
        format!("--port={}", local.port),
        format!("--work_dir={}", local.work_dir.join("master").display()),
    ];
    let flags = load(&master::PROGRAM, rest, set)?;
    let mut options = master::Options::read(&flags, |_| None)?;
    options.core.agent_reregister_timeout = AGENT_RETURN_TIMEOUT;
    master::start_real(options, &flags).await
}
