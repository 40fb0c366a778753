//! The simulated disk of a single scheduler, and the writes that end a leader with any store.

use std::future::ready;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;

use messages::v1::MasterInfo;
use rand::SeedableRng as _;
use rand::rngs::StdRng;
use scheduler::server::store::{Pending, Store, StoreError};
use scheduler_core::records::{self, Records, Write};
use scheduler_core::state::Instance;
use tokio::sync::watch;
use tokio::time::sleep;

use super::facts::Fact;
use super::plan::Plan;
use crate::events::Event;
use crate::hosts::Scene;
use crate::observer::{Mode, Observer};
use crate::plan::millis;
use crate::seams::{Seam, Seams};

/// Duration from which a write counts as a disturbance. It takes that long if ZooKeeper loses a request.
const SLOW_WRITE: Duration = Duration::from_secs(1);

/// Records whose writes take a while. A scheduler can die before or after a write has an effect.
/// Clones share them.
#[derive(Clone)]
pub struct Disk {
    contents: Arc<Mutex<Contents>>,
    /// Changes when the schedulers must stop for a restore.
    restores: watch::Sender<()>,
    observer: Observer,
    seams: Seams,
}

struct Contents {
    records: Records,
    /// The records of the leader's store, whichever that is.
    latest: Records,
    /// That store. An earlier leader may still try to write.
    leader: Option<Weak<dyn Store>>,
    /// The operator's copy, until it has replaced the state.
    export: Option<Records>,
    /// The records that the next leader finds in place of its own.
    older: Option<Records>,
    rng: StdRng,
    write_millis: u64,
    /// Number of writes so far, to any store.
    writes: u32,
    fatal_writes: Vec<(u32, bool)>,
}

/// A store in which the plan's fatal writes fail, and in which bugs can be planted.
pub struct FaultyStore(Arc<dyn Store>, Disk);

impl Disk {
    pub fn new(plan: &Plan, scene: &Scene) -> Self {
        let contents = Contents {
            records: Records::new(),
            latest: Records::new(),
            leader: None,
            export: None,
            older: None,
            rng: StdRng::seed_from_u64(plan.cluster.seed),
            write_millis: plan.write_millis,
            writes: 0,
            fatal_writes: plan.fatal_writes.clone(),
        };
        Self {
            contents: Arc::new(Mutex::new(contents)),
            restores: watch::Sender::default(),
            observer: scene.observer.clone(),
            seams: scene.seams.clone(),
        }
    }

    pub fn with_faults(self, store: Arc<dyn Store>) -> FaultyStore {
        FaultyStore(store, self)
    }

    pub fn export(&self) {
        let contents = &mut *self.contents();
        contents.export = Some(contents.latest.clone());
    }

    /// Stops the schedulers, and puts the export in the place of their state. `is_marked` as a restored one, or not.
    pub fn restore(&self, is_marked: bool) {
        let mut older = self
            .contents()
            .export
            .clone()
            .expect("an export comes first");
        if is_marked {
            older.extend([records::restore_mark()]);
        }
        self.contents().older = Some(older);
        self.restores.send_replace(());
    }

    pub fn is_restoring(&self) -> bool {
        self.contents().older.is_some()
    }

    pub fn restores(&self) -> watch::Receiver<()> {
        self.restores.subscribe()
    }

    fn contents(&self) -> MutexGuard<'_, Contents> {
        self.contents.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn latency(&self) -> Duration {
        let contents = &mut *self.contents();
        millis(&mut contents.rng, 0, contents.write_millis / 2)
    }

    /// Tells the observer if a commit is slow.
    fn timed(&self, commit: Pending<()>) -> Pending<()> {
        let (observer, began) = (self.observer.clone(), self.observer.now());
        Box::pin(async move {
            let result = commit.await;
            let took = observer.now().saturating_sub(began);
            if took >= SLOW_WRITE {
                observer.note(Event::Fact(Fact::SlowWrite(took)));
            }
            result
        })
    }

    /// Tells the observer if a write has a launch, and if the export lacks it.
    fn note_launch(&self, write: &Write) -> Option<()> {
        let parse = |bytes: &Vec<u8>| serde_json::from_slice::<Instance>(bytes).ok();
        write.key.find("@instance/")?;
        let Instance {
            task_id: task,
            agent,
            ..
        } = parse(write.value.as_ref()?)?;
        self.observer
            .note(Event::Fact(Fact::Assigned(task.clone(), agent.id.clone())));
        let exported = self
            .contents()
            .export
            .as_ref()?
            .get(&write.key)
            .and_then(parse);
        if exported.is_none_or(|it| it.task_id != task) {
            self.observer.note(Event::Fact(Fact::Forgotten(task)));
        }
        Some(())
    }

    fn copy_if_leading(&self, store: &Arc<dyn Store>, writes: &[Write]) {
        let contents = &mut *self.contents();
        if contents
            .leader
            .as_ref()
            .is_some_and(|it| it.ptr_eq(&Arc::downgrade(store)))
        {
            for write in writes.iter().cloned() {
                write.apply_to(&mut contents.latest);
            }
        }
    }

    /// Counts a write. If it is fatal, returns whether it has an effect.
    fn count_write(&self) -> Option<bool> {
        let contents = &mut *self.contents();
        contents.writes += 1;
        let fatal = contents
            .fatal_writes
            .iter()
            .find(|it| it.0 == contents.writes);
        fatal
            .map(|it| it.1)
            .filter(|_| self.observer.mode() == Mode::Working)
    }
}

impl Store for Disk {
    fn take_over(&self, _: &MasterInfo) -> Pending<Records> {
        Box::pin(ready(Ok(self.contents().records.clone())))
    }

    fn commit(&self, writes: Vec<Write>) -> Pending<()> {
        let (disk, before, after) = (self.clone(), self.latency(), self.latency());
        Box::pin(async move {
            sleep(before).await;
            for write in writes {
                write.apply_to(&mut disk.contents().records);
            }
            sleep(after).await;
            Ok(())
        })
    }
}

impl Store for FaultyStore {
    fn take_over(&self, leader: &MasterInfo) -> Pending<Records> {
        let (store, disk) = (Arc::clone(&self.0), self.1.clone());
        let found = store.take_over(leader);
        Box::pin(async move {
            let mut records = found.await?;
            let older = disk.contents().older.clone();
            if let Some(older) = older {
                let write = |key: &String| Write {
                    key: key.clone(),
                    value: older.get(key).cloned(),
                };
                let all = records.keys().chain(older.keys());
                store.commit(all.map(write).collect()).await?;
                (records, disk.contents().older) = (older, None);
                disk.contents().export = None;
            }
            disk.contents().latest = records.clone();
            disk.contents().leader = Some(Arc::downgrade(&store));
            Ok(records)
        })
    }

    fn commit(&self, mut writes: Vec<Write>) -> Pending<()> {
        let Self(store, disk) = self;
        if writes.is_empty() {
            return disk.timed(store.commit(writes));
        }
        for write in &writes {
            disk.note_launch(write);
        }
        disk.seams.pass(Seam::Records(&mut writes));
        let Some(has_effect) = disk.count_write() else {
            disk.copy_if_leading(store, &writes);
            return disk.timed(store.commit(writes));
        };
        disk.observer.note(Event::Fact(Fact::FailedWrite));
        let commit = has_effect.then(|| store.commit(writes));
        Box::pin(async move {
            if let Some(commit) = commit {
                commit.await?;
            }
            Err(StoreError::LeaseExpired)
        })
    }

    fn lease(&self) -> Option<Duration> {
        self.0.lease()
    }
}
