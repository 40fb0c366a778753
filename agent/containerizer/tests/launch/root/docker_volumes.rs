//! `docker/volume`, with a plugin that keeps its volumes in folders.

use std::io::{self, BufRead as _, BufReader, Read as _, Write as _};
use std::os::unix::fs::PermissionsExt as _;
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::{fs, thread};

use containerizer::{ContainerConfig, Containerizer as _, MesosContainerizer};
use serde_json::{Value, json};
use tempfile::TempDir;
use tests::Part;

use super::limits::launch_and_exit;
use crate::limits::runtime;
use crate::{Fixture, isolators, launcher_dir, until_closed};

/// The plugin `folders`. It refuses to create a volume twice or to mount `busy`, and mounts `slow` when the pipe of that name is opened.
struct Plugin {
    folder: TempDir,
    calls: Arc<Mutex<Vec<String>>>,
}

impl Plugin {
    fn start() -> Self {
        let folder = tempfile::tempdir().unwrap();
        let calls = Arc::new(Mutex::new(Vec::new()));
        let listener = UnixListener::bind(folder.path().join("folders.sock")).unwrap();
        let (root, log) = (folder.path().to_owned(), Arc::clone(&calls));
        thread::spawn(move || {
            for stream in listener.incoming() {
                let (root, log) = (root.clone(), Arc::clone(&log));
                thread::spawn(move || answer(&stream?, &root, &log));
            }
        });
        Self { folder, calls }
    }

    /// Returns the calls since the last time.
    fn take_calls(&self) -> Vec<String> {
        std::mem::take(&mut self.calls.lock().unwrap())
    }

    fn fixture(&self) -> Fixture {
        let mut isolators = isolators("filesystem/linux,docker/volume");
        isolators.docker_volumes.plugin_dirs = vec![self.folder.path().to_owned()];
        isolators.docker_volumes.changes_owner = true;
        Part::Root.require();
        Fixture::with(launcher_dir(), isolators)
    }
}

fn answer(mut stream: &UnixStream, root: &Path, log: &Mutex<Vec<String>>) -> io::Result<()> {
    let mut reader = BufReader::new(stream);
    let lines = (&mut reader).lines().map_while(Result::ok);
    let lines: Vec<_> = lines.take_while(|line| !line.is_empty()).collect();
    let length = lines
        .iter()
        .find_map(|it| it.strip_prefix("content-length: "));
    let request: Value = serde_json::from_reader(reader.take(length.unwrap().parse().unwrap()))?;
    let method = lines[0].split([' ', '.']).nth(2).unwrap();
    let name = request["Name"].as_str().unwrap_or_default();
    let folder = root.join("volumes").join(name);
    let response = match (method, name) {
        ("Activate", _) => json!({"Implements": ["VolumeDriver"]}),
        ("Get", _) if folder.exists() => json!({"Volume": {"Name": name}}),
        ("Get", _) => json!({"Err": "no such volume"}),
        ("Create", _) if folder.exists() => json!({"Err": "the volume exists"}),
        ("Create", _) => {
            fs::create_dir_all(&folder)?;
            fs::write(folder.join("options"), request["Opts"].to_string())?;
            json!({"Err": ""})
        }
        ("Mount", "busy") => json!({"Err": "it is attached to another machine"}),
        ("Mount", "slow") => {
            fs::write(root.join("arrived"), "")?;
            fs::read(root.join("slow"))?;
            json!({"Mountpoint": folder})
        }
        ("Mount", _) => json!({"Mountpoint": folder}),
        _ => json!({}),
    };
    if !matches!(method, "Activate" | "Get") {
        log.lock().unwrap().push(format!("{method} {name}"));
    }
    write!(stream, "HTTP/1.0 200 OK\r\n\r\n{response}")
}

fn volume(driver: &str, name: &str, mode: &str) -> Value {
    let options = json!({"parameter": [{"key": "size", "value": "5"}]});
    let volume = json!({"driver": driver, "name": name, "driver_options": options});
    let source = json!({"type": "DOCKER_VOLUME", "docker_volume": volume});
    json!({"source": source, "container_path": name, "mode": mode})
}

