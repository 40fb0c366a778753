//! The places that images come from.

use std::io::{self, Read};

use images::{Digest, Image};

use super::manifest::{Blob, Resolved};

/// A place that has one image.
pub(super) trait Origin: Sync {
    /// Finds the image for this machine's platform.
    fn resolve(&self) -> io::Result<Resolved>;

    /// Finds an image by its ID, whatever its name means today. Returns `None` if that isn't possible here.
    fn find(&self, _id: &Digest) -> io::Result<Option<Image>> {
        Ok(None)
    }

    /// Begins to read a layer.
    fn open(&self, blob: &Blob, attempt: Attempt) -> io::Result<Box<dyn Read>>;
}

/// The reason for reading a layer from its start.
#[derive(Clone, Copy)]
pub(super) enum Attempt {
    First,
    /// A mirror may have a damaged copy, or a server may have resumed at the wrong byte.
    AfterWrongBytes,
}
