//! Notes: the part of the executor API by which our agents and drivers share introspection and traces.
//!
//! A note is JSON in the field `message` of a call or an event whose type is not `MESSAGE`. Other agents ignore that
//! field. An agent sends notes only to an executor that has sent [`Note::Hello`].

use std::collections::BTreeMap;

use bytes::Bytes;
use messages::v1::executor::{Call, Event, call, event};
use runtime::inspect::{NodeView, TracePart};
use serde::{Deserialize, Serialize};
use tracing::warn;

/// Maximum size of a note. A larger one is ignored.
const MAX_NOTE_BYTES: usize = 1 << 20;

/// An addition to a call or an event.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Note {
    /// With `SUBSCRIBE`: the executor understands notes.
    Hello,
    /// With the event `HEARTBEAT`: the agent asks for a [`View`](Self::View).
    Inspect,
    /// With the call `HEARTBEAT`: the executor's response.
    View(Box<ExecutorView>),
    /// With a launch, the invitation to its trace. With `UPDATE`, the executor's events in that trace.
    Trace(TracePart),
}

/// The response of `/executor-actors`.
#[derive(Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ExecutorView {
    /// The actors of the executor's process.
    #[serde(flatten)]
    pub node: NodeView,
    /// The help texts of the messages that the executor declares, by their names.
    pub messages: BTreeMap<String, String>,
}

impl Note {
    /// Adds the note to a call.
    pub fn add_to_call(&self, call: &mut Call) {
        call.message = self.encode().map(|data| call::Message { data });
    }

    /// Adds the note to an event.
    pub fn add_to_event(&self, event: &mut Event) {
        event.message = self.encode().map(|data| event::Message { data });
    }

    /// Removes the note from a call, and returns it.
    pub fn take_from_call(call: &mut Call) -> Option<Self> {
        let is_data = call.r#type() == call::Type::Message;
        Self::decode(&call.message.take_if(|_| !is_data)?.data)
    }

    /// Removes the note from an event, and returns it.
    pub fn take_from_event(event: &mut Event) -> Option<Self> {
        let is_data = matches!(event.r#type(), event::Type::Message | event::Type::Unknown);
        Self::decode(&event.message.take_if(|_| !is_data)?.data)
    }

    fn encode(&self) -> Option<Bytes> {
        let json =
            serde_json::to_vec(self).inspect_err(|error| warn!(%error, "can't write a note"));
        json.ok().map(Bytes::from)
    }

    fn decode(data: &[u8]) -> Option<Self> {
        if data.len() > MAX_NOTE_BYTES {
            warn!("ignoring a note of more than {MAX_NOTE_BYTES} bytes");
            return None;
        }
        let note = serde_json::from_slice(data);
        note.inspect_err(|error| warn!(kind = ?error.classify(), "ignoring an unreadable note"))
            .ok()
    }
}
