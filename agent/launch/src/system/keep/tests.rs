use std::collections::BTreeSet;
use std::fs::{self, File, Permissions};
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, symlink};

use extensions::image_settings::{LeftCause, ListedUpload, TriedChange, Undo};
use tempfile::TempDir;

use super::*;

/// A volume, and a folder beside it that nothing may change.
struct Fixture {
    folder: TempDir,
    subpath: &'static str,
    replaces: bool,
    version: KeptVersion,
}

/// Creates entries: `NAME=TEXT`, `NAME/` or `NAME>TARGET`, separated by spaces.
fn create(top: &Path, entries: &str) {
    for entry in entries.split_whitespace() {
        let (name, rest) = entry.split_once(['=', '>']).unwrap_or((entry, ""));
        let path: PathBuf = top.join(name).components().collect();
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        match entry {
            _ if entry.contains('=') => fs::write(path, rest).unwrap(),
            _ if entry.contains('>') => symlink(rest, path).unwrap(),
            _ => fs::create_dir_all(path).unwrap(),
        }
    }
}

/// Lists entries in the same form, without manifests.
fn describe(top: &Path, folder: &Path, found: &mut Vec<String>) {
    let entries = fs::read_dir(top.join(folder)).unwrap();
    for name in BTreeSet::from_iter(entries.map(|it| folder.join(it.unwrap().file_name()))) {
        let (path, shown) = (top.join(&name), name.display().to_string());
        if path.is_symlink() {
            found.push(format!("{shown}>{}", path.read_link().unwrap().display()));
        } else if path.is_dir() {
            found.push(format!("{shown}/"));
            describe(top, &name, found);
        } else if !shown.starts_with(".mesos-kept-") {
            found.push(format!("{shown}={}", fs::read_to_string(path).unwrap()));
        }
    }
}

impl Fixture {
    fn new(subpath: &'static str) -> Self {
        let folder = tempfile::tempdir().unwrap();
        create(folder.path(), "volume/ image/ outside/a=safe");
        Self {
            folder,
            subpath,
            replaces: true,
            version: KeptVersion::default(),
        }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join("volume").join(name)
    }

    fn place(&self) -> Place {
        Place(File::open(self.path("")).unwrap().into())
    }

    /// Starts a task whose upload is made by `make`.
    fn start_with(&self, id: &str, make: impl FnOnce(&Path)) -> io::Result<Vec<String>> {
        let sandbox = tempfile::tempdir().unwrap();
        make(&sandbox.path().join("upload"));
        let files = Kept {
            upload: id.to_owned(),
            source: "upload".into(),
            target: "/app".into(),
            replaces: self.replaces,
        };
        let own = sandbox.path().metadata().unwrap();
        let update = Update {
            files: (!id.is_empty()).then_some(&files),
            version: &self.version,
            target: &files.target,
            subpath: Path::new(self.subpath),
            writer: Writer {
                user: Some((own.uid(), own.gid())),
                limited_to: None,
            },
        };
        let open = Place(File::open(&sandbox).unwrap().into());
        let image = Place(File::open(self.path("../image")).unwrap().into());
        let notes = keep(&open, &self.place(), Some(&image), &update)?;
        if let Ok(listed) = fs::read_to_string(sandbox.path().join(LEFT_FILES)) {
            let left: LeftFiles = serde_json::from_str(&listed).unwrap();
            let is_noted = |path: &String| notes.iter().any(|note| note.contains(path));
            assert!(left.paths.iter().all(|(path, _)| is_noted(path)));
            fs::remove_file(sandbox.path().join(LEFT_FILES)).unwrap();
        }
        assert_eq!(sandbox.path().read_dir().unwrap().count(), 0);
        Ok(notes)
    }

    fn start(&self, entries: &str) -> Vec<String> {
        let started = self.start_with(entries, |top| create(top, entries));
        started.unwrap()
    }

