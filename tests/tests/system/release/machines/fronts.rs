//! A team's member follows `https.md` on two machines, with the real Caddy, and Pebble in place of Let's Encrypt.

use std::collections::BTreeSet;
use std::fs;

use serde_json::json;
use tests::images::{Layer, servers};
use tests::machines::{Machine, Machines};

use crate::loopback::packages::repository;
use crate::machines::{assert_refused, await_agent, machines};

const SERVER: u8 = 1;
const AGENT: u8 = 2;
/// A machine on the same LAN, with the clients and the certificate authority.
const OUTSIDE: u8 = 3;

/// Caddy renews a certificate after two thirds of this time.
const CERTIFICATE_SECONDS: u32 = 45;

/// The start of the Caddyfile.
const GLOBAL_OPTIONS: &str = "{\n\tacme_ca https://10.0.0.3:14000/dir\n\trenew_interval 2s\n}\n";

/// Answers with the container's name, and logs the client as the official image does.
const SITE: &str = "log_format clients 'client $http_x_forwarded_for';
server { listen 80; access_log /dev/stdout clients; return 200 $hostname; }";

/// Prints the open TCP ports of a test machine, below those that Linux gives to outgoing connections.
const OPEN_PORTS: &str = "import socket, sys
for port in range(1, 32768):
    with socket.socket() as client:
        if client.connect_ex((sys.argv[1], port)) == 0:
            print(port)
";

/// Each instance finds its own address, and its peers by DNS.
const ALERTMANAGERS: &str = "service: acme/alerts/manager
image: alertmanager
command: [--cluster.peer=tasks.manager:9094]
instances: 2
mem: 128
constraints: [hostname UNIQUE]
private_network: true";

pub(super) fn as_member(command: &str) -> String {
    format!("export XDG_CONFIG_HOME=/root/ann; {command}")
}

fn blocks(language: &str) -> Vec<String> {
    blocks_of("docs/run/https.md", language)
}

/// Returns the blocks of a page of the manual in a language.
pub(super) fn blocks_of(page: &str, language: &str) -> Vec<String> {
    let page = fs::read_to_string(repository().join(page)).unwrap();
    let start = format!("{language}\n");
    let blocks = page.split("```").skip(1).step_by(2);
    blocks
        .filter_map(|it| Some(it.strip_prefix(&start)?.to_owned()))
        .collect()
}

pub(super) fn write(machine: &Machine, path: &str, text: &str) {
    let path = machine.path(&format!("/root/{path}"));
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    fs::write(path, text).unwrap();
}

/// Starts a cluster with the team `acme`, and with these images on both machines.
pub(super) fn start_cluster(machines: &Machines, images: &[(&str, tests::images::TestImage)]) {
    let (server, agent) = (&machines[SERVER], &machines[AGENT]);
    for machine in [server, agent] {
        machine.run("apt install ./mesos_*.deb; echo /images > /etc/mesos-agent/docker_registry");
        for (name, image) in images {
            image.save(&machine.path("/images"), name);
        }
    }
    server.run("mesos init --servers 10.0.0.1");
    agent.run(&format!("mesos join {}", server.run("mesos token agent")));
    (SERVER..=AGENT).for_each(|it| await_agent(server, it));
    let token = server.run(r"mesos teams add acme ann 2>&1 | grep -o 'mesos1-\S*'");
    server.run(&as_member(&format!("mesos login {token}")));
    for machine in [server, agent] {
        machine.wait_until("id team-acme");
    }
    server.wait_until(&as_member("mesos status"));
}

