//! An agent's reregistration, as the master receives it.

use messages::binary;
use messages::internal::ReregisterSlaveMessage;
use messages::wire::{Reader, Value};
use runtime_core::{Codec, DecodeError, EncodeError, Message};

/// Number of the field `tasks` in `ReregisterSlaveMessage`.
const TASKS: u32 = 3;

/// A `ReregisterSlaveMessage` whose tasks are still encoded. After a failover, all agents report much the same
/// resources and labels, which the master then decodes only once.
#[derive(Debug, Clone)]
pub struct Reregistration {
    /// The message without its tasks.
    pub(crate) rest: ReregisterSlaveMessage,
    /// The encoded `tasks` fields, with their tags.
    tasks: Vec<u8>,
}

impl Reregistration {
    /// Separates the message from its tasks, which are returned one by one.
    pub(super) fn parts(&mut self) -> (ReregisterSlaveMessage, impl Iterator<Item = &[u8]>) {
        (std::mem::take(&mut self.rest), self.encoded_tasks())
    }

    fn encoded_tasks(&self) -> impl Iterator<Item = &[u8]> {
        let mut reader = Reader::new(&self.tasks);
        std::iter::from_fn(move || match reader.field() {
            Ok(Some((_, Value::Length(task)))) => Some(task),
            _ => None,
        })
    }
}

/// Calls `take` with the number, the value and the whole encoding of each field of a message.
pub(super) fn each_field(
    message: &[u8],
    mut take: impl FnMut(u32, Value<'_>, &[u8]),
) -> Result<(), DecodeError> {
    let mut reader = Reader::new(message);
    loop {
        let before = reader.rest();
        let field = reader.field();
        let field = field.map_err(|error| DecodeError::Malformed(error.to_string()))?;
        let Some((number, value)) = field else {
            return Ok(());
        };
        let (encoded, _) = before.split_at(before.len() - reader.rest().len());
        take(number, value, encoded);
    }
}

impl From<ReregisterSlaveMessage> for Reregistration {
    fn from(mut rest: ReregisterSlaveMessage) -> Self {
        let mut tasks = Vec::new();
        for task in std::mem::take(&mut rest.tasks) {
            binary::append_field(TASKS, &task, &mut tasks);
        }
        Self { rest, tasks }
    }
}

impl Message for Reregistration {
    const NAME: &'static str = ReregisterSlaveMessage::NAME;
    const CODEC: Codec = Codec::Protobuf;

    fn encode(&self, codec: Codec, out: &mut Vec<u8>) -> Result<(), EncodeError> {
        let mut whole = self.rest.clone();
        // A malformed task ends the list. The receiver would have refused the message for it.
        let decode = |task| binary::decode_trusted(task).ok();
        whole.tasks = self.encoded_tasks().map_while(decode).collect();
        Message::encode(&whole, codec, out)
    }

    fn decode(codec: Codec, body: &[u8]) -> Result<Self, DecodeError> {
        if codec != Codec::Protobuf {
            return <ReregisterSlaveMessage as Message>::decode(codec, body).map(Self::from);
        }
        binary::check_size::<ReregisterSlaveMessage>(body)?;
        let (mut rest, mut tasks) = (Vec::new(), Vec::with_capacity(body.len()));
        each_field(body, |number, value, field| match (number, value) {
            (TASKS, Value::Length(_)) => tasks.extend_from_slice(field),
            _ => rest.extend_from_slice(field),
        })?;
        let rest = binary::decode(&rest)?;
        Ok(Self { rest, tasks })
    }
}