    /// Starts the version with this number, which may be a rollback to an earlier one. Without entries, it has no upload.
    fn release(&mut self, number: u64, returns_to: Option<u64>, entries: &str) -> Vec<String> {
        let undo = |after| Undo {
            after,
            emptied: Vec::new(),
        };
        self.replaces = false;
        self.version = KeptVersion {
            number: Some(number),
            undo: returns_to.map(undo),
        };
        self.start(entries)
    }

    fn compare(&self, change: TriedChange) -> Option<LeftFiles> {
        let upload = ListedUpload {
            subpath: PathBuf::new(),
            target: "/app".into(),
            change,
        };
        compare_upload(&self.path(""), &upload).unwrap()
    }

    fn try_upload(&self, entries: &str) -> Option<LeftFiles> {
        let folder = tempfile::tempdir().unwrap();
        create(folder.path(), entries);
        let (list, replaces) = (list_upload(folder.path()).unwrap(), self.replaces);
        self.compare(TriedChange::Upload { list, replaces })
    }

    /// Does what a container does.
    fn write(&self, entries: &str) {
        create(&self.path(""), entries);
    }

    fn content(&self) -> String {
        let (mut found, mut outside) = (Vec::new(), Vec::new());
        describe(&self.path("../outside"), Path::new(""), &mut outside);
        assert_eq!(outside, ["a=safe"]);
        describe(&self.path(""), Path::new(""), &mut found);
        found.join(" ")
    }

    fn manifest(&self) -> PathBuf {
        let mut paths = self
            .path("")
            .read_dir()
            .unwrap()
            .map(|it| it.unwrap().path());
        paths
            .find(|it| it.to_string_lossy().contains(".mesos-kept-"))
            .unwrap()
    }

    /// Marks an update to some entries as begun.
    fn announce(&self, entries: &str) {
        let (upload, volume) = (tempfile::tempdir().unwrap(), self.place());
        create(upload.path(), entries);
        let top = File::open(&upload).unwrap().into();
        let new = Tree::new(&top, Path::new("")).list().unwrap();
        let file = manifest::File::new(&volume.0, Path::new(self.subpath));
        let mut manifest = match file.read().unwrap() {
            Stored::Valid(manifest) => manifest,
            Stored::Missing => Manifest::default(),
            Stored::Damaged => panic!("the manifest is damaged"),
        };
        let paths = new.keys().chain(manifest.entries.keys()).cloned().collect();
        manifest.announce(&paths, &new);
        file.write(&manifest).unwrap();
    }
}

#[test]
fn each_side_keeps_its_changes_and_a_conflict_loses_nothing() {
    let fixture = Fixture::new("");
    let first = "both=1 deleted=1 gone/a=1 own=1 retained=1 theirs=1 used/a=1 link>own";
    assert!(fixture.start(first).is_empty());
    fixture.write("both=task retained=task theirs=task used/b=task");
    fs::remove_file(fixture.path("deleted")).unwrap();
    let before = fixture.content();
    assert!(fixture.start(first).is_empty());
    assert_eq!(fixture.content(), before);

    let notes = fixture.start("both=2 deleted=1 new/a=2 own=2 theirs=1 link>both");
    assert_eq!(
        fixture.content(),
        ".both.saved-1~=task .gone.saved-1~/ .gone.saved-1~/a=1 both=2 link>both new/ new/a=2 own=2 retained=task theirs=task used/ used/.a.saved-1~=1 used/b=task"
    );
    assert!(notes[0].contains("/app/gone") && notes[0].contains(".gone.saved-1~"));
    assert!(notes[2].contains("/app/both") && notes[2].contains(".both.saved-1~"));
    assert!(notes[3].contains("\"/app/retained\" stays"), "{notes:?}");

    fixture.write("both=again");
    fixture.start("both=1");
    let content = fixture.content();
    assert!(content.starts_with(".both.saved-1~=task .both.saved-2~=again "));
    assert!(content.contains(" both=1 retained"));
}

