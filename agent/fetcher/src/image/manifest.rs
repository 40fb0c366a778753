//! The documents that describe an image, in the formats of OCI and Docker: index, manifest and configuration.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Read};

use images::{Config, Digest, Image};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::{health_check, json};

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
    /// Other places that have it, for layers that a registry may not keep.
    pub(super) urls: Vec<String>,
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
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Descriptor {
    media_type: String,
    /// Parsed when it is needed: the entries for other platforms may use any algorithm.
    digest: String,
    size: u64,
    urls: Vec<String>,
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
    volumes: Option<Value>,
    exposed_ports: Option<Value>,
    labels: Option<BTreeMap<String, String>>,
    healthcheck: Option<Value>,
    shell: Option<Vec<String>>,
}

#[derive(Deserialize)]
#[serde(untagged)]
enum Words {
    One(String),
    Many(Vec<Option<String>>),
}

impl Descriptor {
    fn digest(&self) -> io::Result<Digest> {
        let digest = self.digest.parse::<Digest>();
        digest.map_err(|error| io::Error::other(format!("its manifest is invalid: {error}")))
    }

    /// Returns whether this is an archive of files, and not a signature or another attachment.
    fn is_layer(&self) -> bool {
        let starts = [
            "application/vnd.oci.image.layer.",
            "application/vnd.docker.image.rootfs.",
        ];
        starts.iter().any(|it| self.media_type.starts_with(it))
    }

    fn into_blob(self) -> io::Result<Blob> {
        if self.media_type.ends_with("+encrypted") {
            return Err(io::Error::other(
                "its layers are encrypted, which is not supported: push it without encryption",
            ));
        }
        Ok(Blob {
            digest: Some(self.digest()?),
            location: self.digest,
            size: self.size,
            urls: self.urls,
        })
    }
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
                let bytes = get(Document::Manifest, &select(entries)?.digest()?)?;
                self = parse("manifest", &bytes)?;
            }
        }
        if self.schema_version == Some(1) {
            return Err(io::Error::other(
                "its manifest has Docker's retired schema 1: pull and push it with Docker 1.10 to 25 to convert it",
            ));
        }
        let (config, mut layers) = self.config.zip(self.layers).ok_or_else(no_image)?;
        let image = image(&get(Document::Config, &config.digest()?)?)?;
        // Docker ignores the types of layers, and containerd skips those that it doesn't know.
        if layers.len() > image.layers.len() {
            layers.retain(Descriptor::is_layer);
        }
        let blobs = layers.into_iter().map(Descriptor::into_blob);
        Resolved::new(image, blobs.collect::<io::Result<_>>()?)
    }
}

impl Resolved {
    /// Combines an image with the places of its layers.
    pub(super) fn new(image: Image, blobs: Vec<Blob>) -> io::Result<Self> {
        let (listed, found) = (image.layers.len(), blobs.len());
        match listed == found {
            true => Ok(Self { image, blobs }),
            false => Err(io::Error::other(format!(
                "it is damaged: its configuration lists {listed} layers, and its manifest {found}"
            ))),
        }
    }
}

/// Returns the image that a configuration describes.
pub(super) fn image(config: &[u8]) -> io::Result<Image> {
    let mut file: ConfigFile = parse("configuration", config)?;
    let layers = file.rootfs.take().ok_or_else(no_image)?.diff_ids;
    file.into_image(Digest::of(config), layers.unwrap_or_default())
}

impl ConfigFile {
    /// Checks that this machine can run an image with these layers.
    pub(super) fn into_image(self, id: Digest, layers: Vec<Digest>) -> io::Result<Image> {
        let platform = Platform {
            os: self.os.unwrap_or_default(),
            architecture: self.architecture.unwrap_or_default(),
            variant: None,
        };
        if platform.rank().is_none() {
            return Err(wrong_platform([&platform]));
        }
        if !(1..=MAX_LAYERS).contains(&layers.len()) {
            let count = layers.len();
            let reason = format!("it has {count} layers, and needs 1 to {MAX_LAYERS}");
            return Err(io::Error::other(reason));
        }
        let words = |words| match words {
            Some(Words::One(word)) => vec![word],
            Some(Words::Many(words)) => words.into_iter().map(Option::unwrap_or_default).collect(),
            None => Vec::new(),
        };
        // A set of another form must not keep an image from running.
        let keys = |set| match set {
            Some(Value::Object(set)) => set.into_iter().map(|(key, _)| key).collect(),
            _ => Vec::new(),
        };
        let defaults = self.config.unwrap_or_default();
        let config = Config {
            entrypoint: words(defaults.entrypoint),
            cmd: words(defaults.cmd),
            env: defaults.env.unwrap_or_default(),
            user: defaults.user.unwrap_or_default(),
            working_dir: defaults.working_dir.unwrap_or_default(),
            stop_signal: defaults.stop_signal.unwrap_or_default(),
            volumes: keys(defaults.volumes),
            exposed_ports: keys(defaults.exposed_ports),
            labels: defaults.labels.unwrap_or_default(),
            health_check: defaults
                .healthcheck
                .and_then(|check| health_check::parse(&check, &defaults.shell.unwrap_or_default())),
        };
        Ok(Image {
            id,
            layers,
            config,
            digest: None,
        })
    }
}

