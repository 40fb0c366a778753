//! The applications' images. Each has the shared layer and a layer of programs from `tests/applications/make-layers`.
//! On top are its entry point and its settings, from `tests/applications/images`.

use std::fs;
use std::process::Command;

use serde_json::Value;
use tests::Part;
use tests::images::{Layer, Registry, TestImage};
use tests::machines::Machine;

use crate::loopback::packages::repository;

const FOLDER: &str = "tests/applications/images";

pub(super) const ALL: [&str; 7] = [
    "mariadb",
    "nginx",
    "orders",
    "php",
    "postgres",
    "redis",
    "wordpress",
];

/// Starts a registry with these images. Each has the tags 1 and 2, and its tag in the variable `VERSION`.
pub(crate) fn serve(machine: &Machine, names: &[&str]) -> Registry {
    let registry = Registry::start_on(machine);
    for name in names {
        let (mut image, config) = (layers(name), config(name));
        for tag in 1..=2 {
            image = image.config(with_version(&config, &tag.to_string()));
            registry.push(&format!("{name}:{tag}"), &image);
        }
    }
    registry
}

/// Returns an image that lacks its settings.
pub(crate) fn layers(name: &str) -> TestImage {
    let folder = repository().join(FOLDER).join(name);
    let mut tar = Command::new("tar");
    tar.args(["-c", "--owner=0", "--group=0", "--mode=go=u-w", "."]);
    let files = tar.current_dir(folder).output().unwrap();
    assert!(files.status.success(), "{files:?}");
    TestImage::empty()
        .layer(programs("base"))
        .layer(programs(name))
        .layer(Layer::from_archive(files.stdout))
}

pub(crate) fn config(name: &str) -> Value {
    let path = repository().join(FOLDER).join(format!("{name}.json"));
    serde_json::from_slice(&fs::read(path).unwrap()).unwrap()
}

pub(crate) fn with_version(config: &Value, version: &str) -> Value {
    let mut config = config.clone();
    let variables = config["Env"].as_array_mut().unwrap();
    variables.push(format!("VERSION={version}").into());
    config
}

fn programs(name: &str) -> Layer {
    let path = repository().join(format!("target/layers/{name}.tar"));
    Part::Machines.require_file(&path);
    Layer::from_archive(fs::read(path).unwrap())
}
