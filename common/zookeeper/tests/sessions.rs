//! Tests of sessions with real ZooKeeper servers.

#![allow(clippy::unwrap_used, clippy::expect_used)]

use std::net::TcpListener;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;
use std::time::Duration;

use tests::process::EVENT_TIMEOUT;
use tests::zookeeper::{Ensemble, ZooKeeperServer};
use zookeeper::{NodeKind, Pending, Session, Version, ZkError, open};

const SESSION_TIMEOUT: Duration = Duration::from_secs(10);

async fn connect(url: &str) -> Arc<dyn Session> {
    let zookeeper = open(&url.parse().unwrap(), SESSION_TIMEOUT);
    zookeeper.connect().await.unwrap()
}

/// Waits for an event that must happen.
async fn wait_for(event: impl Future<Output = ()>) {
    let event = tokio::time::timeout(EVENT_TIMEOUT, event);
    event.await.expect("the event never happened");
}

/// Sends a request again while its answer is lost.
async fn retry<T>(request: impl Fn() -> Pending<T>) -> Result<T, ZkError> {
    loop {
        let result = request().await;
        if !matches!(result, Err(ZkError::Disconnected)) {
            return result;
        }
    }
}

/// Returns the names of the children of the URL's path.
async fn names(session: &Arc<dyn Session>) -> Vec<String> {
    let (mut names, _) = session.children("").await.unwrap();
    names.sort();
    names
}

#[tokio::test]
async fn nodes_are_written_by_version() {
    let server = ZooKeeperServer::start();
    let session = connect(&server.url("/some/path")).await;
    let create = |data| session.create("node", data, NodeKind::Persistent);
    assert_eq!(create(b"old").await.unwrap(), "node");
    assert_eq!(create(b"new").await, Err(ZkError::NodeExists));
    let (data, old) = session.read("node").await.unwrap();
    assert_eq!(data, b"old");

    let large = vec![7; 500_000];
    let new = session.write("node", &large, old).await.unwrap();
    assert!(new > old);
    let late = session.write("node", b"late", old).await;
    assert_eq!(late, Err(ZkError::WrongVersion));
    assert_eq!(session.read("node").await, Ok((large, new)));

    let late = session.delete_version("node", old).await;
    assert_eq!(late, Err(ZkError::WrongVersion));
    session.delete_version("node", new).await.unwrap();
    assert_eq!(session.delete("node").await, Err(ZkError::NoNode));
    assert_eq!(session.read("node").await, Err(ZkError::NoNode));
}

#[tokio::test]
async fn a_name_that_does_not_resolve_is_skipped() {
    let server = ZooKeeperServer::start();
    // The label is too long for DNS, so no name server is asked.
    let unknown = format!("{}.invalid", "x".repeat(64));
    let session = connect(&format!("zk://{unknown},{}/mesos", server.address())).await;
    assert!(names(&session).await.is_empty());

    let url = format!("zk://{unknown}/mesos").parse().unwrap();
    let error = open(&url, Duration::from_millis(500)).connect().await;
    assert!(matches!(error, Err(ZkError::Unreachable(_))), "{error:?}");
}

#[tokio::test]
async fn clusters_share_an_ensemble() {
    let server = ZooKeeperServer::start();
    for path in ["/one", "/two", ""] {
        let session = connect(&server.url(path)).await;
        let created = session.create("/node", b"", NodeKind::Persistent).await;
        assert_eq!(created.unwrap(), "/node", "below {path}");
    }
    let root = connect(&server.url("/")).await;
    assert_eq!(names(&root).await, ["node", "one", "two", "zookeeper"]);
}

#[tokio::test]
async fn ephemeral_nodes_end_with_their_session() {
    let server = ZooKeeperServer::start();
    let url = server.url("/mesos");
    let (one, two) = (connect(&url).await, connect(&url).await);
    let (none, change) = one.children("").await.unwrap();
    assert!(none.is_empty());
    let create =
        |session: &Arc<dyn Session>| session.create("member_", b"", NodeKind::EphemeralSequential);
    assert_eq!(create(&one).await.unwrap(), "member_0000000000");
    wait_for(change).await;
    assert_eq!(create(&two).await.unwrap(), "member_0000000001");

    let (both, change) = one.children("").await.unwrap();
    assert_eq!(both.len(), 2);
    let ended = two.ended();
    drop(two);
    wait_for(ended).await;
    wait_for(change).await;
    assert_eq!(names(&one).await, ["member_0000000000"]);
}

#[tokio::test]
async fn credentials_protect_nodes() {
    let server = ZooKeeperServer::start();
    let url = |user: &str| server.url("/mesos").replace("//", &format!("//{user}@"));
    // Agents have no credentials, and may be the first to connect.
    connect(&server.url("/mesos")).await;
    let owner = connect(&url("owner:secret")).await;
    assert_eq!(owner.protect().await, Ok(true));
    assert_eq!(owner.protect().await, Ok(false));
    let created = owner.create("node", b"old", NodeKind::Persistent).await;
    created.unwrap();
    for stranger in [server.url("/mesos"), url("owner:wrong")] {
        let stranger = connect(&stranger).await;
        let (data, version) = stranger.read("node").await.unwrap();
        assert_eq!(data, b"old");
        let written = stranger.write("node", b"new", version).await;
        assert_eq!(written, Err(ZkError::NotAllowed));
        let created = stranger.create("other", b"", NodeKind::Persistent).await;
        assert_eq!(created, Err(ZkError::NotAllowed));
    }
    let written = owner.write("node", b"new", Version(0)).await;
    assert_eq!(written, Ok(Version(1)));
}

