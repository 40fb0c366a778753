//! Containers behind the firewalls of the guide, and the warnings that their images and ports cause.

use serde_json::json;
use tests::guide::Guide;
use tests::images::TestImage;
use tests::machines::Machine;

use crate::machines::{await_agent, machines};

const FIREWALLS: &str = "docs/operate/firewalls.md";

/// An address of the second machine that is outside of the cluster's network.
const OUTSIDE: &str = "198.51.100.2";

/// Deploys a service on each machine, and one that is healthy but publishes a port on which it doesn't listen.
const DEPLOY: &str = "mesos deploy - <<'END'
- {service: db, image: web, ports: [{container: 80, publish: 8000}], health: /, constraints: [hostname IS 10.0.0.1]}
- {service: app, image: web, ports: [{container: 80}], health: /, constraints: [hostname IS 10.0.0.2], uses: [db],
   kill_grace: 0}
- {service: deaf, image: web, ports: [{container: 81, publish: 8001}], health: {command: 'true'},
   constraints: [hostname IS 10.0.0.1]}
END";

/// Asks `db` through the proxy beside `app`, and then directly, which needs the container's address to be translated.
const ASK_DB: &str = "mesos exec app -- sh -c 'timeout 3 wget -qO- $DB_ADDRESS && timeout 3 wget -qO- 10.0.0.1:8000'";

/// Echoes datagrams at a port of the groups' tunnels.
const UDP_ECHO: &str = r#"exec python3 -c "
from socket import *
it = socket(type=SOCK_DGRAM); it.bind(('', 61999))
while True: it.sendto(*it.recvfrom(9))""#;
const ASK_UDP: &str = "exec 3<> /dev/udp/10.0.0.1/61999; echo >&3; read -t 1 <&3";

/// Waits until all that the cluster needs passes, and asserts that a stranger reaches only the published port.
#[track_caller]
fn check_passage(server: &Machine, agent: &Machine) {
    server.wait_until(ASK_DB);
    agent.wait_until(ASK_UDP);
    let (task, curl) = (
        server.run("mesos addresses db --all"),
        "curl -sf --max-time 1",
    );
    agent.wait_until(&format!("{curl} {task}"));
    agent.wait_until(&format!("{curl} --interface {OUTSIDE} 10.0.0.1:8000"));
    for closed in [task.as_str(), "10.0.0.1:5050"] {
        let outcome = agent.try_as("root", &format!("{curl} --interface {OUTSIDE} {closed}"));
        assert_eq!(
            outcome.status.code(),
            Some(28),
            "{closed} does not time out"
        );
    }
}

#[test]
fn containers_work_behind_ufw_and_nftables_and_after_a_reload() {
    let machines = machines(2);
    let (server, agent) = (&machines[1], &machines[2]);
    let mut guide = Guide::read(FIREWALLS);
    guide.follow("With ufw", &machines);
    let image = TestImage::busybox().config(json!({
        "Cmd": ["sh", "-c", "echo hello > /tmp/index.html; exec httpd -f -h /tmp"],
        "Volumes": {"/data": {}},
        "ExposedPorts": {"80/tcp": {}},
    }));
    for machine in [server, agent] {
        image.save(&machine.path("/images"), "web");
        machine.run("apt install ./mesos_*.deb; echo /images > /etc/mesos-agent/docker_registry");
    }
    server.run(&format!(
        "mesos init --servers 10.0.0.1; ip route add {OUTSIDE} dev eth0"
    ));
    let token = server.run("mesos token agent");
    agent.run(&format!(
        "mesos join {token}; ip address add {OUTSIDE} dev eth0"
    ));
    await_agent(server, 2);
    let _echo = server.spawn_as("root", UDP_ECHO);

    let printed = server.run(DEPLOY);
    for (warning, count) in [
        ("warning: db", 0),
        (
            "warning: deaf: The image exposes port 80, to which nothing leads",
            1,
        ),
        ("warning: app", 0),
    ] {
        assert_eq!(
            printed.matches(warning).count(),
            count,
            "{warning}\n{printed}"
        );
    }
    // The image's `VOLUME` gets a volume, so it needs no warning.
    server.run("mesos volumes | grep db");
    server.run("! curl -sf --max-time 1 10.0.0.1:8001");
    check_passage(server, agent);
    server.wait_until(
        "mesos status deaf | grep '1/1, running, .* refuses connections behind port 8001'",
    );
    let _listener = server.spawn_as("root", "mesos exec deaf -- httpd -f -p 81");
    server.wait_until("mesos status deaf | grep '1/1, healthy'");

    // Containers of an earlier agent get their rules back, too.
    agent.run("ufw disable; systemctl restart mesos-agent");
    server.run("ufw disable");
    guide.follow("With nftables", &machines);
    for machine in [server, agent] {
        // Its stop removes all rules.
        machine.run("systemctl restart nftables");
    }
    check_passage(server, agent);
    server.wait_until("mesos status db | grep '1/1, healthy'");
    agent.wait_until("journalctl -u mesos-agent | grep 'restored rules of iptables'");

    // The plugins take the restored rules for their own.
    server.run("mesos remove app --destroy-volumes");
    agent.wait_until("[[ $(iptables-save) != *'id: '* ]]");
}
