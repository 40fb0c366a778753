//! Clusters of the releases before the last, with the package of this one.

use actors::model::release::RELEASE;
use tests::machines::Machine;

use crate::loopback::packages::repository;
use crate::machines::kept_cluster::{self, AGENT, LAPTOP};
use crate::machines::upgrades::{assert_is_upgraded, open_with_extras, under_load};
use crate::machines::{assert_harmless, kept_extras, kept_work, machines};

#[test]
fn a_cluster_of_06381fb8_opens_with_all_its_work() {
    open_with_extras(
        &repository().join("tests/releases/06381fb8/cluster"),
        kept_extras::RECORDS_OF_1_14,
        |_| (),
    );
}

#[test]
fn a_cluster_of_349cdf01_opens_with_its_data_and_its_results() {
    let mut machines = machines(LAPTOP);
    let fixture = repository().join("tests/releases/349cdf01/cluster");
    kept_work::provide_image(&machines);
    kept_cluster::restore(&mut machines, &fixture);
    kept_cluster::check(&machines);
    kept_work::check_data(&machines);
    kept_work::use_up(&mut machines);
}

#[test]
fn a_cluster_of_e5749981_opens_and_takes_an_upgrade_under_load() {
    let mut machines = machines(LAPTOP);
    let fixture = repository().join("tests/releases/e5749981/cluster");
    kept_cluster::restore(&mut machines, &fixture);
    kept_cluster::check(&machines);
    let (agent, laptop) = (&machines[AGENT], &machines[LAPTOP]);
    for number in 1..=AGENT {
        assert_eq!(machines[number].run("find /etc -name '.*.recommended'"), "");
    }

    // An earlier release has recommended less, and the operator has changed both settings.
    agent.run(
        "sed -i 's|,docker/confinement||; s|4096|1024|' /etc/mesos/cluster/recommended.json
        cd /etc/mesos-agent
        sed -i 's|docker/confinement|posix/rlimits|' isolation
        echo 999 > cgroups_pids_limit",
    );
    under_load(&machines, || {
        let install = "apt install --reinstall ./mesos_*.deb";
        let [.., printed] = [2, 1, 3, AGENT].map(|number| machines[number].run(install));
        assert!(
            printed.contains("/etc/mesos-agent/.cgroups_pids_limit.recommended"),
            "{printed}"
        );
    });
    let flags = laptop
        .run("curl -sSfk --user admin:$(mesos logins show admin) https://10.0.0.4:5051/flags");
    assert!(
        flags.contains(
            "posix/rlimits,network/low_ports,volume/owner,filesystem/home,docker/confinement"
        ) && flags.contains(r#""999""#),
        "{flags}"
    );
    assert_is_upgraded(laptop);

    adopt_defaults(laptop);

    laptop.run("mesos join - < agent.token");
    laptop.run(r#"sed -i 's/"version": 1/"version": 7/' /etc/mesos/cluster/machine.json"#);
    let refusal = format!("its format is 7, and Mesos {RELEASE} reads up to 1");
    assert_harmless(laptop, "mesos join - < agent.token", &refusal);
}

/// Publishes port 80 with the former defaults, and then follows the advice to adopt the new ones.
fn adopt_defaults(laptop: &Machine) {
    laptop.run(r#"echo '{"service": "site", "command": "python3 -m http.server $PORT0", "ports": [{"publish": 80}]}' | mesos deploy -"#);
    laptop.wait_until("curl -sfk --fail-early 10.0.0.{1..4}:80 https://10.0.0.{1..3}:8080/ping");
    let findings = laptop.wait_until("mesos doctor");
    for advice in findings
        .split('`')
        .filter(|it| it.starts_with("mesos defaults"))
    {
        laptop.wait_until(advice);
    }
    laptop.wait_until(
        "curl -sfk --fail-early https://10.0.0.{1..3}:5054/ping; mesos run 'touch $HOME/file'",
    );
    assert!(!laptop.wait_until("mesos doctor").contains("mesos defaults"));
}
