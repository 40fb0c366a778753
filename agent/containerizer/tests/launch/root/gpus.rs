//! `gpu/nvidia`, with stand-ins for the files of NVIDIA's driver.

use std::fs;
use std::path::Path;
use std::process::Command;

use containerizer::{
    ContainerConfig, ContainerResources, Containerizer as _, Gpus, MesosContainerizer,
};
use rustix::fs::{CWD, FileType, Mode, makedev, mknodat};
use serde_json::json;
use tempfile::TempDir;
use tests::images::{Layer, TestImage};

use super::limits;
use crate::{Fixture, isolators, launcher_dir, resources};

const ISOLATION: &str = "cgroups/devices,filesystem/linux,gpu/nvidia";
/// A major number for experiments. Such a device has no driver, which only a process that may open it finds out.
const MAJOR: u32 = 60;

/// Creates the files of a machine with the GPUs 2, 0 and 1, in this order.
fn machine() -> TempDir {
    let root = tempfile::tempdir().unwrap();
    let write = |path: &str, text: &str| {
        let path = root.path().join(path);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(&path, text).unwrap();
        path
    };
    for (bus, minor, excluded) in [(1, 2, "No"), (2, 7, "Yes"), (3, 0, "No"), (4, 1, "No")] {
        let text =
            format!("Model: \t\t Stand-in\nDevice Minor: \t {minor}\nGPU Excluded:\t {excluded}\n");
        write(
            &format!("proc/driver/nvidia/gpus/0000:0{bus}:00.0/information"),
            &text,
        );
    }
    fs::create_dir(root.path().join("dev")).unwrap();
    for (minor, name) in (0..).zip(["0", "1", "2", "ctl", "-uvm"]) {
        let (path, kind) = (
            root.path().join(format!("dev/nvidia{name}")),
            FileType::CharacterDevice,
        );
        mknodat(CWD, path, kind, Mode::RUSR, makedev(MAJOR, minor)).unwrap();
    }
    let library = root.path().join("lib/libcuda.so.1");
    let versioned = write("lib/libcuda.so.570.86.15", "the library\n");
    std::os::unix::fs::symlink(versioned, &library).unwrap();
    let cache = format!("libcuda.so.1 (libc6,x86-64) => {}", library.display());
    for (path, output) in [
        ("sbin/ldconfig", &*cache),
        ("usr/bin/nvidia-smi", "the program"),
    ] {
        // A file that this process writes could be busy when it is executed.
        let script = write("script", &format!("#!/bin/sh\necho '{output}'\n"));
        let mut install = Command::new("install");
        assert!(
            install
                .arg("-D")
                .arg(script)
                .arg(root.path().join(path))
                .status()
                .unwrap()
                .success()
        );
    }
    root
}

/// Returns a fixture that offers the first two GPUs.
fn fixture() -> (Fixture, TempDir) {
    drop(limits::limited("cgroups/devices"));
    let machine = machine();
    let mut isolators = isolators(ISOLATION);
    isolators.gpus = Gpus::find(machine.path(), Some(&[0, 1]), Some(2)).unwrap();
    (Fixture::with(launcher_dir(), isolators), machine)
}

/// Returns a command that prints the devices in a folder that it may open.
fn probe(folder: &Path) -> String {
    let folder = folder.display();
    format!(
        "for it in 0 1 2 ctl; do cat {folder}/nvidia$it 2>&1 | grep -q 'No such device' && printf $it,; done; true"
    )
}

fn with_gpus(count: u32) -> ContainerResources {
    resources(&format!("cpus:1;mem:64;gpus:{count}"))
}

