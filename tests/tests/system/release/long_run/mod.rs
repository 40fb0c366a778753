//! A whole cluster with services, volumes, images, networks and jobs goes through partitions, reboots, crashes and a
//! day's changes, while a client sends requests to its web service. Random rounds follow that day.
//! `LONG_RUN_SECONDS` sets the time, and `LONG_RUN_SEED` repeats the choices of an earlier run.
//!
//! Each round gives the scheduler some work, injects faults while that is under way, waits until the cluster has
//! settled, and checks the books. So a slow machine has fewer random rounds, but doesn't fail.

mod books;
mod changes;
mod client;
mod faults;
mod growth;
mod machine;
mod site;

use std::thread;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use self::books::Books;
use self::changes::Change;
use self::client::Client;
use self::faults::Fault;
use self::growth::Growth;
use self::site::{LongRunCluster, Role};

/// Duration of an ordinary test run.
const DEFAULT_SECONDS: u64 = 120;
const DEFAULT_SEED: u64 = 1_798_283_788;

/// The rounds with which each run begins. They have each change, and a partition between any two kinds of daemons.
const DAY: &[(Change, &[Fault])] = &[
    (
        Change::Deploy,
        &[
            Fault::CutSchedulersFromAgents,
            Fault::CutLeaderFromZooKeeper(Role::Master),
        ],
    ),
    (
        Change::DeployBadVersion,
        &[
            Fault::CutLeaderFromZooKeeper(Role::Scheduler),
            Fault::CutAgentFromZooKeeper(0),
        ],
    ),
    (
        Change::Scale(4),
        &[
            Fault::CutAgentFromMasters(1),
            Fault::RebootZooKeeper(0),
            Fault::KillLeader(Role::Scheduler),
        ],
    ),
    (
        Change::Rollback,
        &[Fault::RebootAgent(2), Fault::RebootLeader(Role::Scheduler)],
    ),
    // With a new master, the scheduler notices its partition without waiting for missing heartbeats.
    (
        Change::Pause,
        &[
            Fault::CutSchedulerFromMasters,
            Fault::RebootLeader(Role::Master),
            Fault::KillAgent(1),
        ],
    ),
    (
        Change::Resume,
        &[
            Fault::RebootAgent(1),
            Fault::PauseLeader(Role::Scheduler),
            Fault::CutZooKeeper(2),
        ],
    ),
    (
        Change::Scale(3),
        &[Fault::DrainByCommand(2), Fault::KillLeader(Role::Master)],
    ),
    (
        Change::Restart("db"),
        &[Fault::Drain(0), Fault::PauseZooKeeper(1)],
    ),
];

/// A source of choices that follow from a seed: SplitMix64.
struct Random(u64);

impl Random {
    /// Returns a number from zero to `count - 1`.
    fn below(&mut self, count: usize) -> usize {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        (mixed ^ (mixed >> 31)) as usize % count
    }

    /// Waits for a random part of this many milliseconds.
    fn wait(&mut self, max_millis: usize) {
        thread::sleep(Duration::from_millis(self.below(max_millis) as u64));
    }
}

fn setting(name: &str) -> Option<u64> {
    let text = std::env::var(name).ok()?;
    Some(
        text.parse()
            .unwrap_or_else(|_| panic!("{name} must be a whole number, not '{text}'")),
    )
}

#[test]
fn the_books_stay_right_under_random_faults() {
    let seconds = setting("LONG_RUN_SECONDS");
    let time = Duration::from_secs(seconds.unwrap_or(DEFAULT_SECONDS));
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap();
    // An ordinary test run always makes the same choices.
    let seed = setting("LONG_RUN_SEED").unwrap_or(seconds.map_or(DEFAULT_SEED, |_| now.as_secs()));
    println!("LONG_RUN_SECONDS={} LONG_RUN_SEED={seed}", time.as_secs());
    let start = Instant::now();
    let mut site = LongRunCluster::start();
    let (mut random, mut growth) = (Random(seed), Growth::default());
    let mut books = Books::deploy(&mut site);
    let client = Client::start(&mut site);
    for round in 0.. {
        let progress = start.elapsed().div_duration_f64(time);
        let (change, faults) = match DAY.get(round) {
            Some((change, faults)) => (*change, faults.to_vec()),
            None if progress >= 1.0 => break,
            // In the last third, the leaders live long enough to show a leak.
            None => (
                Change::draw(&books.wanted, &mut random),
                Fault::draw(&mut random, progress > 2.0 / 3.0),
            ),
        };
        let seconds = start.elapsed().as_secs();
        println!("{seconds:>5} s, round {round}: {change:?}; {faults:?}");
        books.add_work(&mut site, change);
        faults::inject(&faults, &mut site, &mut random);
        books.settle(&mut site, faults.iter().any(Fault::may_end_tasks));
        client.check(faults.iter().any(Fault::takes_instances_down));
        growth.check(&site, progress < 1.0 / 3.0 || round == 0);
    }
    client.finish();
    books.close(&mut site);
    growth.print();
}
