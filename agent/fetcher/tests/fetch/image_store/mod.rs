//! Tests of the image store together with the fetcher.

mod certificates;
mod documents;
pub(crate) mod faults;
mod logins;
mod mirrors;
pub(crate) mod mock;
pub(crate) mod registries;
mod retries;
mod saved;
pub(crate) mod trees;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use images::{Error, Lease, Options, Pull, Registries, Store};
use tempfile::TempDir;
use tests::images::{Layer, TestImage};
use tests::process::{EVENT_TIMEOUT, program};

/// The folder of a test, with a store's settings.
pub(crate) struct Bench {
    pub(crate) options: Options,
    work: TempDir,
}

impl Bench {
    /// Takes images from the folder `saved`. The fetcher has only the variables that the test sets, trusts the
    /// certificates in `trusted.pem`, finds programs in `bin`, and notes its process ID in `pid`.
    pub(crate) fn new() -> Self {
        let work = tempfile::tempdir().unwrap();
        let (folder, fetcher) = (work.path().display(), program("mesos-fetcher"));
        let script = format!(
            "echo $$ > {folder}/pid; exec env -i PATH={folder}/bin:/usr/bin:/bin SSL_CERT_FILE={folder}/trusted.pem {} \"$@\"",
            fetcher.display()
        );
        let options = Options {
            folder: work.path().join("store"),
            source: images::Source::Folder(work.path().join("saved")),
            registries: Registries {
                certs_dir: Some(work.path().join("certs.d")),
                retry_timeout: EVENT_TIMEOUT,
                ..Registries::default()
            },
            docker_config: None,
            fetcher: work.path().join("bin/fetcher"),
            hadoop_home: None,
            reserve: None,
            stall_timeout: EVENT_TIMEOUT,
            gc: None,
        };
        let bench = Self { options, work };
        bench.install("fetcher", &script);
        bench
    }

    pub(crate) fn with_registry(url: &str) -> Self {
        let mut bench = Self::new();
        bench.options.source = url.parse().unwrap();
        bench
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.work.path().join(name)
    }

    /// Creates a shell script in `bin`. A file that this process writes could be busy when it is executed.
    pub(crate) fn install(&self, name: &str, script: &str) {
        fs::write(self.path("script"), format!("#!/bin/sh\n{script}\n")).unwrap();
        self.run(&format!("install -D script bin/{name}"));
    }

    pub(crate) fn run(&self, script: &str) {
        let mut shell = Command::new("sh");
        let status = shell
            .args(["-ec", script])
            .current_dir(self.work.path())
            .status();
        assert!(status.unwrap().success(), "{script}");
    }

    pub(crate) fn open(&self) -> Store {
        Store::open(self.options.clone()).unwrap()
    }

    pub(crate) fn save(&self, name: &str, image: &TestImage) {
        image.save(&self.path("saved"), name);
    }

    /// Returns the number of entries in a folder of the store.
    pub(crate) fn count(&self, folder: &str) -> usize {
        let folder = self.options.folder.join("v1").join(folder);
        folder.read_dir().unwrap().count()
    }
}

/// Returns an image whose file `text` has this content.
pub(crate) fn image(text: &str) -> TestImage {
    TestImage::empty().layer(Layer::new().file("text", text))
}

/// Returns an image with a small layer and a large one.
pub(crate) fn large() -> TestImage {
    image("whole").layer(Layer::new().file("noise", noise(600_000)))
}

/// Returns bytes that can't be compressed.
pub(crate) fn noise(length: usize) -> Vec<u8> {
    let mut state = 1_u64;
    let mut next = || {
        state = state
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1);
        state.to_be_bytes()[0]
    };
    (0..length).map(|_| next()).collect()
}

pub(crate) fn request(name: &str) -> Pull<'_> {
    Pull {
        name,
        cached: true,
        secret: None,
    }
}

pub(crate) async fn pull(store: &Store, name: &str) -> Result<Lease, Error> {
    store.pull(request(name), |_| {}).await
}

/// Returns the content of an image's file `text`.
pub(crate) fn text(lease: &Lease) -> String {
    let content = lease.read(Path::new("/text"), 1000).unwrap();
    String::from_utf8(content.unwrap()).unwrap()
}

#[track_caller]
pub(crate) fn assert_fails<T: std::fmt::Debug>(result: Result<T, Error>, words: &str) {
    let error = result.unwrap_err().to_string();
    assert!(error.contains(words), "{error}");
}

/// Waits for a change of files, of which no event tells.
pub(crate) async fn wait_until(condition: impl Fn() -> bool) {
    let polling = async {
        while !condition() {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    tokio::time::timeout(EVENT_TIMEOUT, polling).await.unwrap();
}
