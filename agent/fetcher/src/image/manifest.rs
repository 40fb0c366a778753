//! The documents that describe an image, in the formats of OCI and Docker: index, manifest and configuration.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Read};

use images::{Config, Digest, Image};
use serde::Deserialize;
use serde::de::DeserializeOwned;

/// The media types of indexes and manifests, for the header `Accept`.
pub(super) const MEDIA_TYPES: &str = "application/vnd.oci.image.index.v1+json, \
    application/vnd.oci.image.manifest.v1+json, \
    application/vnd.docker.distribution.manifest.list.v2+json, \
    application/vnd.docker.distribution.manifest.v2+json";
/// Maximum size of a document. The distribution specification asks for this much for manifests.
const MAX_DOCUMENT_BYTES: u64 = 4 << 20;
/// Maximum number of indexes on the way to a manifest.
const MAX_INDEXES: usize = 4;
/// Maximum number of layers in an image. Docker allows about half as many.
pub(super) const MAX_LAYERS: usize = 256;

/// An image, and the places of its layers in the same order.
pub(super) struct Resolved {
    pub(super) image: Image,
    pub(super) blobs: Vec<Blob>,
}

/// The place of a layer, which may be compressed.
pub(super) struct Blob {
    /// Its digest, or its path in a file of `docker save`.
    pub(super) location: String,
    /// Missing in the formats of `docker save`, which have only the digest of the content.
    pub(super) digest: Option<Digest>,
    pub(super) size: u64,
}

/// The kinds of documents, which a registry serves under different paths.
#[derive(Clone, Copy)]
pub(super) enum Document {
    Manifest,
    Config,
}

/// An index or a manifest.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Manifest {
    schema_version: Option<u32>,
    pub(super) manifests: Option<Vec<Descriptor>>,
    config: Option<Descriptor>,
    layers: Option<Vec<Descriptor>>,
}

/// A reference to a document or a layer.
#[derive(Deserialize)]
pub(super) struct Descriptor {
    digest: Digest,
    size: u64,
    platform: Option<Platform>,
    pub(super) annotations: Option<BTreeMap<String, String>>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Platform {
    os: String,
    architecture: String,
    variant: Option<String>,
}

/// The configuration of an image.
#[derive(Deserialize)]
pub(super) struct ConfigFile {
    os: Option<String>,
    architecture: Option<String>,
    config: Option<Defaults>,
    rootfs: Option<RootFs>,
    /// The layer below, in the format of Docker before 1.10.
    pub(super) parent: Option<String>,
}

#[derive(Deserialize)]
struct RootFs {
    diff_ids: Option<Vec<Digest>>,
}

/// The defaults for containers. Docker writes `null` for those that are not set.
#[derive(Default, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Defaults {
    entrypoint: Option<Words>,
    cmd: Option<Words>,
    env: Option<Vec<String>>,
    user: Option<String>,
    working_dir: Option<String>,
    stop_signal: Option<String>,
    labels: Option<BTreeMap<String, String>>,
}

#[derive(Deserialize)]
#[serde(untagged)]
enum Words {
    One(String),
    Many(Vec<String>),
}

impl Manifest {
    /// Follows indexes to the manifest for this machine, and reads its configuration. `get` fetches a document.
    pub(super) fn resolve(
        mut self,
        get: impl Fn(Document, &Digest) -> io::Result<Vec<u8>>,
    ) -> io::Result<Resolved> {
        let get = |document, digest: &Digest| {
            let bytes = get(document, digest)?;
            verify(&Digest::of(&bytes), digest).map(|()| bytes)
        };
        for _ in 0..MAX_INDEXES {
            if let Some(entries) = &self.manifests {
                let bytes = get(Document::Manifest, &select(entries)?.digest)?;
                self = parse("manifest", &bytes)?;
            }
        }
        if self.schema_version == Some(1) {
            return Err(io::Error::other(
                "its manifest has Docker's retired schema 1: pull and push it with Docker 1.10 to 25 to convert it",
            ));
        }
        let (config, layers) = self.config.zip(self.layers).ok_or_else(no_image)?;
        let blobs = layers.into_iter().map(|layer| Blob {
            location: layer.digest.to_string(),
            digest: Some(layer.digest),
            size: layer.size,
        });
        Resolved::new(&get(Document::Config, &config.digest)?, blobs.collect())
    }
}

impl Resolved {
    /// Combines a configuration with the places of the layers that it lists.
    pub(super) fn new(config: &[u8], blobs: Vec<Blob>) -> io::Result<Self> {
        let mut file: ConfigFile = parse("configuration", config)?;
        let layers = file.rootfs.take().ok_or_else(no_image)?.diff_ids;
        file.resolve(Digest::of(config), layers.unwrap_or_default(), blobs)
    }
}

