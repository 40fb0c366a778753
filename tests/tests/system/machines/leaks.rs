//! A cluster from `mesos init` without any further setting, as a stranger, a framework and a container see it.

use serde_json::json;
use tests::images::TestImage;
use tests::machines::{Machine, Machines};

use super::{assert_refused, await_agent, machines};

const CURL: &str = "curl -sf --max-time 1";

const BEHIND_SERVER: &str = "198.51.100.2";

/// A second network behind the server, whose only host serves a page.
const SECOND_NETWORK: &str = "ip netns add lan
ip link add lan0 up type veth peer name eth0 netns lan
ip address add 198.51.100.1/24 dev lan0
ip -n lan address add 198.51.100.2/24 dev eth0; ip -n lan link set eth0 up; ip -n lan route add default via 198.51.100.1
systemd-run ip netns exec lan python3 -m http.server 80";

const SERVICES: &str = "mesos deploy - <<'END'
- {service: db, image: box, ports: [{container: 80}], health: /, constraints: [hostname IS 10.0.0.1], kill_grace: 0}
- {service: app, image: box, ports: [{container: 80, publish: 8000}], health: /, uses: [db], kill_grace: 0,
   constraints: [hostname IS 10.0.0.2]}
- {service: plain, command: 'echo order > data/rows; exec python3 -m http.server $PORT0', health: '/?key=hunter2',
   volumes: [{path: data, size: 10MB}], constraints: [hostname IS 10.0.0.1]}
END";

const PROJECT: &str = "mkdir -p shop/public; cd shop; echo '# secret' > .env; echo page > public/index.html
cat > compose.yaml <<'END'
x-box: &box {image: box, restart: always, stop_grace_period: 1s}
networks: {front: , back: {internal: true}}
services:
  web: {<<: *box, networks: [front], volumes: ['./public:/www:ro'], extra_hosts: ['old:192.0.2.9', 'host:host-gateway']}
  app: {<<: *box, networks: [front, back], volumes: ['.:/app']}
  db: {<<: *box, networks: [back], cap_drop: [ALL], pids_limit: 10, security_opt: ['no-new-privileges:true']}
  offline: {<<: *box, network_mode: none}
  polite:
    <<: *box
    stop_signal: SIGUSR1
    command: [sh, -c, 'trap \"echo asked; exit\" USR1; while sleep 0.1; do :; done']
END
mesos deploy .";

#[test]
fn a_secured_cluster_leaks_nothing() {
    let machines = machines(3);
    machines[3].run("apt install ./mesos_*.deb; mv /usr/sbin/nft .");
    assert_refused(
        &machines[3],
        "mesos init --servers 10.0.0.3",
        "Install the package nftables",
    );
    create(&machines);
    check(&machines, &[BEHIND_SERVER]);
}

/// Makes a cluster of the machines 1 and 2, with services. Machine 3 is a stranger.
pub(crate) fn create(machines: &Machines) {
    let (server, agent) = (&machines[1], &machines[2]);
    let image = TestImage::busybox().config(json!({
        "Cmd": ["sh", "-c", "echo hello > /tmp/index.html; exec httpd -f -h /tmp"],
    }));
    for machine in [server, agent] {
        image.save(&machine.path("/images"), "box");
        machine.run("apt install ./mesos_*.deb; echo /images > /etc/mesos-agent/docker_registry");
    }
    server.run("sysctl -w net.ipv4.ip_forward=0; mesos init --servers 10.0.0.1");
    server.run(SECOND_NETWORK);
    agent.run(&format!("mesos join {}", server.run("mesos token agent")));
    await_agent(server, 2);
    server.run(SERVICES);
}

/// Tries each way in. The stranger must not reach the hosts `unrouted` through the server.
pub(crate) fn check(machines: &Machines, unrouted: &[&str]) {
    let (server, agent, stranger) = (&machines[1], &machines[2], &machines[3]);
    check_ports(server, agent, stranger);
    check_forwarding(server, stranger, unrouted);
    check_frameworks(server);
    check_monitoring(server);
    check_compose(server, stranger);
    check_import(server);
}

