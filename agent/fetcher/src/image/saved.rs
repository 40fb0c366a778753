//! Files of `docker save`, in three layouts: with `manifest.json` (since Docker 1.10), with only `index.json` (OCI), and
//! with only `repositories` (earlier versions, and the scripts that imitate them).

use std::collections::{BTreeMap, HashMap};
use std::fs::File;
use std::io::{self, ErrorKind, Read, Seek as _};
use std::ops::Range;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use archives::budget::Budget;
use archives::entry::Kind;
use archives::{holes, tar};
use images::protocol::PullOrder;
use images::{Digest, Name};
use serde::Deserialize;

use super::about;
use super::files::normalize;
use super::full_disk::advise;
use super::manifest::{self, Blob, ConfigFile, MAX_LAYERS, Manifest, Resolved};
use super::origin::{Attempt, Origin};
use super::tap::Tap;
use crate::extract::decompress;
use crate::hadoop;
use crate::sandbox::{Sandbox, open_local};

/// Maximum memory for the names of the files in an archive.
const MAX_NAMES_BYTES: usize = 16 << 20;
/// The annotations of an OCI index that contain an image's name or its tag.
const NAME_ANNOTATIONS: [&str; 2] = [
    "io.containerd.image.name",
    "org.opencontainers.image.ref.name",
];

/// An archive with one or more images, and the name of the one to pull.
pub(super) struct SavedImage {
    name: Name,
    file: Arc<File>,
    /// The places of the files in the archive.
    members: HashMap<PathBuf, Range<u64>>,
}

/// An entry of `manifest.json`.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Listed {
    config: String,
    repo_tags: Option<Vec<String>>,
    layers: Vec<String>,
}

impl Origin for SavedImage {
    fn resolve(&self) -> io::Result<Resolved> {
        let Some(digest) = self.name.digest() else {
            return self.resolve_tag();
        };
        // The digest after a tag may be the image's ID, which all layouts have.
        match self.name.unpinned().and_then(|_| self.resolve_tag().ok()) {
            Some(tagged) if tagged.image.id == *digest => Ok(tagged),
            Some(tagged) if self.member(&blob_path(digest)).is_err() => {
                Err(io::Error::other(format!(
                    "its file has another image by now, with the ID {}",
                    tagged.image.id
                )))
            }
            _ => self.resolve_oci(Some(digest)),
        }
    }

    fn open(&self, blob: &Blob, _: Attempt) -> io::Result<Box<dyn Read>> {
        let path = blob.digest.as_ref().map(blob_path);
        let member = self.member(path.as_ref().unwrap_or(&blob.location))?;
        Ok(Box::new(member))
    }
}

impl SavedImage {
    pub(super) fn in_folder(folder: &Path, order: &PullOrder) -> io::Result<Self> {
        let paths: Vec<_> = file_names(&order.name).map(|it| folder.join(it)).collect();
        let Some(path) = paths.iter().find(|it| it.exists()).or(paths.last()) else {
            return Err(ErrorKind::NotFound.into());
        };
        let opened =
            open_local(path).and_then(|(file, _)| Self::new(file, &order.name, &order.staging));
        let (name, path) = (&order.name, path.display());
        opened.map_err(|error| match error.kind() {
            ErrorKind::NotFound => io::Error::other(format!(
                "the agent takes images from a folder (--docker_registry), and there is no file '{path}': create it \
                 with `docker save -o {path} {name}`"
            )),
            _ => advise(about(format!("'{path}'"))(error)),
        })
    }

    pub(super) fn in_hdfs(folder: &str, order: &PullOrder) -> io::Result<Self> {
        let staging = Sandbox::open(&order.staging)?;
        let mut file = Err(io::Error::from(ErrorKind::NotFound));
        // HDFS allows no colon in a name, so the shorter one is the likely one.
        for name in file_names(&order.name).rev() {
            file = file.or_else(|_| {
                let scratch = staging.scratch()?;
                hadoop::copy(&format!("{folder}/{name}"), &scratch)?;
                scratch.open()
            });
        }
        Self::new(file?.0, &order.name, &order.staging).map_err(advise)
    }

