//! The scheduler of a local cluster, which runs in this process.

use std::net::{IpAddr, TcpListener};
use std::time::Duration;

use scheduler::server::{self, Running};
use tokio::time::{sleep, timeout};

use super::flags::Local;
use super::{POLL_INTERVAL, Problem, complain, load};

/// The port on which Marathon's clients expect a scheduler.
const USUAL_PORT: u16 = 8080;

/// Maximum time to wait until the master has accepted the scheduler.
const SUBSCRIPTION_TIMEOUT: Duration = Duration::from_secs(5);

/// The beginnings of the daemons' flags that the scheduler gets too, so that it is as protected as
/// they are. Others, such as `--zk`, mean something else to it.
const SHARED_FLAGS: &[&str] = &[
    "--acls",
    "--allowed_hosts",
    "--authenticate_http_",
    "--credential",
    "--disk_reserve",
    "--http_",
    "--local_users",
];

/// Starts the scheduler, and waits until commands can find it.
pub(super) async fn start(
    local: &Local,
    master: &str,
    rest: &[String],
) -> Result<Running, Problem> {
    let is_usual_free = || local.port != 0 && TcpListener::bind((&*local.ip, USUAL_PORT)).is_ok();
    let port = local
        .scheduler_port
        .unwrap_or_else(|| if is_usual_free() { USUAL_PORT } else { 0 });
    let mut set = vec![
        format!("--ip={}", local.ip),
        format!("--port={port}"),
        format!("--master={master}"),
        format!("--work_dir={}", local.work_dir.join("scheduler").display()),
    ];
    // Commands connect to this name, and the machine's own may not lead to the address.
    if local
        .ip
        .parse::<IpAddr>()
        .is_ok_and(|ip| !ip.is_unspecified())
    {
        set.push(format!("--hostname={}", local.ip));
    }
    let is_shared = |flag: &&String| {
        SHARED_FLAGS
            .iter()
            .any(|it| flag.replace('-', "_").starts_with(&it.replace('-', "_")))
    };
    let mut shared: Vec<_> = rest.iter().filter(is_shared).cloned().collect();
    // The master's HTTP clients are in its `--credentials`.
    if !shared
        .iter()
        .any(|it| it.starts_with("--http_credentials="))
    {
        let file = rest.iter().find_map(|it| it.strip_prefix("--credentials="));
        shared.extend(file.map(|file| format!("--http_credentials={file}")));
    }
    let flags = load(&server::PROGRAM, &shared, set)?;
    let running = server::start_real(&flags, |_| None).await?;
    let subscribed = async {
        while running.backend().info().master_url.is_none() {
            sleep(POLL_INTERVAL).await;
        }
    };
    if timeout(SUBSCRIPTION_TIMEOUT, subscribed).await.is_err() {
        complain("The master has not accepted the scheduler yet; the logs may say why.");
    }
    Ok(running)
}