#[test]
fn by_default_an_upload_that_would_replace_a_containers_file_changes_nothing() {
    let mut fixture = Fixture::new("");
    fixture.replaces = false;
    fixture.start("both=1 folder/a=1 gone/a=1 own=1 to-file/a=1");
    fs::remove_dir_all(fixture.path("folder")).unwrap();
    fixture.write("both=task folder>../outside new=task");
    let before = fixture.content();
    let next = "both=2 folder/a=2 new=2 own=2 to-file=2";
    for _ in 0..2 {
        assert_eq!(fixture.start(next).len(), 4);
        assert_eq!(fixture.content(), before);
    }
    fixture.replaces = true;
    let saved = fixture.try_upload(next).unwrap().removed;
    assert_eq!(
        saved,
        [
            "/app/gone",
            "/app/to-file",
            "/app/both",
            "/app/folder/a",
            "/app/new"
        ]
    );
    fixture.start(next);
    assert_eq!(
        fixture.content(),
        ".both.saved-1~=task .folder.saved-1~>../outside .gone.saved-1~/ .gone.saved-1~/a=1 .new.saved-1~=task .to-file.saved-1~/ .to-file.saved-1~/a=1 both=2 folder/ folder/a=2 new=2 own=2 to-file=2"
    );
}

#[test]
fn a_dry_run_names_the_same_files_and_changes_none() {
    let mut fixture = Fixture::new("");
    fixture.replaces = false;
    fixture.start("base=1 wal=1");
    fixture.write("wal=task");
    let compare = |entries: &str| fixture.try_upload(entries);
    assert!(compare("base=2 wal=1").is_none());
    let left = compare("base=2 wal=2").unwrap();
    assert_eq!(left.paths, [("/app/wal".to_owned(), LeftCause::Changed)]);
    assert_eq!(fixture.content(), "base=1 wal=task");
}

#[test]
fn an_empty_upload_leaves_the_files_of_the_one_before() {
    let fixture = Fixture::new("");
    fixture.start("photo=1");
    assert!(fixture.start("./")[0].contains("/app/photo"));
    assert!(fixture.start("photo=2").is_empty());
    assert_eq!(fixture.content(), "photo=2");
}

#[test]
fn without_a_manifest_no_upload_replaces_a_containers_data() {
    let fixture = Fixture::new("");
    fixture.write("data=live log=live");
    for upload in ["a=1 data=1", "a=2 data=2"] {
        assert!(fixture.start(upload)[0].contains("/app/data"));
        assert_eq!(fixture.content(), "data=live log=live");
    }
    fs::remove_file(fixture.path("data")).unwrap();
    assert!(fixture.start("a=2 data=2").is_empty());
    assert_eq!(fixture.content(), "a=2 data=2 log=live");
}

#[test]
fn a_first_upload_replaces_the_images_files_and_empty_entries() {
    let fixture = Fixture::new("");
    fixture.write("../image/conf=image conf=image file= folder/ own=task same=1");
    assert!(fixture.start("conf=1 file=1 folder=1 same=1").is_empty());
    assert_eq!(fixture.content(), "conf=1 file=1 folder=1 own=task same=1");
}

#[test]
fn an_interrupted_first_upload_ends_in_the_next_one() {
    let fixture = Fixture::new("");
    fixture.announce("a=1 b=1 c=1");
    fixture.write("a=1 b=");
    assert!(fixture.start("a=2 b=2 c=2").is_empty());
    assert_eq!(fixture.content(), "a=2 b=2 c=2");
}

#[test]
fn files_and_folders_take_each_others_place() {
    let fixture = Fixture::new("in/here");
    fixture.start("a=1 b/x=1 c/x=1");
    fixture.write("in/here/c/y=task");
    fixture.start("a/x=2 b=2 c=2");
    assert_eq!(
        fixture.content().replace("in/here/", ""),
        "in/  .b.saved-1~/ .b.saved-1~/x=1 .c.saved-1~/ .c.saved-1~/.x.saved-1~=1 .c.saved-1~/y=task a/ a/x=2 b=2 c=2"
    );
}

