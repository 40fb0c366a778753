//! The check that a machine of a cluster from `mesos init` still has the address with which it has joined.

use std::io::ErrorKind;
use std::net::UdpSocket;

use super::{Finding, Level};

/// Returns a finding if the address is gone. Only root can read the machine's files.
pub(super) fn check() -> Option<Finding> {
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
