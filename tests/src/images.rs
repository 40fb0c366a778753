//! Container images for tests, as files of `docker save` and in a registry on the loopback address.

mod layer;
mod registry;
pub mod servers;

use std::fs;
use std::path::{Path, PathBuf};

use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};

pub use self::layer::{Layer, Packing};
pub use self::registry::{Access, PASSWORD, Registry, USER};

const MANIFEST_TYPE: &str = "application/vnd.oci.image.manifest.v1+json";

/// Returns the digest of some bytes, with `sha256:`.
pub fn digest(bytes: &[u8]) -> String {
    let hash = Sha256::digest(bytes);
    let hex: String = hex::encode(hash);
    format!("sha256:{hex}")
}

/// Returns the name of this machine's architecture in images.
pub fn architecture() -> &'static str {
    match std::env::consts::ARCH {
        "x86_64" => "amd64",
        "aarch64" => "arm64",
        other => other,
    }
}

/// An image.
#[derive(Clone)]
pub struct TestImage {
    layers: Vec<Layer>,
    config: Value,
    architecture: String,
}

impl TestImage {
    /// Creates an image without layers.
    pub fn empty() -> Self {
        Self {
            layers: Vec::new(),
            config: json!({}),
            architecture: architecture().to_owned(),
        }
    }

    /// Creates an image with [`Layer::busybox`].
    pub fn busybox() -> Self {
        Self::empty().layer(Layer::busybox())
    }

    /// Adds a layer on top.
    pub fn layer(mut self, layer: Layer) -> Self {
        self.layers.push(layer);
        self
    }

    /// Sets the defaults for containers, such as `{"Cmd": ["true"], "Env": ["A=b"], "User": "app"}`.
    pub fn config(mut self, config: Value) -> Self {
        self.config = config;
        self
    }

    /// Declares the image to be for another architecture.
    pub fn architecture(mut self, architecture: &str) -> Self {
        architecture.clone_into(&mut self.architecture);
        self
    }

    /// Returns the configuration file.
    fn config_file(&self) -> Vec<u8> {
        let diff_ids: Vec<_> = self.layers.iter().map(|it| digest(&it.tar())).collect();
        let file = json!({
            "os": "linux",
            "architecture": self.architecture,
            "config": self.config,
            "rootfs": {"type": "layers", "diff_ids": diff_ids},
        });
        file.to_string().into_bytes()
    }

    /// Returns the OCI manifest, and the blobs that it names: the configuration file, then the layers.
    pub fn parts(&self) -> (Vec<u8>, Vec<Vec<u8>>) {
        let mut blobs = vec![self.config_file()];
        blobs.extend(self.layers.iter().map(Layer::blob));
        let layers = self.layers.iter().zip(&blobs[1..]);
        let layers = layers.map(|(layer, blob)| descriptor(layer.media_type(), blob));
        let manifest = json!({
            "schemaVersion": 2,
            "mediaType": MANIFEST_TYPE,
            "config": descriptor("application/vnd.oci.image.config.v1+json", &blobs[0]),
            "layers": layers.collect::<Vec<_>>(),
        });
        (manifest.to_string().into_bytes(), blobs)
    }

    /// Writes `NAME.tar` to a folder, as `docker save` does. Returns its path.
    pub fn save(&self, folder: &Path, name: &str) -> PathBuf {
        let mut archive = Layer::new().file("config.json", self.config_file());
        let mut paths = Vec::new();
        for (number, layer) in self.layers.iter().enumerate() {
            let path = format!("{number}/layer.tar");
            archive = archive.file(&path, layer.tar());
            paths.push(path);
        }
        let tag = match name.contains(':') {
            true => name.to_owned(),
            false => format!("{name}:latest"),
        };
        let manifest = json!([{"Config": "config.json", "RepoTags": [tag], "Layers": paths}]);
        let archive = archive.file("manifest.json", manifest.to_string());
        let path = folder.join(format!("{name}.tar"));
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(&path, archive.tar()).unwrap();
        path
    }
}

/// Returns an OCI index of images for several platforms.
pub fn index(images: &[&TestImage]) -> Vec<u8> {
    let entry = |image: &&TestImage| {
        let mut entry = descriptor(MANIFEST_TYPE, &image.parts().0);
        entry["platform"] = json!({"os": "linux", "architecture": image.architecture});
        entry
    };
    let index = json!({
        "schemaVersion": 2,
        "mediaType": "application/vnd.oci.image.index.v1+json",
        "manifests": images.iter().map(entry).collect::<Vec<_>>(),
    });
    index.to_string().into_bytes()
}

fn descriptor(media_type: &str, blob: &[u8]) -> Value {
    json!({"mediaType": media_type, "digest": digest(blob), "size": blob.len()})
}
