//! A system that only records the calls made to it.

use std::ffi::OsStr;
use std::io;
use std::path::{Path, PathBuf};

use nix::sched::CloneFlags;
use nix::unistd::Pid;
use rustix::mount::MountFlags;

use super::{System, Update, Writer};
use crate::info::{Credentials, Input, Instruction};
use crate::path_walk::Missing;

/// Records calls as lines of text. Paths without an extension are folders.
#[derive(Debug, Default)]
pub(crate) struct FakeSystem {
    pub(crate) calls: Vec<String>,
    /// Calls that fail, by the start of their line, with their error numbers.
    pub(crate) failures: Vec<(&'static str, i32)>,
    /// The result of a fork.
    pub(crate) child: Option<Pid>,
}

impl FakeSystem {
    fn call(&mut self, line: impl Into<String>) -> io::Result<()> {
        let line = line.into();
        let failure = self.failures.iter().find(|it| line.starts_with(it.0));
        self.calls.push(line);
        failure.map_or(Ok(()), |it| Err(io::Error::from_raw_os_error(it.1)))
    }
}

impl System for FakeSystem {
    type Place = PathBuf;

    fn open_input(&mut self, input: Input) -> io::Result<()> {
        self.call(format!("input {input:?}"))
    }

    fn enter_cgroup(&mut self, file: &Path) -> io::Result<()> {
        self.call(format!("cgroup {}", file.display()))
    }

    fn socket_pair(&mut self) -> io::Result<(PathBuf, PathBuf)> {
        Ok(("one".into(), "other".into()))
    }

    fn set_input(&mut self, socket: &PathBuf) -> io::Result<()> {
        self.call(format!("input {}", socket.display()))
    }

    fn send_ready(&mut self, _: &PathBuf) -> io::Result<()> {
        self.call("send ready")
    }

    fn await_ready(&mut self, _: &PathBuf) -> io::Result<()> {
        self.call("await ready")
    }

    fn setsid(&mut self) -> io::Result<()> {
        self.call("setsid")
    }

    fn take_terminal(&mut self) -> io::Result<()> {
        self.call("terminal")
    }

    fn unshare(&mut self, namespaces: CloneFlags) -> io::Result<()> {
        let names: Vec<_> = namespaces.iter_names().map(|(name, _)| name).collect();
        self.call(format!("unshare {}", names.join(" ")))
    }

    fn join_namespaces(&mut self, pid: i32, _: Option<u64>, _: CloneFlags) -> io::Result<bool> {
        self.call(format!("join {pid}")).map(|()| false)
    }

    fn open_namespace(&mut self, path: &Path) -> io::Result<PathBuf> {
        self.call(format!("open {}", path.display()))?;
        Ok(path.to_owned())
    }

    fn join_network(&mut self, namespace: &PathBuf) -> io::Result<()> {
        self.call(format!("network {}", namespace.display()))
    }

    fn set_hostname(&mut self, name: &str) -> io::Result<()> {
        self.call(format!("hostname {name}"))
    }

    fn fork(&mut self) -> io::Result<Option<Pid>> {
        self.call("fork").map(|()| self.child)
    }

    fn stop_mount_propagation(&mut self) -> io::Result<()> {
        self.call("stop propagation")
    }

    fn mount_proc(&mut self) -> io::Result<()> {
        self.call("mount /proc")
    }

    fn mount_shm(&mut self, bytes: Option<u64>) -> io::Result<()> {
        self.call(format!("mount /dev/shm {bytes:?}"))
    }

    fn enter_proc(&mut self) -> io::Result<()> {
        self.call("chdir /proc/self")
    }

    fn open(&mut self, path: &Path) -> io::Result<PathBuf> {
        Ok(path.to_owned())
    }

    fn open_in_sandbox(
        &mut self,
        sandbox: &Path,
        path: &Path,
        missing: Missing,
    ) -> io::Result<PathBuf> {
        let path = sandbox.join(path);
        if missing != Missing::Fail {
            self.call(format!("{missing:?} {}", path.display()))?;
        }
        Ok(path)
    }

    fn open_folder(&mut self, path: &Path) -> io::Result<PathBuf> {
        Ok(path.to_owned())
    }

    fn open_in_root(
        &mut self,
        root: &PathBuf,
        path: &Path,
        missing: Missing,
    ) -> io::Result<PathBuf> {
        self.open_in_sandbox(root, path.strip_prefix("/").unwrap_or(path), missing)
    }

    fn create_in_root(
        &mut self,
        root: &PathBuf,
        path: &Path,
        missing: Missing,
        _: &Credentials,
    ) -> io::Result<PathBuf> {
        self.open_in_root(root, path, missing)
    }

