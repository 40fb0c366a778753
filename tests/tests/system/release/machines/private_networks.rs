//! Two teams run the application of `networking.md` under the same names, across a server and an agent.

use std::fs;

use tests::images::servers;
use tests::machines::{Machine, Machines};

use crate::loopback::packages::repository;
use crate::machines::{assert_refused, await_agent, machines};

const SERVER: u8 = 1;
const AGENT: u8 = 2;
/// A machine on the same LAN that belongs to no cluster.
const STRANGER: u8 = 3;

/// The teams, with the ports that they publish.
const TEAMS: [(&str, u16); 2] = [("shop", 8000), ("blog", 8001)];

/// Answers with the first team that has written to its database, and with its own machine.
const APP: &str = r#"mkdir -p /www/cgi-bin
cat > /www/cgi-bin/owner <<END
#!/bin/sh
echo
redis-cli -h $DB_HOST -p $DB_PORT setnx owner $SHOP > /dev/null
echo \$(redis-cli -h db get owner) $MACHINE
END
chmod +x /www/cgi-bin/owner
exec httpd -f -p 8080 -h /www"#;

const CLOSE_TUNNELS: &str = "nft 'table inet test { chain in { type filter hook input priority 0; udp dport 61000-61999 drop; }; }'";

/// Prints each of its arguments that accepts a connection.
const PROBE: &str = r#"import socket, sys
for address in sys.argv[1:]:
    host, port = address.split(":")
    with socket.socket() as client:
        client.settimeout(1)
        if client.connect_ex((host, int(port))) == 0:
            print("open", address)
"#;

/// Runs a command with the login of a team's member.
fn as_member(team: &str, command: &str) -> String {
    format!("export XDG_CONFIG_HOME=/root/{team}; {command}")
}

/// Returns the command that deploys the manual's file, with `app` on one machine and the rest on the agent.
fn deploy((team, port): (&str, u16), app: u8, flags: &str) -> String {
    let page = fs::read_to_string(repository().join("docs/run/networking.md")).unwrap();
    let (_, rest) = page.split_once("```yaml\n").unwrap();
    let mut file = rest.split_once("```").unwrap().0.to_owned();
    for (service, machine) in [("db", AGENT), ("app", app), ("web", AGENT)] {
        let place = format!("constraints: [hostname IS 10.0.0.{machine}]");
        let line = format!("/{service}\n");
        file = file.replace(&line, &format!("{line}{place}\nkill_grace: 0\n"));
    }
    let file = file.replace("env: {", &format!("env: {{MACHINE: {app}, "));
    let variables = format!("--var group={team} --var port={port}");
    as_member(
        team,
        &format!("mesos deploy {flags} {variables} - <<'END'\n{file}END"),
    )
}

fn request((_, port): (&str, u16)) -> String {
    format!("curl -sf --max-time 5 10.0.0.{AGENT}:{port}/cgi-bin/owner")
}

/// Waits until each team's nginx answers with that team's data, through an application on the server.
#[track_caller]
fn await_both(stranger: &Machine) {
    for team in TEAMS {
        let answer = stranger.wait_until(&format!("{} | grep '^[a-z]* [12]$'", request(team)));
        assert_eq!(answer, format!("{} {SERVER}", team.0));
    }
}

#[test]
fn each_team_reaches_only_its_own_services() {
    let mut machines = machines(3);
    set_up_with_closed_tunnels(&machines);
    let (server, agent, stranger) = (&machines[SERVER], &machines[AGENT], &machines[STRANGER]);
    let [shop, blog] = TEAMS;
    server.run(&deploy(blog, SERVER, "--no-wait"));
    // A group on one machine needs no tunnel.
    server.run(&deploy(shop, AGENT, ""));
    server.wait_until(&as_member(
        "blog",
        "mesos status blog/app | grep 'Open UDP port 61'",
    ));
    assert_refused(server, "mesos doctor", "doesn't pass UDP port 61");
    server.run("nft delete table inet test");
    server.run(&deploy(shop, SERVER, ""));
    await_both(stranger);
    server.wait_until("[ $(mesos status | grep -c tunnel) = 0 ]");

    let nginx = agent.run("pgrep -f '^nginx: master'");
    server.run(&deploy(shop, AGENT, ""));
    assert_eq!(stranger.run(&request(shop)), format!("shop {AGENT}"));
    server.run(&deploy(shop, SERVER, ""));
    await_both(stranger);
    assert_eq!(agent.run("pgrep -f '^nginx: master'"), nginx);

    server.run("systemctl stop mesos-scheduler mesos-master mesos-agent");
    agent.run("systemctl stop mesos-agent");
    await_both(stranger);

    (SERVER..=AGENT).for_each(|it| machines[it].cut_power());
    (SERVER..=AGENT).for_each(|it| machines[it].power_on());
    await_both(&machines[STRANGER]);
    databases_are_closed(&machines);
}