#[test]
fn no_link_of_a_container_is_followed() {
    let fixture = Fixture::new("");
    fixture.start("file=1 folder/a=safe removed/a=safe");
    for name in ["folder", "removed"] {
        fs::remove_dir_all(fixture.path(name)).unwrap();
    }
    fs::remove_file(fixture.path("file")).unwrap();
    fixture.write(
        "file>../outside/a folder>../outside removed>../outside .mesos-kept.new>../outside/a",
    );
    fixture.start("file=2 folder/a=2");
    assert_eq!(
        fixture.content(),
        ".file.saved-1~>../outside/a .folder.saved-1~>../outside file=2 folder/ folder/a=2 removed>../outside"
    );
}

#[test]
fn a_single_file_stays_the_same_file_for_its_mounts() {
    let fixture = Fixture::new("a.json");
    let start = |text: &str| fixture.start_with(text, |it| fs::write(it, text).unwrap());
    start("first").unwrap();
    let mounted = File::open(fixture.path("a.json")).unwrap();
    fixture.write("a.json=task");
    assert_eq!(start("2").unwrap().len(), 1);
    assert_eq!(fixture.content(), ".a.json.saved-1~=task a.json=2");
    assert_eq!(io::read_to_string(mounted).unwrap(), "2");

    fs::remove_file(fixture.path("a.json")).unwrap();
    start("2").unwrap();
    assert!(fixture.path("a.json").is_file());
    let whole = Fixture::new("").start_with("1", |it| fs::write(it, "").unwrap());
    assert!(whole.unwrap_err().to_string().contains("subpath"));
}

#[test]
fn an_interrupted_update_ends_in_whichever_upload_comes_next() {
    let (old, new) = ("a=1 b=1 c=1 gone=1 own=1", "a=2 b=2 c=2 extra=2 own=1");
    for (next, expected) in [
        (old, ".extra.saved-1~=2 a=1 b=1 c=1 gone=1 own=task"),
        (new, "a=2 b=2 c=2 extra=2 own=task"),
        (
            "a=3 own=1",
            ".b.saved-1~= .c.saved-1~=1 .extra.saved-1~=2 a=3 own=task",
        ),
    ] {
        let fixture = Fixture::new("");
        fixture.start(old);
        fixture.write("own=task");
        fixture.announce(new);
        fixture.write("a=2 b= extra=2 .mesos-kept.new=half");
        fs::remove_file(fixture.path("gone")).unwrap();
        fixture.start(next);
        assert_eq!(fixture.content(), expected);
    }
}

#[test]
fn a_mode_changes_only_with_the_uploads_mode() {
    let fixture = Fixture::new("");
    let chmod =
        |path: &Path, mode| fs::set_permissions(path, Permissions::from_mode(mode)).unwrap();
    let start = |text: &str, mode| {
        let make = |top: &Path| {
            create(top, &format!("a={text}"));
            chmod(&top.join("a"), mode);
        };
        fixture.start_with(&format!("{text}{mode}"), make).unwrap();
        fixture.path("a").metadata().unwrap().mode() & 0o7777
    };
    assert_eq!(start("1", 0o600), 0o600);
    chmod(&fixture.path("a"), 0o4640);
    assert_eq!(start("2", 0o600), 0o640);
    fixture.write("a=task");
    assert_eq!(start("2", 0o755), 0o755);
    assert_eq!(fixture.content(), "a=task");
}

#[test]
fn an_empty_folder_stays_empty() {
    let fixture = Fixture::new("");
    fixture.start("./");
    assert_eq!(fixture.path("").read_dir().unwrap().count(), 0);
}

#[test]
fn a_damaged_manifest_changes_no_file_and_a_later_one_is_refused() {
    // The manifest is read-only, so only root could overwrite it.
    let replace_manifest = |fixture: &Fixture, text: &str| {
        let path = fixture.manifest();
        fs::remove_file(&path).unwrap();
        fs::write(path, text).unwrap();
    };
    let hash = "file:c13b2cb9a1d4c2b8e2b2c2d2e2f20000";
    let upwards = format!("mesos-kept 1\0entry 644 {hash} ../outside/a\0");
    for text in ["", "mesos-kept 1\0entry", "mesos-kept 1\0x\0", &upwards] {
        let fixture = Fixture::new("");
        fixture.start("a=1 b=1");
        fixture.write("a=task");
        replace_manifest(&fixture, text);
        assert!(fixture.start("a=1 b=1")[0].contains("is damaged"));
        fixture.start("a=1 b=2");
        assert_eq!(fixture.content(), "a=task b=2");
    }
    let fixture = Fixture::new("");
    fixture.start("a=1");
    replace_manifest(&fixture, "mesos-kept 3\0");
    let error = fixture
        .start_with("2", |top| create(top, "a=2"))
        .unwrap_err();
    assert!(
        error
            .to_string()
            .contains("has format 3, and this release reads format 2")
    );
}

