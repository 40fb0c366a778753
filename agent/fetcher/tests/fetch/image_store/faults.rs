//! Pulls whose registry, disk or processes fail.

use std::fs;
use std::io::Read as _;
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, mpsc};
use std::time::Duration;

use images::protocol::{self, Order, PullOrder};
use images::whiteouts::Format;
use images::{Progress, Store};
use tests::images::digest;

use super::mock::{Exchange, Mock};
use super::{
    Bench, Mount, assert_fails, image, is_root, large, noise, pull, request, text, wait_until,
};

/// Starts a registry that misbehaves for the large layer while the returned flag is set.
fn faulty(fault: impl Fn(&mut Exchange) + Send + Sync + 'static) -> (Mock, Arc<AtomicBool>) {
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

fn stall_halfway(exchange: &mut Exchange) {
    exchange.serve_half();
    exchange.stall();
}

fn has_large_layer(bench: &Bench) -> bool {
    let layers = bench.options.folder.join("v1/layers").read_dir().unwrap();
    layers.flatten().any(|it| it.path().join("noise").exists())
}

#[tokio::test]
async fn a_failed_transfer_leaves_nothing_and_the_next_one_succeeds() {
    if !is_root() {
        return;
    }
    type Fault = fn(&mut Exchange);
    let change_a_byte: Fault = |it| {
        it.content[300_000] ^= 1;
        it.serve();
    };
    let faults: [(Fault, &str); 6] = [
        (change_a_byte, "received wrong bytes"),
        (|it| it.respond("200 OK", b"<html>"), "received wrong bytes"),
        (stall_halfway, "has sent nothing for 2 seconds"),
        (|it| drop(it.serve_half()), "has failed"),
        (|it| it.respond("404 Not Found", b""), "push it again"),
        (|it| it.respond("429 Too Many", b""), "limits the rate"),
    ];
    for (fault, words) in faults {
        let (mock, is_broken) = faulty(fault);
        let mut bench = Bench::with_registry(&mock.url);
        bench.options.registries.retry_timeout = Duration::from_millis(100);
        if words.contains("seconds") {
            bench.options.stall_timeout = Duration::from_secs(2);
        }
        let store = bench.open();
        assert_fails(pull(&store, "app").await, words);
        assert!(!has_large_layer(&bench));
        assert_eq!([bench.count("images"), bench.count("staging")], [0, 0]);
        is_broken.store(false, Ordering::SeqCst);
        assert_eq!(text(&pull(&store, "app").await.unwrap()), "whole");
    }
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

#[tokio::test]
async fn a_killed_fetcher_or_agent_leaves_no_half_layer() {
    if !is_root() {
        return;
    }
    let (mock, is_broken) = faulty(stall_halfway);
    let mut bench = Bench::with_registry(&mock.url);
    let store = bench.open();
    let killing = async {
        let mut find = Command::new("find");
        find.arg(bench.path("store")).args(["-name", "noise"]);
        let find = std::cell::RefCell::new(find);
        let is_halfway = || !find.borrow_mut().output().unwrap().stdout.is_empty();
        wait_until(|| bench.count("layers") == 1 && is_halfway()).await;
        // The copy is what an agent leaves that is killed now.
        bench.run("cp -a store left; kill -9 $(cat pid)");
    };
    let (result, ()) = tokio::join!(pull(&store, "app"), killing);
    assert_fails(result, "ended unexpectedly");
    assert_eq!([bench.count("layers"), bench.count("staging")], [1, 0]);
    assert_fails(Store::open(bench.options.clone()), "another agent uses it");

    bench.options.folder = bench.path("left");
    assert_eq!(bench.count("staging"), 1);
    let store = bench.open();
    wait_until(|| bench.count("staging") == 0).await;
    assert!(!has_large_layer(&bench));
    is_broken.store(false, Ordering::SeqCst);
    assert_eq!(text(&pull(&store, "app").await.unwrap()), "whole");
    // The configuration and the large layer twice, the small layer once.
    assert_eq!(mock.count("/blobs/"), 5);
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

#[tokio::test]
async fn a_full_disk_fails_the_pull_at_any_step_and_pruning_still_works() {
    if !is_root() {
        return;
    }
    let bench = Bench::new();
    bench.save("app", &large());
    let _disk = Mount::new(bench.path("store"), "tmpfs", "size=1m,nr_inodes=40");
    let store = bench.open();
    bench.run("head -c 600000 /dev/zero > store/filler");
    assert_fails(pull(&store, "app").await, "make room");
    assert!(!has_large_layer(&bench));
    bench.run("rm store/filler");
    // Each attempt has room for one more file, so the disk runs full at each step.
    let filler = |number: usize| bench.path(&format!("store/{number}"));
    let mut fillers = (0..)
        .take_while(|it| fs::write(filler(*it), "").is_ok())
        .count();
    store.prune(&[]).await.unwrap();
    assert_eq!(bench.count("layers"), 0);
    let lease = loop {
        match pull(&store, "app").await {
            Ok(lease) => break lease,
            failed => assert_fails(failed, "No space left on device"),
        }
        assert_eq!([bench.count("images"), bench.count("staging")], [0, 0]);
        fillers -= 1;
        fs::remove_file(filler(fillers)).unwrap();
    };
    assert_eq!(text(&lease), "whole");
    assert!(fs::read(lease.folders()[1].join("noise")).unwrap() == noise(600_000));
    assert_fails(
        store.copy(&lease, &bench.path("store/copy")).await,
        "No space left",
    );
}
