//! The life of a cluster with three servers, an agent, and a person's computer.

use tests::guide::Guide;
use tests::machines::Machines;

use super::{
    DAY, DEPLOY, INSTALLING, MEMBERSHIP, TASKS, assert_refused, await_agent, await_service, guards,
    machines,
};

const LAPTOP: u8 = 5;

/// Deploys a job with an upload of several parts.
pub(crate) const UPLOAD: &str = r#"seq 400000 > numbers
    echo '{"job": "shop/count", "command": "seq 400000 | cmp - numbers", "files": "numbers"}' | mesos deploy -"#;

#[test]
fn the_guide_makes_a_cluster_that_lasts() {
    let mut machines = machines(5);
    machines[4].run("rm -r /usr/lib/jvm");
    Guide::read(INSTALLING).follow("Three servers", &machines);
    let laptop = &machines[LAPTOP];
    laptop.run(DEPLOY);
    await_service(laptop, 4);
    assert_eq!(laptop.run("mesos exec web id -un 2> /dev/null"), "nobody");
    laptop.wait_until("mesos logs web 2>&1 | grep 'GET /'");
    assert!(!laptop.run("mesos access").contains("EVERYONE"));
    laptop.run("mesos doctor");
    let mut production = Guide::read("docs/start/production.md");
    production.follow("Back up the cluster", &machines);
    production.follow("Set up alerts", &machines);
    Guide::read("docs/operate/monitoring.md").follow("Give Prometheus a login", &machines);
    Guide::read(MEMBERSHIP).follow("Tokens", &machines);
    Guide::read("docs/operate/security.md").follow("Check who can get in", &machines);
    guards::check(&machines);
    laptop.run("mesos teams add shop");

    renew_under_load(&mut machines);
    reboot_after_the_certificates_end(&mut machines);
    replace_the_leading_server(&mut machines);
    // A team reaches all machines, also those that join later.
    (1..=4).for_each(|number| _ = machines[number].wait_until("id team-shop"));
    machines[LAPTOP].run(
        r#"echo '{"job": "shop/who", "command": "[ $(id -un) = team-shop ]"}' | mesos deploy -; mesos trigger shop/who"#,
    );
    remove_a_dead_agent(&mut machines);
}

fn renew_under_load(machines: &mut Machines) {
    let before = machines[LAPTOP].run(TASKS);
    let requests = "while [ ! -e enough ]; do curl -sSf 10.0.0.4:8000; mesos status; mesos agents; sleep 0.5; done > /dev/null";
    let mut client = machines[LAPTOP].spawn_as("root", requests);
    machines.advance_clocks(DAY * 45);
    for number in 1..=4 {
        let ports: &[u16] = if number == 4 {
            &[5051]
        } else {
            &[5050, 5051, 5055, 5054, 2281]
        };
        let machine = &machines[number];
        // In 60 days, only a new certificate is still valid.
        let is_new = format!("openssl x509 -noout -checkend {}", (DAY * 60).as_secs());
        for port in ports {
            let shown = format!(
                "openssl s_client -connect {}:{port} < /dev/null 2> /dev/null",
                machine.ip()
            );
            machine.wait_until(&format!("{{ {shown} || true; }} | {is_new}"));
        }
    }
    machines[LAPTOP].run("touch enough");
    assert!(client.wait().success(), "{}", client.printed());
    assert_eq!(machines[LAPTOP].run(TASKS), before);
}

fn reboot_after_the_certificates_end(machines: &mut Machines) {
    (1..=4)
        .rev()
        .for_each(|number| machines[number].shut_down());
    machines.advance_clocks(DAY * 400);
    (1..=4).rev().for_each(|number| machines[number].power_on());
    (1..=4).for_each(|number| await_agent(&machines[LAPTOP], number));
    await_service(&machines[LAPTOP], 4);
}

fn replace_the_leading_server(machines: &mut Machines) {
    let leader =
        machines[LAPTOP].run(r"mesos masters | sed -En 's/^10\.0\.0\.([0-9]):5050 +leads.*/\1/p'");
    let leader: u8 = leader.parse().unwrap();
    // From here on, the laptop reaches only one port of another server.
    let gateway = format!("10.0.0.{}", leader % 3 + 1);
    machines[LAPTOP].run(&format!(
        "iptables -A OUTPUT -p tcp --dport 5050:5054 -j REJECT; mesos login --via={gateway}"
    ));
    let logs = machines[LAPTOP].spawn_as("root", "mesos logs web --follow");
    logs.wait_for_line("GET /");
    machines[LAPTOP].run(UPLOAD);
    machines[leader].cut_power();
    let laptop = &machines[LAPTOP];
    laptop.wait_until(&format!(
        "mesos agents | grep -E '^10.0.0.{leader} +unreachable'"
    ));
    await_service(laptop, 4);
    laptop.wait_until(&format!(
        "curl -sfk --fail-early --user admin:$(mesos logins show admin) https://{gateway}:5055/{{mesos/ui/tasks,services/ui/web}}"
    ));
    laptop.run("mesos exec web true; mesos run true; curl -s 10.0.0.4:8000/after-the-failover");
    logs.wait_for_line("after-the-failover");
    laptop.run("mesos trigger shop/count");
    assert_refused(
        laptop,
        &format!("mesos machines remove 10.0.0.{leader}"),
        "list is fixed",
    );

    let token = laptop.run("mesos token server");
    machines.install(leader);
    machines[leader].run(&format!(
        "apt install ./mesos_*.deb zookeeper; mesos join {token}"
    ));
    await_agent(&machines[LAPTOP], leader);
    machines[LAPTOP].wait_until("[ $(mesos masters | grep -c waits) = 2 ]");
    machines[leader].wait_until("ls /var/lib/mesos/scheduler/uploads/v1/shop/*[0-9]");
}

fn remove_a_dead_agent(machines: &mut Machines) {
    let old_token = machines[LAPTOP].run("mesos token agent");
    machines[4].cut_power();
    machines[LAPTOP].wait_until("mesos agents | grep -E '^10.0.0.4 +unreachable'");
    let laptop = &machines[LAPTOP];
    laptop.wait_until(
        "{ mesos doctor || true; } | grep 'No server hears mesos-membership of 10.0.0.4'",
    );
    laptop.wait_until(
        r#"curl -sfk --user reader:$(mesos logins show reader) https://10.0.0.1:5055/metrics |
            grep -F 'mesos_membership_machine_lagging{machine="10.0.0.4",state="silent"} 1'"#,
    );
    let removal = laptop.run("mesos logins add eve > /dev/null; mesos logins remove eve");
    assert!(
        removal.contains("Not known to have applied this yet: 10.0.0.4"),
        "{removal}"
    );
    machines[LAPTOP].run("mesos machines remove machine4");
    await_service(&machines[LAPTOP], 1);
    machines[4].power_on();
    let (agent, laptop) = (&machines[4], &machines[LAPTOP]);
    agent.wait_until("journalctl -u mesos-membership | grep 'was removed from the cluster'");
    guards::await_refusal(agent);
    assert_refused(
        agent,
        &format!("mesos join {old_token}"),
        "the token is older",
    );

    agent.run(&format!("mesos join {}", laptop.run("mesos token agent")));
    await_agent(laptop, 4);
    await_service(laptop, 4);
}
