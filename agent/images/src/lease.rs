//! Leases, which keep images from being collected.

use std::collections::HashSet;
use std::collections::hash_map::Entry;
use std::iter;
use std::path::PathBuf;
use std::sync::Arc;

use crate::{Digest, Image, Store};

/// The right to use an image. Its layers stay in the store until all clones of the lease are dropped.
#[derive(Debug, Clone)]
pub struct Lease(Arc<Leased>);

#[derive(Debug)]
struct Leased {
    store: Store,
    image: Image,
}

impl Store {
    /// Takes a lease on an image that an earlier agent has pulled. Call it for each recovered container, before
    /// anything is pruned.
    pub fn lease(&self, image: Image) -> Lease {
        let mut leases = self.leases();
        for digest in digests(&image) {
            *leases.entry(digest.clone()).or_default() += 1;
        }
        let store = self.clone();
        Lease(Arc::new(Leased { store, image }))
    }
}

impl Lease {
    /// Returns the image.
    pub fn image(&self) -> &Image {
        &self.0.image
    }

    /// Returns the folders of the layers, lowest first. A layer that occurs several times appears only at its highest
    /// place, which gives the same files: overlayfs refuses to stack a folder twice.
    pub fn folders(&self) -> Vec<PathBuf> {
        let mut seen = HashSet::new();
        let layers = self.image().layers.iter().rev();
        let layers = layers.filter(|layer| seen.insert(*layer));
        let mut folders: Vec<_> = layers.map(|it| self.0.store.disk().layer(it)).collect();
        folders.reverse();
        folders
    }
}

impl Drop for Leased {
    fn drop(&mut self) {
        let mut leases = self.store.leases();
        for digest in digests(&self.image) {
            if let Entry::Occupied(mut count) = leases.entry(digest.clone()) {
                *count.get_mut() -= 1;
                if *count.get() == 0 {
                    count.remove();
                }
            }
        }
        if !leases.contains_key(&self.image.id) {
            self.store.note_use(&self.image.id);
        }
    }
}

fn digests(image: &Image) -> impl Iterator<Item = &Digest> {
    iter::once(&image.id).chain(&image.layers)
}
