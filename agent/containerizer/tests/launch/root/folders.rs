//! Folders with mounts in them, or with the files of another user.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::process::Command;

use containerizer::mount::is_noexec;
use containerizer::{RemoveError, remove_tree};
use tests::Part;

#[test]
fn a_user_who_moves_folders_meanwhile_keeps_nothing_from_going() {
    use std::os::unix::fs::chown;
    Part::Root.require();
    const USER: u32 = 65534;
    const FOLDERS: u32 = 200;
    let work = tempfile::tempdir().unwrap();
    fs::set_permissions(work.path(), fs::Permissions::from_mode(0o755)).unwrap();
    let (tree, away) = (work.path().join("tree"), work.path().join("away"));
    let folders: Vec<_> = (0..FOLDERS)
        .map(|name| tree.join(name.to_string()))
        .collect();
    for path in [&tree, &away] {
        fs::create_dir(path).unwrap();
        chown(path, Some(USER), None).unwrap();
    }
    for folder in &folders {
        fs::create_dir_all(folder.join("a/b")).unwrap();
        chown(folder, Some(USER), None).unwrap();
    }
    let is_moving = std::sync::Barrier::new(2);
    let is_over = std::sync::atomic::AtomicBool::new(false);
    let relaxed = std::sync::atomic::Ordering::Relaxed;
    std::thread::scope(|scope| {
        scope.spawn(|| {
            // Of this thread alone.
            rustix::thread::set_thread_uid(rustix::process::Uid::from_raw(USER)).unwrap();
            is_moving.wait();
            while !is_over.load(relaxed) {
                for folder in &folders {
                    let away = away.join(folder.file_name().unwrap());
                    if fs::rename(folder, &away).is_ok() {
                        let _ = fs::rename(&away, folder);
                    }
                }
            }
        });
        is_moving.wait();
        let removed = remove_tree(&tree);
        is_over.store(true, relaxed);
        removed.unwrap();
        assert!(!tree.exists());
    });
}

#[test]
fn mounts_stay_with_all_that_is_in_them() {
    Part::Root.require();
    let work = tempfile::tempdir().unwrap();
    let (tree, volume) = (work.path().join("tree"), work.path().join("volume"));
    fs::create_dir_all(tree.join("a/mount")).unwrap();
    fs::write(tree.join("a/file"), "").unwrap();
    fs::create_dir(&volume).unwrap();
    fs::write(volume.join("data"), "").unwrap();
    let mut mount = Command::new("mount");
    let mounted = mount
        .arg("--bind")
        .arg(&volume)
        .arg(tree.join("a/mount"))
        .status();
    assert!(mounted.unwrap().success(), "root can bind mounts");
    let error = remove_tree(&tree);
    let unmounted = Command::new("umount")
        .arg(tree.join("a/mount"))
        .status()
        .unwrap();
    assert!(unmounted.success());
    let mount = tree.join("a/mount");
    assert!(matches!(error, Err(RemoveError::Mounted(path)) if path == mount));
    assert!(volume.join("data").exists() && !tree.join("a/file").exists());
    remove_tree(&tree).unwrap();
}

#[test]
fn a_mount_without_programs_is_seen() {
    let work = tempfile::tempdir().unwrap();
    assert!(!is_noexec(work.path()).unwrap());
    assert!(is_noexec(&work.path().join("missing")).is_err());
    Part::Root.require();
    let mut mount = Command::new("mount");
    mount
        .args(["-t", "tmpfs", "-o", "noexec", "none"])
        .arg(work.path());
    assert!(mount.status().unwrap().success(), "root can mount");
    let noexec = is_noexec(work.path());
    assert!(
        Command::new("umount")
            .arg(work.path())
            .status()
            .unwrap()
            .success()
    );
    assert!(noexec.unwrap());
}
