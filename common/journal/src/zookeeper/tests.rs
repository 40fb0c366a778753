//! Tests of the log in ZooKeeper.

use daemon::store::MemoryStore;

use super::fake::{FakeZooKeeper, Fault};
use super::*;
use crate::example::Notes;

const HEAD: &str = "/registry";

/// Creates the log of a master that has never known a registry.
pub(super) fn log(server: &FakeZooKeeper) -> ZooKeeperLog<Notes> {
    log_with(server, MemoryStore::default())
}

/// Creates the log of a master with a copy of the registry.
fn log_with(server: &FakeZooKeeper, copy: MemoryStore) -> ZooKeeperLog<Notes> {
    let copy = LocalCopy::new(copy, "/work/registry_copy");
    ZooKeeperLog::new(Arc::new(server.clone()), url(), copy)
}

pub(super) fn url() -> ZkUrl {
    "zk://user:secret@a:2181/mesos".parse().unwrap()
}

pub(super) fn leader(name: &str) -> MasterInfo {
    MasterInfo {
        id: name.to_owned(),
        hostname: Some(name.to_owned()),
        port: 5050,
        ..MasterInfo::default()
    }
}

/// Makes a new master the leader, and returns its log and the entries.
pub(super) async fn elect(
    server: &FakeZooKeeper,
    name: &str,
) -> (ZooKeeperLog<Notes>, Vec<Vec<u8>>) {
    let log = log(server);
    let entries = log.take_over(&leader(name)).await.unwrap();
    (log, entries)
}

async fn append(log: &ZooKeeperLog<Notes>, entry: &str) -> Result<Position, LogError> {
    log.append(entry.into()).await
}

/// Uses every operation of the log. Counts the entries that are acknowledged.
async fn use_log(server: &FakeZooKeeper, acknowledged: &mut usize) {
    let (log, _) = elect(server, "one").await;
    let first = append(&log, "a").await.unwrap();
    *acknowledged = 1;
    append(&log, "b").await.unwrap();
    *acknowledged = 2;
    log.compact("a".into(), first).await.unwrap();
    log.renew().await.unwrap();
    append(&log, "c").await.unwrap();
    *acknowledged = 3;
}

#[tokio::test]
async fn a_new_leader_gets_all_entries() {
    let server = FakeZooKeeper::default();
    use_log(&server, &mut 0).await;
    let (_, entries) = elect(&server, "two").await;
    assert_eq!(entries, [b"a", b"b", b"c"]);
    let paths = ["", "/1-1", "/1-1-0", "/1-2"].map(|name| format!("{HEAD}{name}"));
    assert_eq!(server.paths(), paths);
    let head = r#""cluster":"one","epoch":2,"leader":"two:5050""#;
    assert!(server.data(HEAD).contains(head), "{}", server.data(HEAD));
}

/// Runs a test for each request of [`use_log`].
async fn interrupt_each_request<F: Future<Output = ()> + Send + 'static>(
    faults: [Fault; 2],
    test: fn(FakeZooKeeper, String) -> F,
) {
    let server = FakeZooKeeper::default();
    use_log(&server, &mut 0).await;
    let mut tests = tokio::task::JoinSet::new();
    for request in 0..server.requests() {
        for fault in faults {
            let server = FakeZooKeeper::with_fault(request, fault);
            tests.spawn(test(server, format!("{fault:?} {request}")));
        }
    }
    tests.join_all().await;
}

#[tokio::test]
async fn a_lost_connection_changes_nothing() {
    let faults = [Fault::RequestLost, Fault::ResponseLost];
    interrupt_each_request(faults, |server, case| async move {
        use_log(&server, &mut 0).await;
        let (_, entries) = elect(&server, "two").await;
        assert_eq!(entries, [b"a", b"b", b"c"], "{case}");
    })
    .await;
}

#[tokio::test]
async fn acknowledged_entries_survive_a_crash() {
    let faults = [Fault::CrashBefore, Fault::CrashAfter];
    interrupt_each_request(faults, |server, case| async move {
        let mut acknowledged = 0;
        tokio::select! {
            () = use_log(&server, &mut acknowledged) => panic!("{case}: no crash"),
            () = server.crashed() => {}
        }
        let (log, entries) = elect(&server, "two").await;
        let count = entries.len();
        // The last entry may have been stored without an acknowledgement.
        assert!((acknowledged..=acknowledged + 1).contains(&count), "{case}");
        assert_eq!(entries, [b"a", b"b", b"c"][..count], "{case}");

        // Parts that don't belong to the registry disappear with the next snapshot.
        let position = append(&log, "d").await.unwrap();
        log.compact("all".into(), position).await.unwrap();
        assert_eq!(server.paths().len(), 2, "{case}: {:?}", server.paths());
    })
    .await;
}

