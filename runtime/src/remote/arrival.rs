//! The deadline of a message that arrives in parts.

use runtime_core::libprocess::MessageReader;
use tokio::time::Instant;

use crate::machine::limits::Limits;

/// Number of bytes of a body that renew its deadline. A single byte doesn't, or a sender could keep its memory for ever.
const PROGRESS_BYTES: usize = 64 << 10;

/// The progress of one message.
#[derive(Default)]
pub(super) struct Arrival {
    /// The time from which the deadline counts. `None` before the first part.
    since: Option<Instant>,
    /// Bytes that have arrived since then.
    bytes: usize,
}

impl Arrival {
    /// Notes that a part of this length has arrived. Returns the deadline for the next one.
    pub(super) fn deadline(
        &mut self,
        length: usize,
        parser: &MessageReader,
        limits: &Limits,
    ) -> Instant {
        let since = self.since.get_or_insert_with(Instant::now);
        if !parser.is_in_body() {
            return *since + limits.head_time;
        }
        self.bytes += length;
        if self.bytes >= PROGRESS_BYTES {
            (*since, self.bytes) = (Instant::now(), 0);
        }
        *since + limits.body_time
    }
}
