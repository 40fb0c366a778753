//! Simulates the store of uploads on two to five servers. The seed stands in for the election and the definitions.

mod disk;
mod hosts;

use std::io::{self, Write as _};
use std::time::Duration;

use model::uploads::Upload;
use rand::rngs::StdRng;
use rand::seq::SliceRandom as _;
use rand::{RngExt as _, SeedableRng as _};
use scheduler::server::uploads::ROUND_INTERVAL;
use simulator::parts::Lives;
use uploads::Hashing;

use self::disk::{Files, MemoryDisk, PART_BYTES};
use self::hosts::{AGENT, GRACE_ROUNDS, Script, TICK, run_agent, run_server, server};
use crate::{in_parallel, start_logging, variable};

/// Default number of seeds. With `SIM_SEEDS`, a tenth of that runs.
const SEEDS: u64 = 20;

/// Time within which each wait must end once there are no faults.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(300);

const SURVIVES: &str = "confirmed uploads survive a minority";

/// The promise that was broken, if any.
type Verdict = Result<(), String>;

struct UploadServers {
    sim: turmoil::Sim<'static>,
    rng: StdRng,
    script: Script,
    disks: Vec<MemoryDisk>,
}

impl UploadServers {
    /// `peers` returns the servers that one knows, from its number and the count of all.
    fn new(seed: u64, peers: fn(usize, usize) -> Vec<usize>) -> Self {
        let mut sim = turmoil::Builder::new()
            .rng_seed(seed)
            .tick_duration(TICK)
            .simulation_duration(Duration::MAX)
            .max_message_latency(3 * TICK)
            .tcp_capacity(1 << 12)
            .enable_random_order()
            .build();
        let count = [3, 5, 3, 5, 4, 2][seed as usize % 6];
        let (script, lives) = (Script::default(), Lives::new(seed));
        let disks: Vec<_> = (0..count).map(|_| MemoryDisk::default()).collect();
        for (number, disk) in disks.iter().cloned().enumerate() {
            let (script, lives) = (script.clone(), lives.clone());
            sim.host(server(number), move || {
                run_server(
                    number,
                    peers(number, count),
                    disk.clone(),
                    script.clone(),
                    lives.begin(),
                )
            });
        }
        let orders = script.clone();
        sim.host(AGENT, move || run_agent(orders.clone(), lives.begin()));
        Self {
            sim,
            rng: StdRng::seed_from_u64(seed),
            script,
            disks,
        }
    }

    fn run(mut self) -> Verdict {
        for _ in 0..3 {
            self.send_under_faults()?;
            self.lose_a_minority()?;
        }
        self.damage_a_copy()?;
        self.leave_garbage()
    }

    /// Returns at the moment of the confirmation.
    fn send_under_faults(&mut self) -> Verdict {
        self.elect();
        self.script.orders().sending = Some(self.draw_upload());
        let is_confirmed = |site: &Self| site.script.orders().sending.is_none();
        for _ in 0..self.rng.random_range(0..20) {
            let (one, other) = (self.draw_server(), self.draw_server());
            match self.rng.random_range(0..6) {
                0 => self.sim.crash(server(one)),
                1 => self.sim.bounce(server(one)),
                2 => self.disks[one].files().refuses_writes ^= true,
                3 if one != other => self.sim.hold(server(one), server(other)),
                4 if one != other => self.sim.release(server(one), server(other)),
                _ => self.elect(),
            }
            let pause = TICK * self.rng.random_range(0..40);
            if self.advance(pause, is_confirmed)? {
                return Ok(());
            }
        }
        self.heal();
        self.expect("an upload is confirmed after the faults", is_confirmed)
    }

    /// Destroys servers with their disks, and later replaces them.
    fn lose_a_minority(&mut self) -> Verdict {
        let mut servers: Vec<_> = (0..self.disks.len()).collect();
        servers.shuffle(&mut self.rng);
        // Those that have the most are the worst to lose.
        servers.sort_by_key(|it| self.disks[*it].files().complete.len());
        self.heal();
        self.script.orders().leader = None;
        for &lost in &servers[servers.len() / 2 + 1..] {
            self.sim.crash(server(lost));
            *self.disks[lost].files() = Files::default();
        }
        servers.shuffle(&mut self.rng);
        self.fetch_all(SURVIVES, &servers)?;
        self.heal();
        self.elect();
        self.expect("all servers get all uploads", Self::has_exactly_the_named)
    }