    fn lock_volume(&mut self, volume: &Path) -> io::Result<PathBuf> {
        self.call(format!("lock {}", volume.display()))?;
        Ok(volume.to_owned())
    }

    fn open_subpath(
        &mut self,
        volume: &PathBuf,
        path: &Path,
        _: Writer<'_>,
    ) -> io::Result<PathBuf> {
        Ok(volume.iter().chain(path).collect())
    }

    fn fill(
        &mut self,
        image: Option<&PathBuf>,
        volume: &PathBuf,
        _: Writer<'_>,
        skipped: &[&Path],
    ) -> io::Result<()> {
        let paths = image.into_iter().chain([volume]).map(PathBuf::as_path);
        let paths: Vec<_> = paths
            .chain(skipped.iter().copied())
            .map(Path::to_string_lossy)
            .collect();
        self.call(format!("fill {}", paths.join(" ")))
    }

    fn keep(
        &mut self,
        _: &PathBuf,
        volume: &PathBuf,
        _: Option<&PathBuf>,
        update: &Update<'_>,
    ) -> io::Result<()> {
        self.call(format!("keep {}", volume.join(update.subpath).display()))
    }

    fn symlink(&mut self, folder: &PathBuf, name: &str, _: &str) -> io::Result<()> {
        self.call(format!("link {}", folder.join(name).display()))
    }

    fn copy_device(&mut self, _: &PathBuf, folder: &PathBuf, name: &OsStr) -> io::Result<()> {
        self.call(format!("node {}", folder.join(name).display()))
    }

    fn is_folder(&mut self, place: &PathBuf) -> io::Result<bool> {
        Ok(place.extension().is_none())
    }

    fn mode(&mut self, _: &PathBuf) -> io::Result<u32> {
        Ok(0o755)
    }

    fn set_mode(&mut self, place: &PathBuf, mode: u32) -> io::Result<()> {
        self.call(format!("mode {mode:o} {}", place.display()))
    }

    fn copy_owner_and_mode(&mut self, from: &PathBuf, to: &PathBuf) -> io::Result<()> {
        self.call(format!("copy mode {} {}", from.display(), to.display()))
    }

    fn bind(&mut self, source: &PathBuf, target: &PathBuf) -> io::Result<()> {
        self.call(format!("bind {} {}", source.display(), target.display()))
    }

    fn mount_secret(&mut self, _: &[u8], target: &PathBuf) -> io::Result<()> {
        self.call(format!("secret {}", target.display()))
    }

    fn make_read_only(&mut self, mount: &PathBuf) -> io::Result<()> {
        self.call(format!("read-only {}", mount.display()))
    }

    fn restrict(&mut self, mount: &PathBuf, _: MountFlags) -> io::Result<()> {
        self.call(format!("restrict {}", mount.display()))
    }

    fn mount(&mut self, kind: &str, target: &PathBuf, _: MountFlags, _: &str) -> io::Result<()> {
        self.call(format!("mount {kind} {}", target.display()))
    }

    fn mount_overlay(
        &mut self,
        layers: &[PathBuf],
        _: &PathBuf,
        _: &PathBuf,
        target: &PathBuf,
        _: MountFlags,
        _: bool,
    ) -> io::Result<()> {
        self.call(format!("overlay {layers:?} {}", target.display()))
    }

    fn change_root(&mut self, root: &PathBuf) -> io::Result<()> {
        self.call(format!("root {}", root.display()))
    }

    fn chdir(&mut self, path: &Path) -> io::Result<()> {
        self.call(format!("chdir {}", path.display()))
    }

    fn chdir_without_links(&mut self, path: &Path) -> io::Result<()> {
        self.call(format!("chdir without links {}", path.display()))
    }

    fn chdir_to(&mut self, folder: &PathBuf) -> io::Result<()> {
        self.chdir(folder)
    }

    fn limit_bounding_capabilities(&mut self, bounding: u64) -> io::Result<()> {
        self.call(format!("bounding {bounding}"))
    }

    fn keep_capabilities(&mut self) -> io::Result<()> {
        self.call("keep capabilities")
    }

    fn switch_user(&mut self, user: &Credentials) -> io::Result<()> {
        self.call(format!("user {}", user.uid))
    }

    fn set_capabilities(&mut self, effective: u64) -> io::Result<()> {
        self.call(format!("effective {effective}"))
    }

    fn forbid_new_privileges(&mut self) -> io::Result<()> {
        self.call("no new privileges")
    }

    fn filter_system_calls(&mut self, _: &[Instruction]) -> io::Result<()> {
        self.call("seccomp")
    }

    fn exec(&mut self, program: &Path, arguments: &[String], _: &[(String, String)]) -> io::Error {
        let called = self.call(format!("exec {} {arguments:?}", program.display()));
        called.err().unwrap_or_else(|| io::Error::other("executed"))
    }
}