#[tokio::test]
async fn watches_that_nobody_awaits_do_no_harm_on_zookeeper_3_4() {
    let start = tokio::task::spawn_blocking(ZooKeeperServer::version_3_4);
    let server = start.await.unwrap();
    let session = connect(&server.url("/mesos")).await;
    for name in ["a", "b", "c"] {
        drop(session.children("").await.unwrap());
        let abandoned = tokio::time::timeout(Duration::ZERO, session.children(""));
        drop(abandoned.await);
        let (_, change) = session.children("").await.unwrap();
        session
            .create(name, b"", NodeKind::Persistent)
            .await
            .unwrap();
        wait_for(change).await;
    }
    assert_eq!(names(&session).await, ["a", "b", "c"]);
    server.assert_knew_all_requests();
}

#[tokio::test]
async fn a_session_survives_a_restart_of_its_server() {
    let mut server = ZooKeeperServer::start();
    let url = server.url("/mesos").replace("//", "//user:password@");
    let session = connect(&url).await;
    let member = session.create("member_", b"", NodeKind::EphemeralSequential);
    let member = member.await.unwrap();
    let (_, change) = session.children("").await.unwrap();

    server.kill();
    wait_for(change).await;
    server.restart();
    let (members, change) = retry(|| session.children("")).await.unwrap();
    assert_eq!(members, [member.as_str()]);
    session.delete(&member).await.unwrap();
    wait_for(change).await;
}

#[tokio::test]
async fn requests_to_a_silent_server_fail() {
    let server = ZooKeeperServer::start();
    let session = connect(&server.url("/mesos")).await;
    server.pause();
    let create = || session.create("node", b"", NodeKind::Persistent);
    assert_eq!(create().await, Err(ZkError::Disconnected));
    server.resume();
    // The server may have carried out the first request.
    let created = retry(create).await;
    assert!(matches!(created, Ok(_) | Err(ZkError::NodeExists)));
}

#[tokio::test]
async fn a_session_expires_without_a_server() {
    let server = ZooKeeperServer::start();
    // A new server loads its classes for the first session, which can take longer than the short timeout.
    connect(&server.url("/mesos")).await;
    let url = server.url("/mesos").parse().unwrap();
    let zookeeper = open(&url, Duration::from_secs(2));
    let session = zookeeper.connect().await.unwrap();
    let (_, change) = session.children("").await.unwrap();
    server.pause();
    wait_for(session.ended()).await;
    wait_for(change).await;
    assert_eq!(session.read("").await, Err(ZkError::Expired));
    server.resume();
    let session = zookeeper.connect().await.unwrap();
    session.read("").await.unwrap();
}

#[tokio::test]
async fn a_session_moves_to_another_server() {
    let mut ensemble = Ensemble::start(3);
    let session = connect(&ensemble.url("/mesos")).await;
    for (index, node) in ["a", "b", "c"].into_iter().enumerate() {
        ensemble.servers[index].kill();
        let created = retry(|| session.create(node, b"", NodeKind::Persistent)).await;
        assert!(matches!(created, Ok(_) | Err(ZkError::NodeExists)));
        ensemble.servers[index].restart();
        ensemble.servers[index].wait_until_serving();
    }
    assert_eq!(names(&session).await, ["a", "b", "c"]);
}

#[tokio::test]
async fn connecting_ends_without_a_server() {
    let closed = TcpListener::bind("127.0.0.1:0").unwrap().local_addr();
    let silent = TcpListener::bind("127.0.0.1:0").unwrap();
    let hasty = TcpListener::bind("127.0.0.1:0").unwrap();
    let addresses = [closed, silent.local_addr(), hasty.local_addr()].map(Result::unwrap);
    // An ensemble without a majority accepts connections and closes them.
    let connections = Arc::new(AtomicUsize::new(0));
    let count = Arc::clone(&connections);
    thread::spawn(move || {
        for _connection in hasty.incoming() {
            count.fetch_add(1, Ordering::Relaxed);
        }
    });
    for address in addresses {
        let url = format!("zk://user:password@{address}/mesos");
        let zookeeper = open(&url.parse().unwrap(), Duration::from_secs(1));
        let error = zookeeper.connect().await.unwrap_err();
        let expected = format!("no server of zk://****@{address}/mesos responds");
        assert_eq!(error.to_string(), expected);
    }
    let connections = connections.load(Ordering::Relaxed);
    let may_spin = std::env::var("ZOOKEEPER_CLIENT_CRATE")
        .map_or(cfg!(feature = "zookeeper-async"), |name| {
            name == "zookeeper-async"
        });
    assert!(may_spin || connections < 20, "{connections} connections");
}