#[tokio::test]
async fn each_container_opens_only_its_own_gpus_also_after_a_restart() {
    let (mut fixture, machine) = fixture();
    let command = probe(&machine.path().join("dev"));
    let config = |fixture: &Fixture, id: &str, command: &str, gpus| ContainerConfig {
        resources: with_gpus(gpus),
        latest_link: None,
        ..fixture.config(id, command)
    };
    let in_pod = |fixture: &Fixture, name: &str| ContainerConfig {
        directory: fixture.sandbox("pod").join("containers").join(name),
        ..config(fixture, &format!("pod.{name}"), &command, 0)
    };
    let pod = config(&fixture, "pod", "sleep 1000", 1);
    fixture.containerizer.launch(pod).await.unwrap();
    assert_eq!(fixture.run(in_pod(&fixture, "first")).await.1, "2,ctl,");
    assert_eq!(
        fixture.run(config(&fixture, "none", &command, 0)).await.1,
        "ctl,"
    );
    let greedy = config(&fixture, "greedy", "true", 3);
    fixture
        .assert_refused(greedy, "needs 3 gpus, but gpu/nvidia has found 2")
        .await;

    fixture.containerizer = MesosContainerizer::new(fixture.options.clone()).unwrap();
    fixture
        .containerizer
        .recover(["pod".into()].into())
        .await
        .unwrap();
    assert_eq!(
        fixture.run(config(&fixture, "other", &command, 1)).await.1,
        "0,ctl,"
    );
    let update = |gpus| fixture.containerizer.update(&"pod".into(), with_gpus(gpus));
    update(2).await.unwrap();
    assert_eq!(fixture.run(in_pod(&fixture, "grown")).await.1, "0,2,ctl,");
    // This one waits until the pod gives a GPU back.
    let waiting = fixture.run(config(&fixture, "waiting", &command, 1));
    let shrinking = async {
        while !fixture.sandbox("waiting").exists() {
            tokio::task::yield_now().await;
        }
        update(1).await.unwrap();
    };
    assert_eq!(tokio::join!(waiting, shrinking).0.1, "2,ctl,");
    assert_eq!(fixture.run(in_pod(&fixture, "shrunk")).await.1, "0,ctl,");
    fixture.containerizer.destroy(&"pod".into()).await.unwrap();
    assert_eq!(
        fixture.run(config(&fixture, "all", &command, 2)).await.1,
        "0,2,ctl,"
    );
}

#[tokio::test]
async fn an_image_gets_the_devices_and_the_drivers_files() {
    let (mut fixture, _machine) = fixture();
    fixture.provide_images(None);
    let marked = json!({"Env": ["NVIDIA_VISIBLE_DEVICES=all", "LD_LIBRARY_PATH=/own"]});
    TestImage::busybox()
        .config(marked)
        .save(&fixture.path("registry"), "cuda");
    TestImage::busybox().save(&fixture.path("registry"), "plain");
    let command = probe(Path::new("/dev"))
        + "; nvidia-smi && cat /usr/local/nvidia/lib64/libcuda.so.1 && echo $LD_LIBRARY_PATH";
    let (driver, folders) = ("the program\nthe library\n", "/usr/local/nvidia/lib64");
    for (image, gpus, expected) in [
        ("cuda", 0, format!("ctl,{driver}{folders}:/own\n")),
        ("plain", 1, format!("2,ctl,{driver}{folders}\n")),
        ("plain", 0, "ctl,".to_owned()),
    ] {
        let fields = json!({"mesos": {"image": {"type": "DOCKER", "docker": {"name": image}}}});
        let config = ContainerConfig {
            resources: with_gpus(gpus),
            ..fixture.with_container(&format!("{image}{gpus}"), &command, fields)
        };
        assert_eq!(fixture.run(config).await.1, expected);
    }
}

#[tokio::test]
async fn the_newer_of_the_drivers_and_the_images_library_comes_first() {
    let (mut fixture, _machine) = fixture();
    fixture.provide_images(None);
    for (name, version, expected) in [
        ("older", "535.104.05", "/usr/local/nvidia/lib64:/own\n"),
        (
            "newer",
            "580.65.06",
            "/usr/local/cuda/compat:/usr/local/nvidia/lib64:/own\n",
        ),
    ] {
        let library = format!("libcuda.so.{version}");
        let compat = Layer::new()
            .file(&format!("usr/local/cuda-12/compat/{library}"), "")
            .symlink("usr/local/cuda-12/compat/libcuda.so.1", &library)
            .symlink("usr/local/cuda", "cuda-12");
        TestImage::busybox()
            .layer(compat)
            .save(&fixture.path("registry"), name);
        let fields = json!({"mesos": {"image": {"type": "DOCKER", "docker": {"name": name}}}});
        let mut config = fixture.with_container(name, "echo $LD_LIBRARY_PATH", fields);
        let own = json!({"variables": [{"name": "LD_LIBRARY_PATH", "value": "/own"}]});
        config.command.environment = Some(messages::json::from_value(&own).unwrap());
        config.resources = with_gpus(1);
        assert_eq!(fixture.run(config).await.1, expected);
    }
}

#[test]
fn the_agent_starts_without_a_driver_but_not_with_a_broken_one() {
    let (fixture, machine) = fixture();
    let mut options = fixture.options.clone();
    options.isolators.isolation = "gpu/nvidia".parse().unwrap();
    let error = MesosContainerizer::new(options).unwrap_err().to_string();
    assert!(error.contains("needs cgroups/devices"), "{error}");
    let find = || Gpus::find(machine.path(), None, None);
    assert_eq!(find().unwrap().count(), 3);
    fs::remove_file(machine.path().join("dev/nvidia-uvm")).unwrap();
    assert!(find().unwrap_err().to_string().contains("nvidia-uvm"));
    fs::remove_dir_all(machine.path().join("proc")).unwrap();
    assert_eq!(find().unwrap().count(), 0);
}
