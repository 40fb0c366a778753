//! Test of the memory limit for decoded calls that wait for their actor.

#![allow(clippy::unwrap_used)]

use daemon::v1_api;
use messages::binary;
use messages::v1::offer::Operation;
use messages::v1::scheduler::Call;
use messages::v1::scheduler::call::Accept;
use runtime::http::{Help, Responder, Response};
use runtime::{Actor, Declaration, Limits, Node, NodeConfig, Placement};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

/// Answers each call after decoding the next one.
#[derive(Default)]
struct Keeper(Option<Responder>);

impl Actor for Keeper {
    const KIND: &'static str = "keeper";

    fn declare(declaration: &mut Declaration<Self>) {
        let help = Help::new("A call.", "Is answered when the next one is decoded.");
        declaration.endpoint("call", help, |keeper, request, mut responder, _| {
            match v1_api::read_body::<Call>(&request, &mut responder) {
                Ok(_) => {
                    if let Some(last) = keeper.0.replace(responder) {
                        last.answer(Response::empty(202));
                    }
                }
                Err(response) => responder.answer(response),
            }
        });
    }
}

async fn post(node: &Node, operations: usize) -> TcpStream {
    let call = Call {
        accept: Some(Accept {
            operations: vec![Operation::default(); operations],
            ..Default::default()
        }),
        ..Default::default()
    };
    let body = binary::encode(&call);
    let head = format!(
        "POST /keeper/call HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/x-protobuf\r\n\
         Content-Length: {}\r\n\r\n",
        body.len()
    );
    let mut socket = TcpStream::connect(node.address()).await.unwrap();
    socket.write_all(head.as_bytes()).await.unwrap();
    socket.write_all(&body).await.unwrap();
    socket
}

async fn status(socket: &mut TcpStream) -> String {
    let mut line = [0; 12];
    socket.read_exact(&mut line).await.unwrap();
    String::from_utf8(line.to_vec()).unwrap()
}

#[test]
fn waiting_calls_share_the_memory_limit() {
    runtime::run(async {
        let mut config = NodeConfig::new(([127, 0, 0, 1], 0).into());
        config.limits = Limits {
            bodies: 20 << 20,
            ..Limits::default()
        };
        let node = Node::start(config).await.unwrap();
        node.spawn("keeper", Keeper::default(), Placement::Here)
            .unwrap();
        // Each call takes 11 MB.
        let (mut one, mut other) = (post(&node, 4000).await, post(&node, 4000).await);
        let mut waiting = tokio::select! {
            refused = status(&mut one) => {
                assert_eq!(refused, "HTTP/1.1 503");
                other
            }
            refused = status(&mut other) => {
                assert_eq!(refused, "HTTP/1.1 503");
                one
            }
        };
        let mut small = post(&node, 1).await;
        assert_eq!(status(&mut waiting).await, "HTTP/1.1 202");
        // The memory of the answered call is free again.
        let _large = post(&node, 4000).await;
        assert_eq!(status(&mut small).await, "HTTP/1.1 202");
    });
}
