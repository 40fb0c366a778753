//! Pulls that go on after rate limits, failures of servers and broken connections.

use std::fs;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use images::WaitCause;
use tokio::sync::mpsc;

use super::mock::{ClosedPort, Exchange, Mock};
use super::{Bench, assert_fails, large, noise, pull, request, wait_until};

/// Answers a request for the large layer. The number counts these requests from 0.
type Fault = fn(&mut Exchange, usize);

/// Pulls an image whose large layer is served by `fault`. Returns the first byte that each request has asked for.
async fn offsets(fault: impl Fn(&mut Exchange, usize) + Send + Sync + 'static) -> Vec<usize> {
    let offsets = Arc::new(Mutex::new(Vec::new()));
    let log = Arc::clone(&offsets);
    let mock = Mock::start(&large(), move |it| {
        if !it.is_for_large_layer() {
            return it.serve();
        }
        let number = log.lock().unwrap().len();
        log.lock().unwrap().push(it.offset);
        fault(it, number);
    });
    let bench = Bench::with_registry(&mock.url);
    let lease = pull(&bench.open(), "app").await.unwrap();
    assert!(fs::read(lease.folders()[1].join("noise")).unwrap() == noise(600_000));
    offsets.lock().unwrap().clone()
}

#[tokio::test]
async fn a_download_goes_on_where_its_connection_broke() {
    let half = large().parts().1[2].len() / 2;
    let cases: [(Fault, &[usize]); 6] = [
        // Each connection breaks.
        (
            |it, _| it.serve_range(it.offset, 250_000),
            &[0, 250_000, 500_000],
        ),
        // The server ignores `Range`.
        (
            |it, number| match number {
                0 => drop(it.serve_half()),
                1 => it.serve_range(0, 1000),
                _ => it.serve(),
            },
            &[0, half, half],
        ),
        // It resumes too early.
        (
            |it, _| it.serve_range(it.offset / 2, 500_000),
            &[0, 500_000],
        ),
        // Without a length, a broken response looks complete.
        (
            |it, number| match number {
                0 => it.send(&[b"HTTP/1.1 200 OK\r\n\r\n", &it.content[..1000]].concat()),
                _ => it.serve_range(it.offset, usize::MAX),
            },
            &[0, 1000],
        ),
        // It claims to resume, but starts anew. The digest shows that.
        (
            |it, number| match number {
                0 => drop(it.serve_half()),
                1 => it.respond("206 Partial Content", &it.content.clone()),
                _ => it.serve(),
            },
            &[0, half, 0],
        ),
        (
            |it, number| match number {
                0 => it.respond("429 Too Many\r\nRetry-After: 0", b""),
                1 => it.respond(
                    "503 Down\r\nRetry-After: Sun, 06 Nov 1994 08:49:37 GMT",
                    b"",
                ),
                2 => it.respond("408 Timeout\r\nRetry-After: soon", b""),
                _ => it.serve(),
            },
            &[0; 4],
        ),
    ];
    for (fault, expected) in cases {
        assert_eq!(offsets(fault).await, expected);
    }
}

#[tokio::test]
async fn a_store_of_blobs_may_be_down_for_a_while() {
    let (closed, storage) = (ClosedPort::new(), Mock::start(&large(), Exchange::serve));
    let redirect = move |it: &mut Exchange, number| match number {
        0..3 => it.redirect(&closed.url()),
        _ => it.redirect(&storage.url),
    };
    assert_eq!(offsets(redirect).await, [0; 4]);
}

#[tokio::test]
async fn wrong_bytes_fail_a_download_that_was_resumed() {
    let mock = Mock::start(&large(), |it| {
        if it.offset > 0 {
            *it.content.last_mut().unwrap() ^= 1;
        }
        it.serve_range(it.offset, 400_000);
    });
    let bench = Bench::with_registry(&mock.url);
    assert_fails(pull(&bench.open(), "app").await, "received wrong bytes");
    assert_eq!(bench.count("images"), 0);
}

#[tokio::test]
async fn no_pull_waits_for_a_wrong_address_or_beyond_the_limit() {
    let closed = ClosedPort::new();
    let bench = Bench::with_registry(&closed.url());
    assert_fails(pull(&bench.open(), "app").await, "check the address");
    for delay in ["21600", "Fri, 31 Dec 9999 23:59:59 GMT"] {
        let head = format!("429 Too Many\r\nRetry-After: {delay}");
        let mock = Mock::start(&large(), move |it| it.respond(&head, b""));
        let bench = Bench::with_registry(&mock.url);
        let result = pull(&bench.open(), "app").await;
        assert_fails(result.clone(), "asks to wait");
        assert_fails(result, "--docker_pull_retry_timeout");
        assert_eq!(mock.count("/"), 1);
    }
}

#[tokio::test]
async fn a_waiting_pull_says_why_and_ends_with_its_last_task() {
    let requests = AtomicUsize::new(0);
    let mock = Mock::start(&large(), move |it| {
        match requests.fetch_add(1, Ordering::SeqCst) {
            0 => it.respond("429 Too Many\r\nRetry-After: 3000", b""),
            _ => it.serve(),
        }
    });
    let mut bench = Bench::with_registry(&mock.url);
    bench.options.registries.retry_timeout = Duration::from_secs(3600);
    let store = bench.open();
    let (sender, mut waits) = mpsc::unbounded_channel();
    let pulling = store.pull(request("app"), |progress| {
        if progress.wait == Some(WaitCause::RateLimit) {
            sender.send(progress.to_string()).unwrap();
        }
    });
    tokio::select! {
        result = pulling => panic!("the pull has ended: {result:?}"),
        text = waits.recv() => assert!(text.unwrap().contains("limits the rate")),
    }
    wait_until(|| store.statistics().pulls_active == 0).await;
    assert_eq!([mock.count("/"), bench.count("staging")], [1, 0]);
    pull(&store, "app").await.unwrap();
}
