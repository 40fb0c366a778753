//! The files in simulated volumes. An archive only names the volume from which it was made.

use std::collections::BTreeMap;
use std::io::{self, Cursor};
use std::path::PathBuf;

use agent::{Answer, ArchiveStream, FolderChange, FolderState, Packer, VolumeFiles};
use extensions::image_settings::{LeftFiles, ListedUpload};
use extensions::transfers::Order;
use futures_util::future::LocalBoxFuture;
use serde_json::json;
use tokio::io::Join;

use super::{Volumes, id};
use crate::events::Event;
use crate::scheduler::Fact;

/// The last bytes of a whole archive.
const END: &str = "\nend";

/// The files that imports and descriptions have left on a disk.
#[derive(Default)]
pub(super) struct Files {
    folders: BTreeMap<PathBuf, Folder>,
    descriptions: Option<Vec<u8>>,
}

#[derive(Default)]
struct Folder {
    has_data: bool,
    is_marked: bool,
    /// The origin of the archive that is unpacked in it.
    staged: Option<String>,
}

struct SimulatedPacker {
    disk: Volumes,
    order: Order,
    archive: Join<Cursor<Vec<u8>>, Vec<u8>>,
}

/// Returns an archive of the volume with this ID.
pub fn archive_of(origin: &str) -> Vec<u8> {
    format!("{origin}{END}").into_bytes()
}

impl Volumes {
    fn with_folder<T>(&self, path: PathBuf, work: impl FnOnce(&mut Folder) -> T) -> T {
        work(self.files().folders.entry(path).or_default())
    }
}

impl VolumeFiles for Volumes {
    fn compare(&self, _: PathBuf, _: ListedUpload) -> Answer<Option<LeftFiles>> {
        Box::pin(async { Err("simulated volumes have no files".to_owned()) })
    }

    fn inspect(&self, folder: PathBuf) -> Answer<Option<FolderState>> {
        self.later(false, |disk| {
            let exists = disk.folders().contains(&folder);
            exists.then(|| {
                disk.with_folder(folder, |it| FolderState {
                    has_data: it.has_data,
                    is_marked: it.is_marked,
                    free_bytes: u64::MAX,
                    free_inodes: None,
                })
            })
        })
    }

    fn change(&self, folder: PathBuf, change: FolderChange) -> Answer<()> {
        self.later(true, move |disk| {
            let id = id(&folder);
            let origin = disk.with_folder(folder, |folder| {
                match change {
                    FolderChange::Create { .. } => {}
                    FolderChange::RemoveStaging => folder.staged = None,
                    FolderChange::Mark => folder.is_marked = true,
                    FolderChange::Unmark => folder.is_marked = false,
                    FolderChange::Exchange => {
                        (folder.has_data, folder.is_marked) = (true, false);
                        return folder.staged.take();
                    }
                }
                None
            });
            if let Some(origin) = origin {
                disk.observer.note(Event::Fact(Fact::Filled(id, origin)));
            }
        })
    }

    fn start(&self, order: &Order) -> io::Result<Box<dyn Packer>> {
        let output = match order {
            Order::Pack(folder) => archive_of(&id(folder)),
            _ => Vec::new(),
        };
        Ok(Box::new(SimulatedPacker {
            disk: self.clone(),
            order: order.clone(),
            archive: tokio::io::join(Cursor::new(output), Vec::new()),
        }))
    }

    fn read_descriptions(&self) -> Answer<Option<Vec<u8>>> {
        self.later(true, |disk| disk.files().descriptions.clone())
    }

    fn write_descriptions(&self, text: Vec<u8>) -> Answer<()> {
        self.later(true, |disk| disk.files().descriptions = Some(text))
    }
}

impl Packer for SimulatedPacker {
    fn archive(&mut self) -> &mut dyn ArchiveStream {
        &mut self.archive
    }

    fn report(&mut self) -> LocalBoxFuture<'_, io::Result<Vec<u8>>> {
        let (order, input) = (
            self.order.clone(),
            String::from_utf8_lossy(self.archive.writer()).into_owned(),
        );
        let work = self
            .disk
            .later(true, move |disk| match (order, input.strip_suffix(END)) {
                (Order::Pack(_), _) => json!({"Ok": null}),
                (Order::Measure(_), _) => json!({"Ok": {}}),
                (Order::Unpack { .. }, None) => json!({"Err": "it is cut off"}),
                (Order::Unpack { folder, .. }, Some(origin)) => {
                    disk.with_folder(folder, |it| it.staged = Some(origin.to_owned()));
                    json!({"Ok": {}})
                }
            });
        Box::pin(async {
            Ok(work
                .await
                .map_err(io::Error::other)?
                .to_string()
                .into_bytes())
        })
    }

    fn kill(self: Box<Self>) -> LocalBoxFuture<'static, ()> {
        Box::pin(async {})
    }
}
