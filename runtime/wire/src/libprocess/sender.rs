//! The sender in the header `Libprocess-From`.
//!
//! libprocess and earlier releases write a `%` as it is. So only the bytes that a header can't hold are escaped, and a `%`
//! only if it would be taken for such an escape.

use hex::FromHex as _;
use percent_encoding::percent_encode_byte;

use crate::ActorId;
use crate::libprocess::{ParsePeerError, Peer};

/// Parses a sender as [`encode`](super::encode) writes it.
pub fn parse_sender(text: &str) -> Result<Peer, ParsePeerError> {
    let Some((id, address)) = text.rsplit_once('@').filter(|(id, _)| id.contains('%')) else {
        return text.parse();
    };
    let (mut decoded, mut rest) = (Vec::new(), id.as_bytes());
    while let [first, after @ ..] = rest {
        let escaped = escaped_byte(rest, decoded.is_empty());
        decoded.push(escaped.unwrap_or(*first));
        rest = escaped.and_then(|_| after.get(2..)).unwrap_or(after);
    }
    let id = String::from_utf8(decoded).map_or_else(|_| id.into(), ActorId::from);
    Peer::at(id, address)
}

/// Appends the id of a sender.
pub(super) fn write_id(id: &ActorId, out: &mut Vec<u8>) {
    let (mut rest, mut is_first) = (id.as_str().as_bytes(), true);
    while let [byte, after @ ..] = rest {
        if breaks_header(*byte, is_first) || escaped_byte(rest, is_first).is_some() {
            out.extend_from_slice(percent_encode_byte(*byte).as_bytes());
        } else {
            out.push(*byte);
        }
        (rest, is_first) = (after, false);
    }
}

/// Returns the byte for which the start of `text` stands, if that is an escape which [`write_id`] uses.
fn escaped_byte(text: &[u8], is_first: bool) -> Option<u8> {
    let [b'%', high, low, ..] = text else {
        return None;
    };
    let [byte] = <[u8; 1]>::from_hex([*high, *low]).ok()?;
    (byte == b'%' || breaks_header(byte, is_first)).then_some(byte)
}

/// A header loses the spaces at its start.
fn breaks_header(byte: u8, is_first: bool) -> bool {
    !matches!(byte, b' '..=b'~') || (is_first && byte == b' ')
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn written(id: &str) -> String {
        let mut out = Vec::new();
        write_id(&id.into(), &mut out);
        String::from_utf8(out).unwrap()
    }

    #[test]
    fn an_ordinary_percent_sign_is_written_as_it_is() {
        assert_eq!(written("50% of %41"), "50% of %41");
        assert_eq!(written(" å%C3"), "%20%C3%A5%25C3");
    }

    proptest! {
        #[test]
        fn any_id_is_read_as_it_was_written(id in "(%|%2|%25|%20|%C3|A5|[ @å\n5])*") {
            let sender = parse_sender(format!("{}@10.0.0.1:5050", written(&id)).trim()).unwrap();
            prop_assert_eq!(sender.id().as_str(), id);
        }
    }
}
