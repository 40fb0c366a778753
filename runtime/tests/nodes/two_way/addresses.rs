//! Tests of forwarded ports, and of nodes that pass on what a node without a port has shown them.

use runtime::{ExitReason, Node, Pid, World};
use runtime_core::libprocess::SWITCHED;
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};

use super::{Fetch, Greet, Office, Seen, TIMEOUT, Text, encode};
use crate::links::relay::Relay;

#[tokio::test]
async fn a_response_returns_to_a_node_with_the_same_address() {
    let there = Office::start(|_| ()).await;
    let here = Office::start(|it| it.advertise = Some(there.pid.address)).await;
    let relay = Relay::to(there.pid.address).await;
    let forwarded = Pid::new("clerk", relay.address);
    let response = here.node.ask(&forwarded, Fetch(1), TIMEOUT).await;
    assert_eq!(response, Ok(Text("x".to_owned())));
}

#[tokio::test]
async fn the_pids_of_a_node_without_a_port_lead_back_through_a_forwarded_port() {
    let there = Office::start(|_| ()).await;
    let mut here = Office::on(Node::offline(World::Real));
    let relay = Relay::to(there.pid.address).await;
    let forwarded = Pid::new("clerk", relay.address);
    here.is_greeted_by(&forwarded, "hello").await;
}

/// Returns the handshake that a node shows to a server which it dials.
async fn handshake_of(client: &Office) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let server = Pid::new("clerk", listener.local_addr().unwrap());
    client.node.send(&client.pid, &server, Fetch(0));
    let mut lines = BufReader::new(listener.accept().await.unwrap().0).lines();
    loop {
        let line = lines.next_line().await.unwrap().unwrap();
        if line.starts_with("Libprocess-Two-Way") {
            return line;
        }
    }
}

#[tokio::test]
async fn a_server_cannot_pose_as_its_client() {
    let mut there = Office::start(|_| ()).await;
    let victim = Office::on(Node::offline(World::Real));
    let shown = handshake_of(&victim).await;
    let (unsigned, proof) = shown.split_once(", dialled=").unwrap();
    let signature = proof.split_once(',').unwrap().1;
    let redirected = format!("{unsigned}, dialled={},{signature}", there.pid.address);
    for (handshake, is_accepted) in [(&*shown, true), (unsigned, false), (&redirected, false)] {
        let from = Pid::new("clerk", ([0, 0, 0, 0], 0).into());
        let first = encode(&from, &there.pid, Greet(there.pid.clone(), "in".to_owned()));
        let first = String::from_utf8(first).unwrap();
        let first = first.replacen("\r\n", &format!("\r\n{handshake}\r\n"), 1);
        let mut impostor = TcpStream::connect(there.pid.address).await.unwrap();
        impostor.write_all(first.as_bytes()).await.unwrap();
        let mut status = [0; "HTTP/1.1 101".len()];
        impostor.read_exact(&mut status).await.unwrap();
        assert_eq!(SWITCHED.starts_with(&status), is_accepted, "{handshake}");
        assert_eq!(there.next().await, Seen::Text("in".to_owned()));

        // The victim has no connection to this node, so no route may lead to it.
        there.link(&victim.pid).await;
        assert_eq!(there.next().await, Seen::Exit(ExitReason::ConnectionLost));
    }
}