#[test]
fn a_manifest_of_format_1_stays_readable() {
    let mut fixture = Fixture::new("");
    let entry = "entry 644 file:6b86b273ff34fce19d6b804eff5a3f57 a b";
    let text = format!("mesos-kept 1\0upload x\0entry 755 folder \0{entry}\0");
    fs::write(fixture.path(".mesos-kept-e3b0c44298fc1c14"), text).unwrap();
    fs::write(fixture.path("a b"), "1").unwrap();
    fixture.release(2, Some(1), "c=1");
    assert_eq!(fixture.content(), ".a b.saved-1~=1 c=1");
}

#[test]
fn a_file_that_a_deployment_lacks_stays_through_its_rollbacks_and_blocks_nothing() {
    let mut fixture = Fixture::new("");
    fixture.release(1, None, "conf=1 media/photo=1");
    let notes = fixture.release(2, None, "conf=2");
    assert!(notes[0].contains("\"/app/media/photo\" stays"), "{notes:?}");
    assert!(fixture.release(3, None, "conf=3").is_empty());
    fixture.release(4, None, "conf=4 media/photo=4");
    fixture.release(5, Some(2), "conf=2");
    assert_eq!(fixture.content(), "conf=2 media/ media/photo=4");

    fixture.version = KeptVersion::default();
    fixture.replaces = true;
    assert_eq!(
        fixture.try_upload("conf=2").unwrap().removed,
        ["/app/media"]
    );
    fixture.start("conf=2");
    assert_eq!(
        fixture.content(),
        ".media.saved-1~/ .media.saved-1~/photo=4 conf=2"
    );
}

#[test]
fn a_rollback_removes_and_saves_the_untouched_files_that_later_versions_have_added() {
    let mut fixture = Fixture::new("");
    fixture.release(1, None, "first=1");
    fixture.release(2, None, "broken=2 first=2 plugin/a=2 written=2");
    // The user deletes the files, which stay. So the next upload is the one that the volume has already.
    fixture.release(3, None, "first=1");
    fixture.write("own=task written=task");
    let tried = fixture.compare(TriedChange::Undo(1)).unwrap();
    assert_eq!(tried.removed, ["/app/broken", "/app/plugin"]);

    let notes = fixture.release(4, Some(1), "first=1");
    assert_eq!(notes.len(), 3, "{notes:?}");
    let after =
        ".broken.saved-1~=2 .plugin.saved-1~/ .plugin.saved-1~/a=2 first=1 own=task written=task";
    assert_eq!(fixture.content(), after);

    // A task of that rollback may still start while a later version is rolled out.
    fixture.release(5, None, "first=1 later=5");
    fixture.release(4, Some(1), "first=1");
    assert!(fixture.path("later").exists());
}

#[test]
fn a_rollback_with_a_conflict_removes_nothing() {
    let mut fixture = Fixture::new("");
    fixture.release(1, None, "data=1");
    fixture.release(2, None, "added=2 data=2");
    fixture.write("data=task");
    assert!(fixture.release(3, Some(1), "data=1")[0].contains("none of this version's changes"));
    assert_eq!(fixture.content(), "added=2 data=task");
}

#[test]
fn a_rollback_to_a_version_without_an_upload_empties_the_folder() {
    let mut fixture = Fixture::new("");
    fixture.write("own=task");
    fixture.release(2, None, "broken=2");
    for _ in 0..2 {
        fixture.release(3, Some(1), "");
        assert_eq!(fixture.content(), ".broken.saved-1~=2 own=task");
    }
}