    /// Lists the files of an archive. A compressed one is first decompressed in the folder `scratch`.
    pub(super) fn new(mut file: File, name: &Name, scratch: &Path) -> io::Result<Self> {
        let mut head = Vec::new();
        (&file).take(512).read_to_end(&mut head)?;
        if !tar::is_start(&head) {
            file.rewind()?;
            let mut budget = Budget::of_archive(file.metadata()?.len()).with_holes();
            let content = decompress(Box::new(file))?;
            let path = scratch.join("decompressed.tar");
            file = File::create_new(path)?;
            holes::write(content, &mut file, &mut budget)?;
        }
        let (mut members, mut links, mut bytes) = (HashMap::new(), Vec::new(), 0);
        tar::list(&file, |entry, place| {
            let path = normalize(&entry.path);
            let target = match entry.kind {
                Kind::Symlink(target) => normalize(&path.join("..").join(target)),
                Kind::HardLink(target) => normalize(&target),
                _ => PathBuf::new(),
            };
            bytes += size_of::<[PathBuf; 2]>() + path.as_os_str().len() + target.as_os_str().len();
            match target.as_os_str().is_empty() {
                true => drop(members.insert(path, place)),
                false => links.push((path, target)),
            }
            match bytes <= MAX_NAMES_BYTES {
                true => Ok(()),
                false => Err(io::Error::other("it has too many files for an image")),
            }
        })?;
        // Docker saves a layer that occurs twice as a link.
        for (path, target) in links {
            if let Some(place) = members.get(&target).cloned() {
                members.insert(path, place);
            }
        }
        Ok(Self {
            name: name.clone(),
            file: Arc::new(file),
            members,
        })
    }

    fn resolve_tag(&self) -> io::Result<Resolved> {
        let has = |path: &str| self.members.contains_key(Path::new(path));
        if has("manifest.json") {
            self.resolve_listed()
        } else if has("index.json") {
            self.resolve_oci(None)
        } else if has("repositories") {
            self.resolve_legacy()
        } else {
            Err(io::Error::other(
                "its file has no manifest: create it with `docker save`, not `docker export`",
            ))
        }
    }

    fn resolve_listed(&self) -> io::Result<Resolved> {
        let list: Vec<Listed> = manifest::parse("manifest.json", &self.read("manifest.json")?)?;
        let list = list
            .into_iter()
            .map(|it| (it.repo_tags.clone().unwrap_or_default(), it));
        let listed = self.select(list.collect())?;
        let blobs = listed.layers.iter().map(|path| self.blob(path));
        Resolved::new(
            manifest::image(&self.read(&listed.config)?)?,
            blobs.collect::<io::Result<_>>()?,
        )
    }

    fn resolve_oci(&self, digest: Option<&Digest>) -> io::Result<Resolved> {
        let mut top: Manifest;
        if let Some(digest) = digest {
            let bytes = self.read(&blob_path(digest));
            let bytes = bytes.map_err(about("only the OCI layout has manifests with digests"))?;
            manifest::verify(&Digest::of(&bytes), digest)?;
            top = manifest::parse("manifest", &bytes)?;
        } else {
            top = manifest::parse("index.json", &self.read("index.json")?)?;
            let entries = top.manifests.take().into_iter().flatten().map(|entry| {
                let name = |key: &&str| entry.annotations.as_ref()?.get(*key).cloned();
                let names: Vec<_> = NAME_ANNOTATIONS.iter().filter_map(name).collect();
                (names, entry)
            });
            let entries: Vec<_> = entries.collect();
            // Entries without names differ by their platform.
            top.manifests = Some(match entries.iter().all(|(names, _)| names.is_empty()) {
                true => entries.into_iter().map(|(_, entry)| entry).collect(),
                false => vec![self.select(entries)?],
            });
        }
        top.resolve(|_, digest| self.read(&blob_path(digest)))
    }

