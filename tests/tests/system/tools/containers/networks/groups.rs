//! The agent's side of a group's network. The tests send the lists, and open their sockets inside the containers.

use std::io::{self, ErrorKind, Read as _, Write as _};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream, UdpSocket};
use std::path::Path;
use std::process::Command;
use std::thread;
use std::time::Duration;

use extensions::networks::{Obstacle, probe};
use serde_json::json;
use tests::agent::Agent;
use tests::cni::Networks;
use tests::groups::{GroupSite, Task, address, in_group, within};
use tests::process::{EVENT_TIMEOUT, Process, program};
use tests::scheduler::command_task;
use tests::{Part, http, leftovers};

use super::{WEB_SERVER, addresses};

/// The port on which [`serve`] listens.
const PORT: u16 = 5432;

/// Time after which a request is repeated.
const RETRY_INTERVAL: Duration = Duration::from_millis(500);

fn start(host_of: &[usize], flags: &[String]) -> GroupSite {
    GroupSite::start(program("mesos-agent").parent().unwrap(), host_of, flags)
}

/// Answers each datagram with a letter. A connection gets that letter, and then its own bytes.
fn serve(task: &Task, letter: u8) {
    let any = (Ipv4Addr::UNSPECIFIED, PORT);
    let (tcp, udp) = task.within(|| {
        (
            TcpListener::bind(any).unwrap(),
            UdpSocket::bind(any).unwrap(),
        )
    });
    thread::spawn(move || {
        for stream in tcp.incoming().flatten() {
            thread::spawn(move || io::copy(&mut [letter].chain(&stream), &mut &stream));
        }
    });
    thread::spawn(move || {
        while let Ok((_, from)) = udp.recv_from(&mut [0]) {
            let _ = udp.send_to(&[letter], from);
        }
    });
}

/// Connects from a namespace, and returns the server's letter.
fn connect(from: &Path, to: impl Into<SocketAddr> + Send) -> io::Result<(u8, TcpStream)> {
    let mut stream = within(from, || {
        TcpStream::connect_timeout(&to.into(), EVENT_TIMEOUT)
    })?;
    let mut letter = [0];
    stream.set_read_timeout(Some(EVENT_TIMEOUT))?;
    stream.read_exact(&mut letter)?;
    Ok((letter[0], stream))
}

/// Returns the letter behind an address of the task's group.
fn letter(from: &Task, last: u8) -> Result<u8, ErrorKind> {
    let connected = connect(&from.namespace(), (address(last), PORT));
    connected.map(|it| it.0).map_err(|it| it.kind())
}

/// Sends several full packets, and expects them back.
fn echo(stream: &mut TcpStream) -> io::Result<()> {
    let mut bytes = [7; 8000];
    stream.write_all(&bytes)?;
    stream.read_exact(&mut bytes)
}

/// Repeats a datagram until it gets an answer.
fn exchange(socket: &UdpSocket, to: impl Into<SocketAddr> + Copy, request: &[u8]) -> Vec<u8> {
    socket.set_read_timeout(Some(RETRY_INTERVAL)).unwrap();
    let mut attempts = (0..EVENT_TIMEOUT.as_millis() / RETRY_INTERVAL.as_millis()).map(|_| {
        let mut answer = [0; 512];
        socket.send_to(request, to.into())?;
        socket
            .recv(&mut answer)
            .map(|length| answer[..length].to_vec())
    });
    attempts.find_map(Result::ok).expect("no answer")
}

fn udp_socket(task: &Task) -> UdpSocket {
    task.within(|| UdpSocket::bind("0.0.0.0:0").unwrap())
}

/// Returns the output of a query to the resolver in the task's `resolv.conf`.
fn lookup(task: &Task, name: &str) -> String {
    task.run(&format!("busybox nslookup -type=a {name}. 2>&1 || true"))
}

#[track_caller]
fn wait_until(what: &str, is_so: impl Fn() -> bool) {
    leftovers::wait_for_none(|| {
        Vec::from_iter((!is_so()).then(|| format!("waiting until {what}")))
    });
}

