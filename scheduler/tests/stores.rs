//! Tests the stores of `mesos-scheduler`.

#![allow(clippy::unwrap_used, clippy::panic, clippy::indexing_slicing)]

use std::future::ready;
use std::net::TcpListener;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use client::http_client::{Endpoint, fetch};
use daemon::flags::Loaded;
use journal::{Contents as _, LogError, export, restore};
use messages::v1::MasterInfo;
use redb::{Database, ReadableDatabase as _, ReadableTable as _, TableDefinition};
use runtime::{Limits, World};
use scheduler::server::store::{Export, Keys, LogStore, Pending, Store, StoreError};
use scheduler::server::{self, Options, Ports, Surroundings};
use scheduler_core::records::{self, RecordError, Records, Write};
use zookeeper::model::{Ensemble, Loss};
use zookeeper::{NodeKind, ZkError, ZooKeeper as _};

/// The table in the files of earlier releases.
const FORMER_TABLE: TableDefinition<'_, &str, &[u8]> = TableDefinition::new("records");

const HEADER: &[u8] = br#"{"format":2,"framework_id":"F"}"#;

/// The record of a secret: the time of its change, and its value.
const SECRET: &[u8] = b"12345678sesame";

fn write(key: &str, value: Option<&[u8]>) -> Write {
    Write {
        key: key.to_owned(),
        value: value.map(<[u8]>::to_vec),
    }
}

fn sample() -> Records {
    Records::from(
        [("scheduler", HEADER), ("secret/s", SECRET)]
            .map(|(key, value)| (key.to_owned(), value.to_vec())),
    )
}

fn writes_of(records: &Records) -> Vec<Write> {
    Vec::from_iter(records.iter().map(|(key, value)| write(key, Some(value))))
}

fn key(current: &str) -> Keys {
    Keys::new(Some(current), None)
}

fn in_zookeeper(ensemble: &Ensemble, host: &str, keys: Keys) -> Arc<dyn Store> {
    let url = "zk://zookeeper/mesos".parse().unwrap();
    Ports::shared(
        Arc::new(ensemble.client(host)),
        &url,
        None,
        keys,
        &World::Real,
    )
    .store
}

async fn take_over(store: &dyn Store) -> Result<Records, StoreError> {
    store.take_over(&MasterInfo::default()).await
}

/// Returns the data of the head's children in ZooKeeper, by their names.
async fn parts(ensemble: &Ensemble) -> Records {
    let session = ensemble.client("reader").connect().await.unwrap();
    let mut parts = Records::new();
    for name in session.children("/state").await.unwrap().0 {
        match session.read(&format!("/state/{name}")).await {
            Err(ZkError::NoNode) => {}
            found => drop(parts.insert(name, found.unwrap().0)),
        }
    }
    parts
}

