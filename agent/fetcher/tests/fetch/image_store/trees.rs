//! The files of an image, as overlayfs and a copy show them.

use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use tests::images::{Layer, TestImage, digest};

use super::{Bench, assert_fails, pull};

/// Describes each file below a path in a line.
pub(crate) fn list(path: &Path, name: &str, with_attributes: bool) -> Vec<String> {
    let file = path.symlink_metadata().unwrap();
    let (mode, user, group) = (file.mode(), file.uid(), file.gid());
    let mut line = format!("{name} {mode:o} {user}:{group}");
    if !file.is_dir() {
        line += &format!(" {} {} {}", file.nlink(), file.rdev(), file.mtime());
    }
    if file.is_file() {
        line += &digest(&fs::read(path).unwrap());
    } else if file.is_symlink() {
        line += &format!(" {:?}", path.read_link().unwrap());
    }
    for name in ["user.old", "user.new", "user.note", "security.capability"] {
        let mut value = [0; 64];
        if let (true, Ok(length)) = (
            with_attributes,
            rustix::fs::lgetxattr(path, name, &mut value),
        ) {
            line += &format!(" {name}={:?}", &value[..length]);
        }
    }
    let mut lines = vec![line];
    for entry in file
        .is_dir()
        .then(|| path.read_dir().unwrap())
        .into_iter()
        .flatten()
    {
        let entry = entry.unwrap();
        let name = format!("{name}/{}", entry.file_name().display());
        lines.extend(list(&entry.path(), &name, with_attributes));
    }
    lines.sort();
    lines
}

#[tokio::test]
async fn a_layer_reaches_nothing_outside_of_its_folder() {
    let bench = Bench::new();
    bench.run("mkdir -m 750 outside outside/folder; echo secret > outside/secret");
    let outside = bench.path("outside").display().to_string();
    let describe = || {
        let time = bench.path("outside/folder").metadata().unwrap().mtime();
        (list(Path::new(&outside), "", true), time)
    };
    let (before, up) = (describe(), format!("{}{outside}", "../".repeat(12)));
    let link = |target: &str| Layer::new().symlink("link", target);
    let store = bench.open();
    let accepted = [
        vec![
            Layer::new()
                .file(&format!("{up}/a"), "")
                .file(&format!("{outside}/secret"), ""),
        ],
        vec![
            link(&outside)
                .file("link/secret", "")
                .whiteout("link/folder"),
        ],
        vec![link(&up).file("link/secret", "").folder("link").mode(0o777)],
        vec![
            link(&format!("{outside}/secret"))
                .owner(1, 1)
                .file("link", ""),
        ],
        vec![Layer::new().folder("link/folder").symlink("link", &outside)],
        vec![
            link(&outside),
            Layer::new().file("link/secret", "").whiteout("link/folder"),
        ],
        vec![link(&outside), Layer::new().folder("link").opaque("link")],
        vec![
            Layer::new()
                .file(".wh...", "")
                .file("a/.wh.../b", "")
                .file(".wh.", ""),
        ],
    ];
    for (number, layers) in accepted.into_iter().enumerate() {
        let name = format!("accepted{number}");
        bench.save(
            &name,
            &layers
                .into_iter()
                .fold(TestImage::empty(), TestImage::layer),
        );
        let lease = pull(&store, &name).await.unwrap();
        store.copy(&lease, &bench.path(&name)).await.unwrap();
        assert_eq!(describe(), before, "{number}");
    }
    for (layer, words) in [
        (
            Layer::new().hard_link("a", &format!("{up}/secret")),
            "not in the same layer",
        ),
        (
            link(&outside).hard_link("a", "link/secret"),
            "not in the same layer",
        ),
        (link("link").file("link/a", ""), "no folder"),
        (Layer::new().file(&"a/".repeat(300), ""), "255 folders deep"),
    ] {
        bench.save("refused", &TestImage::empty().layer(layer));
        assert_fails(pull(&store, "refused").await, words);
        assert_eq!(describe(), before);
    }
    assert_eq!(
        bench.path("store/v1").metadata().unwrap().mode() & 0o777,
        0o700
    );
}
