//! Fuzzes the reader for consecutive messages on a connection, in both directions.

use bytes::BytesMut;
use runtime_core::Codec;
use runtime_core::http::{HttpError, Limits};
use runtime_core::libprocess::{self, FirstResponse, Handshake, MessageReader, Received, SWITCHED};

use crate::pieces;

const LIMITS: Limits = Limits {
    head_bytes: 1 << 10,
    headers: 16,
    body_bytes: 4 << 10,
};

/// The messages read from a stream, and the state at its end.
#[derive(Debug, PartialEq)]
struct Story {
    handshake: Option<Handshake>,
    messages: Vec<Received>,
    end: Result<Received, HttpError>,
}

fn read<'d>(parts: impl Iterator<Item = &'d [u8]>) -> Story {
    let mut reader = MessageReader::new(LIMITS);
    let mut buffer = BytesMut::new();
    let mut messages = Vec::new();
    let mut end = Ok(Received::Incomplete);
    'parts: for part in parts {
        buffer.extend_from_slice(part);
        loop {
            match reader.read(&mut buffer) {
                Ok(Received::Incomplete) => break,
                Ok(message @ Received::Message { .. }) => messages.push(message),
                other => {
                    end = other;
                    break 'parts;
                }
            }
        }
    }
    Story {
        handshake: reader.take_handshake(),
        messages,
        end,
    }
}

/// Reads as a node that has dialled with a handshake: the first response, and the messages behind an agreement.
fn read_way_back<'d>(
    mut parts: impl Iterator<Item = &'d [u8]>,
) -> Option<Result<Story, Option<u16>>> {
    let mut buffer = BytesMut::new();
    let response = parts.find_map(|part| {
        buffer.extend_from_slice(part);
        FirstResponse::take(&mut buffer)
    })?;
    let rest: Vec<&[u8]> = parts.collect();
    Some(match response {
        FirstResponse::Switched => Ok(read(std::iter::once(&buffer[..]).chain(rest))),
        FirstResponse::Other(status) => Err(status),
    })
}

/// Asserts that the result doesn't depend on how the stream is split, and that messages survive a
/// round trip.
pub(crate) fn run(data: &[u8]) {
    let (seed, data) = pieces::seed(data);
    let story = read(std::iter::once(data));
    assert_eq!(story, read(pieces::cut(seed, data)), "cuts matter");
    let back = read_way_back(std::iter::once(data));
    assert_eq!(back, read_way_back(pieces::cut(seed, data)), "cuts matter");
    for received in &story.messages {
        let Received::Message {
            message: Ok(message),
            ..
        } = received
        else {
            continue;
        };
        let Some(from) = message.from.pid() else {
            continue;
        };
        let to = runtime_core::Pid::new(message.to.clone(), from.address);
        let mut written = Vec::new();
        libprocess::encode(
            from,
            &to,
            &message.name,
            message.codec,
            &message.body,
            &mut written,
        );
        if let Some(handshake) = story.handshake {
            handshake.add_to(&mut written);
        }
        let again = read(std::iter::once(written.as_slice()));
        if !again.messages.is_empty() {
            assert_eq!(again.handshake, story.handshake);
        }
        match again.messages.as_slice() {
            [
                Received::Message {
                    message: Ok(again), ..
                },
            ] => {
                assert_eq!(again.body, message.body);
                assert_eq!(again.to, message.to);
            }
            // The name or length may be written in a longer form than before, which exceeds the
            // limits.
            _ => assert!(again.end.is_err(), "{message:?} became {again:?}"),
        }
    }
}

pub(crate) fn seeds() -> Vec<Vec<u8>> {
    let mut plain = Vec::new();
    let address = ([127, 0, 0, 1], 5051).into();
    let from = runtime_core::Pid::new("slave(1)", address);
    let to = runtime_core::Pid::new("master", ([127, 0, 0, 1], 5050).into());
    libprocess::encode(
        &from,
        &to,
        "mesos.internal.PongSlaveMessage",
        Codec::Protobuf,
        b"",
        &mut plain,
    );
    libprocess::encode(
        &from,
        &to,
        "example.Add",
        Codec::MessagePack,
        b"\x81\xa1n\x01",
        &mut plain,
    );
    let (mut proposal, mut way_back) = (plain.clone(), [SWITCHED, &plain].concat());
    libprocess::encode_short(None, &to, &from, "a.B", Codec::Json, b"1", &mut way_back);
    Handshake::new(0xabc, 2, Some(7)).add_to(&mut proposal);
    pieces::with_cuts(&[
        &plain,
        &proposal,
        &way_back,
        libprocess::ACCEPTED,
        b"POST /master/a.B HTTP/1.1\r\nLibprocess-From: x@10.0.0.1:1\r\nContent-Length: 3\r\n\r\nabc",
        b"POST /m%28/n HTTP/1.1\r\nUser-Agent: libprocess/x@host:1\r\nTransfer-Encoding: chunked\r\n\r\n\
          3;e=1\r\nabc\r\n2\r\nde\r\n0\r\nT: x\r\n\r\nGET / HTTP/1.1\r\n\r\n",
        b"GET /state HTTP/1.1\r\nHost: a\r\n\r\n",
    ])
}