/// Waits until a snapshot has replaced all parts that `is_old` selects.
async fn snapshot_replaces(ensemble: &Ensemble, is_old: impl Fn(&String) -> bool) {
    let replaced = async {
        while parts(ensemble).await.keys().any(&is_old) {
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(600), replaced)
        .await
        .unwrap();
}

fn has_secret(folder: &Path) -> bool {
    let file = std::fs::read(folder.join("scheduler.redb")).unwrap();
    String::from_utf8_lossy(&file).contains("sesame")
}

#[tokio::test(start_paused = true)]
async fn zookeeper_keeps_commits_through_lost_connections_and_fences_the_former_leader() {
    let ensemble = Ensemble::new(1);
    let [first, second] = ["a", "b"].map(|host| in_zookeeper(&ensemble, host, Keys::default()));
    let mut expected = take_over(&*first).await.unwrap();
    // Large enough for several snapshots.
    for round in 0..30_u8 {
        let writes = vec![
            write(&format!("key-{}", round % 3), Some(&vec![round; 200_000])),
            write("small", (round % 2 == 0).then_some(b"")),
        ];
        writes
            .iter()
            .for_each(|it| it.clone().apply_to(&mut expected));
        ensemble.lose_next(
            "a",
            [Loss::Request, Loss::Response, Loss::Delay][usize::from(round) % 3],
        );
        first.commit(writes).await.unwrap();
        ensemble.lose_next("a", Loss::Response);
        first.commit(Vec::new()).await.unwrap();
    }
    snapshot_replaces(&ensemble, |name| name == "1-10").await;
    assert!(take_over(&*second).await.unwrap() == expected);
    let late = first.commit(vec![write("late", Some(b"1"))]).await;
    assert!(
        matches!(late, Err(StoreError::Log(LogError::Deposed(_)))),
        "{late:?}"
    );
    assert!(take_over(&*second).await.unwrap() == expected);
}

#[tokio::test(start_paused = true)]
async fn a_new_leader_commits_without_rewriting_many_versions() {
    let ensemble = Ensemble::new(1);
    let [first, second, third] =
        ["a", "b", "c"].map(|host| in_zookeeper(&ensemble, host, Keys::default()));
    let mut expected = take_over(&*first).await.unwrap();
    for version in 0..50 {
        let record = |service| {
            let definition = format!("{service} {version} ").repeat(100);
            (
                format!("workload/s{service}@version/{version}"),
                definition.into_bytes(),
            )
        };
        let records = Records::from_iter((0..100).map(record));
        first.commit(writes_of(&records)).await.unwrap();
        expected.extend(records);
    }
    assert!(take_over(&*second).await.unwrap() == expected);
    second.commit(vec![write("new", Some(b"1"))]).await.unwrap();
    expected.insert("new".to_owned(), b"1".to_vec());
    assert!(parts(&ensemble).await["2-0"].len() < 100);
    snapshot_replaces(&ensemble, |name| name.starts_with("1-")).await;
    assert!(take_over(&*third).await.unwrap() == expected);
}

#[tokio::test(start_paused = true)]
async fn former_nodes_migrate_in_one_write_and_only_with_the_right_key() {
    let ensemble = Ensemble::new(1);
    // Today's entries have the encoding of the former log.
    let store = in_zookeeper(&ensemble, "a", key("right"));
    take_over(&*store).await.unwrap();
    store.commit(writes_of(&sample())).await.unwrap();
    let url = "zk://zookeeper/mesos".parse().unwrap();
    let export = export::from_zookeeper::<Export>(&ensemble.client("a"), &url, 0).await;
    let log = export.unwrap().unwrap().into_snapshot().unwrap();

    let ensemble = Ensemble::new(1);
    let former_leader = ensemble.client("old").connect().await.unwrap();
    let head = br#"{"format":1,"epoch":4,"log_epoch":3,"first":7,"end":9}"#;
    let (start, end) = log.split_at(10);
    for (path, data) in [
        ("", &head[..]),
        ("/3-7", start),
        ("/3-8", end),
        ("/4-9", &b"not committed"[..]),
    ] {
        let path = format!("/state{path}");
        former_leader
            .create(&path, data, NodeKind::Persistent)
            .await
            .unwrap();
    }
    let before = former_leader.read("/state").await.unwrap();
    let refused = take_over(&*in_zookeeper(&ensemble, "a", key("wrong"))).await;
    assert!(matches!(refused, Err(StoreError::Key(_))));
    assert_eq!(former_leader.read("/state").await.unwrap(), before);

    // The first leader ends right after its takeover.
    assert_eq!(
        take_over(&*in_zookeeper(&ensemble, "a", key("right")))
            .await
            .unwrap(),
        sample()
    );
    let late = former_leader.write("/state", head, before.1).await;
    assert_eq!(late, Err(ZkError::WrongVersion));
    let migrated = former_leader.read("/state").await.unwrap().0;
    assert!(
        migrated.starts_with(br#"{"format":2,"#),
        "earlier releases refuse all formats but 1"
    );

    // The second one changes the key, and its snapshot replaces the former parts.
    let store = in_zookeeper(&ensemble, "b", Keys::new(Some("new"), Some("right")));
    assert_eq!(take_over(&*store).await.unwrap(), sample());
    snapshot_replaces(&ensemble, |name| !name.starts_with("6-")).await;
    assert_eq!(
        take_over(&*in_zookeeper(&ensemble, "c", key("new")))
            .await
            .unwrap(),
        sample()
    );
}

#[tokio::test]
async fn a_former_file_migrates_and_its_secrets_follow_the_key() {
    let folder = tempfile::tempdir().unwrap();
    let (folder, file) = (folder.path(), folder.path().join("scheduler.redb"));
    let former = Database::create(&file).unwrap();
    let change = former.begin_write().unwrap();
    let plain = [&[0], SECRET].concat();
    for (key, value) in [("scheduler", HEADER), ("secret/s", &plain[..])] {
        change
            .open_table(FORMER_TABLE)
            .unwrap()
            .insert(key, value)
            .unwrap();
    }
    change.commit().unwrap();
    let error = LogStore::in_file(folder, Keys::default())
        .err()
        .unwrap()
        .to_string();
    assert!(error.contains("a running scheduler uses it"), "{error}");
    drop(former);
    // An earlier migration was interrupted.
    std::fs::write(file.with_extension("new"), "half").unwrap();

    let read = async |keys| take_over(&LogStore::in_file(folder, keys)?).await;
    assert_eq!(read(Keys::default()).await.unwrap(), sample());
    assert!(has_secret(folder));
    assert_eq!(read(key("first")).await.unwrap(), sample());
    assert!(!has_secret(folder));
    assert_eq!(
        read(Keys::new(Some("second"), Some("first")))
            .await
            .unwrap(),
        sample()
    );
    for keys in [Keys::default(), key("first")] {
        assert!(matches!(read(keys).await, Err(StoreError::Key(_))));
    }
    assert_eq!(read(key("second")).await.unwrap(), sample());

    // An earlier release must not take the file for an empty one.
    let former = Database::open(&file).unwrap();
    let table = former
        .begin_read()
        .unwrap()
        .open_table(FORMER_TABLE)
        .unwrap();
    let header = table.get("scheduler").unwrap().unwrap().value().to_vec();
    let loaded = records::load(&Records::from([("scheduler".to_owned(), header)]));
    assert!(matches!(loaded, Err(RecordError::Newer(_))));
}

#[tokio::test]
async fn a_file_is_exported_while_it_is_written_and_restored_to_zookeeper() {
    let folder = tempfile::tempdir().unwrap();
    let store = LogStore::in_file(folder.path(), Keys::default()).unwrap();
    store.commit(writes_of(&sample())).await.unwrap();
    let export: Export = export::from_path(folder.path(), 0).unwrap();
    assert_eq!(export.plain_secrets(), 1);
    let (export, _) = export.for_restore(&key("key")).unwrap();
    let text = serde_json::to_string(&export).unwrap();

    let (ensemble, url) = (Ensemble::new(1), "zk://zookeeper/mesos".parse().unwrap());
    restore::to_zookeeper(&ensemble.client("a"), &url, export, false)
        .await
        .unwrap();
    let mut restored = take_over(&*in_zookeeper(&ensemble, "a", key("key")))
        .await
        .unwrap();
    assert!(restored.remove("restored").is_some());
    assert_eq!(restored, sample());

    let file = folder.path().join("export.json");
    for (text, used_key, words) in [
        (text.clone(), "wrong", "needs the --secrets_key"),
        (text.replace(r#"\"F\""#, r#"\"G\""#), "key", "checksum"),
        (text[..text.len() / 2].to_owned(), "key", "damaged"),
        (
            text.replacen(r#""format":1"#, r#""format":2"#, 1),
            "key",
            "newer version",
        ),
        (
            text.replace("records", "registry"),
            "key",
            "not an export of a scheduler's state",
        ),
    ] {
        std::fs::write(&file, text).unwrap();
        let read = export::from_path::<Export>(&file, 0).map_err(StoreError::from);
        let error = read
            .and_then(|it| it.for_restore(&key(used_key)))
            .err()
            .unwrap();
        assert!(error.to_string().contains(words), "{error}");
    }
}

#[tokio::test]
async fn only_secrets_whose_key_is_lost_are_dropped() {
    let folder = tempfile::tempdir().unwrap();
    let store = LogStore::in_file(folder.path(), key("old")).unwrap();
    store.commit(writes_of(&sample())).await.unwrap();
    let mut export: Export = export::from_path(folder.path(), 0).unwrap();
    let both = Keys::new(Some("new"), Some("old"));
    assert!(export.drop_lost_secrets(&both).unwrap().is_empty());
    assert_eq!(export.drop_lost_secrets(&key("new")).unwrap(), ["s"]);
    let (export, state) = export.for_restore(&key("new")).unwrap();
    assert!(state.secrets.is_empty() && state.framework_id.is_some());

    let error = restore::to_work_dir(folder.path(), export, true).unwrap_err();
    assert!(error.to_string().contains("a running scheduler uses it"));
}

#[tokio::test]
async fn the_size_follows_the_records() {
    let ensemble = Ensemble::new(1);
    let store = in_zookeeper(&ensemble, "a", Keys::default());
    take_over(&*store).await.unwrap();
    for (key, value, size) in [
        ("a", Some(&b"12345"[..]), 6),
        ("b", Some(b"12"), 9),
        ("a", Some(b"1"), 5),
        ("b", None, 2),
    ] {
        store.commit(vec![write(key, value)]).await.unwrap();
        assert_eq!(store.size(), size);
    }
    let next = in_zookeeper(&ensemble, "b", Keys::default());
    take_over(&*next).await.unwrap();
    assert_eq!(next.size(), 2);
}

/// A store that fails at its first write, and leaves open whether that is stored.
struct FailingStore {
    size: u64,
}

impl Store for FailingStore {
    fn take_over(&self, _: &MasterInfo) -> Pending<Records> {
        Box::pin(ready(Ok(Records::new())))
    }

    fn commit(&self, _: Vec<Write>) -> Pending<()> {
        Box::pin(ready(Err(StoreError::LeaseExpired)))
    }

    fn size(&self) -> u64 {
        self.size
    }
}

#[test]
fn a_leader_that_fails_in_a_write_does_not_ask_for_the_request_again() {
    let response = deploy_job(FailingStore { size: 0 });
    assert_eq!(response.status(), 500, "{}", response.body());
    assert!(response.body().contains("may have made the change"));
}

#[test]
fn a_full_state_takes_no_further_definition() {
    let response = deploy_job(FailingStore { size: 3 << 30 });
    assert_eq!(response.status(), 403, "{}", response.body());
    assert!(response.body().contains("has reached 2 GB"));
}

/// Starts a scheduler, and returns its response to a new job.
fn deploy_job(store: FailingStore) -> http::Response<String> {
    let silent_master = TcpListener::bind("127.0.0.1:0").unwrap();
    let master = format!("--master={}", silent_master.local_addr().unwrap());
    let arguments = [
        "--ip=127.0.0.1",
        "--hostname=127.0.0.1",
        "--port=0",
        "--fresh_start",
        &master,
    ];
    let Ok(Loaded::Run(flags)) = server::PROGRAM.load(arguments.map(str::to_owned), []) else {
        panic!("the flags are wrong");
    };
    let ports = Ports {
        store: Arc::new(store),
        zookeeper: None,
        copier: None,
    };
    let surroundings = Surroundings {
        world: World::Real,
        shown: flags.shown(),
        limits: Limits::default(),
    };
    runtime::run(async {
        let options = Options::read(&flags, |_| None).unwrap();
        let running = server::start(options, ports, surroundings).await.unwrap();
        let endpoint = Endpoint::at(&running.node.address().to_string(), "/v1/workloads").unwrap();
        loop {
            let request = http::Request::post("/").body("job: a\ncommand: x".into());
            let timeout = Duration::from_secs(60);
            let response = fetch::fetch(&running.node, &endpoint, request.unwrap(), timeout, 1000);
            let response = response
                .await
                .unwrap()
                .map(|it| String::from_utf8_lossy(&it).into_owned());
            if response.status() != 404 && !response.body().contains("no scheduler leads yet") {
                return response;
            }
        }
    })
}
