//! Tests of a connection that brings more than a mailbox takes.

use runtime::{Actor, Context, Declaration, Limits, Node, Pid, Placement, Reply, Request, World};
use serde::{Deserialize, Serialize};
use tokio::task::{JoinSet, yield_now};

use super::{Fetch, MEGABYTE, Office, TIMEOUT, Text};

/// A request to store a text, after asking this clerk.
#[derive(Serialize, Deserialize)]
struct Write(Option<Pid>, String);
runtime::message!(Write = "test.Write");

impl Request for Write {
    type Response = bool;
}

/// Holds its mailbox during each request. Without a clerk to ask, it keeps the reply.
#[derive(Default)]
struct Writer(Option<Reply<bool>>);

impl Actor for Writer {
    const KIND: &'static str = "writer";

    fn declare(declaration: &mut Declaration<Self>) {
        declaration.on_request_later("Stores a text.", Self::write);
    }
}

impl Writer {
    fn write(
        &mut self,
        _: &Pid,
        write: Write,
        reply: Reply<bool>,
        context: &mut Context<'_, Self>,
    ) {
        context.hold_mailbox(&reply);
        match write.0 {
            Some(clerk) => {
                context.ask(&clerk, Fetch(1), TIMEOUT, |_, it, _| reply.send(it.is_ok()))
            }
            None => self.0 = Some(reply),
        }
    }
}

async fn office_with_small_mailboxes() -> Office {
    let limits = Limits {
        mailbox_bytes: MEGABYTE,
        peer: 4 * MEGABYTE,
        ..Limits::default()
    };
    Office::start(|it| it.limits = limits).await
}

#[tokio::test]
async fn a_response_passes_the_requests_that_fill_a_held_mailbox() {
    let (here, there) = (
        Office::start(|_| ()).await,
        office_with_small_mailboxes().await,
    );
    let writer = there
        .node
        .spawn("writer", Writer::default(), Placement::Here);
    let (writer, mut asks) = (writer.unwrap(), JoinSet::new());
    for _ in 0..12 {
        let (node, to) = (here.node.clone(), writer.pid().clone());
        let write = Write(Some(here.pid.clone()), "x".repeat(MEGABYTE));
        asks.spawn(async move { node.ask(&to, write, TIMEOUT).await });
    }
    assert_eq!(asks.join_all().await, vec![Ok(true); 12]);
}

#[tokio::test]
async fn a_full_mailbox_takes_only_its_own_room_from_a_sender() {
    let (here, there) = (
        Node::offline(World::Real),
        office_with_small_mailboxes().await,
    );
    let writer = there
        .node
        .spawn("writer", Writer::default(), Placement::Here);
    let (writer, me) = (writer.unwrap(), here.pid("test"));
    here.send(&me, writer.pid(), Write(None, String::new()));
    for _ in 0..3 {
        here.send(
            &me,
            writer.pid(),
            Write(Some(there.pid.clone()), "x".repeat(MEGABYTE)),
        );
    }
    let response = here.ask(&there.pid, Fetch(1), TIMEOUT).await;
    assert_eq!(response, Ok(Text("x".to_owned())));
    assert!(!here.has_room(writer.pid()) && here.has_room(&there.pid));

    there.node.terminate(writer.pid());
    here.room(writer.pid()).await;
}

#[tokio::test]
async fn a_sender_that_ignores_a_full_mailbox_costs_bounded_memory() {
    let (here, there) = (
        Node::offline(World::Real),
        office_with_small_mailboxes().await,
    );
    let writer = there
        .node
        .spawn("writer", Writer::default(), Placement::Here);
    let writer = writer.unwrap();
    for _ in 0..40 {
        here.send(
            &here.pid("test"),
            writer.pid(),
            Write(None, "x".repeat(MEGABYTE)),
        );
    }
    while there.metric("connections_held_back") == 0.0 {
        yield_now().await;
    }
    // The limit, four queues, and the message that the writer may not have taken yet.
    assert!(writer.waiting() <= 1 + 4 * 4 + 1, "{}", writer.waiting());
}
