//! Pulls whose registry, disk or processes fail.

use std::fs;
use std::process::Command;
use std::sync::atomic::Ordering;
use std::time::Duration;

use images::Store;

use super::Mount;
use crate::image_store::faults::faulty;
use crate::image_store::mock::Exchange;
use crate::image_store::{Bench, assert_fails, large, noise, pull, text, wait_until};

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
    tests::Part::Root.require();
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
async fn a_killed_fetcher_or_agent_leaves_no_half_layer() {
    tests::Part::Root.require();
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

#[tokio::test]
async fn a_full_disk_fails_the_pull_at_any_step_and_pruning_still_works() {
    tests::Part::Root.require();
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