#[tokio::test]
async fn a_deposed_leader_cannot_write() {
    let server = FakeZooKeeper::default();
    let (old, _) = elect(&server, "old").await;
    let position = append(&old, "a").await.unwrap();
    let (new, entries) = elect(&server, "new").await;
    assert_eq!(entries, [b"a"]);

    let deposed = LogError::Deposed("new:5050".to_owned());
    assert_eq!(append(&old, "lost").await, Err(deposed));
    assert!(append(&old, "lost").await.is_err());
    assert!(old.compact("lost".into(), position).await.is_err());

    append(&new, "b").await.unwrap();
    let (_, entries) = elect(&server, "next").await;
    assert_eq!(entries, [b"a", b"b"]);
}

#[tokio::test]
async fn an_idle_leader_notices_that_it_was_deposed() {
    let server = FakeZooKeeper::default();
    let (old, _) = elect(&server, "old").await;
    old.renew().await.unwrap();
    elect(&server, "new").await;
    let deposed = LogError::Deposed("new:5050".to_owned());
    assert_eq!(old.renew().await, Err(deposed));
}

#[tokio::test]
async fn one_of_two_racing_masters_leads() {
    // The second one begins after each request of the first.
    for lead in 0..10 {
        let server = FakeZooKeeper::default();
        let (one, two) = (log(&server), log(&server));
        let late = async {
            for _ in 0..lead {
                tokio::task::yield_now().await;
            }
            two.take_over(&leader("two")).await.unwrap();
            append(&two, "two").await
        };
        let early = async {
            one.take_over(&leader("one")).await.unwrap();
            append(&one, "one").await
        };
        let (early, late) = tokio::join!(early, late);
        let (_, entries) = elect(&server, "next").await;
        let mut expected: Vec<&[u8]> = Vec::new();
        expected.extend(early.is_ok().then_some(&b"one"[..]));
        expected.extend(late.is_ok().then_some(&b"two"[..]));
        assert!(!expected.is_empty(), "{lead}");
        expected.sort_by_key(|entry| entries.iter().position(|it| it == entry));
        assert_eq!(entries, expected, "{lead}");
    }
}

#[tokio::test]
async fn entries_are_appended_during_a_snapshot() {
    let server = FakeZooKeeper::default();
    let (log, _) = elect(&server, "one").await;
    let position = append(&log, "a").await.unwrap();
    // Random data can't be compressed, so the snapshot has several parts.
    let snapshot: Vec<u8> = rand::random_iter().take(3 << 20).collect();
    let appending = async {
        for entry in ["b", "c", "d", "e"] {
            append(&log, entry).await.unwrap();
        }
    };
    let (compacted, ()) = tokio::join!(log.compact(snapshot.clone(), position), appending);
    compacted.unwrap();
    let (_, entries) = elect(&server, "two").await;
    assert_eq!(entries, [&snapshot[..], b"b", b"c", b"d", b"e"]);
}

#[tokio::test]
async fn the_head_stays_small_if_no_leader_writes_a_snapshot() {
    let server = FakeZooKeeper::default();
    let mut expected = Vec::new();
    for number in 0..3 * MAX_RANGES {
        let (log, entries) = elect(&server, "one").await;
        assert_eq!(entries, expected);
        let entry = number.to_string();
        append(&log, &entry).await.unwrap();
        expected.push(entry.into_bytes());
        let head = Head::parse(server.data(HEAD).as_bytes(), Notes::SUBJECT).unwrap();
        assert!(head.parts.len() <= MAX_RANGES + 1);
    }
}