impl ConfigFile {
    /// Checks that this machine can run an image with these layers.
    pub(super) fn resolve(
        self,
        id: Digest,
        layers: Vec<Digest>,
        blobs: Vec<Blob>,
    ) -> io::Result<Resolved> {
        let platform = Platform {
            os: self.os.unwrap_or_default(),
            architecture: self.architecture.unwrap_or_default(),
            variant: None,
        };
        if platform.rank().is_none() {
            return Err(wrong_platform([&platform]));
        }
        if layers.len() != blobs.len() {
            let (listed, found) = (layers.len(), blobs.len());
            return Err(io::Error::other(format!(
                "it is damaged: its configuration lists {listed} layers, and its manifest {found}"
            )));
        }
        if !(1..=MAX_LAYERS).contains(&layers.len()) {
            let count = layers.len();
            let reason = format!("it has {count} layers, and needs 1 to {MAX_LAYERS}");
            return Err(io::Error::other(reason));
        }
        let words = |words| match words {
            Some(Words::One(word)) => vec![word],
            Some(Words::Many(words)) => words,
            None => Vec::new(),
        };
        let defaults = self.config.unwrap_or_default();
        let config = Config {
            entrypoint: words(defaults.entrypoint),
            cmd: words(defaults.cmd),
            env: defaults.env.unwrap_or_default(),
            user: defaults.user.unwrap_or_default(),
            working_dir: defaults.working_dir.unwrap_or_default(),
            stop_signal: defaults.stop_signal.unwrap_or_default(),
            labels: defaults.labels.unwrap_or_default(),
        };
        let image = Image { id, layers, config };
        Ok(Resolved { image, blobs })
    }
}

impl Platform {
    /// Returns a number that is lower for platforms that suit this machine better, if this one runs here at all.
    fn rank(&self) -> Option<usize> {
        let [own, narrow] = architectures();
        let place = [own, "", narrow]
            .iter()
            .position(|it| *it == self.architecture);
        place.filter(|_| matches!(self.os.as_str(), "linux" | ""))
    }
}

/// Returns the names that images use for this machine's architecture, and for its 32-bit form.
fn architectures() -> [&'static str; 2] {
    match std::env::consts::ARCH {
        "x86_64" => ["amd64", "386"],
        "aarch64" => ["arm64", "arm"],
        "powerpc64" => ["ppc64le"; 2],
        other => [other; 2],
    }
}

/// Selects the entry of an index for this machine. Of several variants, the oldest runs on every processor.
fn select(entries: &[Descriptor]) -> io::Result<&Descriptor> {
    let any = Platform::default();
    let ranked = entries.iter().filter_map(|entry| {
        let platform = entry.platform.as_ref().unwrap_or(&any);
        Some(((platform.rank()?, platform.variant.clone()), entry))
    });
    let best = ranked.min_by_key(|(rank, _)| rank.clone());
    let platforms = entries.iter().filter_map(|it| it.platform.as_ref());
    Ok(best.ok_or_else(|| wrong_platform(platforms))?.1)
}

fn wrong_platform<'a>(offered: impl IntoIterator<Item = &'a Platform>) -> io::Error {
    // Indexes list attestations as `unknown/unknown`.
    let offered = offered.into_iter().filter(|it| it.os != "unknown");
    let offered: BTreeSet<_> = offered
        .map(|it| format!("{}/{}", it.os, it.architecture))
        .collect();
    let (offered, [own, _]) = (Vec::from_iter(offered).join(", "), architectures());
    io::Error::other(format!(
        "it has no variant for this agent's platform linux/{own}, only for [{offered}]: build it with \
         --platform=linux/{own}, or run it on another agent"
    ))
}

fn no_image() -> io::Error {
    io::Error::other("it is no container image, but another kind of artifact: check the name")
}

/// Fails unless the bytes that were received have the expected digest.
pub(super) fn verify(received: &Digest, expected: &Digest) -> io::Result<()> {
    match received == expected {
        true => Ok(()),
        false => Err(io::Error::other(format!(
            "received wrong bytes, with the digest {received} instead of {expected}: the image's source or a \
             proxy has a damaged copy"
        ))),
    }
}

/// Reads a document into memory.
pub(super) fn read(stream: impl Read) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    match stream
        .take(MAX_DOCUMENT_BYTES + 1)
        .read_to_end(&mut bytes)? as u64
    {
        ..=MAX_DOCUMENT_BYTES => Ok(bytes),
        _ => Err(io::Error::other(format!(
            "a document about it is larger than {MAX_DOCUMENT_BYTES} bytes"
        ))),
    }
}

/// Parses a document. `name` is its name in the error.
pub(super) fn parse<T: DeserializeOwned>(name: &str, bytes: &[u8]) -> io::Result<T> {
    serde_json::from_slice(bytes).map_err(|error| {
        io::Error::other(match bytes.trim_ascii_start().starts_with(b"<") {
            true => format!("its {name} is a web page: check the registry's address"),
            false => format!("its {name} is invalid: {error}"),
        })
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_plainest_variant_of_the_own_architecture_is_selected() {
        let [own, narrow] = architectures();
        let entries = [
            json!({"os": "unknown", "architecture": "unknown"}),
            json!({"os": "windows", "architecture": own}),
            json!({"os": "linux", "architecture": narrow}),
            json!({"os": "linux", "architecture": own, "variant": "v3"}),
            json!({"os": "linux", "architecture": own}),
        ];
        let entries = entries.iter().enumerate().map(|(size, platform)| {
            let entry = json!({"digest": Digest::of(b""), "size": size, "platform": platform});
            serde_json::from_value(entry).unwrap()
        });
        let entries: Vec<Descriptor> = entries.collect();
        assert_eq!(select(&entries).unwrap().size, 4);
        let error = select(&entries[..2]).err().unwrap().to_string();
        assert!(
            error.contains(&format!("only for [windows/{own}]")),
            "{error}"
        );
    }
}
