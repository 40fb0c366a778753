//! The applications' images. Each has the shared layer and a layer of programs from `tests/applications/make-layers`.
//! On top are its entry point and its settings, from `tests/applications/images`.

use std::fs;
use std::process::Command;

use serde_json::Value;
use tests::Part;
use tests::images::{Layer, Registry, TestImage};
use tests::machines::Machine;

use crate::loopback::packages::repository;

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
pub(super) fn serve(machine: &Machine, names: &[&str]) -> Registry {
    let registry = Registry::start_on(machine);
    let folder = repository().join("tests/applications/images");
    for name in names {
        let mut tar = Command::new("tar");
        tar.args(["-c", "--owner=0", "--group=0", "--mode=go=u-w", "."]);
        let files = tar.current_dir(folder.join(name)).output().unwrap();
        assert!(files.status.success(), "{files:?}");
        let mut image = TestImage::empty()
            .layer(programs("base"))
            .layer(programs(name))
            .layer(Layer::from_archive(files.stdout));
        let config = fs::read(folder.join(format!("{name}.json"))).unwrap();
        for tag in 1..=2 {
            let mut config: Value = serde_json::from_slice(&config).unwrap();
            let variables = config["Env"].as_array_mut().unwrap();
            variables.push(format!("VERSION={tag}").into());
            image = image.config(config);
            registry.push(&format!("{name}:{tag}"), &image);
        }
    }
    registry
}

fn programs(name: &str) -> Layer {
    let path = repository().join(format!("target/layers/{name}.tar"));
    Part::Machines.require_file(&path);
    Layer::from_archive(fs::read(path).unwrap())
}
