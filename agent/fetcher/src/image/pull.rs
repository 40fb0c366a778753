//! A pull: finds an image, then unpacks and verifies its layers as their bytes arrive.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, ErrorKind, Read};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError};
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::Duration;

use images::protocol::{Order, PullOrder, Report};
use images::{Digest, Progress, Source};

use super::manifest::{Blob, Resolved};
use super::registry::Repository;
use super::saved::SavedImage;
use super::tap::Tap;
use super::{Reporter, about, http, layer, lock, unexpected_order};
use crate::budget::Budget;

/// Number of layers that are fetched at once, as in Docker.
const PARALLEL_LAYERS: usize = 3;
/// Time between two reports of progress.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(1);
/// Pauses before the further attempts at a transfer that broke.
const RETRY_DELAYS: [Duration; 2] = [Duration::from_millis(200), Duration::from_secs(2)];

/// A place that has one image.
pub(super) trait Origin: Sync {
    /// Finds the image for this machine's platform.
    fn resolve(&self) -> io::Result<Resolved>;

    /// Begins to read a layer.
    fn open(&self, blob: &Blob) -> io::Result<Box<dyn Read>>;
}

/// Pulls an image.
pub(super) fn run(
    order: &PullOrder,
    orders: &Receiver<Order>,
    reporter: &Reporter,
) -> io::Result<()> {
    let progress = &Arc::new(Mutex::default());
    thread::scope(|scope| {
        let (_running, ended) = mpsc::channel::<()>();
        thread::Builder::new().spawn_scoped(scope, move || {
            while ended.recv_timeout(PROGRESS_INTERVAL) == Err(RecvTimeoutError::Timeout) {
                let progress = *lock(progress);
                reporter.send(&Report::Progress(progress));
            }
        })?;
        let origin: Box<dyn Origin> = match &order.source {
            Source::Registry(default) => Box::new(Repository::new(default, order)),
            Source::Folder(folder) => Box::new(SavedImage::in_folder(folder, order)?),
            Source::Hdfs(uri) => Box::new(SavedImage::in_hdfs(uri, order)?),
        };
        let Resolved { image, blobs } = retrying(|| origin.resolve())?;
        let blobs: BTreeMap<_, _> = image.layers.iter().cloned().zip(blobs).collect();
        reporter.send(&Report::Resolved(Box::new(image)));
        let Ok(Order::Layers(missing)) = orders.recv() else {
            return Err(unexpected_order());
        };
        let layers = missing.iter().filter_map(|it| blobs.get_key_value(it));
        let transfer = Transfer {
            order,
            origin: &*origin,
            reporter,
            progress,
        };
        transfer.fetch_all(layers.collect())
    })
}

/// The part of a pull that fetches layers.
struct Transfer<'a> {
    order: &'a PullOrder,
    origin: &'a dyn Origin,
    reporter: &'a Reporter,
    progress: &'a Arc<Mutex<Progress>>,
}

impl Transfer<'_> {
    fn fetch_all(&self, mut layers: Vec<(&Digest, &Blob)>) -> io::Result<()> {
        // The largest is taken first, so that it doesn't end up running alone.
        layers.sort_by_key(|(_, blob)| blob.size);
        let sizes = layers.iter().map(|(_, blob)| blob.size);
        *lock(self.progress) = Progress {
            total_layers: layers.len(),
            total_bytes: sizes.fold(0, u64::saturating_add),
            ..Progress::default()
        };
        // Opened first: syncfs(2) reports only the errors of writes since then.
        let staging = File::open(&self.order.staging)?;
        let waiting = &Mutex::new(layers);
        let next = || lock(waiting).pop();
        thread::scope(|scope| {
            let (sender, results) = mpsc::channel();
            for sender in vec![sender; PARALLEL_LAYERS] {
                thread::Builder::new().spawn_scoped(scope, move || {
                    while let Some((layer, blob)) = next() {
                        let result = retrying(|| self.fetch(layer, blob));
                        let result = result.map_err(about(format!("layer {}", blob.location)));
                        if sender.send(result.map(|()| layer)).is_err() {
                            break;
                        }
                    }
                })?;
            }
            // The scope waits for the other transfers, so the store has to hear of a failure from here.
            let committed = self.commit(&staging, &results);
            committed.inspect_err(|error| self.reporter.fail(error))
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
                self.reporter.send(&Report::Unpacked(layer.clone()));
                lock(self.progress).layers += 1;
            }
        }
        Ok(())
    }

    /// Unpacks one layer into the staging folder, and verifies it.
    fn fetch(&self, layer: &Digest, blob: &Blob) -> io::Result<()> {
        let folder = self.order.staging.join(layer.hex());
        if folder.exists() {
            fs::remove_dir_all(&folder)?;
        }
        let packed = Tap::new(Counted {
            stream: self.origin.open(blob)?.take(blob.size),
            bytes: 0,
            progress: Arc::clone(self.progress),
        });
        let (budget, format) = (Budget::of_layer(blob.size), self.order.format);
        let unpacked = match layer::unpack(Box::new(packed.clone()), &folder, format, budget) {
            Err(error) if is_disk_full(&error) => return Err(error),
            unpacked => unpacked,
        };
        // Wrong or missing bytes explain any other error.
        let received = packed.finish()?;
        if let Some(expected) = &blob.digest {
            super::manifest::verify(&received, expected)?;
        }
        let (content, lost) = unpacked?;
        if content != *layer {
            return Err(io::Error::other(format!(
                "its content has the digest {content}, but the image's configuration says {layer}: the image is \
                 damaged, so build or save it again"
            )));
        }
        lost.report(&format!("the image {}", self.order.name), self.reporter);
        Ok(())
    }
}

/// A reader that adds its bytes to the progress, and takes them back if it fails.
struct Counted<R> {
    stream: R,
    bytes: u64,
    progress: Arc<Mutex<Progress>>,
}

impl<R: Read> Read for Counted<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let result = self.stream.read(buffer);
        let bytes = result.as_ref().map_or(0, |read| self.bytes + *read as u64);
        let mut progress = lock(self.progress.as_ref());
        progress.bytes = progress.bytes - self.bytes + bytes;
        self.bytes = bytes;
        result
    }
}

/// Repeats work whose connection broke, or whose server had a passing failure.
fn retrying<T>(work: impl Fn() -> io::Result<T>) -> io::Result<T> {
    for delay in RETRY_DELAYS {
        match work() {
            Err(error) if error.kind() == http::TRANSIENT => thread::sleep(delay),
            result => return result,
        }
    }
    work()
}

fn is_disk_full(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        ErrorKind::StorageFull | ErrorKind::QuotaExceeded
    )
}

/// Adds the remedy to the error of a full disk.
pub(super) fn advise(error: io::Error) -> io::Error {
    match is_disk_full(&error) {
        true => io::Error::other(format!(
            "{error}; make room in the agent's --docker_store_dir, or set --image_gc_config"
        )),
        false => error,
    }
}
