//! Certificates, logins and tokens change.

use tests::machines::Machines;

use super::{AGENT, CLONE, LAPTOP, database, other_servers};
use crate::machines::{DAY, assert_refused, await_agent};

/// Stops the agent's membership daemon. The next events pass before it counts as silent.
pub(super) fn stop_a_membership_daemon(machines: &mut Machines) {
    machines[AGENT].run("systemctl stop mesos-membership");
}

/// Waits until `doctor` names the machine, and starts its daemon, which must catch up.
pub(super) fn find_the_stopped_daemon(machines: &mut Machines) {
    let laptop = &machines[LAPTOP];
    laptop.wait_until(
        "{ mesos doctor || true; } | grep 'No server hears mesos-membership of .*10.0.0.4'",
    );
    machines[AGENT].run("systemctl start mesos-membership");
    laptop.wait_until("mesos machines | grep '^10.0.0.4 .* current'");
}

/// Revokes the token with which the clone has joined. It then no longer brings that machine back.
pub(super) fn revoke_a_token(machines: &mut Machines) {
    let (clone, laptop) = (&machines[CLONE], &machines[LAPTOP]);
    laptop.run("mesos tokens | grep workers; mesos tokens revoke - < workers.token");
    laptop.run(&format!("mesos drain machine{CLONE}"));
    clone.run("mesos leave");
    let revoked = laptop.run("cat workers.token");
    assert_refused(clone, &format!("mesos join {revoked}"), "was revoked");
    clone.run(&format!("mesos join {}", laptop.run("mesos token agent")));
    await_agent(laptop, CLONE);
}

/// Moves the clocks past the renewal of all certificates, and waits until agents and ZooKeeper show the new ones.
pub(super) fn renew_certificates(machines: &mut Machines) {
    machines.advance_clocks(DAY * 45);
    // In 60 days, only a new certificate is still valid.
    let is_new = format!("openssl x509 -noout -checkend {}", (DAY * 60).as_secs());
    for number in 1..=AGENT {
        let port = if number == AGENT { 5051 } else { 2281 };
        let shown =
            format!("openssl s_client -connect 10.0.0.{number}:{port} < /dev/null 2> /dev/null");
        machines[number].wait_until(&format!("{{ {shown} || true; }} | {is_new}"));
    }
}

/// Removes a login while a server is cut off. That server can't confirm the change, and applies it when it is back.
pub(super) fn remove_a_login_in_a_partition(machines: &mut Machines) {
    let connected = database::server(machines);
    let [cut_off, _] = other_servers(connected);
    let laptop = &machines[LAPTOP];
    laptop.run(&format!(
        r"mesos logins add deployer --program --via=10.0.0.{cut_off} | grep -Eo 'mesos1-login-\S+' > deployer
        mesos teams add shop deployer"
    ));
    let status = "MESOS_LOGIN=$(cat deployer) mesos status shop/db";
    laptop.wait_until(status);

    machines[cut_off].run("ip link set eth0 down");
    let remove = "mesos logins remove deployer";
    assert_refused(&machines[cut_off], remove, "This needs 2 of the 3 servers");
    machines[connected].run(remove);
    machines[cut_off].run("ip link set eth0 up");
    await_agent(laptop, cut_off);
    laptop.wait_until(&format!(
        "{{ {status} 2>&1 || true; }} | grep -E 'refuses (your|the) login'"
    ));
    machines[cut_off].run("! mesos logins | grep deployer");
}
