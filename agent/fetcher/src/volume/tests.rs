use std::fs::{self, Permissions};
use std::io::Write as _;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, lchown, symlink};
use std::os::unix::net::UnixListener;
use std::path::{Path, PathBuf};
use std::process::Command;

use rustix::fs::{CWD, FileType, Mode, XattrFlags, getxattr, mknodat, setxattr};
use tar::{Builder, EntryType, Header};
use tempfile::{TempDir, tempdir};
use transfers::{Losses, STAGED_ROOT, STAGING_FOLDER, Sender};

use super::envelope::{Envelope, start};
use super::pack::{measure, pack};
use super::unpack::unpack;
use super::walk::walk;

fn archive_of(volume: &Path) -> Vec<u8> {
    let mut archive = Vec::new();
    pack(volume, &mut archive).unwrap();
    archive
}

/// Returns a volume, the folder in it with the archive's files, and the losses.
fn import(
    archive: &[u8],
    max_bytes: u64,
    sender: &Sender,
) -> Result<(TempDir, PathBuf, Losses), String> {
    let volume = tempdir().unwrap();
    let lost = unpack(archive, volume.path(), max_bytes, sender).map_err(|it| it.to_string())?;
    let root = volume.path().join(STAGING_FOLDER).join(STAGED_ROOT);
    Ok((volume, root, lost))
}

fn refusal(archive: &[u8]) -> String {
    import(archive, 1 << 20, &Sender::Administrator).unwrap_err()
}

/// Returns a line with all properties of each entry.
fn listing(volume: &Path) -> Vec<String> {
    let mut lines = Vec::new();
    let listed = walk(volume, |found| {
        let (it, path) = (found.metadata, volume.join(found.path));
        let content = it.is_file().then(|| fs::read(&path).unwrap());
        let numbers = (
            it.mode(),
            it.uid(),
            it.gid(),
            it.nlink(),
            it.mtime(),
            it.mtime_nsec(),
        );
        lines.push(format!(
            "{:?} {numbers:?} {:?} {content:?}",
            found.path,
            path.read_link().ok()
        ));
        Ok(())
    });
    listed.unwrap();
    lines.sort();
    lines
}

/// Returns a valid envelope around a root folder and these entries, each with a type, a path, a target and a mode.
fn crafted(entries: &[(EntryType, &str, &str, u32)]) -> Vec<u8> {
    let mut archive = Vec::new();
    let mut builder = Builder::new(Envelope::create(&mut archive).unwrap());
    for (kind, path, target, mode) in [(EntryType::Directory, ".", "", 0o755)]
        .iter()
        .chain(entries)
    {
        let records = [("path", path.as_bytes()), ("linkpath", target.as_bytes())];
        builder.append_pax_extensions(records).unwrap();
        let mut header = Header::new_ustar();
        header.set_entry_type(*kind);
        header.set_mode(*mode);
        header.set_cksum();
        builder.append(&header, &[][..]).unwrap();
    }
    builder.into_inner().unwrap().seal().unwrap();
    archive
}