#[tokio::test]
async fn unusable_nodes_are_named_and_kept() {
    for (path, data, words) in [
        (HEAD, "hello", "/mesos/registry in ZooKeeper can't be used"),
        (HEAD, r#"{"format":9}"#, "newer version"),
        ("/registry/1-1", "hello", "/mesos/registry/1-1 in"),
    ] {
        let server = FakeZooKeeper::default();
        use_log(&server, &mut 0).await;
        server.set_data(path, data);
        let paths = server.paths();
        let error = log(&server).take_over(&leader("two")).await.unwrap_err();
        assert!(error.to_string().contains(words), "{error}");
        assert_eq!(
            (server.paths(), server.data(path)),
            (paths, data.to_owned())
        );
    }
}

#[tokio::test]
async fn missing_parts_are_named() {
    let server = FakeZooKeeper::default();
    use_log(&server, &mut 0).await;
    server.delete_all("/registry/1-2");
    let error = log(&server).take_over(&leader("two")).await.unwrap_err();
    let words = "/mesos/registry/1-2 in ZooKeeper can't be used: the node doesn't exist";
    assert!(error.to_string().contains(words), "{error}");
}

#[tokio::test]
async fn a_master_with_a_copy_refuses_other_registries() {
    let copy = MemoryStore::default();
    let export = Notes::new("one", 1);
    LocalCopy::new(copy.clone(), "")
        .save(&export, None)
        .unwrap();

    let server = FakeZooKeeper::default();
    let lost = log_with(&server, copy.clone()).take_over(&leader("two"));
    let error = lost.await.unwrap_err().to_string();
    let command = "mesos registry restore /work/registry_copy --zk=zk://****@a:2181/mesos";
    assert!(error.contains(command), "{error}");
    // A master without a copy doesn't begin with an empty registry now.
    let new = log(&server).take_over(&leader("three")).await;
    let error = new.unwrap_err().to_string();
    assert!(error.contains("mesos registry restore"), "{error}");

    server.delete_all(HEAD);
    elect(&server, "other").await;
    let other = log_with(&server, copy.clone()).take_over(&leader("two"));
    let error = other.await.unwrap_err().to_string();
    assert!(error.contains("cluster other"), "{error}");

    server.delete_all(HEAD);
    elect(&server, "one").await;
    log_with(&server, copy)
        .take_over(&leader("two"))
        .await
        .unwrap();
}

/// Creates the log of a master that has copied the registry of a master of Apache Mesos.
fn log_with_copy(server: &FakeZooKeeper) -> ZooKeeperLog<Notes> {
    let copy = MemoryStore::default();
    LocalCopy::new(copy.clone(), "")
        .save(&Notes::new("apache", 0), None)
        .unwrap();
    log_with(server, copy)
}

/// Makes a master the leader that has a copy, and asserts that it gets the copied registry.
async fn assert_adopted(server: &FakeZooKeeper) {
    let entries = log_with_copy(server).take_over(&leader("one")).await;
    assert_eq!(entries.unwrap(), [b"apache"]);
}

#[tokio::test]
async fn the_first_leader_writes_its_copy_even_if_another_was_interrupted() {
    let server = FakeZooKeeper::default();
    assert_adopted(&server).await;
    for request in 0..server.requests() {
        let server = FakeZooKeeper::with_fault(request, Fault::CrashAfter);
        tokio::select! {
            () = assert_adopted(&server) => panic!("{request}: no crash"),
            () = server.crashed() => {}
        }
        assert_adopted(&server).await;
    }
}

#[tokio::test]
async fn a_copy_never_replaces_a_registry() {
    let server = FakeZooKeeper::default();
    elect(&server, "ours").await;
    let entries = log_with_copy(&server).take_over(&leader("one")).await;
    assert!(entries.unwrap().is_empty());
}

#[tokio::test]
async fn a_master_without_a_copy_does_not_begin_anew() {
    let server = FakeZooKeeper::default();
    server.create_node(zookeeper::election::LOG_REPLICAS);
    let refused = log(&server).take_over(&leader("one")).await;
    let error = refused.unwrap_err().to_string();
    assert!(error.contains("/mesos/log_replicas"), "{error}");
    assert_adopted(&server).await;
}

#[tokio::test]
async fn a_server_that_takes_only_small_nodes_is_named_as_the_cause() {
    let server = FakeZooKeeper::default();
    server.create_node("");
    server.limit_nodes(10_000);
    let (log, _) = elect(&server, "one").await;
    let noise = |bytes| Vec::from_iter((0..bytes).map(|_| rand::random::<u8>()));
    server.interrupt(server.requests(), Fault::RequestLost);
    log.append(noise(8_000)).await.unwrap();
    let error = log.append(noise(20_000)).await.unwrap_err().to_string();
    assert!(error.contains("jute.maxbuffer"), "{error}");
}
