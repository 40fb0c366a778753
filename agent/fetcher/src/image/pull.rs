//! A pull: finds an image, then unpacks and verifies its layers as their bytes arrive.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Read};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError};
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::Duration;

use archives::budget::Budget;
use images::protocol::{Order, PullOrder, Report};
use images::{Digest, Progress, Source};

use super::context::PullContext;
use super::files::Losses;
use super::full_disk::{advise, is_disk_full};
use super::manifest::{self, Blob, Resolved};
use super::origin::{Attempt, Origin};
use super::registry::Repository;
use super::retry::retrying;
use super::saved::SavedImage;
use super::tap::Tap;
use super::{Reporter, about, layer, lock, unexpected_order};

/// Number of layers that are fetched at once, as in Docker.
const PARALLEL_LAYERS: usize = 3;
/// Time between two reports of progress.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(1);

/// Pulls an image.
pub(super) fn run(
    order: PullOrder,
    orders: &Receiver<Order>,
    reporter: Arc<Reporter>,
) -> io::Result<()> {
    let context = &Arc::new(PullContext::new(order, reporter));
    let order = &context.order;
    thread::scope(|scope| {
        let (_running, ended) = mpsc::channel::<()>();
        thread::Builder::new().spawn_scoped(scope, move || {
            while ended.recv_timeout(PROGRESS_INTERVAL) == Err(RecvTimeoutError::Timeout) {
                context.report_progress();
            }
        })?;
        let origin: Box<dyn Origin> = match &order.source {
            Source::Registry(default) => Box::new(Repository::new(default, context)?),
            Source::Folder(folder) => Box::new(SavedImage::in_folder(folder, order)?),
            Source::Hdfs(uri) => Box::new(SavedImage::in_hdfs(uri, order)?),
        };
        let Resolved { image, blobs } = retrying(context, || resolve(&*origin, order))?;
        let blobs: BTreeMap<_, _> = image.layers.iter().cloned().zip(blobs).collect();
        context.reporter.send(&Report::Resolved(Box::new(image)));
        let Ok(Order::Layers(missing)) = orders.recv() else {
            return Err(unexpected_order());
        };
        let layers = missing.iter().map(|it| blobs.get_key_value(it));
        let layers = layers.collect::<Option<_>>().ok_or_else(unexpected_order)?;
        let transfer = Transfer {
            context,
            origin: &*origin,
        };
        transfer.fetch_all(layers)
    })
}

/// Finds the stored image that the order names, or else the image that the name means now.
fn resolve(origin: &dyn Origin, order: &PullOrder) -> io::Result<Resolved> {
    let stored = order.stored.as_ref().map(|id| origin.find(id));
    match stored.transpose()?.flatten() {
        Some(mut image) => {
            // An image's ID doesn't lead to its manifest, so the digest is known only while the tag has not moved.
            let named = origin.resolve().ok().map(|it| it.image);
            image.digest = named
                .filter(|it| it.id == image.id)
                .and_then(|it| it.digest);
            Ok(Resolved {
                image,
                blobs: Vec::new(),
            })
        }
        None => origin.resolve(),
    }
}

/// The part of a pull that fetches layers.
struct Transfer<'a> {
    context: &'a Arc<PullContext>,
    origin: &'a dyn Origin,
}

/// The result of reading a blob to its end.
struct Received {
    digest: Digest,
    /// The digest of its content, if it could be unpacked.
    unpacked: io::Result<(Digest, Losses)>,
}

