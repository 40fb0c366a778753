//! Pulls whose registry, disk or processes fail.

use std::io::Read as _;
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, mpsc};
use std::time::Duration;

use images::Progress;
use images::protocol::{self, Order, PullOrder};
use images::whiteouts::Format;
use tests::images::digest;

use super::mock::{Exchange, Mock};
use super::{Bench, assert_fails, image, large, pull, request, text, wait_until};

/// Starts a registry that misbehaves for the large layer while the returned flag is set.
pub(crate) fn faulty(
    fault: impl Fn(&mut Exchange) + Send + Sync + 'static,
) -> (Mock, Arc<AtomicBool>) {
    let is_broken = Arc::new(AtomicBool::new(true));
    let flag = Arc::clone(&is_broken);
    let mock = Mock::start(&large(), move |it| {
        match it.is_for_large_layer() && flag.load(Ordering::SeqCst) {
            true => fault(it),
            false => it.serve(),
        }
    });
    (mock, is_broken)
}

#[tokio::test]
async fn wrong_documents_are_refused() {
    let mock = Mock::start(&image("any"), |it| {
        match it.target.split('/').nth(2).unwrap() {
            "page" => it.respond("200 OK", b"<html>"),
            "huge" => it.respond("200 OK", &vec![b' '; 5 << 20]),
            "old" => it.respond("200 OK", br#"{"schemaVersion": 1}"#),
            "loop" => it.respond("302 Found\r\nLocation: /v2/loop/", b""),
            "config" if it.target.contains("blobs") => it.respond("200 OK", b"{}"),
            _ => it.serve(),
        }
    });
    let bench = Bench::with_registry(&mock.url);
    let store = bench.open();
    for (name, words) in [
        ("page", "is a web page"),
        ("huge", "larger than 4194304 bytes"),
        ("old", "schema 1"),
        ("loop", "redirects more than 10 times"),
        ("config", "received wrong bytes"),
        (&format!("app@{}", digest(b"other")), "received wrong bytes"),
    ] {
        assert_fails(pull(&store, name).await, words);
    }
}

#[tokio::test]
async fn tasks_share_one_pull_and_its_progress_and_pruning_spares_it() {
    let (resume, resumed) = mpsc::channel();
    let resumed = Mutex::new(resumed);
    let (mock, _) = faulty(move |it| {
        let rest = it.serve_half();
        resumed.lock().unwrap().recv().unwrap();
        it.send(&rest);
    });
    let bench = Bench::with_registry(&mock.url);
    let store = bench.open();
    // The task that starts the pull gives up.
    let impatient = tokio::time::timeout(Duration::ZERO, pull(&store, "app"));
    let seen = [(); 2].map(|()| Mutex::new(Progress::default()));
    let wait = |task: usize| {
        let seen = &seen[task];
        store.pull(request("app"), move |it| *seen.lock().unwrap() = it)
    };
    let meanwhile = async {
        let is_halfway = |it: Progress| it.layers == 1 && it.bytes > 250_000;
        wait_until(|| seen.iter().all(|it| is_halfway(*it.lock().unwrap()))).await;
        assert_eq!(
            seen[0].lock().unwrap().to_string(),
            "1 of 2 layers, 0 of 1 MB"
        );
        assert_eq!(store.prune(&[]).await.unwrap().layers, 0);
        resume.send(()).unwrap();
    };
    let (gave_up, first, second, ()) = tokio::join!(impatient, wait(0), wait(1), meanwhile);
    assert!(gave_up.is_err());
    assert_eq!([first, second].map(|it| text(&it.unwrap())), ["whole"; 2]);
    assert_eq!([mock.count("/manifests/"), mock.count("/blobs/")], [1, 3]);
}

#[test]
fn the_fetcher_ends_with_its_agent() {
    let mock = Mock::start(&large(), Exchange::stall);
    let bench = Bench::with_registry(&mock.url);
    let (mut socket, theirs) = UnixStream::pair().unwrap();
    let mut command = Command::new(&bench.options.fetcher);
    let command = command.arg(protocol::ARGUMENT).stdin(OwnedFd::from(theirs));
    let mut fetcher = command.spawn().unwrap();
    let order = Order::Pull(Box::new(PullOrder {
        name: "app".parse().unwrap(),
        source: bench.options.source.clone(),
        registries: bench.options.registries.clone(),
        stored: None,
        known: None,
        docker_config: None,
        secret: None,
        stall_timeout: Duration::ZERO,
        staging: bench.path(""),
        format: Format::Names,
    }));
    protocol::send(&socket, &order).unwrap();
    socket.read_exact(&mut [0]).unwrap();
    drop(socket);
    tests::process::wait_for_end(fetcher.id().try_into().unwrap());
    assert!(!fetcher.wait().unwrap().success());
}
