//! A cluster of three servers, an agent and a laptop, whose files can be kept as the fixture of a release.

use std::fs;
use std::path::Path;
use std::time::UNIX_EPOCH;

use tests::guide::Guide;
use tests::machines::Machines;

use super::{DEPLOY, INSTALLING, await_agent, await_service};

pub(crate) const AGENT: u8 = 4;
pub(crate) const LAPTOP: u8 = 5;

/// Adds a team whose member keeps a file on a volume, and tokens that nobody has used.
const ADD_TEAM: &str = r#"
mesos token agent --valid=30days > agent.token
mesos token reader --valid=30days > reader.token
token=$(mesos teams add shop ann --quota='cpus:1;mem:512' | grep -Eo 'mesos1-member-\S+')
export HOME=/root/ann
mesos login $token
mesos deploy - <<'END'
service: shop/db
command: exec sleep 1000000
volumes: [{path: data, size: 10MB}]
constraints: [hostname IS 10.0.0.4]
END
mesos exec shop/db -- sh -c 'echo 42 > data/orders'"#;

/// Packs the files of Mesos, with a script that restores its users.
const PACK: &str = r#"
awk -F: '/^(mesos|team)-/ {print "groupadd -g", $4, $1 "; useradd -r -u", $3, "-g", $4, $1}' /etc/passwd > users.sh
shopt -s nullglob
cd /
tar -czf /fixture.tar.gz --sparse --acls --numeric-owner --one-file-system \
  etc/mesos* etc/systemd/system/*.wants/mesos-* var/lib/mesos root/{users.sh,*.token,.config*,ann*,backup*}"#;

/// Sets the cluster up with the package in each machine's home folder.
pub(crate) fn create(machines: &Machines) {
    Guide::read(INSTALLING).follow("Three servers", machines);
    machines[LAPTOP].run(DEPLOY);
    machines[LAPTOP].run(ADD_TEAM);
    check(machines);
}

/// Waits until the cluster works, and checks that it has all that [`create`] has stored.
pub(crate) fn check(machines: &Machines) {
    let laptop = &machines[LAPTOP];
    (1..=AGENT).for_each(|number| await_agent(laptop, number));
    (1..=AGENT).for_each(|number| await_service(laptop, number));
    let read = "HOME=/root/ann mesos exec shop/db -- sh -c 'id -un; cat data/orders' 2> /dev/null";
    assert_eq!(laptop.wait_until(read), "team-shop\n42");
    laptop.run("mesos quota | grep teams/shop; HOME=/root/reader mesos login - < reader.token");
}

/// Writes the files of all machines to a folder. The cluster is of no use afterwards.
pub(crate) fn save(machines: &Machines, folder: &Path) {
    fs::create_dir_all(folder).unwrap();
    for number in 1..=LAPTOP {
        machines[number].run("pkill -STOP 'mesos|java' || true");
    }
    for number in 1..=LAPTOP {
        machines[number].run(PACK);
        let packed = machines[number].path("/fixture.tar.gz");
        fs::copy(packed, folder.join(format!("{number}.tar.gz"))).unwrap();
    }
    fs::write(folder.join("time"), machines[LAPTOP].run("date +%s") + "\n").unwrap();
}

/// Boots the saved cluster with this release's package, an hour after it was saved.
pub(crate) fn restore(machines: &mut Machines, folder: &Path) {
    restore_some(machines, folder, &[1, 2, 3, AGENT, LAPTOP]);
}

/// Does the same for the machines with these numbers. Returns the step of their clocks in seconds.
pub(crate) fn restore_some(machines: &mut Machines, folder: &Path, numbers: &[u8]) -> i64 {
    let saved: i64 = fs::read_to_string(folder.join("time"))
        .unwrap()
        .trim()
        .parse()
        .unwrap();
    let now = i64::try_from(UNIX_EPOCH.elapsed().unwrap().as_secs()).unwrap();
    for &number in numbers {
        let machine = &mut machines[number];
        let zookeeper = if number < AGENT { "zookeeper" } else { "" };
        fs::copy(
            folder.join(format!("{number}.tar.gz")),
            machine.path("/fixture.tar.gz"),
        )
        .unwrap();
        machine.run(&format!(
            "apt install ./mesos_*.deb {zookeeper}; tar -xf /fixture.tar.gz --acls -C /; . ./users.sh"
        ));
        // The agents have detected those of the host that made the fixture, and would take new IDs with others.
        if let Ok(resources) = fs::read(folder.join("resources"))
            && number <= AGENT
        {
            fs::write(machine.path("/etc/mesos-agent/resources"), resources).unwrap();
        }
        machine.shut_down();
        machine.step_clock(saved + 3600 - now);
    }
    numbers.iter().for_each(|it| machines[*it].power_on());
    saved + 3600 - now
}
