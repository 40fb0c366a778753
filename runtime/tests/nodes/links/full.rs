//! Tests of peers that stop reading: their messages use a limited amount of memory, and the problem
//! is reported.

use runtime::{Limits, Pid};
use tokio::net::TcpListener;

use crate::links::relay::{Relay, Seen};
use crate::links::{Linker, Note, Told, metric, node, node_with};

const MEGABYTE: usize = 1 << 20;

#[test]
fn a_peer_that_stops_reading_has_a_limited_queue_and_exits() {
    runtime::run(async {
        let node = node_with(Limits {
            peer: 4 * MEGABYTE,
            ..Limits::default()
        })
        .await;
        let mut linker = Linker::on(&node, "linker");
        // The listener's backlog accepts connections, but nobody reads from them.
        let mute = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let pid = Pid::new("mute", mute.local_addr().unwrap());
        let linked = pid.clone();
        (linker.handle).call(move |_, context| context.link_node(&linked));
        let note = Note("x".repeat(MEGABYTE));
        for _ in 0..100 {
            node.send(linker.handle.pid(), &pid, note.clone());
            assert!(metric(&node, "runtime/peer_bytes_waiting") <= 4.0 * MEGABYTE as f64);
            // Lets the connection fill the buffers of its sockets.
            linker.settle().await;
        }
        let sent = metric(&node, "runtime/messages_sent");
        let dropped = metric(&node, "runtime/messages_dropped_peer_full");
        assert_eq!(sent + dropped, 100.0);
        assert!(dropped > 50.0, "{dropped}");
        // Resets the connection in the backlog.
        drop(mute);
        linker.exits_once(&node, &pid).await;
        assert_eq!(metric(&node, "runtime/peer_bytes_waiting"), 0.0);
    });
}

#[test]
fn all_queues_together_are_limited_but_small_ones_continue() {
    runtime::run(async {
        let node = node_with(Limits {
            peers: 6 * MEGABYTE,
            ..Limits::default()
        })
        .await;
        let far = crate::links::node().await;
        let from = node.pid("x");
        let note = Note("x".repeat(MEGABYTE / 2));
        let mut mute = Vec::new();
        for _ in 0..4 {
            let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
            let pid = Pid::new("mute", listener.local_addr().unwrap());
            // There is no await between the messages, so the connection has not written any yet.
            for _ in 0..20 {
                node.send(&from, &pid, note.clone());
            }
            mute.push(listener);
        }
        let waiting = metric(&node, "runtime/peer_bytes_waiting");
        assert!(waiting <= 10.0 * MEGABYTE as f64, "{waiting}");
        assert!(metric(&node, "runtime/messages_dropped_peer_full") > 60.0);
        let mut listener = Linker::on(&far, "listener");
        node.send(&from, listener.handle.pid(), Note("small".to_owned()));
        assert_eq!(listener.next().await, Told::Heard("small".to_owned()));
    });
}

#[test]
fn a_burst_becomes_one_write() {
    runtime::run(async {
        let (near, far) = (node().await, node().await);
        let mut listener = Linker::on(&far, "listener");
        for i in 0..1000 {
            let note = Note(i.to_string());
            near.send(&near.pid("x"), listener.handle.pid(), note);
        }
        for i in 0..1000 {
            assert_eq!(listener.next().await, Told::Heard(i.to_string()));
        }
        assert_eq!(metric(&near, "runtime/peer_writes"), 1.0);
        assert_eq!(metric(&near, "runtime/messages_sent"), 1000.0);
    });
}

#[test]
fn messages_queued_for_a_broken_connection_count_as_lost() {
    runtime::run(async {
        let (near, far) = (node().await, node().await);
        let mut linker = Linker::on(&near, "linker");
        let mut relay = Relay::to(far.address()).await;
        let pid = Pid::new("nobody", relay.address);
        linker.link(&pid);
        relay.until(Seen::Opened(1)).await;
        relay.stall();
        for _ in 0..10 {
            near.send(linker.handle.pid(), &pid, Note("x".repeat(4 * MEGABYTE)));
        }
        linker.settle().await;
        relay.cut();
        linker.exits_once(&near, &pid).await;
        assert!(metric(&near, "runtime/messages_lost_with_connection") >= 1.0);
        assert_eq!(metric(&near, "runtime/peer_connections_broken"), 1.0);
    });
}

#[test]
fn a_burst_of_links_to_different_machines_may_exceed_the_limit() {
    runtime::run(async {
        let near = node_with(Limits {
            connections: 5,
            ..Limits::default()
        })
        .await;
        let linker = Linker::on(&near, "linker");
        let mut listeners = Vec::new();
        for host in 1..=20 {
            let address = std::net::Ipv4Addr::new(127, 0, 0, host);
            listeners.push(TcpListener::bind((address, 0)).await.unwrap());
        }
        for listener in &listeners {
            linker.link(&Pid::new("agent", listener.local_addr().unwrap()));
        }
        let mut connections = Vec::new();
        while metric(&near, "runtime/peer_connections_evicted") == 0.0
            && let Some(listener) = listeners.pop()
        {
            connections.push(listener.accept().await.unwrap());
        }
        assert_eq!(connections.len(), 20);
    });
}

#[test]
fn connections_to_ever_more_addresses_are_limited_and_end_no_link() {
    runtime::run(async {
        let near = node_with(Limits {
            connections: 5,
            ..Limits::default()
        })
        .await;
        let far = node().await;
        let (mut linker, mut linkee) = (Linker::on(&near, "linker"), Linker::on(&far, "linkee"));
        let linked = linkee.handle.pid().clone();
        linker.link(&linked);
        linker.send(&linked, "before");
        assert_eq!(linkee.next().await, Told::Heard("before".to_owned()));

        let mut mute = Vec::new();
        for _ in 0..20 {
            let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
            let pid = Pid::new("mute", listener.local_addr().unwrap());
            near.send(&near.pid("x"), &pid, Note("response".to_owned()));
            mute.push(listener);
        }
        assert_eq!(metric(&near, "runtime/peer_connections_evicted"), 16.0);
        while metric(&near, "runtime/peer_connections") > 5.0 {
            tokio::task::yield_now().await;
        }

        let mut newcomer = Linker::on(&node().await, "newcomer");
        linker.link(newcomer.handle.pid());
        for peer in [&mut linkee, &mut newcomer] {
            linker.send(peer.handle.pid(), "after");
            assert_eq!(peer.next().await, Told::Heard("after".to_owned()));
        }
        assert!(linker.told.try_recv().is_err(), "no link has exited");
    });
}
