//! Measures the time from the death of a host until its instance answers elsewhere, on a cluster from `mesos init`.

use std::time::Instant;

use tests::guide::Guide;
use tests::machines::Machines;

use crate::Result;
use crate::master::Side;
use crate::report::Figures;

/// The guide makes the machines 1 to 3 servers. All but the laptop run tasks.
const SERVERS: [u8; 3] = [1, 2, 3];
const AGENT: u8 = 4;
const LAPTOP: u8 = 5;

/// Deploys an instance on each agent. Each answers with a text of its own.
const DEPLOY: &str = "mesos deploy - <<'END'
service: web
command: cat /proc/sys/kernel/random/uuid > index.html; exec python3 -m http.server $PORT0
instances: 4
health: /
ports: [{publish: 8000}]
END";

const LEADER: &str = r"mesos masters | sed -En 's/^10\.0\.0\.([0-9]):5050 +leads.*/\1/p'";

pub fn run(side: Side<'_>) -> Result<Figures> {
    let Some(package) = side.package else {
        eprintln!("bench: heal is left out: it needs --package");
        return Ok(Figures::new());
    };
    let mut machines = Machines::start(LAPTOP, package);
    Guide::read("docs/start/install.md").follow("Three servers", &machines);
    let laptop = &machines[LAPTOP];
    laptop.wait_until("[ $(mesos agents | grep -c ' active') = 4 ]");
    laptop.run(DEPLOY);
    let leader: u8 = laptop.run(LEADER).parse()?;
    let survivor = SERVERS.into_iter().find(|it| *it != leader);
    let survivor = survivor.ok_or("there is no other server")?;
    let mut figures = Figures::new();
    for (name, host) in [("an agent", AGENT), ("the leading master", leader)] {
        let seconds = seconds_to_heal(&mut machines, host, survivor);
        figures.insert(format!("seconds, host of {name}"), seconds);
    }
    Ok(figures)
}

/// Cuts a host's power. Returns the seconds until a new instance answers at the published port of `survivor`.
fn seconds_to_heal(machines: &mut Machines, host: u8, survivor: u8) -> f64 {
    // The proxy takes the instances in turns. A request to a dead one must not delay the others.
    let ask = format!(
        "{{ for _ in 1 2 3 4; do curl -sf --max-time 0.2 10.0.0.{survivor}:8000 & done; wait; }}"
    );
    machines[LAPTOP].wait_until(&format!(
        "{ask} | sort -u > known; [ $(wc -l < known) = 4 ]"
    ));
    machines[LAPTOP].run(&format!("mesos ps web | grep -F 10.0.0.{host}"));
    let started = Instant::now();
    machines[host].cut_power();
    machines[LAPTOP].run(&format!(
        "until {ask} | grep -vFf known; do sleep 0.2; done"
    ));
    started.elapsed().as_secs_f64()
}
