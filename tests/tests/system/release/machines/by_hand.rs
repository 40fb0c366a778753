//! The cluster that the guide sets up by hand.

use tests::guide::Guide;

use crate::machines::machines;

/// Deploys the service of the tutorial.
const DEPLOY: &str = "mesos deploy - <<'END'
service: web
command: echo hello > index.html; exec python3 -m http.server $PORT0
health: /
END";

/// Asks the service at the address that the scheduler has for it.
const FETCH: &str = r"curl -sf $(mesos status web | grep -Eom1 '10\.0\.0\.4:[0-9]+')";

#[test]
fn three_servers_and_an_agent_keep_their_service_through_a_reboot() {
    let mut machines = machines(4);
    // Agents need no Java.
    machines[4].run("rm -r /usr/lib/jvm");
    let mut guide = Guide::read("docs/apache/getting-started.md");
    for heading in ["Start ZooKeeper", "Start three masters", "Start the agents"] {
        guide.follow(heading, &machines);
    }

    for number in 1..=4 {
        let machine = &machines[number];
        let sockets = machine.run("ss --no-header --tcp --listening --numeric --processes");
        let daemons = sockets.lines().filter(|line| line.contains("mesos"));
        let own = format!(" {}:", machine.ip());
        let on_cluster_network: Vec<_> = daemons.map(|line| line.contains(&own)).collect();
        let count = if number == 4 { 1 } else { 2 };
        assert_eq!(on_cluster_network, vec![true; count], "{sockets}");
    }
    machines[1].run(DEPLOY);
    assert_eq!(machines[2].wait_until(FETCH), "hello");

    (1..=4)
        .rev()
        .for_each(|number| machines[number].shut_down());
    (1..=4).for_each(|number| machines[number].power_on());
    assert_eq!(machines[2].wait_until(FETCH), "hello");
}
