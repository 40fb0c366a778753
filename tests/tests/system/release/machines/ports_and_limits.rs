//! A team's member uses UDP and loopback ports, and `limits` that the team's quota bounds.

use std::fs;

use tests::images::TestImage;
use tests::machines::Machine;

use crate::machines::{assert_refused, await_agent, machines};

/// Answers each datagram and connection at its ports.
const ECHO: &str = r#"import select, socket
sockets = [socket.create_server(("", 5432))]
for port in 5432, 5140:
    sockets.append(socket.socket(type=socket.SOCK_DGRAM))
    sockets[-1].bind(("", port))
while True:
    for it in select.select(sockets, [], [])[0]:
        if it.type == socket.SOCK_STREAM:
            it.accept()[0].send(b"!")
        else:
            it.sendto(*it.recvfrom(100))
"#;

/// Prints each of its arguments that answers. Its sockets are connected, so they take no reply from another address.
const PROBE: &str = r#"import socket, sys
for it in sys.argv[1:]:
    protocol, host, port = it.split(":")
    with socket.socket(type={"tcp": socket.SOCK_STREAM, "udp": socket.SOCK_DGRAM}[protocol]) as client:
        client.settimeout(1)
        try:
            client.connect((host, int(port)))
            protocol == "udp" and client.send(b"?")
            client.recv(1) and print(it)
        except OSError:
            pass
"#;

const SERVICE: &str = "mesos deploy - <<'END'
service: shop/echo
command: exec python3 /srv/echo.py
private_network: true
health: {}
ports:
  - {container: 5432, publish: 15432, loopback: true}
  - {container: 5432, publish: 15432, loopback: true, protocol: udp}
  - {container: 5140, publish: 514, protocol: udp}
END";

const ON_LOOPBACK: &str = "tcp:127.0.0.1:15432 udp:127.0.0.1:15432";

/// Runs a command with the member's login.
fn as_ann(command: &str) -> String {
    format!("export XDG_CONFIG_HOME=/root/ann; {command}")
}

/// Waits until all of these addresses answer a machine.
#[track_caller]
fn await_answers(client: &Machine, addresses: &str) {
    client.wait_until(&format!(
        r#"[ "$(python3 /srv/probe.py {addresses} | xargs)" = "{addresses}" ]"#
    ));
}

#[test]
fn a_member_needs_no_further_right() {
    let machines = machines(2);
    let (server, other) = (&machines[1], &machines[2]);
    for machine in [server, other] {
        machine.run("apt install ./mesos_*.deb");
        fs::write(machine.path("/srv/echo.py"), ECHO).unwrap();
        fs::write(machine.path("/srv/probe.py"), PROBE).unwrap();
    }
    TestImage::busybox().save(&server.path("/images"), "busybox");
    server.run("echo /images > /etc/mesos-agent/docker_registry; mesos init --servers 10.0.0.1");
    await_agent(server, 1);
    let token = server
        .run(r"mesos teams add shop ann --quota='cpus:1;mem:256' 2>&1 | grep -o 'mesos1-\S*'");
    server.run(&as_ann(&format!("mesos login {token}")));
    server.wait_until("id team-shop");
    server.wait_until(&as_ann("mesos status"));
    ports_answer_where_they_should(server, other);
    the_quota_bounds_memory(server);

    // Without this file, commands ask 127.0.0.1.
    let local = other.spawn_as("root", "rm /etc/mesos/zk; exec mesos-local");
    local.wait_for_line("Ready");
    other.run(SERVICE);
    await_answers(other, &format!("{ON_LOOPBACK} udp:127.0.0.1:514"));
    let closed = "python3 /srv/probe.py {tcp,udp}:10.0.0.2:15432";
    assert_eq!(server.run(closed), "");
}