    /// Reads the layout in which each layer has a folder, and names its parent. It has no digests, so they are computed.
    fn resolve_legacy(&self) -> io::Result<Resolved> {
        let repositories: BTreeMap<String, BTreeMap<String, String>> =
            manifest::parse("file 'repositories'", &self.read("repositories")?)?;
        let tagged = repositories.iter().flat_map(|(repository, tags)| {
            tags.iter()
                .map(move |(tag, id)| (vec![format!("{repository}:{tag}")], id))
        });
        let top = self.select(tagged.collect())?;
        let config = |id: &str| {
            manifest::parse::<ConfigFile>("configuration", &self.read(&format!("{id}/json"))?)
        };
        let (mut next, mut blobs, mut layers) = (Some(top.clone()), Vec::new(), Vec::new());
        while let Some(id) = next.filter(|id| !id.is_empty() && blobs.len() <= MAX_LAYERS) {
            let blob = self.blob(&format!("{id}/layer.tar"))?;
            let content = Tap::new(decompress(self.open(&blob, Attempt::First)?)?);
            let mut budget = Budget::of_layer(blob.size);
            io::copy(&mut budget.meter(content.clone()), &mut io::sink())?;
            layers.insert(0, content.finish()?);
            blobs.insert(0, blob);
            next = config(&id)?.parent;
        }
        let id = Digest::of(&serde_json::to_vec(&(top, &layers))?);
        Resolved::new(config(top)?.into_image(id, layers)?, blobs)
    }

    /// Selects one of the archive's images by their names. If there is only one, the file's name is enough.
    fn select<T>(&self, images: Vec<(Vec<String>, T)>) -> io::Result<T> {
        let plain = |name: &Name| name.repository().trim_start_matches("library/").to_owned();
        let is_same = |it: Name| plain(&it) == plain(&self.name) && it.tag() == self.name.tag();
        let matches = |text: &String| text == self.name.tag() || text.parse().is_ok_and(is_same);
        let (is_single, mut all) = (images.len() == 1, Vec::new());
        for (names, image) in images {
            if is_single || names.iter().any(matches) {
                return Ok(image);
            }
            all.extend(names);
        }
        let (name, all) = (&self.name, all.join(", "));
        Err(io::Error::other(format!(
            "its file has no image with the tag '{name}', only [{all}]"
        )))
    }

    fn blob(&self, path: &str) -> io::Result<Blob> {
        let place = self.member(path)?.place;
        Ok(Blob {
            location: path.to_owned(),
            digest: None,
            size: place.end - place.start,
            urls: Vec::new(),
        })
    }

    fn read(&self, path: &str) -> io::Result<Vec<u8>> {
        manifest::read(self.member(path)?)
    }

    fn member(&self, path: &str) -> io::Result<Member> {
        let place = self.members.get(&normalize(Path::new(path))).cloned();
        let missing = || io::Error::other(format!("its file lacks '{path}': save it again"));
        Ok(Member {
            archive: Arc::clone(&self.file),
            place: place.ok_or_else(missing)?,
        })
    }
}

/// The reader of a file in an archive.
struct Member {
    archive: Arc<File>,
    /// The part that is still to be read.
    place: Range<u64>,
}

impl Read for Member {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let left = usize::try_from(self.place.end - self.place.start).unwrap_or(usize::MAX);
        let (buffer, _) = buffer.split_at_mut(left.min(buffer.len()));
        let read = self.archive.read_at(buffer, self.place.start)?;
        self.place.start += read as u64;
        Ok(read)
    }
}

/// Returns the names that an image's file can have: with the tag, and without if that is `latest`.
fn file_names(name: &Name) -> impl DoubleEndedIterator<Item = String> {
    let whole = name.to_string();
    let tagged = name.unpinned().map(|it| it.to_string());
    let short = tagged
        .as_ref()
        .unwrap_or(&whole)
        .strip_suffix(":latest")
        .map(str::to_owned);
    let names = [whole].into_iter().chain(tagged).chain(short);
    names.map(|it| format!("{it}.tar"))
}

fn blob_path(digest: &Digest) -> String {
    format!("blobs/sha256/{}", digest.hex())
}
