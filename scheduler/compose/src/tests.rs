//! Tests on projects in memory. The system tests compare further files with the real Compose.

mod bad_input;
mod manual;
mod meaning;
mod mounts;
mod protection;
mod variables;

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};

use serde_json::Value;

use crate::project::absolute;
use crate::{Destination, FileKind, Files, Options, Project, Translation};

/// The current folder of all tests.
const FOLDER: &str = "/home/ann/shop";

/// Files by their absolute paths. One whose content is `/` is an empty folder.
struct Memory(BTreeMap<PathBuf, String>);

impl Files for Memory {
    fn read(&self, path: &Path) -> io::Result<Vec<u8>> {
        let text = self.0.get(&absolute(Path::new(FOLDER), path));
        Ok(text.ok_or(io::ErrorKind::NotFound)?.clone().into())
    }

    fn kind(&self, path: &Path) -> Option<FileKind> {
        let path = absolute(Path::new(FOLDER), path);
        match self.0.get(&path).map(String::as_str) {
            Some("/") => Some(FileKind::EmptyFolder),
            Some(_) => Some(FileKind::File),
            None => self
                .0
                .keys()
                .any(|it| it.starts_with(&path))
                .then_some(FileKind::Folder),
        }
    }
}

/// A project to deploy.
struct Case {
    files: Memory,
    options: Options,
    destination: Destination,
}

impl Case {
    fn new(compose: &str) -> Self {
        let options = Options {
            paths: vec!["compose.yaml".into()],
            current_dir: FOLDER.into(),
            environment: [("HOME".to_owned(), "/home/ann".to_owned())].into(),
            ..Options::default()
        };
        let destination = Destination {
            group: "team/shop".to_owned(),
            ..Destination::default()
        };
        Self {
            files: Memory(BTreeMap::new()),
            options,
            destination,
        }
        .with("compose.yaml", compose)
    }

    /// Returns a project with the service `web`, whose further keys are in YAML's flow style.
    fn web(keys: &str) -> Self {
        Self::new(&format!("services:\n  web: {{image: a, {keys}}}\n"))
    }

    fn with(mut self, path: &str, content: &str) -> Self {
        self.files.0.insert(
            absolute(Path::new(FOLDER), Path::new(path)),
            content.to_owned(),
        );
        self
    }

    fn project(&self) -> Project {
        Project::read(&self.options, &self.files).unwrap()
    }

    fn translation(&self) -> Translation {
        self.project().translate(&self.destination).unwrap()
    }

    fn definition(&self, name: &str) -> Value {
        let name = format!("team/shop/{name}");
        let mut all = self.translation().definitions.into_iter();
        all.find(|it| it["service"] == name || it["job"] == name)
            .unwrap()
    }

    fn warnings(&self) -> String {
        self.translation().warnings.join("\n")
    }

    fn mistakes(&self) -> String {
        let project = Project::read(&self.options, &self.files);
        project
            .and_then(|it| it.translate(&self.destination))
            .unwrap_err()
            .join("\n")
    }
}

#[track_caller]
fn assert_has(text: &str, wanted: &str) {
    assert!(text.contains(wanted), "no {wanted:?} in:\n{text}");
}