impl Platform {
    /// Returns a number that is lower for platforms that suit this machine better, if this one runs here at all.
    fn rank(&self) -> Option<usize> {
        let [own, narrow] = architectures();
        let name = self.architecture.to_ascii_lowercase();
        // Some builders write the output of `uname -m`, or Debian's name.
        let name = match name.as_str() {
            "x86_64" | "x86-64" => "amd64",
            "i386" => "386",
            "aarch64" => "arm64",
            "armhf" | "armel" => "arm",
            other => other,
        };
        let place = [own, "", narrow].iter().position(|it| *it == name);
        place.filter(|_| self.os.is_empty() || self.os.eq_ignore_ascii_case("linux"))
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
    json::parse(bytes).map_err(|error| {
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

    fn config(fields: &[u8]) -> io::Result<Config> {
        let start = format!(r#"{{"RootFS": {{"Diff_IDs": ["{}"]}}, "#, Digest::of(b""));
        Ok(image(&[start.as_bytes(), fields, b"}"].concat())?.config)
    }

    #[test]
    fn a_configuration_is_read_as_go_reads_it() {
        for (fields, user) in [
            (r#""config": {"user": "a"}"#, "a"),
            (r#""Config": {"USER": "a"}"#, "a"),
            (r#""config": {"u\u017fer": "a"}"#, "a"),
            (r#""config": {"User": "a", "user": "b"}"#, "b"),
            (r#""config": {"user": "a", "User": null}"#, "a"),
            (r#""config": {"User": "a"}, "config": {"Cmd": []}"#, "a"),
            (r#""config": {"User": "a"}, "config": null"#, ""),
            (r#""container_config": {"User": "a"}, "OS": "Linux""#, ""),
            (
                r#""config": {"User": "\ud83d\ude00\ud83d\\ud83d"}"#,
                "\u{1f600}\u{fffd}\\ud83d",
            ),
        ] {
            assert_eq!(config(fields.as_bytes()).unwrap().user, user, "{fields}");
        }
        let fields = b"\"config\": {\"cmd\": [null, \"\xff\"], \"env\": [\"A=b\"], \"Env\": null, \
            \"labels\": {\"a\": \"1\", \"A\": null}, \"Labels\": {\"a\": \"2\"}}";
        let expected = Config {
            cmd: vec![String::new(), "\u{fffd}".into()],
            labels: [("a".into(), "2".into()), ("A".into(), String::new())].into(),
            ..Config::default()
        };
        assert_eq!(config(fields).unwrap(), expected);
    }

    #[test]
    fn volumes_and_ports_are_the_keys_of_sets() {
        let sets =
            br#""config": {"Volumes": {"/a": {}, "/b": null}, "exposedports": {"80/tcp": {}}}"#;
        let found = config(sets).unwrap();
        assert_eq!(found.volumes, ["/a", "/b"]);
        assert_eq!(found.exposed_ports, ["80/tcp"]);
        let others = br#""config": {"Volumes": ["/a"], "ExposedPorts": null}"#;
        assert_eq!(config(others).unwrap(), Config::default());
    }

    #[test]
    fn a_configuration_that_go_refuses_fails_with_the_field() {
        for (fields, words) in [
            (r#""config": {"user": 1234}"#, "config.User: invalid type"),
            (r#""config": {"Env": "A=b"}"#, "config.Env: invalid type"),
            (r#""config": []"#, "config: expected an object"),
            (r#""config": {},"#, "trailing comma"),
        ] {
            let error = config(fields.as_bytes()).unwrap_err().to_string();
            assert!(error.contains(words), "{error}");
        }
    }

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
