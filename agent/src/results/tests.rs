use std::collections::BTreeSet;
use std::io::{self, BufRead};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use agent_core::results::SandboxId;
use extensions::results::{End, FoundTask, MAX_FOUND_TASKS};
use messages::v1::{TaskState, TaskStatus};

use super::index::MAX_SILENCE;
use super::*;

const BATCH: BatchId = BatchId(1);
const NOW: Duration = Duration::from_secs(1_700_000_000);

fn started(launch: u64) -> ResultEvent {
    let task = FoundTask {
        batch: BATCH,
        launch,
        task: format!("t{launch}").into(),
        framework: "f".into(),
        agent: "a".into(),
        executor: "e".into(),
        started: NOW,
        end: None,
    };
    let scheduler = "main".to_owned();
    ResultEvent::Started { scheduler, task }
}

fn ended(launch: u64) -> ResultEvent {
    ResultEvent::Ended {
        batch: BATCH,
        launch,
        framework: "f".into(),
        task: format!("t{launch}").into(),
        end: End::of(&TaskStatus {
            state: TaskState::TaskFinished as i32,
            ..TaskStatus::default()
        }),
    }
}

fn sandbox(executor: &str) -> SandboxId {
    SandboxId {
        agent: "a".into(),
        framework: "f".into(),
        executor: executor.into(),
        container: "c".into(),
    }
}

fn open(files: &MemoryResultFiles) -> Index {
    Index::open(Arc::new(files.clone())).unwrap().0
}

fn record(index: &mut Index, events: impl IntoIterator<Item = ResultEvent>) {
    let round = Round {
        events: events.into_iter().collect(),
        ..Round::default()
    };
    round.run(index, NOW);
}

fn review(scheduler: &str) -> Review {
    Review {
        scheduler: scheduler.to_owned(),
        ..Review::default()
    }
}

/// Returns the launches that a survey finds, each with whether it has ended.
fn survey(index: &Index, since: u64) -> Vec<(u64, bool)> {
    let survey = Survey {
        scheduler: "main".to_owned(),
        since: [(BATCH, since)].into(),
    };
    let tasks = index.survey(&survey).unwrap().tasks.into_iter();
    tasks.map(|it| (it.launch, it.end.is_some())).collect()
}

#[test]
fn a_restart_keeps_tasks_sandboxes_and_losses() {
    let work = tempfile::tempdir().unwrap();
    std::fs::create_dir(work.path().join("meta")).unwrap();
    std::fs::create_dir_all(sandbox("kept").path(work.path())).unwrap();
    let files = Arc::new(RealResultFiles::new(work.path()));
    let (mut index, _) = Index::open(files.clone()).unwrap();
    record(&mut index, [started(1), started(2), ended(1), started(1)]);
    let kept = ["kept", "lost", "vanished"].map(|it| ResultEvent::Kept(BATCH, sandbox(it)));
    record(&mut index, kept);
    record(&mut index, [ResultEvent::Lost(BATCH, sandbox("lost"))]);
    assert_eq!((index.sandbox_count(), index.take_losses()), (2, 1));

    let (mut index, stored) = Index::open(files).unwrap();
    assert_eq!(stored[&BATCH], BTreeSet::from([sandbox("kept")]));
    assert_eq!(survey(&index, 0), [(1, true), (2, false)]);
    let lost = BTreeSet::from(["lost".into(), "vanished".into()]);
    assert_eq!(index.review(&review("main")).batches[&BATCH], lost);
}

#[test]
fn a_survey_comes_in_pages() {
    let mut index = open(&MemoryResultFiles::default());
    let last = MAX_FOUND_TASKS as u64;
    let events = (0..=last).rev().flat_map(|it| [started(it), ended(it)]);
    record(&mut index, events);
    let first_page: Vec<_> = (0..last).map(|it| (it, true)).collect();
    assert_eq!(survey(&index, 0), first_page);
    assert_eq!(survey(&index, last), [(last, true)]);
}

#[test]
fn a_damaged_last_line_spoils_no_other() {
    for tail in [&b"\n2 {\"Started\":[\"f"[..], b"\0\0\0"] {
        let files = MemoryResultFiles::default();
        record(&mut open(&files), [started(1)]);
        files.append(BATCH, tail).unwrap();
        record(&mut open(&files), [ended(1)]);
        assert_eq!(survey(&open(&files), 0), [(1, true)]);
    }
}

/// Files that take only half of each write while they are full.
#[derive(Debug, Default)]
struct SmallDisk {
    files: MemoryResultFiles,
    is_full: AtomicBool,
}

impl ResultFiles for SmallDisk {
    fn list(&self) -> io::Result<Vec<BatchId>> {
        self.files.list()
    }

    fn read(&self, batch: BatchId) -> io::Result<Box<dyn BufRead>> {
        self.files.read(batch)
    }

    fn append(&self, batch: BatchId, bytes: &[u8]) -> io::Result<()> {
        if !self.is_full.load(Ordering::Relaxed) {
            return self.files.append(batch, bytes);
        }
        self.files.append(batch, &bytes[..bytes.len() / 2])?;
        Err(io::ErrorKind::StorageFull.into())
    }

    fn remove(&self, batch: BatchId) -> io::Result<()> {
        self.files.remove(batch)
    }
}

#[test]
fn a_full_disk_delays_lines_but_not_answers() {
    let disk = Arc::new(SmallDisk::default());
    let (mut index, _) = Index::open(disk.clone()).unwrap();
    disk.is_full.store(true, Ordering::Relaxed);
    record(&mut index, [started(1), ended(1)]);
    assert!(index.has_unwritten());
    assert_eq!(survey(&index, 0), [(1, true)]);
    disk.is_full.store(false, Ordering::Relaxed);
    index.write();
    assert!(!index.has_unwritten());
    assert_eq!(survey(&open(&disk.files), 0), [(1, true)]);
}

#[test]
fn only_its_own_scheduler_collects_and_releases_a_batch() {
    let files = MemoryResultFiles::default();
    let mut index = open(&files);
    record(&mut index, [started(1)]);
    let releasing = |scheduler| Review {
        released: [BATCH].into(),
        ..review(scheduler)
    };
    assert!(index.review(&releasing("other")).batches.is_empty());
    assert!(index.take_changes().is_empty());
    let collecting = Review {
        collected: [BATCH].into(),
        ..review("main")
    };
    index.review(&collecting);
    assert_eq!(index.take_changes()[&BATCH], Retention::Collected);
    assert!(index.review(&releasing("main")).batches.is_empty());
    assert_eq!(index.take_changes()[&BATCH], Retention::Released);
    record(&mut index, [ended(1)]);
    assert!(files.list().unwrap().is_empty());
}

#[test]
fn a_batch_expires_after_30_days_in_which_the_agent_has_run_without_a_review() {
    let files = MemoryResultFiles::default();
    let mut index = open(&files);
    record(&mut index, [started(1)]);
    index.expire(MAX_SILENCE / 2);
    index.review(&review("main"));
    index.expire(MAX_SILENCE / 2);
    assert!(index.take_changes().is_empty());
    index.expire(MAX_SILENCE / 2);
    assert_eq!(index.take_changes()[&BATCH], Retention::Released);
}
