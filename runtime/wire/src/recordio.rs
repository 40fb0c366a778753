//! RecordIO, the framing of event streams. A record is its length in decimal, a line feed, and the
//! payload.

use bytes::{Buf, Bytes, BytesMut};
use thiserror::Error;

/// Number of digits of the largest length, 2^64 - 1.
const MAX_LENGTH_DIGITS: usize = 20;

/// Encodes a record.
pub fn encode(payload: &[u8]) -> Vec<u8> {
    let mut record = Vec::with_capacity(MAX_LENGTH_DIGITS + 1 + payload.len());
    encode_into(payload, &mut record);
    record
}

/// Appends an encoded record to `out`.
pub fn encode_into(payload: &[u8], out: &mut Vec<u8>) {
    out.extend_from_slice(payload.len().to_string().as_bytes());
    out.push(b'\n');
    out.extend_from_slice(payload);
}

/// Error returned when a stream is not valid RecordIO. The rest of the stream can't be decoded.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum RecordError {
    /// The length of a record is not a decimal number.
    #[error("a record's length is not a decimal number followed by a line feed")]
    BadLength,
    /// A record is longer than the decoder's limit.
    #[error("a record of {length} bytes is over the limit of {limit}")]
    TooLong {
        /// The record's length in bytes.
        length: u64,
        /// The limit in bytes.
        limit: usize,
    },
}

/// Decodes a stream, which can arrive in pieces of any size.
#[derive(Debug)]
pub struct Decoder {
    buffer: BytesMut,
    limit: usize,
    stage: Stage,
}

#[derive(Debug, Clone)]
enum Stage {
    Length,
    Payload(usize),
    Failed(RecordError),
}

impl Decoder {
    /// Creates a decoder for records of at most `limit` bytes.
    pub fn new(limit: usize) -> Self {
        Self {
            buffer: BytesMut::new(),
            limit,
            stage: Stage::Length,
        }
    }

    /// Adds the next bytes of the stream. Call [`Self::next_record`] until it returns `None` before
    /// adding more, or else the buffer grows.
    pub fn feed(&mut self, data: &[u8]) {
        if !matches!(self.stage, Stage::Failed(_)) {
            self.buffer.extend_from_slice(data);
        }
    }

    /// Returns the next record if it is complete. Repeats the error after an invalid one.
    pub fn next_record(&mut self) -> Result<Option<Bytes>, RecordError> {
        if let Stage::Failed(error) = &self.stage {
            return Err(error.clone());
        }
        if let Stage::Length = self.stage {
            match self.read_length() {
                Ok(None) => return Ok(None),
                Ok(Some(length)) => self.stage = Stage::Payload(length),
                Err(error) => {
                    self.buffer = BytesMut::new();
                    self.stage = Stage::Failed(error.clone());
                    return Err(error);
                }
            }
        }
        match self.stage {
            Stage::Payload(length) if self.buffer.len() >= length => {
                self.stage = Stage::Length;
                Ok(Some(self.buffer.split_to(length).freeze()))
            }
            _ => Ok(None),
        }
    }

    /// Returns whether the stream can end here, that is, no record is incomplete.
    pub fn is_between_records(&self) -> bool {
        matches!(self.stage, Stage::Length) && self.buffer.is_empty()
    }

    fn read_length(&mut self) -> Result<Option<usize>, RecordError> {
        let head = self
            .buffer
            .get(..=MAX_LENGTH_DIGITS)
            .unwrap_or(&self.buffer);
        let digits = head.iter().take_while(|byte| byte.is_ascii_digit()).count();
        let length = match head.get(digits) {
            None if digits <= MAX_LENGTH_DIGITS => return Ok(None),
            Some(b'\n') if digits > 0 => head
                .get(..digits)
                .and_then(|digits| std::str::from_utf8(digits).ok())
                .and_then(|digits| digits.parse::<u64>().ok())
                .ok_or(RecordError::BadLength)?,
            _ => return Err(RecordError::BadLength),
        };
        match usize::try_from(length) {
            Ok(size) if size <= self.limit => {
                self.buffer.advance(digits + 1);
                Ok(Some(size))
            }
            _ => Err(RecordError::TooLong {
                length,
                limit: self.limit,
            }),
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn records(decoder: &mut Decoder) -> Vec<Bytes> {
        std::iter::from_fn(|| decoder.next_record().unwrap()).collect()
    }

    #[test]
    fn records_begin_with_their_length() {
        assert_eq!(
            encode(b"{\"type\":\"HEARTBEAT\"}"),
            b"20\n{\"type\":\"HEARTBEAT\"}"
        );
        assert_eq!(encode(b""), b"0\n");
    }

    #[test]
    fn long_records_are_refused_by_their_length() {
        let mut decoder = Decoder::new(10);
        decoder.feed(b"11\n");
        let error = RecordError::TooLong {
            length: 11,
            limit: 10,
        };
        assert_eq!(decoder.next_record(), Err(error.clone()));
        decoder.feed(b"1\na");
        assert_eq!(decoder.next_record(), Err(error));
    }

    #[test]
    fn invalid_lengths_are_refused() {
        for text in [
            "x",
            "\n",
            "-1\n",
            "1 \n",
            "99999999999999999999999",
            "99999999999999999999\n",
        ] {
            let mut decoder = Decoder::new(usize::MAX);
            decoder.feed(text.as_bytes());
            assert_eq!(decoder.next_record(), Err(RecordError::BadLength), "{text}");
        }
    }

    #[test]
    fn a_stream_can_end_between_records() {
        let mut decoder = Decoder::new(10);
        assert!(decoder.is_between_records());
        decoder.feed(b"2\na");
        assert_eq!(decoder.next_record(), Ok(None));
        assert!(!decoder.is_between_records());
        decoder.feed(b"b");
        assert_eq!(decoder.next_record(), Ok(Some(Bytes::from_static(b"ab"))));
        assert!(decoder.is_between_records());
    }

    proptest! {
        #[test]
        fn records_are_decoded_from_pieces_of_any_size(
            payloads in prop::collection::vec(prop::collection::vec(any::<u8>(), 0..40), 0..8),
            cut in 1usize..50,
        ) {
            let mut stream = Vec::new();
            payloads.iter().for_each(|payload| encode_into(payload, &mut stream));
            let mut decoder = Decoder::new(40);
            let mut read = Vec::new();
            for piece in stream.chunks(cut) {
                decoder.feed(piece);
                read.extend(records(&mut decoder));
            }
            prop_assert_eq!(read, payloads);
            prop_assert!(decoder.is_between_records());
        }

        #[test]
        fn any_stream_is_decoded_or_refused(data in prop::collection::vec(any::<u8>(), 0..200)) {
            let mut decoder = Decoder::new(50);
            decoder.feed(&data);
            while let Ok(Some(_)) = decoder.next_record() {}
        }
    }
}
