//! Large responses of the operator API as protobuf.
//!
//! They are written in parts. Each part is a complete message with a single item of one list.
//! Parsers merge consecutive messages. A *path* has the numbers of the fields that lead from the
//! outermost message to an inner one.

use messages::binary;
use messages::table::Described;
use messages::v1::master::response::Type;
use prost::encoding::{WireType, encode_key, encode_varint, encoded_len_varint, key_len};

use super::items;
use crate::snapshot::Snapshot;
use crate::task::Task;
use crate::views::output::{Items, Output, SharedParts};

pub(super) async fn answer<W: Output>(snapshot: &Snapshot, kind: Type, out: &mut W) {
    out.write(&binary::to_vec(&super::empty(kind)));
    // The fields of `Response`.
    match kind {
        Type::GetState => write_state(snapshot, &[9], out).await,
        Type::GetAgents => write_agents(snapshot, &[10], out).await,
        Type::GetFrameworks => write_frameworks(snapshot, &[11], out).await,
        Type::GetExecutors => write_executors(snapshot, &[12], out).await,
        Type::GetTasks => write_tasks(snapshot, &[13], out).await,
        _ => {}
    }
}

pub(super) async fn subscribed<W: Output>(snapshot: &Snapshot, out: &mut W) {
    let event = super::subscribed_event(Some(super::heartbeat()));
    out.write(&binary::to_vec(&event));
    // `Event.subscribed.get_state`.
    write_state(snapshot, &[2, 1], out).await;
}

async fn write_state<W: Output>(snapshot: &Snapshot, path: &[u32], out: &mut W) {
    write_tasks(snapshot, &below(path, 1), out).await;
    write_executors(snapshot, &below(path, 2), out).await;
    write_frameworks(snapshot, &below(path, 3), out).await;
    write_agents(snapshot, &below(path, 4), out).await;
}

async fn write_tasks<W: Output>(snapshot: &Snapshot, path: &[u32], out: &mut W) {
    write_empty(path, out);
    task_list(&below(path, 2), items::tasks(snapshot), out).await;
    task_list(&below(path, 5), items::unreachable_tasks(snapshot), out).await;
    task_list(&below(path, 3), items::completed_tasks(snapshot), out).await;
}

async fn write_executors<W: Output>(snapshot: &Snapshot, path: &[u32], out: &mut W) {
    write_empty(path, out);
    list(&below(path, 1), items::executors(snapshot), out).await;
}

async fn write_frameworks<W: Output>(snapshot: &Snapshot, path: &[u32], out: &mut W) {
    write_empty(path, out);
    list(&below(path, 1), items::frameworks(snapshot), out).await;
    list(&below(path, 2), items::completed_frameworks(snapshot), out).await;
}

async fn write_agents<W: Output>(snapshot: &Snapshot, path: &[u32], out: &mut W) {
    write_empty(path, out);
    list(&below(path, 1), items::agents(snapshot), out).await;
    list(&below(path, 2), items::recovered_agents(snapshot), out).await;
}

async fn list<W: Output, M: Described>(path: &[u32], items: Items<'_, M>, out: &mut W) {
    let (mut head, mut body) = (Vec::new(), Vec::new());
    for item in items {
        body.clear();
        binary::append(&item, &mut body);
        write_part(path, &body, &mut head, out);
        out.pause().await;
    }
}

async fn task_list<W: Output>(path: &[u32], tasks: Items<'_, &Task>, out: &mut W) {
    let (mut head, mut body) = (Vec::new(), Vec::new());
    let mut shared = SharedParts::default();
    for task in tasks {
        body.clear();
        task.encode_head(&mut body);
        body.extend_from_slice(shared.resources(task, |out| task.encode_resources(out)));
        task.encode_statuses(&mut body);
        body.extend_from_slice(shared.details(task, |out| task.encode_details(out)));
        write_part(path, &body, &mut head, out);
        out.pause().await;
    }
}

/// Writes an empty message, so that it is present even if its lists have no items.
fn write_empty(path: &[u32], out: &mut impl Output) {
    write_part(path, &[], &mut Vec::new(), out);
}

/// Writes an encoded message inside those of its path. `head` is a buffer.
fn write_part(path: &[u32], body: &[u8], head: &mut Vec<u8>, out: &mut impl Output) {
    head.clear();
    let mut inner = path;
    while let Some((number, rest)) = inner.split_first() {
        let length = rest.iter().rfold(body.len(), |length, number| {
            key_len(*number) + encoded_len_varint(length as u64) + length
        });
        encode_key(*number, WireType::LengthDelimited, head);
        encode_varint(length as u64, head);
        inner = rest;
    }
    out.write(head);
    out.write(body);
}

fn below(path: &[u32], number: u32) -> Vec<u32> {
    [path, &[number]].concat()
}
