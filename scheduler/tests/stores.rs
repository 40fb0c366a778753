//! Tests the stores of `mesos-scheduler`.

#![allow(clippy::unwrap_used, clippy::panic, clippy::indexing_slicing)]

use std::future::ready;
use std::net::TcpListener;
use std::sync::Arc;
use std::time::Duration;

use client::http_client::{Endpoint, fetch};
use daemon::flags::Loaded;
use runtime::{Limits, World};
use scheduler::server::store::{
    Pending, RedbStore, SealedStore, Store, StoreError, ZooKeeperStore,
};
use scheduler::server::{self, Options, Ports, Surroundings};
use scheduler_core::records::{Records, Write};
use zookeeper::ZooKeeper as _;
use zookeeper::model::{Ensemble, Loss};

fn write(key: &str, value: Option<&[u8]>) -> Write {
    Write {
        key: key.to_owned(),
        value: value.map(<[u8]>::to_vec),
    }
}

#[tokio::test(start_paused = true)]
async fn zookeeper_keeps_commits_through_lost_connections_and_fences_the_former_leader() {
    let ensemble = Ensemble::new(1);
    let [first, second] =
        ["a", "b"].map(|name| ZooKeeperStore::new(Arc::new(ensemble.client(name))));
    let mut expected = first.take_over().await.unwrap();
    // Large enough for several parts in a commit, and for several logs.
    for round in 0..30_u8 {
        let writes = vec![
            write(&format!("key-{}", round % 3), Some(&vec![round; 600_000])),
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
    assert!(second.take_over().await.unwrap() == expected);
    let late = first.commit(vec![write("late", Some(b"1"))]).await;
    assert!(matches!(late, Err(StoreError::Deposed)), "{late:?}");
    assert!(second.take_over().await.unwrap() == expected);

    let session = ensemble.client("c").connect().await.unwrap();
    let (parts, _) = session.children("/state").await.unwrap();
    assert!(parts.len() < 30, "old parts are deleted: {parts:?}");
}

#[tokio::test]
async fn a_file_keeps_records_and_its_secrets_need_the_key() {
    let folder = tempfile::tempdir().unwrap();
    let open = |key| SealedStore::new(Arc::new(RedbStore::open(folder.path()).unwrap()), key);
    let writes = vec![
        write("a", Some(b"1")),
        write("b", Some(b"2")),
        write("secret/s", Some(b"sesame")),
    ];
    open(Some("key")).commit(writes).await.unwrap();
    open(Some("key"))
        .commit(vec![write("b", None)])
        .await
        .unwrap();

    let expected = [("a", &b"1"[..]), ("secret/s", b"sesame")]
        .map(|(key, value)| (key.to_owned(), value.to_vec()));
    assert_eq!(
        open(Some("key")).take_over().await.unwrap(),
        Records::from(expected)
    );
    for key in [None, Some("other")] {
        assert!(matches!(
            open(key).take_over().await,
            Err(StoreError::Key(_))
        ));
    }
    let file = std::fs::read(folder.path().join("scheduler.redb")).unwrap();
    assert!(!file.windows(6).any(|it| it == b"sesame"));

    let _first = open(None);
    assert!(RedbStore::open(folder.path()).is_err());
}

/// A store that fails at its first write, and leaves open whether that is stored.
struct FailingStore;

impl Store for FailingStore {
    fn take_over(&self) -> Pending<Records> {
        Box::pin(ready(Ok(Records::new())))
    }

    fn commit(&self, _: Vec<Write>) -> Pending<()> {
        Box::pin(ready(Err(StoreError::LeaseExpired)))
    }
}

#[test]
fn a_leader_that_fails_in_a_write_does_not_ask_for_the_request_again() {
    let silent_master = TcpListener::bind("127.0.0.1:0").unwrap();
    let master = format!("--master={}", silent_master.local_addr().unwrap());
    let arguments = [
        "--ip=127.0.0.1",
        "--hostname=127.0.0.1",
        "--port=0",
        &master,
    ];
    let Ok(Loaded::Run(flags)) = server::PROGRAM.load(arguments.map(str::to_owned), []) else {
        panic!("the flags are wrong");
    };
    let ports = Ports {
        store: Arc::new(FailingStore),
        zookeeper: None,
    };
    let surroundings = Surroundings {
        world: World::Real,
        shown: flags.shown(),
        limits: Limits::default(),
    };
    let response = runtime::run(async {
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
    });
    assert_eq!(response.status(), 500, "{}", response.body());
    assert!(response.body().contains("may have made the change"));
}