/// Makes the cluster and its teams. A firewall on the server drops the packets of tunnels.
fn set_up_with_closed_tunnels(machines: &Machines) {
    let (server, agent) = (&machines[SERVER], &machines[AGENT]);
    let images = [
        ("nginx", servers::nginx()),
        ("redis", servers::redis()),
        ("shop-app", servers::client(APP)),
    ];
    for machine in [server, agent] {
        machine.run("apt install ./mesos_*.deb; echo /images > /etc/mesos-agent/docker_registry");
        for (name, image) in &images {
            image.save(&machine.path("/images"), name);
        }
    }
    let init = "mesos init --servers 10.0.0.1 --subnet";
    assert_refused(
        server,
        &format!("{init} 10.0.0.0/16"),
        "route to 10.0.0.0/24 on eth0",
    );
    server.run(&format!("{init} 172.29.0.0/16; {CLOSE_TUNNELS}"));
    let joined = agent.run(&format!("mesos join {}", server.run("mesos token agent")));
    assert!(joined.contains("UDP ports 61000-61999"), "{joined}");
    (SERVER..=AGENT).for_each(|it| await_agent(server, it));
    for (team, _) in TEAMS {
        let token = server.run(&format!(
            r"mesos teams add {team} ann 2>&1 | grep -o 'mesos1-\S*'"
        ));
        server.run(&as_member(team, &format!("mesos login {token}")));
        for machine in [server, agent] {
            machine.wait_until(&format!("id team-{team}"));
        }
        server.wait_until(&as_member(team, "mesos status"));
    }
}

/// Tries all addresses of the databases from a task on their machine, and from the LAN with routes through that machine.
fn databases_are_closed(machines: &Machines) {
    let (server, agent, stranger) = (&machines[SERVER], &machines[AGENT], &machines[STRANGER]);
    let mut hosts = vec![agent.ip().to_string()];
    for (team, _) in TEAMS {
        let list = format!(
            r"(mesos exec {team}/db -- ip -4 address | grep -Po 'inet \K(?!127)[\d.]+'
               mesos exec {team}/db -- ip route show table local | grep -Po '^local \K10\.[\d.]+'
               mesos exec {team}/app -- grep -w db /etc/hosts | grep -Po '^172\.29[\d.]+')"
        );
        let own = server.wait_until(&as_member(team, &list));
        // Its addresses on the bridge and in the network, and that of its name.
        assert_eq!(own.lines().count(), 3, "{own}");
        hosts.extend(own.lines().map(str::to_owned));
    }
    for host in &hosts[1..] {
        stranger.run(&format!("ip route replace {host} via {}", agent.ip()));
    }
    // The agent's own port shows that the probe works.
    let open = format!("{}:5051", agent.ip());
    let closed: String = hosts.iter().map(|it| format!(" {it}:6379")).collect();
    let probe = format!("python3 /srv/probe.py {open}{closed}");
    for machine in [agent, stranger] {
        fs::write(machine.path("/srv/probe.py"), PROBE).unwrap();
    }
    server.run(&format!("mesos deactivate {}", server.ip()));
    for change in ["true", "nft flush ruleset"] {
        agent.run(change);
        let of_task = server.run(&format!("mesos run '{probe}' | grep ^open"));
        assert_eq!(
            [of_task, stranger.run(&probe)],
            [(); 2].map(|()| format!("open {open}"))
        );
        let inside = "mesos exec shop/web -- wget -qO- app:8080/cgi-bin/owner";
        assert_eq!(
            server.run(&as_member("shop", inside)),
            format!("shop {SERVER}")
        );
    }
}