#[track_caller]
fn assert_closed(client: &Machine, address: &str) {
    let outcome = client.try_as("root", &format!("{CURL} {address}"));
    assert!(!outcome.status.success(), "{address} answers: {outcome:#?}");
}

fn check_ports(server: &Machine, agent: &Machine, stranger: &Machine) {
    stranger.wait_until(&format!("{CURL} 10.0.0.1:8000"));
    server.wait_until("mesos exec app -- sh -c 'timeout 3 wget -qO- $DB_ADDRESS'");
    let used = server.run("mesos exec app -- sh -c 'echo 10.0.0.1:$DB_PORT'");
    let own = ["db", "plain"].map(|name| server.run(&format!("mesos addresses {name}")));
    for address in own.iter().chain([&used]) {
        agent.wait_until(&format!("{CURL} {address}"));
        assert_closed(stranger, address);
    }

    // The table returns after a firewall's reload, and follows the site's file.
    server.run("nft delete table inet mesos-task-ports");
    server.wait_until("nft list table inet mesos-task-ports");
    server.run("echo 10.0.0.3,10.0.0.9 > /etc/mesos/trusted_networks");
    server.wait_until("journalctl -u mesos-membership | grep 'ignoring \"10.0.0.3,10.0.0.9'");
    server.run(r"printf '\xef\xbb\xbf# the office\r\n10.0.0.3\r\n' > /etc/mesos/trusted_networks");
    for address in &own {
        stranger.wait_until(&format!("{CURL} {address}"));
    }
}

fn check_forwarding(server: &Machine, stranger: &Machine, unrouted: &[&str]) {
    let container =
        server.run(r"mesos exec db -- ip -4 -o address show eth0 | grep -Po 'inet \K[\d.]+'");
    let behind = [&[container.as_str()], unrouted].concat();
    for address in &behind {
        server.wait_until(&format!("{CURL} {address}"));
        stranger.run(&format!("ip route add {address} via 10.0.0.1"));
        assert_closed(stranger, address);
    }
    server.run(&format!("mesos exec db -- wget -qO- {BEHIND_SERVER}"));

    // Nothing else has kept the stranger out, and the agent restores its rules.
    server.run("systemctl stop mesos-agent; iptables -t mangle -F FORWARD");
    for address in &behind {
        stranger.wait_until(&format!("{CURL} {address}"));
    }
    server.run("systemctl start mesos-agent");
    for address in &behind {
        stranger.wait_until(&format!("! {CURL} {address}"));
    }
    await_agent(server, 1);
}

fn check_frameworks(server: &Machine) {
    let run = |login: &str, command: &str| {
        let script = format!(
            ". {login}/environment; mesos run --user=$MESOS_TASK_USER {command} < /dev/null"
        );
        server.try_as("root", &format!("({script}) 2>&1"))
    };
    let volume = "/var/lib/mesos/slaves/*/frameworks/*/executors/plain*/runs/latest/data/rows";
    server.run("mesos deactivate 10.0.0.2");
    server.run(&format!("mesos run 'grep order {volume}' < /dev/null"));
    for login in ["spark", "flink"] {
        server.run(&format!(
            "mesos logins add-framework {login} --output={login}"
        ));
        let own = run(login, &format!("'test $(id -un) = framework-{login}'"));
        assert!(own.status.success(), "{own:#?}");
    }
    let read = run("spark", &format!("'! cat {volume}'"));
    assert!(read.status.success(), "{read:#?}");
    let in_image = run("spark", "--image=box 'touch $MESOS_SANDBOX/own'");
    assert!(in_image.status.success(), "{in_image:#?}");
    server.run("mesos reactivate 10.0.0.2");
}