/// Starts Pebble, which checks each name at ports 80 and 443. Returns the certificate of its API.
fn start_authority(outside: &Machine) -> String {
    fs::copy("/usr/bin/pebble", outside.path("/usr/bin/pebble")).unwrap();
    let settings = json!({"pebble": {
        "listenAddress": "10.0.0.3:14000", "managementListenAddress": "10.0.0.3:15000",
        "certificate": "/root/api.crt", "privateKey": "/root/api.key",
        "httpPort": 80, "tlsPort": 443, "certificateValidityPeriod": CERTIFICATE_SECONDS,
    }});
    write(outside, "pebble.json", &settings.to_string());
    let mut openssl = std::process::Command::new("openssl");
    let request = "req -x509 -newkey rsa:2048 -nodes -subj /CN=pebble -addext subjectAltName=IP:10.0.0.3 -keyout api.key -out api.crt";
    let made = openssl
        .args(request.split(' '))
        .current_dir(outside.path("/root"))
        .output()
        .unwrap();
    assert!(made.status.success(), "{made:?}");
    outside.run("systemd-run -E PEBBLE_VA_NOSLEEP=1 -E PEBBLE_WFE_NONCEREJECT=0 pebble -config /root/pebble.json");
    outside.wait_until("curl -sf --cacert api.crt https://10.0.0.3:15000/roots/0 -o root.crt");
    outside.run("cat api.crt")
}

/// Returns the command that fetches a site, and checks its certificate.
fn fetch(site: &str) -> String {
    format!("curl -sf --max-time 5 --cacert root.crt https://{site}.example.com")
}

/// Waits until each site's name leads to its present container, which has logged the client's address.
#[track_caller]
fn await_sites(machines: &Machines) {
    for site in ["blog", "shop"] {
        let container = machines[SERVER].wait_until(&as_member(&format!(
            "mesos exec acme/{site}/web -- hostname"
        )));
        machines[OUTSIDE].wait_until(&format!("[ \"$({})\" = {container} ]", fetch(site)));
        let log = format!("mesos logs acme/{site}/web | grep -x 'client 10.0.0.{OUTSIDE}'");
        machines[SERVER].wait_until(&as_member(&log));
    }
}

fn open_ports(machines: &Machines) -> BTreeSet<(u8, u16)> {
    let of = |number: u8| {
        let ports = machines[OUTSIDE].run(&format!("python3 ports.py 10.0.0.{number}"));
        Vec::from_iter(ports.lines().map(|it| (number, it.parse().unwrap())))
    };
    (SERVER..=AGENT).flat_map(of).collect()
}

fn other_teams_join_only_the_front(server: &Machine) {
    let token = server.run(r"mesos teams add rival bob 2>&1 | grep -o 'mesos1-\S*'");
    let as_bob = |command: &str| format!("export XDG_CONFIG_HOME=/root/bob; {command}");
    server.run(&as_bob(&format!("mesos login {token}")));
    let join = |group: &str| {
        let guest = format!(
            "service: rival/site/web\nimage: nginx\nprivate_network: true\nnetworks: [{group}]"
        );
        as_bob(&format!("echo '{guest}' | mesos deploy --dry-run - 2>&1"))
    };
    server.wait_until(&format!(
        "({} || true) | grep 'use_services acme'",
        join("acme/proxy")
    ));
    server.run("mesos teams allow rival use_services acme");
    let warned = server.wait_until(&join("acme/proxy"));
    assert!(
        warned.contains("is reached as 'rival-site-web'"),
        "{warned}"
    );
    assert_refused(server, &join("acme/shop"), "joins only that of a front");
}

