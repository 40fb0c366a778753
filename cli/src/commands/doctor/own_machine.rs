//! The faults of this machine that would make a healthy cluster from `mesos init` seem broken.

use std::io::ErrorKind;
use std::net::UdpSocket;

use client::{gateway, settings};
use futures_util::future::join_all;
use webui::format::ago;

use super::outages::MAX_CLOCK_OFFSET_SECS;
use super::{Finding, Level, contact};

/// Returns a finding if all servers that tell their time disagree with this machine.
pub(super) async fn wrong_clock() -> Option<Finding> {
    let servers = settings::selected()?.servers.iter();
    let addresses: Vec<_> = match gateway::selected() {
        Some(gateway) => vec![gateway.authority()],
        None => servers
            .map(|it| format!("{it}:{}", gateway::PORT))
            .collect(),
    };
    let offsets = join_all(addresses.iter().map(|it| contact::clock_offset(it))).await;
    let least = offsets
        .into_iter()
        .flatten()
        .flatten()
        .map(f64::abs)
        .reduce(f64::min)?;
    (least > MAX_CLOCK_OFFSET_SECS).then(|| Finding {
        check: "clocks",
        level: Level::Fail,
        text: format!(
            "This machine's clock is {} off that of the servers, which makes certificates fail",
            ago(least)
        ),
        advice: "Correct the wrong clock. Run chrony or systemd-timesyncd everywhere.".to_owned(),
    })
}

/// Returns a finding if the address is gone. Only root can read the machine's files.
pub(super) fn lost_address() -> Option<Finding> {
    let machine = setup::store::load_machine().ok()??;
    let address = machine.address;
    let error = UdpSocket::bind((address, 0)).err();
    error.filter(|it| it.kind() == ErrorKind::AddrNotAvailable)?;
    let otherwise = match (machine.is_server(), machine.servers.len()) {
        (false, _) => {
            "run `mesos join` here with a token from `mesos tokens add agent`. That ends its tasks, and keeps its volumes."
        }
        (true, 1) => {
            "run `mesos backup --output=moved.tar.gz` and `mesos init --restore=moved.tar.gz --servers NEW_ADDRESS` here. \
             Services and volumes stay. Other machines and people must then follow, as docs/operate/backup.md says."
        }
        (true, _) => {
            "move the whole cluster, as docs/operate/backup.md says. No master leads meanwhile."
        }
    };
    Some(Finding {
        check: "outages",
        level: Level::Fail,
        text: format!("This machine has joined as {address}, and no longer has that address"),
        advice: format!("Give it that address again if you can. Otherwise {otherwise}"),
    })
}
