//! `mesos ui`.

use std::env;
use std::error::Error;
use std::process::{Command, Stdio};

use clap::Args;
use client::cluster::ClusterError;
use client::settings;
use messages::v1::master::call::Type;
use zookeeper::health::Candidate;

use super::operator::call;
use super::{connect, select};
use crate::output::{note, print_text};

/// Opens the web UI.
#[derive(Debug, Args)]
#[command(
    after_help = "For a cluster from `mesos init`, it serves the web UI on loopback until Ctrl-C. That needs no password \
    and no certificate there, and only programs of your own Unix user are admitted."
)]
pub(crate) struct Ui {
    /// The port on loopback. By default a free one.
    #[arg(long, default_value_t = 0, hide_default_value = true)]
    port: u16,
    /// Only prints the address, and starts no browser.
    #[arg(long)]
    no_browser: bool,
}

impl Ui {
    pub(crate) async fn run(&self, master: Option<String>) -> Result<(), Box<dyn Error>> {
        // The port on loopback must not get the cluster's encryption, which `select` would give to the whole process.
        settings::Settings::load()?.select_login(master.clone())?;
        if settings::selected().is_none() {
            return self.open(&direct_url(&select(master)?).await?);
        }
        let node = setup::commands::serve_pages(self.port).await?;
        self.open(&format!("http://{}/", node.address()))?;
        note("The web UI is there until Ctrl-C.");
        daemon::interrupted().await;
        Ok(())
    }

    /// Prints an address, and opens it if this session has a browser.
    fn open(&self, url: &str) -> Result<(), Box<dyn Error>> {
        print_text(&format!("{url}\n"))?;
        let has_screen = ["DISPLAY", "WAYLAND_DISPLAY"]
            .iter()
            .any(|it| env::var_os(it).is_some());
        let browser = env::var_os("BROWSER").or_else(|| has_screen.then(|| "xdg-open".into()));
        if let Some(browser) = browser.filter(|_| !self.no_browser)
            && let Err(error) = Command::new(&browser)
                .arg(url)
                .stdin(Stdio::null())
                .stdout(Stdio::null())
                .spawn()
        {
            note(&format!(
                "Can't start {}: {error}. Open the address yourself.",
                browser.display()
            ));
        }
        Ok(())
    }
}

/// Returns the home of a cluster without a gateway, which is the leading master's.
async fn direct_url(master: &str) -> Result<String, Box<dyn Error>> {
    let cluster = connect(master)?;
    let leader = cluster.call(call(Type::GetMaster)).await?.get_master;
    let leader = leader
        .and_then(|it| it.master_info)
        .ok_or(ClusterError::NoLeader)?;
    Ok(runtime::tls::url(Candidate::from(&leader).address.parse()?))
}