#[test]
fn a_volume_is_mounted_from_its_first_container_to_its_last_across_restarts() {
    let plugin = Plugin::start();
    let mut fixture = plugin.fixture();
    let config = |fixture: &Fixture, id, command, mode| {
        let fields = json!({"volumes": [volume("folders", "data", mode)]});
        fixture.with_container(id, command, fields)
    };
    for id in ["known", "orphan"] {
        launch_and_exit(&fixture, config(&fixture, id, "sleep 1000", "RW"));
    }
    assert_eq!(plugin.take_calls(), ["Create data", "Mount data"]);
    fixture.containerizer = MesosContainerizer::new(fixture.options.clone()).unwrap();
    runtime().block_on(async {
        let containerizer = &fixture.containerizer;
        containerizer
            .recover(["known".into()].into())
            .await
            .unwrap();
        fs::set_permissions(fixture.work.path(), fs::Permissions::from_mode(0o755)).unwrap();
        let writer = ContainerConfig {
            user: Some("nobody".to_owned()),
            ..config(&fixture, "writer", "echo kept > data/file", "RW")
        };
        assert_eq!(fixture.run(writer).await.0, Some(0));
        let reader = config(
            &fixture,
            "reader",
            "cat data/file data/options; touch data/file",
            "RO",
        );
        let expected = "kept\n{\"size\":\"5\"}".to_owned();
        assert_eq!(fixture.run(reader).await, (Some(1), expected));
        assert_eq!(plugin.take_calls(), [""; 0]);
        containerizer.destroy(&"known".into()).await.unwrap();
    });
    assert_eq!(plugin.take_calls(), ["Unmount data"]);
    let later = config(&fixture, "later", "cat data/file", "RO");
    assert_eq!(runtime().block_on(fixture.run(later)).1, "kept\n");
    assert_eq!(plugin.take_calls(), ["Mount data", "Unmount data"]);
    assert_eq!(fs::read_dir(fixture.path("run")).unwrap().count(), 0);
}

#[tokio::test]
async fn a_launch_that_fails_or_is_cancelled_gives_its_volumes_back() {
    let plugin = Plugin::start();
    let fixture = plugin.fixture();
    let config = |id: &str, volumes: &[Value]| {
        fixture.with_container(id, "true", json!({"volumes": volumes}))
    };
    let both = ["data", "busy"].map(|name| volume("folders", name, "RW"));
    let expected = "'busy' with the plugin 'folders': it says: it is attached to another machine";
    fixture
        .assert_refused(config("refused", &both), expected)
        .await;
    let calls = [
        "Create data",
        "Mount data",
        "Create busy",
        "Mount busy",
        "Unmount data",
    ];
    assert_eq!(plugin.take_calls(), calls);
    for (id, driver, expected) in [
        ("a", "other", "there is no other.sock"),
        ("b", "../x", "only letters"),
    ] {
        let config = config(id, &[volume(driver, "data", "RW")]);
        fixture.assert_refused(config, expected).await;
    }

    let [arrived, slow] = ["arrived", "slow"].map(|name| {
        let pipe = plugin.folder.path().join(name);
        fs::rename(fixture.fifo(name), &pipe).unwrap();
        pipe
    });
    let launch = fixture
        .containerizer
        .launch(config("cancelled", &[volume("folders", "slow", "RW")]));
    until_closed(arrived).await;
    let destroying = fixture.containerizer.destroy(&"cancelled".into());
    let finishing = async { tokio::fs::write(slow, "").await.unwrap() };
    let (launched, destroyed, ()) = tokio::join!(launch, destroying, finishing);
    assert!(launched.is_err() && destroyed.is_ok());
    assert_eq!(
        plugin.take_calls(),
        ["Create slow", "Mount slow", "Unmount slow"]
    );
    assert_eq!(fs::read_dir(fixture.path("run")).unwrap().count(), 0);
}
