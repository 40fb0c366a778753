//! Percent-encoding of URLs.

use std::borrow::Cow;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use thiserror::Error;

/// Error returned when a text can't be decoded.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum PercentError {
    /// Two hexadecimal digits are missing after a `%`.
    #[error("Malformed % escape in '{0}'")]
    BadEscape(String),
    /// The decoded bytes are not UTF-8.
    #[error("'{0}' does not decode to UTF-8")]
    NotUtf8(String),
}

/// Decodes each `%XX`. Doesn't change `+`.
pub fn decode(text: &str) -> Result<Cow<'_, str>, PercentError> {
    let is_escape = |rest: &str| matches!(rest.as_bytes(), [high, low, ..] if high.is_ascii_hexdigit() && low.is_ascii_hexdigit());
    if !text.split('%').skip(1).all(is_escape) {
        return Err(PercentError::BadEscape(text.to_owned()));
    }
    (percent_decode_str(text).decode_utf8()).map_err(|_| PercentError::NotUtf8(text.to_owned()))
}

/// Encodes a part of a URL as Apache Mesos does.
pub fn encode(text: &str) -> String {
    const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC
        .remove(b'!')
        .remove(b'\'')
        .remove(b'(')
        .remove(b')')
        .remove(b'*')
        .remove(b'-')
        .remove(b'.')
        .remove(b'_');
    utf8_percent_encode(text, ESCAPED).to_string()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn escapes_are_decoded() {
        assert_eq!(decode("slave%281%29").unwrap(), "slave(1)");
        assert_eq!(decode("%c3%A9+").unwrap(), "é+");
    }

    #[test]
    fn invalid_escapes_are_refused() {
        for text in ["%ZZ", "a%", "%4", "%%41"] {
            assert_eq!(decode(text), Err(PercentError::BadEscape(text.into())));
        }
        assert_eq!(decode("%ff"), Err(PercentError::NotUtf8("%ff".into())));
    }

    #[test]
    fn parts_are_encoded_as_in_apache_mesos() {
        assert_eq!(encode("a/b c(1)*é"), "a%2Fb%20c(1)*%C3%A9");
    }

    proptest! {
        #[test]
        fn encoded_text_is_decoded_again(text in "\\PC*") {
            let encoded = encode(&text);
            prop_assert!(encoded.is_ascii());
            prop_assert_eq!(decode(&encoded).unwrap(), text);
        }

        #[test]
        fn any_text_is_decoded_or_refused(text in "[%0-9a-fZé]*") {
            let _ = decode(&text);
        }
    }
}