fn check_monitoring(server: &Machine) {
    server.run("mesos authority show > authority.pem; mesos logins add-monitor > password");
    server.run("mesos logins add-monitor | cmp - password");
    let status = |url: &str| {
        server.run(&format!(
            "curl -s --cacert authority.pem -u monitoring/prometheus:$(cat password) -o /dev/null -w '%{{http_code}}' \
             'https://{url}'"
        ))
    };
    for daemon in ["1:5050", "1:5054", "1:5055", "2:5051"] {
        assert_eq!(
            status(&format!("10.0.0.{daemon}/metrics")),
            "200",
            "{daemon}"
        );
    }
    for other in [
        "1:5050/state",
        "1:5050/slaves",
        "1:5050/registrar(1)/registry",
        "1:5050/__processes__",
        "1:5054/v2/apps",
        "1:5055/mesos/state",
        "2:5051/containers",
    ] {
        assert_eq!(status(&format!("10.0.0.{other}")), "403", "{other}");
    }
    let as_reader = "curl -s --cacert authority.pem -u reader:$(mesos logins show reader)";
    for page in ["5051/containers", "5051/state", "5050/state", "5050/tasks"] {
        let seen = server.run(&format!("{as_reader} https://10.0.0.1:{page}"));
        assert!(seen.contains("plain"), "{seen}");
        assert!(
            !seen.contains("echo order") && !seen.contains("hunter2"),
            "{seen}"
        );
    }
}

fn check_compose(server: &Machine, stranger: &Machine) {
    let _outside = stranger.spawn_as("root", "exec python3 -m http.server 9000");
    let printed = server.run(PROJECT);
    assert!(!printed.contains("has no effect"), "{printed}");
    let fetch =
        |from: &str, to: &str| format!("mesos exec shop/{from} -- timeout 2 wget -qO- {to}");
    for (from, to) in [
        ("web", "app"),
        ("app", "db"),
        ("db", "app"),
        ("web", "10.0.0.3:9000"),
        ("offline", "127.0.0.1"),
    ] {
        server.wait_until(&fetch(from, to));
    }
    let instance = server.run("mesos exec shop/db -- hostname -i");
    for (from, to) in [
        ("web", "db"),
        ("web", &instance),
        ("db", "web"),
        ("db", "10.0.0.3:9000"),
        ("db", "10.0.0.1:8000"),
        ("offline", "app"),
        ("offline", "10.0.0.3:9000"),
        ("app", "offline"),
    ] {
        assert_refused(server, &fetch(from, to), "refused");
    }

    server.run("mesos exec shop/db -- grep 'CapBnd:.0000000000000000' /proc/1/status");
    let forks = "mesos exec shop/db -- sh -c 'for n in $(seq 20); do sleep 2 & done; wait'";
    assert_refused(server, forks, "fork");
    let hosts = server.run("mesos exec shop/web -- cat /etc/hosts");
    assert!(
        hosts.contains("192.0.2.9 old") && hosts.contains("10.231.0.1 host"),
        "{hosts}"
    );

    server.run("mesos exec shop/app -- grep secret /app/.env");
    assert_eq!(
        server.run("mesos exec shop/web -- cat /www/index.html"),
        "page"
    );
    assert_eq!(
        server.run("mesos exec shop/web -- find /mnt /www -name .env"),
        ""
    );

    server.run("mesos stop shop/polite");
    server.wait_until("mesos logs shop/polite | grep asked");
}

fn check_import(server: &Machine) {
    server.run(
        "mkdir wiki old; echo row > old/rows
        echo '{volumes: {data: {external: true}}, services: {db: {image: box, restart: always, volumes: [data:/data]}}}' \
          > wiki/compose.yaml",
    );
    let mut deployment = server.spawn_as("root", "mesos deploy wiki");
    server.wait_until("mesos status wiki/db | grep 'mesos volumes import wiki/data FOLDER'");
    server.run("mesos volumes import wiki/data old");
    assert!(deployment.wait().success(), "{}", deployment.printed());
    assert_eq!(server.run("mesos exec wiki/db -- cat /data/rows"), "row");
}
