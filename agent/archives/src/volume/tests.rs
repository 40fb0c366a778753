use std::fs::{self, Permissions};
use std::io::Write as _;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, lchown, symlink};
use std::os::unix::net::UnixListener;
use std::path::{Path, PathBuf};
use std::process::Command;

use extensions::transfers::{Losses, STAGED_ROOT, STAGING_FOLDER, Sender};
use rustix::fs::{CWD, FileType, Mode, XattrFlags, getxattr, mknodat, setxattr};
use tar::{Builder, EntryType, Header};
use tempfile::{TempDir, tempdir};

use super::envelope::{Envelope, start};
use super::headers::header;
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
        (archive[1024..].to_vec(), "data follows its end"),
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

/// Returns an archive of another program with these entries, each with a type, a path and a target.
fn plain(entries: &[(EntryType, &str, &str)]) -> Vec<u8> {
    let mut builder = Builder::new(Vec::new());
    for (kind, path, target) in entries {
        let mut header = header(*kind, path.as_bytes(), 0);
        header.as_old_mut().linkname[..target.len()].copy_from_slice(target.as_bytes());
        header.set_mode(0o750);
        header.set_mtime(1000);
        header.set_cksum();
        builder.append(&header, &[][..]).unwrap();
    }
    builder.into_inner().unwrap()
}

#[test]
fn a_plain_archive_may_have_any_order_and_leave_folders_out() {
    use EntryType::{Char, Directory, Regular};
    let archive = plain(&[
        (Regular, "a/b/one", ""),
        (Directory, "c", ""),
        (Directory, "a", ""),
        (Regular, "c/two", ""),
        (Char, "null", ""),
    ]);
    let (_kept, copy, lost) = import(&archive, 1 << 20, &Sender::Administrator).unwrap();
    let properties =
        ["a", "a/b", "a/b/one", "c", "c/two"].map(|it| copy.join(it).metadata().unwrap());
    assert_eq!(
        properties.each_ref().map(|it| it.mode() & 0o777),
        [0o750, 0o755, 0o750, 0o750, 0o750]
    );
    assert_eq!(
        (properties.map(|it| it.mtime()), lost.devices),
        ([1000; 5], 1)
    );
    for length in (0..archive.len()).step_by(256) {
        refusal(&archive[..length]);
    }
    assert!(refusal(&[&archive[..], &archive].concat()).contains("data follows its end"));
    assert!(refusal(b"\x1f\x8b\x08").contains("decompress it first"));
}

#[test]
fn no_entry_of_a_plain_archive_reaches_outside() {
    use EntryType::{Directory, Regular, Symlink};
    let outside = tempdir().unwrap();
    let link = (Symlink, "link", outside.path().to_str().unwrap());
    let before = listing(outside.path());
    for entries in [
        &[(Regular, "../file", "")][..],
        &[link, (Regular, "link/file", "")],
        &[link, (Regular, "link/folder/file", "")],
        &[link, (Directory, "link", "")],
    ] {
        refusal(&plain(entries));
    }
    assert_eq!(listing(outside.path()), before);
}

#[test]
fn each_header_has_a_name_and_numbers_as_busybox_needs_them() {
    let volume = tempdir().unwrap();
    symlink("target", volume.path().join("link")).unwrap();
    let archive = archive_of(volume.path());
    let mut reader = tar::Archive::new(&archive[..]);
    let mut names = Vec::new();
    for entry in reader.entries().unwrap().raw(true) {
        let header = entry.unwrap().header().clone();
        assert!(
            header.uid().is_ok()
                && header.gid().is_ok()
                && header.mtime().is_ok()
                && header.mode().is_ok()
        );
        assert_eq!(
            header.link_name_bytes().is_some(),
            header.entry_type().is_symlink()
        );
        names.push(header.path_bytes().len());
    }
    assert!(names.len() == 5 && !names.contains(&0), "{names:?}");
}
