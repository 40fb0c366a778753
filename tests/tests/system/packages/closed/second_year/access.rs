//! Certificates and logins change.

use tests::machines::Machines;

use super::{AGENT, LAPTOP, database, other_servers};
use crate::packages::closed::{DAY, await_agent};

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

/// Removes a login while a server is cut off. When that server is back, it must refuse the login too.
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
    machines[connected].run("mesos logins remove deployer");
    machines[cut_off].run("ip link set eth0 up");
    await_agent(laptop, cut_off);
    laptop.wait_until(&format!(
        "{{ {status} 2>&1 || true; }} | grep -E 'refuses (your|the) login'"
    ));
    machines[cut_off].run("! mesos logins | grep deployer");
}
