//! Verification of a stream while decoders read it.

use std::cell::RefCell;
use std::io::{self, Read};
use std::rc::Rc;

use images::{Digest, Hasher};

/// A reader that computes the digest of its stream. Clones share the stream, so one can go to a decoder.
#[derive(Clone)]
pub(super) struct Tap(Rc<RefCell<Tapped>>);

struct Tapped {
    stream: Box<dyn Read>,
    hasher: Hasher,
    /// The stream's own error, which decoders would report as damage.
    failure: Option<io::Error>,
}

impl Tap {
    pub(super) fn new(stream: impl Read + 'static) -> Self {
        Self(Rc::new(RefCell::new(Tapped {
            stream: Box::new(stream),
            hasher: Hasher::default(),
            failure: None,
        })))
    }

    /// Reads the rest. Returns the digest of the whole stream, or its first error.
    pub(super) fn finish(mut self) -> io::Result<Digest> {
        io::copy(&mut self, &mut io::sink())?;
        Ok(self.0.borrow().hasher.digest())
    }
}

impl Read for Tap {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let mut tapped = self.0.borrow_mut();
        let copy = |error: &io::Error| io::Error::new(error.kind(), error.to_string());
        if let Some(error) = &tapped.failure {
            return Err(copy(error));
        }
        let result = tapped.stream.read(buffer);
        match &result {
            Ok(read) => tapped
                .hasher
                .update(buffer.get(..*read).unwrap_or_default()),
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => tapped.failure = Some(copy(error)),
        }
        result
    }
}
