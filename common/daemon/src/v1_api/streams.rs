//! Open event streams.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::sync::Arc;

use messages::table::Described;
use runtime::http::{StreamError, StreamWriter};
use tracing::info;

use super::Media;

/// All open event streams by id.
#[derive(Debug)]
pub struct Streams<Id> {
    open: BTreeMap<Id, Open>,
}

#[derive(Debug)]
struct Open {
    writer: StreamWriter,
    media: Media,
    /// Records to send after the first one, while that is still being prepared.
    held: Option<Vec<Vec<u8>>>,
}

/// An event for many streams. It is encoded at most once for each media type.
#[derive(Debug)]
pub struct SharedEvent<E> {
    event: Arc<E>,
    json: Option<Vec<u8>>,
    protobuf: Option<Vec<u8>>,
}

impl<E: Described> SharedEvent<E> {
    /// Creates a shared event. It is encoded when it is first sent.
    pub fn new(event: Arc<E>) -> Self {
        Self {
            event,
            json: None,
            protobuf: None,
        }
    }

    /// Returns whether this is the same event, by pointer.
    pub fn is(&self, event: &Arc<E>) -> bool {
        Arc::ptr_eq(&self.event, event)
    }

    fn record(&mut self, media: Media) -> &[u8] {
        let record = match media {
            Media::Json => &mut self.json,
            Media::Protobuf => &mut self.protobuf,
        };
        record.get_or_insert_with(|| media.record(&*self.event))
    }
}

/// Maximum number of records that wait for a stream's first one. If there are more, the stream is
/// closed.
const MAX_HELD_RECORDS: usize = 100_000;

impl<Id> Default for Streams<Id> {
    fn default() -> Self {
        Self {
            open: BTreeMap::new(),
        }
    }
}

impl<Id: Copy + Ord + Display> Streams<Id> {
    /// Adds a stream. Its response head has been sent.
    pub fn open(&mut self, id: Id, writer: StreamWriter, media: Media) {
        let held = None;
        self.open.insert(
            id,
            Open {
                writer,
                media,
                held,
            },
        );
    }

    /// Closes a stream. Data that was already sent still arrives.
    pub fn close(&mut self, id: Id) {
        self.open.remove(&id);
    }

    /// Returns the number of bytes that a stream's client has not read, or `None` if the stream is
    /// not open.
    pub fn queued(&self, id: Id) -> Option<usize> {
        Some(self.open.get(&id)?.writer.queued())
    }

    /// Delays all records until [`Self::begin`] sends the first one. Returns the stream's media
    /// type, or `None` if the stream is not open.
    pub fn hold(&mut self, id: Id) -> Option<Media> {
        let open = self.open.get_mut(&id)?;
        open.held = Some(Vec::new());
        Some(open.media)
    }

    /// Sends a stream's first record, which may be large, and then the delayed ones. Returns the
    /// same as [`Self::send`].
    pub fn begin(&mut self, id: Id, first: &[u8]) -> bool {
        let Some(open) = self.open.get_mut(&id) else {
            return true;
        };
        let mut sent = open.writer.send_large(runtime::recordio::encode(first));
        for record in open.held.take().unwrap_or_default() {
            sent = sent.and_then(|()| open.writer.send(record));
        }
        self.is_open_after(id, sent)
    }

    /// Sends an event as one record. Returns false if the stream was closed because its client
    /// reads too slowly.
    pub fn send<E: Described>(&mut self, id: Id, event: &E) -> bool {
        self.send_record(id, |media| media.record(event))
    }

    /// Sends an event that also goes to other streams. See [`Self::send`].
    pub fn send_shared<E: Described>(&mut self, id: Id, event: &mut SharedEvent<E>) -> bool {
        self.send_record(id, |media| event.record(media).to_vec())
    }

    fn send_record(&mut self, id: Id, record: impl FnOnce(Media) -> Vec<u8>) -> bool {
        let Some(open) = self.open.get_mut(&id) else {
            return true;
        };
        let record = record(open.media);
        let sent = match &mut open.held {
            Some(held) if held.len() >= MAX_HELD_RECORDS => Err(StreamError::Full),
            Some(held) => {
                held.push(record);
                Ok(())
            }
            None => open.writer.send(record),
        };
        self.is_open_after(id, sent)
    }

    fn is_open_after(&mut self, id: Id, sent: Result<(), StreamError>) -> bool {
        match sent {
            // The stream itself reports a disconnected client.
            Ok(()) | Err(StreamError::Closed) => true,
            Err(StreamError::Full) => {
                info!(stream = %id, "closed a stream: its client reads too slowly");
                self.open.remove(&id);
                false
            }
        }
    }
}