#[test]
fn a_copy_has_the_owners_modes_links_and_times_and_tar_reads_it() {
    let volume = tempdir().unwrap();
    let at = |name: &str| volume.path().join(name);
    let long = format!("db/{}/{}", "a".repeat(200), "é\n".repeat(80));
    fs::create_dir_all(at(&long)).unwrap();
    fs::write(at("db/table"), vec![7; 300_000]).unwrap();
    fs::write(at("empty"), "").unwrap();
    fs::hard_link(at("db/table"), at("same")).unwrap();
    symlink("/nowhere/at/all", at("link")).unwrap();
    mknodat(CWD, at("pipe"), FileType::Fifo, Mode::RUSR, 0).unwrap();
    if rustix::process::geteuid().is_root() {
        for name in ["", "db", "db/table", "link"] {
            lchown(at(name), Some(999), Some(998)).unwrap();
        }
    }
    for (name, mode) in [("db", 0o2700), ("db/table", 0o4640), ("", 0o750)] {
        fs::set_permissions(at(name), Permissions::from_mode(mode)).unwrap();
    }
    let has_attribute = setxattr(at("empty"), "user.note", b"a\nb", XattrFlags::empty()).is_ok();

    let (archive, contents) = (archive_of(volume.path()), measure(volume.path()).unwrap());
    let (_kept, copy, lost) = import(&archive, contents.bytes, &Sender::Administrator).unwrap();
    assert_eq!(listing(&copy), listing(volume.path()));
    assert_eq!(lost, Losses::default());
    assert_eq!(
        getxattr(copy.join("empty"), "user.note", &mut [0; 9]).is_ok(),
        has_attribute
    );
    let error = import(&archive, contents.bytes - 1, &Sender::Administrator).unwrap_err();
    assert!(error.contains("bytes allowed"), "{error}");

    let (by_tar, mut file) = (tempdir().unwrap(), tempfile::NamedTempFile::new().unwrap());
    file.write_all(&archive).unwrap();
    let tar = Command::new("tar")
        .arg("-xpf")
        .arg(file.path())
        .current_dir(&by_tar)
        .output()
        .unwrap();
    assert!(tar.status.success() && tar.stderr.is_empty(), "{tar:?}");
    assert_eq!(listing(by_tar.path()), listing(volume.path()));
}

#[test]
fn sockets_are_counted_and_left_out() {
    let volume = tempdir().unwrap();
    UnixListener::bind(volume.path().join(".s.PGSQL.5432")).unwrap();
    assert_eq!(measure(volume.path()).unwrap().special_files, 1);
    let (_kept, copy, _) =
        import(&archive_of(volume.path()), 1 << 20, &Sender::Administrator).unwrap();
    assert_eq!(copy.read_dir().unwrap().count(), 0);
}

#[test]
fn a_cut_off_damaged_foreign_or_newer_archive_is_refused() {
    let volume = tempdir().unwrap();
    fs::write(volume.path().join("file"), [1; 700]).unwrap();
    let archive = archive_of(volume.path());
    for length in (0..archive.len()).step_by(256) {
        refusal(&archive[..length]);
    }
    for index in (0..archive.len()).step_by(101) {
        let mut damaged = archive.clone();
        damaged[index] ^= 4;
        refusal(&damaged);
    }
    for (bad, words) in [
        (archive[..archive.len() - 512].to_vec(), "cut off"),
        ([&archive[..], b"more"].concat(), "damaged"),
        (archive[1024..].to_vec(), "not from `mesos volumes export`"),
        ([&start(2), &archive[1024..]].concat(), "its format is 2"),
    ] {
        assert!(refusal(&bad).contains(words), "{}", refusal(&bad));
    }
}

#[test]
fn no_entry_reaches_outside_or_is_a_device() {
    use EntryType::{Char, Directory, Link, Regular, Symlink};
    let outside = tempdir().unwrap();
    fs::write(outside.path().join("secret"), "").unwrap();
    let (before, folder) = (listing(outside.path()), outside.path().to_str().unwrap());
    let (link, secret) = ((Symlink, "link", folder, 0), &*format!("{folder}/secret"));
    for entries in [
        &[(Regular, "../file", "", 0)][..],
        &[(Regular, secret, "", 0)],
        &[link, (Regular, "link/file", "", 0)],
        &[link, (Directory, "link", "", 0)],
        &[(Symlink, "link", secret, 0), (Regular, "link", "", 0)],
        &[link, (Link, "same", "link/secret", 0)],
        &[(Link, "same", secret, 0)],
        &[(Directory, ".", "", 0)],
        &[(Directory, STAGING_FOLDER, "", 0)],
        &[(Char, "null", "", 0o666)],
    ] {
        refusal(&crafted(entries));
    }
    assert_eq!(listing(outside.path()), before);
}

#[test]
fn a_member_gets_no_setuid_file_of_another_owner() {
    let archive = crafted(&[(EntryType::Regular, "shell", "", 0o6755)]);
    let (_kept, copy, lost) =
        import(&archive, 1 << 20, &Sender::User("nobody".to_owned())).unwrap();
    assert_eq!(
        copy.join("shell").metadata().unwrap().mode() & 0o7777,
        0o755
    );
    assert_eq!(lost.setuid_bits, 1);
}
