//! The work of a team's member, from a laptop that reaches one port of one server through a tunnel.

mod rights;
mod workers;

use tests::guide::Guide;
use tests::machines::{Machine, Machines};

use super::machines;

/// Closes all ports of the daemons but the gateway's, and leads a port on loopback there, as `ssh -L` does.
const TUNNEL: &str = "
iptables -A OUTPUT -d 10.0.0.0/24 -p tcp --dport 5050:5054 -j REJECT
systemd-run --socket-property=ListenStream=127.0.0.1:15055 /lib/systemd/systemd-socket-proxyd 10.0.0.1:5055";

/// A server with an agent, and the laptop of Ann, who is in the team `shop`.
pub(crate) struct Office {
    machines: Machines,
}

impl Office {
    pub(crate) fn open() -> Self {
        let office = Self {
            machines: machines(2),
        };
        let (server, laptop) = (office.server(), office.laptop());
        server.run(
            "apt install ./mesos_*.deb
            echo 'cpus:8;mem:8192;disk:8192' > /etc/mesos-agent/resources
            mesos init --servers 10.0.0.1",
        );
        laptop.run(&format!("apt install ./mesos_*.deb{TUNNEL}"));
        Guide::read("docs/start/users-and-teams.md").follow("Add a person", &office.machines);
        laptop.run("mesos login --via=localhost:15055");
        laptop.wait_until("mesos status");
        office
    }

    /// Returns the machine whose root is the administrator.
    pub(crate) fn server(&self) -> &Machine {
        &self.machines[1]
    }

    pub(crate) fn laptop(&self) -> &Machine {
        &self.machines[2]
    }
}

/// Returns the command that deploys a definition with these keys.
fn deploy(keys: &str) -> String {
    format!("mesos deploy - <<'END'\n---\n{{{keys}}}\nEND\n")
}

/// Returns the command that deploys a web server with further keys.
pub(crate) fn deploy_site(name: &str, keys: &str) -> String {
    let command = "echo hello | tee index.html; exec python3 -m http.server $PORT0";
    deploy(&format!(
        "service: {name}, command: '{command}', rollout: {{min_uptime: 0, handover: 0}}, {keys}"
    ))
}
