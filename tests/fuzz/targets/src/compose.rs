//! Fuzzes the reader of Compose files.

use std::io;
use std::path::Path;

use scheduler_compose::{Destination, FileKind, Files, Options, Project};

/// A Compose file, and the content of all other files.
struct Input<'a>(&'a [u8], &'a [u8]);

impl Files for Input<'_> {
    fn read(&self, path: &Path) -> io::Result<Vec<u8>> {
        Ok(if path.ends_with("a.yaml") {
            self.0
        } else {
            self.1
        }
        .to_vec())
    }

    fn kind(&self, _: &Path) -> Option<FileKind> {
        Some(FileKind::File)
    }
}

/// Asserts that each remark of the short form's reader about a translation gets a place in a file.
pub(crate) fn run(data: &[u8]) {
    let mut parts = data.splitn(2, |it| *it == 0);
    let input = Input(
        parts.next().unwrap_or_default(),
        parts.next().unwrap_or_default(),
    );
    let options = Options {
        paths: vec!["a.yaml".into()],
        current_dir: "/shop".into(),
        ..Options::default()
    };
    let destination = Destination {
        group: "shop".to_owned(),
        ..Destination::default()
    };
    let Ok(translation) = Project::read(&options, &input).and_then(|it| it.translate(&destination))
    else {
        return;
    };
    let read = scheduler_formats::read(&translation.definitions.into());
    for finding in read.map_or_else(|mistakes| mistakes, |found| found.warnings) {
        let described = translation
            .origins
            .describe(&finding.path, &finding.message);
        assert!(described.contains(": services."), "{described}");
    }
}

pub(crate) fn seeds() -> Vec<Vec<u8>> {
    let values = include_str!("../../../compose/values/compose.yaml");
    let variables = include_str!("../../../compose/values/.env");
    vec![
        format!("{values}\0{variables}").into_bytes(),
        include_bytes!("../../../compose/merged/compose.override.yaml").to_vec(),
        b"services:\n  a: {image: a, ports: ['1-2:3-4/udp']}\n  b: {extends: a, ports: !reset [], restart: 'no'}".to_vec(),
    ]
}
