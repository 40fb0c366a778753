//! `mesos relay`, and the port of `mesos ui`.

use std::net::Ipv4Addr;
use std::sync::Arc;

use clap::Args;
use client::gateway::DAEMON_PREFIX;
use client::login::Login;
use client::settings::{MASTER_PORT, Settings};
use daemon::LocalUsers;
use nix::unistd::Uid;
use runtime::http::{Help, Published, Request, Responder};
use runtime::{Node, NodeConfig};

use super::say;
use crate::Result;
use crate::api::{Servers, selected};
use crate::protocol::PORT;
use crate::relay::{self, Relayed};
use membership::gateway::{MASTER_PATH, SCHEDULER_PATH};

/// Serves the master's and the scheduler's APIs on loopback, without TLS and under your login.
#[derive(Debug, Args)]
#[command(
    after_help = "Example: mesos relay --port=5050 --scheduler-port=8080\n\n\
    It runs until Ctrl-C, and admits only programs of your own Unix user."
)]
pub struct Relay {
    /// The port for the master's API. 0 takes a free one.
    #[arg(long, default_value_t = MASTER_PORT)]
    port: u16,
    /// The port for the scheduler's API. 0 takes a free one.
    #[arg(long, default_value_t = 8080, value_name = "PORT")]
    scheduler_port: u16,
}

impl Relay {
    /// Runs the command for the cluster that `--master` selects.
    ///
    /// # Errors
    ///
    /// If the user has no login there, or a port is taken.
    pub async fn run(&self, master: Option<String>) -> Result<()> {
        Settings::load()?.select_login(master)?;
        let master = listen(self.port, "--port", MASTER_PATH).await?;
        let scheduler = listen(self.scheduler_port, "--scheduler-port", SCHEDULER_PATH).await?;
        say(&format!(
            "Ready. Your programs act as {} at\n  http://{} (master)\n  http://{} (scheduler)",
            Login::new(None, None)?.principal.unwrap_or_default(),
            master.address(),
            scheduler.address()
        ));
        daemon::interrupted().await;
        Ok(())
    }
}

/// Opens a port on loopback that leads to the pages of the selected cluster, under the user's login.
///
/// # Errors
///
/// If the port is taken.
pub async fn serve_pages(port: u16) -> Result<Node> {
    listen(port, "--port", "").await
}

/// Opens a port that leads to a path of the cluster's gateways.
async fn listen(port: u16, flag: &str, path: &'static str) -> Result<Node> {
    let cluster = selected()?;
    let client = Servers::new(&cluster.authority, &cluster.servers)?
        .node()
        .clone();
    let authorization = Login::new(None, None)?
        .authorization
        .map(|it| it.header().clone());
    let serve = move |request: Request, responder: Responder| {
        let (node, authorization) = (client.clone(), authorization.clone());
        tokio::task::spawn_local(async move {
            let relayed = Relayed {
                node: &node,
                request: &request,
                authorization,
            };
            match relayed
                .send_to_any(
                    &cluster.servers,
                    PORT,
                    &format!("{path}{}", request.target()),
                )
                .await
            {
                Ok(upstream) => relay::respond(upstream, responder).await,
                Err(error) => responder.answer(relay::failure(&error)),
            }
        });
    };
    let mut config = NodeConfig::new((Ipv4Addr::LOCALHOST, port).into());
    config.connection_check = Some(Arc::new(LocalUsers::only(Uid::effective().as_raw())));
    let node = Node::start(config).await;
    let node = node.map_err(|error| format!("{error}. Choose another port with {flag}."))?;
    let refuse = || Err("A relay takes no messages: use the HTTP API.".to_owned());
    node.guard_messages(move |_, _| refuse());
    node.guard_links(move |_| refuse());
    node.divert(
        "/relay",
        // A file of a task, served by its agent, must not run as a script with the user's login.
        |path| !path.starts_with(DAEMON_PREFIX),
        Published::later(Help::new("Leads to the cluster.", ""), serve),
    );
    Ok(node)
}