impl Transfer<'_> {
    fn fetch_all(&self, mut layers: Vec<(&Digest, &Blob)>) -> io::Result<()> {
        // The largest is taken first, so that it doesn't end up running alone.
        layers.sort_by_key(|(_, blob)| blob.size);
        let sizes = layers.iter().map(|(_, blob)| blob.size);
        *lock(&self.context.progress) = Progress {
            total_layers: layers.len(),
            total_bytes: sizes.fold(0, u64::saturating_add),
            ..Progress::default()
        };
        // Opened first: syncfs(2) reports only the errors of writes since then.
        let staging = File::open(&self.context.order.staging)?;
        let waiting = &Mutex::new(layers);
        let next = || lock(waiting).pop();
        thread::scope(|scope| {
            let (sender, results) = mpsc::channel();
            for sender in vec![sender; PARALLEL_LAYERS] {
                thread::Builder::new().spawn_scoped(scope, move || {
                    while let Some((layer, blob)) = next() {
                        let result = self.fetch(layer, blob);
                        let result = result.map_err(about(format!("layer {}", blob.location)));
                        if sender.send(result.map(|()| layer)).is_err() {
                            break;
                        }
                    }
                })?;
            }
            // The scope waits for the other transfers, so the store has to hear of a failure from here.
            let committed = self.commit(&staging, &results);
            committed.inspect_err(|error| self.context.reporter.fail(error))
        })
    }

    /// Reports layers when they are on the disk. One sync serves all that were completed during the one before.
    fn commit(&self, staging: &File, results: &Receiver<io::Result<&Digest>>) -> io::Result<()> {
        while let Ok(first) = results.recv() {
            let mut batch: Vec<_> = results.try_iter().chain([first]).collect();
            batch.sort_by_key(Result::is_err);
            if batch.iter().any(Result::is_ok) {
                rustix::fs::syncfs(staging).map_err(|error| advise(error.into()))?;
            }
            for result in batch {
                let layer = result.map_err(advise)?;
                self.context.reporter.send(&Report::Unpacked(layer.clone()));
                lock(&self.context.progress).layers += 1;
            }
        }
        Ok(())
    }

    /// Unpacks one layer into the staging folder, and verifies it.
    fn fetch(&self, layer: &Digest, blob: &Blob) -> io::Result<()> {
        let stream = Counted {
            stream: self.origin.open(blob, Attempt::First)?,
            context: Arc::clone(self.context),
        };
        let mut received = self.unpack(layer, blob, stream)?;
        // Wrong or missing bytes explain any other error.
        if let Some(expected) = &blob.digest
            && let Err(error) = manifest::verify(&received.digest, expected)
        {
            self.context
                .warn(&format!("fetching a layer once more: {error}"));
            let stream = self.origin.open(blob, Attempt::AfterWrongBytes)?;
            let again = self.unpack(layer, blob, stream);
            received = again.map_err(about(format!("{error}; then")))?;
            manifest::verify(&received.digest, expected)?;
        }
        let (content, losses) = received.unpacked?;
        if content != *layer {
            return Err(io::Error::other(format!(
                "its content has the digest {content}, but the image's configuration says {layer}: the image is \
                 damaged, so build or save it again"
            )));
        }
        let subject = format!("the image {}", self.context.order.name);
        losses.report(&subject, &self.context.reporter);
        Ok(())
    }

    fn unpack(
        &self,
        layer: &Digest,
        blob: &Blob,
        stream: impl Read + 'static,
    ) -> io::Result<Received> {
        let order = &self.context.order;
        let folder = order.staging.join(layer.hex());
        if folder.exists() {
            fs::remove_dir_all(&folder)?;
        }
        let (packed, budget) = (Tap::new(stream), Budget::of_layer(blob.size));
        match layer::unpack(Box::new(packed.clone()), &folder, order.format, budget) {
            Err(error) if is_disk_full(&error) => Err(error),
            unpacked => Ok(Received {
                digest: packed.finish()?,
                unpacked,
            }),
        }
    }
}

/// A reader that adds its bytes to the progress.
struct Counted<R> {
    stream: R,
    context: Arc<PullContext>,
}

impl<R: Read> Read for Counted<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let read = self.stream.read(buffer)?;
        lock(&self.context.progress).bytes += read as u64;
        Ok(read)
    }
}
