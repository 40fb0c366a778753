use super::*;
use crate::{NodeKind, Session, Version, ZkError, ZooKeeper};
use tokio::time::{sleep, timeout};

const SESSION_TIMEOUT: Duration = Duration::from_secs(10);

async fn connect(ensemble: &Ensemble, client: &str) -> Arc<dyn Session> {
    ensemble.client(client).connect().await.unwrap()
}

/// Repeats a request until the client is connected.
async fn retry<T>(request: impl Fn() -> crate::Pending<T>) -> Result<T, ZkError> {
    loop {
        match request().await {
            Err(ZkError::Disconnected) => sleep(Duration::from_millis(100)).await,
            result => return result,
        }
    }
}

#[tokio::test(start_paused = true)]
async fn reads_may_be_old_but_never_older_than_what_the_session_has_seen() {
    let mut stale = 0;
    for seed in 0..20 {
        let ensemble = Ensemble::new(seed);
        let [writer, reader] = [connect(&ensemble, "a").await, connect(&ensemble, "b").await];
        writer
            .create("/n", b"", NodeKind::Persistent)
            .await
            .unwrap();
        let mut last = Version(-1);
        for number in 0..20 {
            writer.write("/n", b"", Version(number)).await.unwrap();
            let (_, own) = writer.read("/n").await.unwrap();
            assert_eq!(own, Version(number + 1));
            let Ok((_, seen)) = reader.read("/n").await else {
                continue;
            };
            assert!(last <= seen && seen <= own);
            stale += i32::from(seen < own);
            last = seen;
        }
    }
    assert!(stale > 0);
}

#[tokio::test(start_paused = true)]
async fn nobody_knows_whether_a_lost_request_was_carried_out() {
    for (loss, is_done) in [(Loss::Request, false), (Loss::Response, true)] {
        let ensemble = Ensemble::new(1);
        let session = connect(&ensemble, "a").await;
        ensemble.lose_next("a", loss);
        let created = session.create("/n", b"", NodeKind::Persistent).await;
        assert_eq!(created, Err(ZkError::Disconnected));
        let again = retry(|| session.create("/n", b"", NodeKind::Persistent)).await;
        assert_eq!(again == Err(ZkError::NodeExists), is_done, "{loss:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn after_a_lost_response_the_client_may_read_the_state_before_its_write() {
    let mut stale = 0;
    for seed in 0..20 {
        let ensemble = Ensemble::new(seed);
        let session = connect(&ensemble, "a").await;
        let created = session.create("/n", b"", NodeKind::Persistent).await;
        assert!(created.is_ok());
        sleep(SESSION_TIMEOUT).await;
        ensemble.lose_next("a", Loss::Response);
        let written = session.write("/n", b"", Version(0)).await;
        assert_eq!(written, Err(ZkError::Disconnected));
        stale += i32::from(retry(|| session.read("/n")).await.unwrap().1 == Version(0));
        // A write tells what is true.
        let again = retry(|| session.write("/n", b"", Version(0))).await;
        assert_eq!(again, Err(ZkError::WrongVersion));
        assert_eq!(session.read("/n").await.unwrap().1, Version(1));
    }
    assert!(stale > 0);
}

#[tokio::test(start_paused = true)]
async fn a_delayed_request_is_void_once_its_client_has_reconnected() {
    let mut outcomes = [0, 0];
    for seed in 0..50 {
        let ensemble = Ensemble::new(seed);
        let session = connect(&ensemble, "a").await;
        sleep(Duration::from_secs(1)).await;
        ensemble.lose_next("a", Loss::Delay);
        let created = session.create("/n", b"", NodeKind::Persistent).await;
        assert_eq!(created, Err(ZkError::Disconnected));
        let again = retry(|| session.create("/n", b"", NodeKind::Persistent)).await;
        outcomes[usize::from(again.is_err())] += 1;
        sleep(SESSION_TIMEOUT).await;
        assert_eq!(session.read("/n").await.unwrap().1, Version(0));
    }
    assert!(outcomes.iter().all(|count| *count > 0), "{outcomes:?}");
}

#[tokio::test(start_paused = true)]
async fn a_silent_clients_session_ends_and_others_hear_of_it() {
    let ensemble = Ensemble::new(1);
    let [leader, other] = [connect(&ensemble, "a").await, connect(&ensemble, "b").await];
    let kind = NodeKind::EphemeralSequential;
    let path = leader.create("/n_", b"", kind).await.unwrap();
    assert_eq!(path, "/n_0000000000");
    sleep(Duration::from_secs(1)).await;
    let (names, change) = other.children("/").await.unwrap();
    assert_eq!(names, ["n_0000000000"]);

    ensemble.set_reachable("a", false);
    let started = Instant::now();
    change.await;
    assert!(started.elapsed() >= SESSION_TIMEOUT * 9 / 10);
    assert!(other.children("/").await.unwrap().0.is_empty());
    ensemble.set_reachable("a", true);
    leader.ended().await;
    assert_eq!(leader.read("/").await, Err(ZkError::Expired));
}

#[tokio::test(start_paused = true)]
async fn a_client_that_is_cut_off_reads_what_its_server_knows_and_writes_nothing() {
    let ensemble = Ensemble::new(1);
    let [leader, other] = [connect(&ensemble, "a").await, connect(&ensemble, "b").await];
    leader
        .create("/n", b"old", NodeKind::Persistent)
        .await
        .unwrap();
    ensemble.set_reachable("a", false);
    other.write("/n", b"new", Version(0)).await.unwrap();
    assert_eq!(leader.read("/n").await.unwrap().0, b"old");
    let write = leader.write("/n", b"mine", Version(0)).await;
    assert_eq!(write, Err(ZkError::Disconnected));
    assert_eq!(other.read("/n").await.unwrap().0, b"new");
}

#[tokio::test(start_paused = true)]
async fn sessions_outlive_a_time_without_quorum() {
    let ensemble = Ensemble::new(1);
    let session = connect(&ensemble, "a").await;
    let kind = NodeKind::EphemeralSequential;
    session.create("/n_", b"", kind).await.unwrap();
    ensemble.set_quorum(false);
    assert_eq!(
        session.delete("/n_0000000000").await,
        Err(ZkError::Disconnected)
    );
    assert!(ensemble.client("b").connect().await.is_err());
    ensemble.set_quorum(true);
    assert_eq!(retry(|| session.delete("/n_0000000000")).await, Ok(()));
}

#[tokio::test(start_paused = true)]
async fn a_dropped_session_is_closed_but_a_paused_client_loses_it_later() {
    let ensemble = Ensemble::new(1);
    let kind = NodeKind::EphemeralSequential;
    let observer = connect(&ensemble, "observer").await;
    for (client, is_paused) in [("a", false), ("b", true)] {
        let session = connect(&ensemble, client).await;
        session.create("/n_", b"", kind).await.unwrap();
        sleep(Duration::from_secs(1)).await;
        let (names, change) = observer.children("/").await.unwrap();
        assert_eq!(names.len(), 1);
        if is_paused {
            ensemble.set_paused(client, true);
        } else {
            drop(session);
        }
        let closed = timeout(SESSION_TIMEOUT / 2, change).await;
        assert_eq!(closed.is_err(), is_paused);
    }
}