    fn damage_a_copy(&mut self) -> Verdict {
        let damaged = self.draw_server();
        self.disks[damaged]
            .files()
            .complete
            .first_entry()
            .unwrap()
            .get_mut()[0] ^= 1;
        self.fetch_all("a damaged copy is replaced", &[damaged])
    }

    /// Abandons an upload halfway, and removes a definition.
    fn leave_garbage(&mut self) -> Verdict {
        let (upload, content) = self.draw_upload();
        self.script.orders().sending = Some((upload, content[..content.len() / 2].to_vec()));
        self.expect("a part arrives", |site| {
            site.disks.iter().any(|it| !it.files().partial.is_empty())
        })?;
        self.script.orders().sending = None;
        self.script.orders().leader = None;
        let (unnamed, _) = self.script.orders().named.pop_first().unwrap();
        let is_removed = |site: &Self| {
            site.disks
                .iter()
                .any(|it| !it.files().complete.contains_key(&unnamed))
        };
        if self.advance(ROUND_INTERVAL * (GRACE_ROUNDS + 2), is_removed)? {
            return Err("nothing is removed without a leader".to_owned());
        }
        self.elect();
        self.expect("only named uploads stay", Self::has_exactly_the_named)
    }

    fn has_exactly_the_named(&self) -> bool {
        let mut all = self.disks.iter().map(MemoryDisk::files);
        all.all(|it| it.partial.is_empty() && it.complete == self.script.orders().named)
    }

    fn fetch_all(&mut self, promise: &str, servers: &[usize]) -> Verdict {
        let named = self.script.orders().named.clone().into_keys();
        self.script.orders().fetching = named.map(|it| (it, servers.to_vec())).collect();
        self.expect(promise, |site| site.script.orders().fetching.is_empty())
    }

    fn heal(&mut self) {
        for (number, disk) in self.disks.iter().enumerate() {
            disk.files().refuses_writes = false;
            (0..number).for_each(|other| self.sim.release(server(number), server(other)));
            if !self.sim.is_host_running(server(number)) {
                self.sim.bounce(server(number));
            }
        }
    }

    fn elect(&mut self) {
        self.script.orders().leader = Some(self.draw_server());
    }

    fn draw_server(&mut self) -> usize {
        self.rng.random_range(0..self.disks.len())
    }

    fn draw_upload(&mut self) -> (Upload, Vec<u8>) {
        let size = self.rng.random_range(PART_BYTES..10 * PART_BYTES);
        let content: Vec<u8> = (0..size).map(|_| self.rng.random()).collect();
        let mut hash = Hashing::new(io::sink());
        hash.write_all(&content).unwrap();
        (Upload::new(Some("shop"), hash.id()).unwrap(), content)
    }

    fn expect(&mut self, promise: &str, holds: impl Fn(&Self) -> bool) -> Verdict {
        self.advance(SETTLE_TIMEOUT, holds)?
            .then_some(())
            .ok_or_else(|| promise.to_owned())
    }

    /// Lets time pass until a condition holds. Returns `false` if it doesn't within `limit`.
    fn advance(&mut self, limit: Duration, holds: impl Fn(&Self) -> bool) -> Result<bool, String> {
        let deadline = self.sim.elapsed() + limit;
        while !holds(self) && self.sim.elapsed() < deadline {
            self.sim.step().map_err(|error| error.to_string())?;
        }
        Ok(holds(self))
    }
}

#[test]
fn seeds() {
    start_logging();
    let first = variable("SIM_FIRST").unwrap_or(0);
    let count = variable("SIM_SEEDS").map_or(SEEDS, |it| it.div_ceil(10));
    let seeds: Vec<_> = (first..first + count).collect();
    let failures = in_parallel(&seeds, |&seed| {
        let others = |own, count| (0..count).filter(|it| *it != own).collect();
        let promise = UploadServers::new(seed, others).run().err()?;
        Some(format!(
            "broken: {promise}\n    SIM_FIRST={seed} SIM_SEEDS=1 cargo sim -- upload_store::seeds\n"
        ))
    });
    let failures: String = failures.into_iter().flatten().collect();
    assert!(failures.is_empty(), "{failures}");
}

/// Each of five servers knows only its two neighbours, and so confirms an upload with two copies.
#[test]
fn planted_bugs_in_the_majority_are_found() {
    let neighbours = |own, count| vec![(own + 1) % count, (own + count - 1) % count];
    let mut verdicts = (1..300)
        .step_by(6)
        .map(|seed| UploadServers::new(seed, neighbours).run());
    assert!(verdicts.any(|it| it.is_err_and(|promise| promise == SURVIVES)));
}
