//! Fuzzes the decoders of images. Neither a layer nor its copy may change anything outside of its folder.

use std::fs::{self, File};
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use fetcher::fuzzing;
use images::whiteouts::Format;
use images::{Digest, Name};
use tempfile::TempDir;

use crate::archive::{names, tar_entry};

/// Reads the input as a name, a document, a file of `docker save` and layers.
pub(crate) fn run(data: &[u8]) {
    let text = String::from_utf8_lossy(data);
    if let Ok(name) = text.parse::<Name>() {
        assert_eq!(name.to_string().parse(), Ok(name));
    }
    fuzzing::document(data);
    // Few mutations of an archive keep its checksums valid, so most inputs are recipes for archives.
    let mut archives: Vec<_> = text.split("\n\n").take(3).map(archive).collect();
    archives.push(data.to_vec());
    for format in [Format::Overlay, Format::Names] {
        unpack(&archives, format).expect("a temporary folder takes files");
    }
}

/// Returns an archive with an entry for each line. A line has a type, a path, and a target or content.
fn archive(recipe: &str) -> Vec<u8> {
    let entries = recipe.lines().filter_map(|line| {
        let (kind, rest) = line.split_once(' ')?;
        let (path, rest) = rest.split_once(' ').unwrap_or((rest, ""));
        Some(match kind.bytes().next()? {
            kind @ (b'1' | b'2') => tar_entry(path, kind, rest, b""),
            kind => tar_entry(path, kind, "", rest.as_bytes()),
        })
    });
    entries.flatten().collect()
}

fn unpack(archives: &[Vec<u8>], format: Format) -> std::io::Result<()> {
    let work = TempDir::new()?;
    let (inner, secret) = (work.path().join("inner"), work.path().join("secret"));
    fs::create_dir(&inner)?;
    fs::write(&secret, "secret")?;
    let describe = |path: &Path| {
        let file = path.symlink_metadata()?;
        std::io::Result::Ok((file.ino(), file.nlink(), file.ctime(), file.ctime_nsec()))
    };
    let (before, mut layers) = (describe(&secret)?, Vec::new());
    let name = "app".parse().expect("the name is valid");
    for (number, archive) in archives.iter().enumerate() {
        let (folder, scratch) = (inner.join(number.to_string()), TempDir::new()?);
        if fuzzing::layer(archive, &folder, format) {
            layers.push(folder);
        }
        let saved = scratch.path().join("app.tar");
        fs::write(&saved, archive)?;
        fuzzing::saved(File::open(saved)?, &name, scratch.path());
    }
    fuzzing::merge(&layers, &inner.join("copy"));
    assert_eq!(names(work.path()), ["inner", "secret"]);
    assert_eq!(names(&inner).len(), archives.len() + 1);
    assert_eq!(describe(&secret)?, before);
    Ok(())
}

pub(crate) fn seeds() -> Vec<Vec<u8>> {
    let digest = Digest::of(b"");
    let config = format!(r#"{{"config":{{"Cmd":"a"}},"rootfs":{{"diff_ids":["{digest}"]}}}}"#);
    let entry = format!(r#"{{"digest":"{digest}","size":0,"platform":{{"os":"linux"}}}}"#);
    let listed = r#"[{"Config":"c","Layers":["l"]}]"#;
    let seeds = [
        format!("host:5000/team/app:1@{digest}"),
        r#"Bearer realm="https://host/token",service=host,scope="a:pull,push""#.to_owned(),
        format!(r#"{{"manifests":[{entry}],"config":{entry},"layers":[{entry}]}}"#),
        format!("0 manifest.json {listed}\n0 c {config}\n0 m\n2 l m"),
        "0 repositories {\"app\":{\"latest\":\"a\"}}\n0 a/json {\"parent\":\"a\"}\n0 a/layer.tar"
            .to_owned(),
        "5 d\n0 d/a text\n1 b d/a\n6 p\n\n0 d/.wh..wh..opq\n0 .wh.b\n5 b".to_owned(),
        "2 up ../..\n0 up/secret x\n1 hard up/secret\n\n0 up/.wh.secret\n0 ../../made x".to_owned(),
        "5 d/secret\n2 d ../..\n0 .wh...\n\n2 s ../../secret\n0 s x".to_owned(),
        config,
    ];
    let mut seeds: Vec<_> = seeds.into_iter().map(String::into_bytes).collect();
    seeds.push(archive("0 a text"));
    seeds
}