#[test]
fn two_sites_have_certificates_through_a_rollout_a_renewal_and_a_reboot() {
    let mut machines = machines(3);
    let (server, outside) = (&machines[SERVER], &machines[OUTSIDE]);
    let nginx = servers::nginx().layer(Layer::new().file("etc/nginx/conf.d/default.conf", SITE));
    start_cluster(
        &machines,
        &[
            ("caddy", servers::caddy(&start_authority(outside))),
            ("nginx", nginx),
        ],
    );
    write(outside, "ports.py", OPEN_PORTS);
    let of_cluster = open_ports(&machines);

    let (files, caddyfile, commands) = (blocks("yaml"), blocks("caddyfile"), blocks("text"));
    write(server, "proxy/compose.yaml", &files[0]);
    write(
        server,
        "proxy/Caddyfile",
        &format!("{GLOBAL_OPTIONS}{}", caddyfile[0]),
    );
    let with_database = files[1].replace("services:\n", "services:\n  db: {image: nginx}\n");
    write(server, "blog/compose.yaml", &files[1]);
    write(server, "shop/compose.yaml", &with_database);
    let alone = server.run(&as_member("mesos deploy --dry-run blog 2>&1"));
    assert!(alone.contains("'acme/proxy' does not exist"), "{alone}");
    assert_refused(server, &as_member("mesos deploy proxy"), "publish_ports 80");
    server.run(&commands[0]);
    // The front is on the server and the sites are on the agent, so requests pass a tunnel.
    outside.run("echo 10.0.0.1 blog.example.com shop.example.com >> /etc/hosts");
    let (front, site) = commands[1].split_once('\n').unwrap();
    server.run("mesos deactivate 10.0.0.2");
    server.wait_until(&as_member(front));
    server.run("mesos reactivate 10.0.0.2; mesos deactivate 10.0.0.1");
    server.run(&as_member(site));
    server.run(&as_member(
        "mesos status acme/proxy/caddy | grep 'port 443 on 10.0.0.1'",
    ));
    let first = outside.wait_until(&fetch("blog"));

    let warned = server.run(&as_member("mesos deploy shop 2>&1"));
    assert!(
        warned.contains("this service is reached as 'shop-web'"),
        "{warned}"
    );
    server.run("mesos reactivate 10.0.0.1");
    server.run(&format!("echo '{}' >> proxy/Caddyfile", caddyfile[1]));
    server.wait_until(&as_member(front));
    await_sites(&machines);
    assert_eq!(outside.run(&fetch("blog")), first);
    let reach = |from: &str, to: &str| {
        as_member(&format!("mesos exec acme/{from} -- wget -qO- http://{to}"))
    };
    server.run(&reach("shop/web", "db"));
    assert_refused(server, &reach("proxy/caddy", "db"), "bad address");
    let added = &open_ports(&machines) - &of_cluster;
    // Clients on IPv6 need the proxy, which has a port of its own.
    let of_proxies = (SERVER..=AGENT).map(|number| {
        let port = r#"ss -4Hltne | grep "uid:$(id -u mesos-proxy) " | grep -Po ':\K3\d{4} '"#;
        (number, machines[number].run(port).trim().parse().unwrap())
    });
    assert_eq!(
        added,
        of_proxies.chain([(SERVER, 80), (SERVER, 443)]).collect()
    );
    server.run("curl -sfk --resolve blog.example.com:443:[::1] https://blog.example.com");

    other_teams_join_only_the_front(server);

    // A member's names begin below her team.
    server.run(&as_member("mesos restart blog/web"));
    await_sites(&machines);
    assert_ne!(outside.run(&fetch("blog")), first);

    let expiry = format!("{} -v 2>&1 | grep 'expire date'", fetch("blog"));
    let before = outside.wait_until(&expiry);
    outside.wait_until(&format!("{expiry} | grep -vF '{before}'"));

    server.run("sysctl -w net.ipv4.ip_forward=0");
    assert_refused(server, "mesos doctor", "sysctl -w net.ipv4.ip_forward=1");

    (SERVER..=AGENT).for_each(|it| machines[it].reboot());
    await_sites(&machines);
}

#[test]
fn two_alertmanagers_keep_one_cluster_for_two_minutes() {
    let machines = machines(2);
    start_cluster(&machines, &[("alertmanager", servers::alertmanager())]);
    let server = &machines[SERVER];
    write(server, "alerts.yaml", ALERTMANAGERS);
    server.run(&as_member("mesos deploy alerts.yaml"));
    // Only a machine's own container is in its list of processes.
    let metric = |name: &str| {
        format!(
            "nsenter --net --target $(pgrep -f '^prometheus-alertmanager') curl -s 127.0.0.1:9093/metrics | \
             grep -Po '^alertmanager_cluster_{name} \\K.*'"
        )
    };
    let both = [server, &machines[AGENT]];
    for machine in both {
        machine.wait_until(&format!("{} | grep -x 2", metric("members")));
    }
    // Each probes its peer once a second.
    for probes in (20..=120).step_by(20) {
        server.wait_until(&format!(
            "[ $({}) -ge {probes} ]",
            metric("pings_seconds_count{[^}]*}")
        ));
    }
    for machine in both {
        let counts = ["members", "peers_left_total"].map(|it| machine.run(&metric(it)));
        assert_eq!(counts, ["2", "0"]);
    }
}