fn ports_answer_where_they_should(server: &Machine, stranger: &Machine) {
    assert_refused(server, &as_ann(SERVICE), "publish_ports 514");
    server.run("mesos teams allow shop publish_ports 514");
    server.wait_until(&as_ann(&SERVICE.replace("deploy", "deploy --dry-run")));
    server.run(&as_ann(SERVICE));
    let status = server.run(&as_ann("mesos status shop/echo"));
    let published =
        "port 514/udp of every agent; 127.0.0.1:15432 on 10.0.0.1; 127.0.0.1:15432/udp on 10.0.0.1";
    assert!(status.contains(published), "{status}");
    await_answers(server, ON_LOOPBACK);
    server.run("ip address add 10.0.0.101/24 dev eth0");
    await_answers(stranger, "udp:10.0.0.1:514 udp:10.0.0.101:514");

    // The stranger also has routes to the container's addresses. Only its UDP port 5140 on the bridge is mapped, and answers.
    let mapped = server.run("iptables -t nat -S | grep -Po 'to-destination \\K.*' | sort -u");
    let container = mapped.strip_suffix(":5140").unwrap();
    assert!(!container.contains('\n'), "{mapped}");
    let inside = "mesos exec shop/echo -- ip -4 address show eth0 | grep -Po 'inet \\K[\\d.]+'";
    let private = server.run(&as_ann(inside));
    for address in [container, &private] {
        stranger.run(&format!("ip route add {address} via 10.0.0.1"));
    }
    let closed =
        format!("{{tcp,udp}}:{{10.0.0.1:15432,10.0.0.1:5432,{container}:5432,{private}:5432}}");
    await_answers(stranger, &format!("udp:{container}:5140"));
    assert_eq!(stranger.run(&format!("python3 /srv/probe.py {closed}")), "");
    // It would collide with the stranger's own private networks later.
    stranger.run(&format!("ip route delete {private}"));

    server.run(&as_ann("mesos restart shop/echo"));
    await_answers(server, ON_LOOPBACK);
    await_answers(stranger, "udp:10.0.0.1:514");
}

fn the_quota_bounds_memory(server: &Machine) {
    // `dd` holds its block until somebody reads it.
    let private = |megabytes: u32| {
        format!("bs={megabytes}M count=1 | (head -c1 > /dev/null; touch /full; sleep 1000)")
    };
    let deploy = |kind: &str, name: &str, output: &str| {
        server.run(&as_ann(&format!(
            "mesos deploy - <<'END'
{kind}: shop/{name}
image: busybox
command: /bin/busybox dd if=/dev/zero {output}
shm_size: 256
limits: {{cpus: unlimited, mem: unlimited}}
{}
END",
            if kind == "job" { "schedule: R1//P" } else { "" }
        )));
    };
    let await_failure = |name: &str, words: &str| {
        let status = format!("mesos status shop/{name} | grep \"{words}\"");
        server.wait_until(&as_ann(&status));
    };
    deploy("job", "alone", &private(400));
    await_failure("alone", "quota .*is 256 MB");

    deploy("service", "modest", &private(100));
    server.wait_until(&as_ann("mesos exec shop/modest -- test -e /full"));
    let holder = server.run("pgrep -f '^/bin/busybox dd .*100M'");
    let score = server.run(&format!("cat /proc/{holder}/oom_score_adj"));
    assert!(score.parse::<u32>().unwrap() > 900, "{score}");
    server.run("systemctl restart mesos-agent");
    await_agent(server, 1);
    let shared = "of=/dev/shm/file bs=1M count=200; sleep 1000";
    deploy("job", "together", shared);
    await_failure("together", "on this machine, and its quota is 256 MB");
    assert_eq!(server.run("pgrep -f '^/bin/busybox dd .*100M'"), holder);

    server.run("mesos teams add shop --quota='cpus:1;mem:1024'");
    deploy("service", "large", &private(400));
    server.wait_until(&as_ann("mesos exec shop/large -- test -e /full"));
    assert_eq!(server.run("pgrep -f '^/bin/busybox dd .*100M'"), holder);
}