#[test]
fn groups_on_one_machine_reach_only_their_own_services_also_without_the_agent() {
    let networks = Networks::create();
    networks.add_bridge("out", 1);
    let dns = r#"--default_container_dns={"mesos": [{"network_mode": "CNI", "dns": {"nameservers": ["127.0.0.53"]}}]}"#;
    let flags = [&networks.flags()[..], &[dns.to_owned()]].concat();
    let mut site = start(&[0, 0], &flags);
    let (host, ip) = (site.host(0).namespace_file(), site.host(0).ip);
    // The machine's name server knows no name.
    let upstream = within(&host, || UdpSocket::bind("127.0.0.53:53").unwrap());
    thread::spawn(move || {
        let mut message = [0; 512];
        while let Ok((length, from)) = upstream.recv_from(&mut message) {
            message[2..4].copy_from_slice(&[0x81, 0x83]);
            let _ = upstream.send_to(&message[..length], from);
        }
    });

    let members = [("db.1", 0, 11), ("db.2", 1, 12), ("web", 1, 13)];
    site.send(
        "shop",
        &site.list(61001, &[("db", 2, &[11, 12]), ("web", 3, &[13])], &members),
    );
    site.send(
        "blog",
        &site.list(61002, &[("db", 2, &[11])], &[("other", 0, 11)]),
    );
    // Another framework asks for the network with the ID of a member. It waits for a list meanwhile.
    let offer = site.offer(0);
    site.scheduler.call(json!({"type": "SUPPRESS"}));
    site.scheduler.decline(&offer, 0.0);
    let mut stranger = command_task("db.1", &offer, "true");
    stranger["container"] = json!({"type": "MESOS", "network_infos": [in_group("shop")]});
    let mut execute = Command::new(program("mesos-execute"));
    let stranger = Process::start(execute.args([
        format!("--master={}", site.master()),
        format!("--task={stranger}"),
    ]));
    stranger.wait_for_line("Submitted task");

    let (out, shop) = (json!({"name": "out"}), in_group("shop"));
    let published =
        json!({"name": "out", "port_mappings": [{"host_port": 31000, "container_port": 80}]});
    let first = site.launch(0, "db.1", &[out.clone(), shop.clone()]);
    let offer = site.offer(1);
    let second = site.launch_on(&offer, "db.2", WEB_SERVER, &[out.clone(), shop.clone()]);
    let other = site.launch(0, "other", &[out, in_group("blog")]);
    let nginx = "echo 'daemon off; master_process off; pid pid; events {} http { access_log off; resolver 127.0.0.11 valid=1s;
        server { listen 80; location / { set $name db; proxy_pass http://$name; } } }' > conf
        exec /usr/sbin/nginx -e stderr -p $PWD -c conf";
    let offer = site.offer(1);
    let web = site.launch_on(&offer, "web", nginx, &[published, shop]);
    assert_eq!(
        addresses(&first.status),
        ["out 10.77.1.2", "mesos-group 10.232.0.11"]
    );
    for (task, letter) in [(&first, b'1'), (&second, b'2'), (&other, b'o')] {
        serve(task, letter);
    }

    // Instances take turns, also for one of themselves. The other group has the same addresses.
    let turns = |from| [(); 2].map(|()| letter(from, 2).unwrap());
    assert_eq!(
        [turns(&web), turns(&first), turns(&other)],
        [*b"12", *b"12", *b"oo"]
    );
    assert_eq!(letter(&web, 3), Err(ErrorKind::ConnectionRefused));
    assert_eq!(letter(&other, 12), Err(ErrorKind::ConnectionRefused));
    assert_eq!(
        web.run("getent hosts db web | tr -s ' '"),
        "10.232.0.2 db\n10.232.0.13 web\n"
    );
    assert!(
        lookup(&web, "web").contains("10.232.0.13") && lookup(&first, "web").contains("10.232.0.3")
    );
    assert!(lookup(&other, "web").contains("NXDOMAIN"));

    // A new list moves a flow of UDP, keeps a connection, and adds a name.
    let ((_, mut kept), flow) = (
        connect(&web.namespace(), (address(2), PORT)).unwrap(),
        udp_socket(&web),
    );
    for (instance, letter) in [(11, b"1"), (12, b"2")] {
        site.send(
            "shop",
            &site.list(61001, &[("db", 2, &[instance]), ("new", 4, &[])], &members),
        );
        assert_eq!(exchange(&flow, (address(2), PORT), b"?"), letter);
        echo(&mut kept).unwrap();
    }
    assert!(first.run("cat /etc/hosts").contains("10.232.0.4 new"));
    assert_eq!(letter(&web, 4), Err(ErrorKind::ConnectionRefused));
    stranger.wait_for_line("has not listed it in the group 'shop'");

    site.agents.iter_mut().for_each(Agent::kill);
    wait_until("nginx listens", || TcpStream::connect((ip, 31000)).is_ok());
    assert_eq!(http::get((ip, 31000).into(), "/hostname").text(), "db.2\n");
    echo(&mut kept).unwrap();
    site.run(
        0,
        "iptables-save > /run/mesos-networks/.rules; nft flush ruleset",
    );
    for outside in [host, other.namespace()] {
        let error = connect(&outside, ([10, 77, 1, 2], PORT)).unwrap_err();
        assert_eq!(error.kind(), ErrorKind::ConnectionRefused);
    }
    site.run(0, "iptables-restore /run/mesos-networks/.rules");

    // The next agents have the lists, start the resolvers again, and reset connections to a member that is gone.
    site.run(0, "for it in /run/mesos-networks/*/*/resolver.pid; do kill $(grep -o '[0-9]*' $it | head -n 1); done");
    (0..2).for_each(|it| site.restart(it));
    wait_until("the resolver is back", || {
        lookup(&web, "new").contains("10.232.0.4")
    });
    site.kill("db.1");
    site.wait_for_containers(0, 1);
    site.send(
        "shop",
        &site.list(61001, &[("db", 2, &[12])], &members[1..]),
    );
    assert_eq!(
        echo(&mut kept).unwrap_err().kind(),
        ErrorKind::ConnectionReset
    );

    let mut question = site.question();
    question.subnet = "10.77.0.0/16".parse().unwrap();
    let obstacle = site.ask(0, question).obstacle;
    assert!(
        matches!(&obstacle, Some(Obstacle::Collision { route, .. }) if route == "10.77.1.0/24 on cni1"),
        "{obstacle:?}"
    );
    for task in ["db.2", "web", "other"] {
        site.kill(task);
    }
    leftovers::wait_for_none(|| site.leftovers(0));
}

#[test]
fn a_guest_has_two_networks_with_the_same_addresses_and_its_resolver_heals() {
    let networks = Networks::create();
    networks.add_bridge("out", 1);
    let dns = r#"--default_container_dns={"mesos": [{"network_mode": "CNI", "dns": {"nameservers": ["127.0.0.53", "127.0.0.54"]}}]}"#;
    let mut site = start(&[0], &[&networks.flags()[..], &[dns.to_owned()]].concat());
    let shop = [("web", 0, 11), ("db", 0, 12)];
    site.send(
        "shop",
        &site.list(61001, &[("db", 2, &[12]), ("web", 3, &[11])], &shop),
    );
    let front = [("caddy", 0, 11), ("web", 0, 12)];
    site.send(
        "front",
        &site.list(61002, &[("caddy", 2, &[11]), ("web", 3, &[12])], &front),
    );
    let (out, mut own) = (json!({"name": "out"}), in_group("shop"));
    let db = site.launch(0, "db", &[out.clone(), own.clone()]);
    let caddy = site.launch(0, "caddy", &[out.clone(), in_group("front")]);
    let labels = own["labels"]["labels"].as_array_mut().unwrap();
    labels.push(json!({"key": "own_name", "value": "store"}));
    let web = site.launch(0, "web", &[out, own, in_group("front")]);
    for (task, letter) in [(&db, b'd'), (&caddy, b'c'), (&web, b'w')] {
        serve(task, letter);
    }

    let in_front = Ipv4Addr::new(10, 233, 0, 2);
    assert_eq!(
        web.run("getent hosts store db caddy | tr -s ' '; ip -4 -brief address | tr -s ' ' | cut -d' ' -f3"),
        "10.232.0.11 store\n10.232.0.2 db\n10.233.0.2 caddy\n127.0.0.1/8\n10.232.0.11/16\n10.233.0.12/16\n"
    );
    assert_eq!(
        [letter(&web, 2), letter(&caddy, 3), letter(&db, 3)],
        [Ok(b'd'), Ok(b'w'), Ok(b'w')]
    );
    let (answer, mut stream) = connect(&web.namespace(), (in_front, PORT)).unwrap();
    echo(&mut stream).unwrap();
    assert_eq!(
        [answer],
        *exchange(&udp_socket(&web), (in_front, PORT), &[0; 8000])
    );
    assert_eq!(answer, b'c');
    assert!(lookup(&web, "tasks.caddy").contains("10.233.0.11"));
    assert!(lookup(&web, "tasks.db").contains("10.232.0.12"));

    // The first server answers only after the resolver has gone on to the second.
    let host = site.host(0).namespace_file();
    let [slow, silent] = [53, 54].map(|it| {
        within(&host, || {
            UdpSocket::bind(format!("127.0.0.{it}:53")).unwrap()
        })
    });
    thread::spawn(move || {
        let mut message = [0; 512];
        let (length, from) = slow.recv_from(&mut message).unwrap();
        silent.recv(&mut [0]).unwrap();
        message[2..4].copy_from_slice(&[0x81, 0x83]);
        slow.send_to(&message[..length], from).unwrap();
    });
    assert!(lookup(&web, "elsewhere").contains("NXDOMAIN"));

    site.run(0, "for it in /run/mesos-networks/*/*/resolver.pid; do kill -STOP $(grep -o '[0-9]*' $it | head -n 1); done");
    wait_until("the resolver is replaced", || {
        lookup(&web, "store").contains("10.232.0.11")
    });
    for task in ["web", "db", "caddy"] {
        site.kill(task);
    }
    leftovers::wait_for_none(|| site.leftovers(0));
    site.wait_for_containers(0, 0);
    wait_until("the bridge's rules are gone", || {
        !site.run(0, "iptables-save -t nat").contains("10.77.1.")
    });
}

/// Uses the kernel's WireGuard if there is one. `packages::one_machine` repeats it in a virtual machine that has it.
#[test]
fn a_tunnel_joins_two_machines_and_returns_after_a_power_cut() {
    Part::Containers.require_file("wg");
    let mut site = start(
        &[0, 1],
        &["--network_cni_config_dir=/nonexistent".to_owned()],
    );
    let prober = within(&site.host(0).namespace_file(), || {
        UdpSocket::bind("0.0.0.0:0").unwrap()
    });
    assert_eq!(
        exchange(&prober, (site.host(1).ip, probe::PORT), probe::REQUEST),
        probe::ANSWER
    );
    site.run(1, "nft 'table ip wall { chain in { type filter hook input priority 0; udp dport 61001 drop; }; }'");

    let list = |site: &GroupSite, db| {
        site.list(61001, &[("db", 2, &[11])], &[(db, 1, 11), ("web", 0, 12)])
    };
    site.send("shop", &list(&site, "db.1"));
    let web = site.launch(0, "web", &[in_group("shop")]);
    serve(&site.launch(1, "db.1", &[in_group("shop")]), b'1');
    let silent = |site: &GroupSite| {
        let (_, report) = site.ask(0, site.question()).groups.pop_first().unwrap();
        Vec::from_iter(report.silent)
    };
    wait_until("the closed port is reported", || {
        silent(&site) == [site.host(1).ip]
    });
    let metrics = http::get(site.address(0), "/metrics/snapshot").json();
    assert_eq!(
        metrics["containerizer/mesos/group_networks/silent_peers"],
        1.0
    );
    site.run(1, "nft flush ruleset");
    let (_, mut kept) = connect(&web.namespace(), (address(2), PORT)).unwrap();
    assert_eq!(
        exchange(&udp_socket(&web), (address(2), PORT), &[0; 8000]),
        b"1"
    );
    wait_until("the tunnel is reported to pass", || {
        silent(&site).is_empty()
    });

    let has_program = site
        .leftovers(1)
        .iter()
        .any(|it| it.ends_with("wireguard-go"));
    assert_ne!(has_program, Path::new("/sys/module/wireguard").exists());
    site.agents[1].kill();
    echo(&mut kept).unwrap();
    if has_program {
        site.run(
            1,
            "kill $(grep -o '[0-9]*' /run/mesos-networks/*/*/wireguard.pid | head -n 1)",
        );
    }
    site.restart(1);
    echo(&mut kept).unwrap();

    let before = site.ask(1, site.question());
    site.reboot(1);
    let after = site.ask(1, site.question());
    assert!(after.key != before.key && after.version != before.version);
    assert_eq!(
        after.groups.into_values().next().unwrap().list,
        before.groups.into_values().next().unwrap().list
    );
    site.send("shop", &list(&site, "db.2"));
    serve(&site.launch(1, "db.2", &[in_group("shop")]), b'2');
    assert_eq!(letter(&web, 2), Ok(b'2'));

    for (agent, task) in [(0, "web"), (1, "db.2")] {
        site.kill(task);
        leftovers::wait_for_none(|| site.leftovers(agent));
        within(&site.host(agent).namespace_file(), || {
            UdpSocket::bind("0.0.0.0:61001").unwrap()
        });
    }
}
