//! The system calls of the helper. They stand behind a trait, so that its steps can be tested without root.

#[cfg(test)]
pub(crate) mod fake;
mod fill;
mod join;
mod keep;
mod read_only;
mod root;
mod volume;

use std::ffi::{CString, OsStr};
use std::fs::{self, File, Permissions};
use std::io::{self, Write as _};
use std::os::fd::{AsFd as _, AsRawFd as _, OwnedFd};
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, chown};
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use nix::sched::CloneFlags;
use nix::unistd::{
    ForkResult, Gid, Pid, Uid, getgroups, setfsgid, setfsuid, setgroups, setresgid, setresuid,
};
use rustix::fs::{
    AtFlags, CWD, FileType, Mode, OFlags, PROC_SUPER_MAGIC, fstat, mknodat, openat, statfs,
    unlinkat,
};
use rustix::mount::{
    MountFlags, MountPropagationFlags, UnmountFlags, mount, mount_bind_recursive, mount_change,
    mount_remount, unmount,
};
use rustix::thread::{self, CapabilitySet, CapabilitySets};
use seccompiler::sock_filter;

pub(crate) use self::keep::Update;
pub use self::keep::{compare_upload, list_upload};
pub(crate) use self::volume::Writer;
pub use self::volume::lock_volume;
use crate::info::{Credentials, INPUT_FILE, Input, Instruction};
use crate::path_walk::{self, Missing, open_folder_without_links};

const SAFE: MountFlags = MountFlags::NOSUID.union(MountFlags::NODEV);

/// Mode of a secret's file, which belongs to root as in Apache Mesos. Only the container can reach it.
const SECRET_MODE: u32 = 0o644;

/// The operations by which the helper changes its own process.
pub(crate) trait System {
    /// An open file or folder. Unlike a path, the task's user can't replace it by a link.
    type Place;

    /// Makes [`INPUT_FILE`] or `/dev/null` the standard input.
    fn open_input(&mut self, input: Input) -> io::Result<()>;
    /// Enters the cgroup that has this control file.
    fn enter_cgroup(&mut self, file: &Path) -> io::Result<()>;
    /// Returns two connected sockets.
    fn socket_pair(&mut self) -> io::Result<(Self::Place, Self::Place)>;
    /// Makes a socket the standard input.
    fn set_input(&mut self, socket: &Self::Place) -> io::Result<()>;
    /// Sends one byte, which ends [`await_ready`](Self::await_ready) at the other socket.
    fn send_ready(&mut self, socket: &Self::Place) -> io::Result<()>;
    /// Waits for that byte. Fails if the other socket is closed first.
    fn await_ready(&mut self, socket: &Self::Place) -> io::Result<()>;
    fn setsid(&mut self) -> io::Result<()>;
    /// Makes the standard input the terminal of the session.
    fn take_terminal(&mut self) -> io::Result<()>;
    fn unshare(&mut self, namespaces: CloneFlags) -> io::Result<()>;
    /// Enters the namespaces of a process with this start time, except `skipped`. Returns whether one is for
    /// processes.
    fn join_namespaces(
        &mut self,
        pid: i32,
        start: Option<u64>,
        skipped: CloneFlags,
    ) -> io::Result<bool>;
    fn open_namespace(&mut self, path: &Path) -> io::Result<Self::Place>;
    fn join_network(&mut self, namespace: &Self::Place) -> io::Result<()>;
    fn set_hostname(&mut self, name: &str) -> io::Result<()>;
    /// Returns the child's ID in the parent, and `None` in the child.
    fn fork(&mut self) -> io::Result<Option<Pid>>;

    /// Keeps new mounts from reaching the host. The host's later mounts still appear in the container.
    fn stop_mount_propagation(&mut self) -> io::Result<()>;
    fn mount_proc(&mut self) -> io::Result<()>;
    fn mount_shm(&mut self, bytes: Option<u64>) -> io::Result<()>;
    /// Changes to `/proc/self`, which the methods that take a place need.
    fn enter_proc(&mut self) -> io::Result<()>;
    fn open(&mut self, path: &Path) -> io::Result<Self::Place>;
    /// Opens a relative path in a sandbox with the rights of the sandbox's owner, who also owns what is created.
    /// Follows no links.
    fn open_in_sandbox(
        &mut self,
        sandbox: &Path,
        path: &Path,
        missing: Missing,
    ) -> io::Result<Self::Place>;
    /// Opens a folder. Follows no links.
    fn open_folder(&mut self, path: &Path) -> io::Result<Self::Place>;
    /// Opens a path in an image. Its links never lead out of `root`.
    fn open_in_root(
        &mut self,
        root: &Self::Place,
        path: &Path,
        missing: Missing,
    ) -> io::Result<Self::Place>;
    /// Does the same with the rights of a user, who also owns what is created.
    fn create_in_root(
        &mut self,
        root: &Self::Place,
        path: &Path,
        missing: Missing,
        user: &Credentials,
    ) -> io::Result<Self::Place>;
    /// Keeps other launches from preparing a persistent volume, until the result is dropped.
    fn lock_volume(&mut self, volume: &Path) -> io::Result<Self::Place>;
    /// Opens a file or folder in a volume, and creates a missing one as a folder. Follows no links.
    fn open_subpath(
        &mut self,
        volume: &Self::Place,
        path: &Path,
        writer: Writer<'_>,
    ) -> io::Result<Self::Place>;
    /// Copies an image's folder, without the `skipped` paths in it, into a volume that has no files yet.
    fn fill(
        &mut self,
        image: Option<&Self::Place>,
        volume: &Self::Place,
        writer: Writer<'_>,
        skipped: &[&Path],
    ) -> io::Result<()>;
    /// Brings a volume up to date with an upload in the sandbox. `hidden` is the image's folder at its place.
    fn keep(
        &mut self,
        sandbox: &Self::Place,
        volume: &Self::Place,
        hidden: Option<&Self::Place>,
        update: &Update<'_>,
    ) -> io::Result<()>;
    /// Creates a link in place of any file of that name.
    fn symlink(&mut self, folder: &Self::Place, name: &str, content: &str) -> io::Result<()>;
    /// Creates a node with the device, owner and mode of `source`.
    fn copy_device(
        &mut self,
        source: &Self::Place,
        folder: &Self::Place,
        name: &OsStr,
    ) -> io::Result<()>;
    fn is_folder(&mut self, place: &Self::Place) -> io::Result<bool>;
    /// Returns the permission bits.
    fn mode(&mut self, place: &Self::Place) -> io::Result<u32>;
    fn set_mode(&mut self, place: &Self::Place, mode: u32) -> io::Result<()>;
    fn copy_owner_and_mode(&mut self, from: &Self::Place, to: &Self::Place) -> io::Result<()>;
    /// Shows `source`, with the mounts below it, at `target`.
    fn bind(&mut self, source: &Self::Place, target: &Self::Place) -> io::Result<()>;
    /// Mounts a file that is never swapped out and ends with the container.
    fn mount_secret(&mut self, data: &[u8], target: &Self::Place) -> io::Result<()>;
    /// Makes a mount and those below it read-only. Other restrictions stay.
    fn make_read_only(&mut self, mount: &Self::Place) -> io::Result<()>;
    /// Replaces the restrictions of a mount, but not of those below it.
    fn restrict(&mut self, mount: &Self::Place, flags: MountFlags) -> io::Result<()>;
    /// Mounts a file system that has no device.
    fn mount(
        &mut self,
        kind: &str,
        target: &Self::Place,
        flags: MountFlags,
        options: &str,
    ) -> io::Result<()>;
    /// Mounts an overlay of `layers`, the highest first.
    fn mount_overlay(
        &mut self,
        layers: &[Self::Place],
        upper: &Self::Place,
        work: &Self::Place,
        target: &Self::Place,
        flags: MountFlags,
        is_lasting: bool,
    ) -> io::Result<()>;
    /// Makes a mount the root folder and the working directory, and leaves all mounts outside of it.
    fn change_root(&mut self, root: &Self::Place) -> io::Result<()>;

    fn chdir(&mut self, path: &Path) -> io::Result<()>;
    fn chdir_without_links(&mut self, path: &Path) -> io::Result<()>;
    fn chdir_to(&mut self, folder: &Self::Place) -> io::Result<()>;

    /// Removes all but these capabilities from those that a program can ever get.
    fn limit_bounding_capabilities(&mut self, bounding: u64) -> io::Result<()>;
    fn keep_capabilities(&mut self) -> io::Result<()>;
    fn switch_user(&mut self, user: &Credentials) -> io::Result<()>;
    /// Sets the capabilities of this process and of the program that it executes.
    fn set_capabilities(&mut self, effective: u64) -> io::Result<()>;
    fn forbid_new_privileges(&mut self) -> io::Result<()>;
    fn filter_system_calls(&mut self, filter: &[Instruction]) -> io::Result<()>;

    /// Replaces this process by a program, whose `arguments` start with its name. Only returns if that fails.
    fn exec(
        &mut self,
        program: &Path,
        arguments: &[String],
        environment: &[(String, String)],
    ) -> io::Error;
}

/// Writes a line to the task's log. The launch doesn't depend on that.
fn log(line: &str) {
    let _ = writeln!(io::stderr(), "{line}");
}

/// The kernel of this machine.
pub(crate) struct Linux;

/// An open file or folder.
pub(crate) struct Place(OwnedFd);

impl Place {
    /// Returns a path that leads to this place from `/proc/self`.
    fn path(&self) -> PathBuf {
        format!("fd/{}", self.0.as_raw_fd()).into()
    }
}

/// Opens a place with the rights on files that a user has.
fn open_as(uid: u32, gid: u32, open: impl FnOnce() -> io::Result<OwnedFd>) -> io::Result<Place> {
    as_user(uid, gid, open).map(Place)
}

/// Does some work with the rights on files that a user has.
fn as_user<T>(uid: u32, gid: u32, work: impl FnOnce() -> io::Result<T>) -> io::Result<T> {
    let groups = getgroups()?;
    setgroups(&[])?;
    let own_gid = setfsgid(Gid::from_raw(gid));
    let own_uid = setfsuid(Uid::from_raw(uid));
    let result = work();
    setfsuid(own_uid);
    setfsgid(own_gid);
    setgroups(&groups)?;
    result
}

impl System for Linux {
    type Place = Place;

    fn open_input(&mut self, input: Input) -> io::Result<()> {
        let path = match input {
            Input::Empty => "/dev/null".to_owned(),
            Input::File | Input::Terminal => format!("/proc/self/fd/{INPUT_FILE}"),
        };
        let file = File::options()
            .read(true)
            .write(input == Input::Terminal)
            .open(path)?;
        Ok(rustix::stdio::dup2_stdin(file)?)
    }

    fn enter_cgroup(&mut self, file: &Path) -> io::Result<()> {
        fs::write(file, "0")
    }

    fn socket_pair(&mut self) -> io::Result<(Place, Place)> {
        let (one, other) = UnixStream::pair()?;
        Ok((Place(one.into()), Place(other.into())))
    }

    fn set_input(&mut self, socket: &Place) -> io::Result<()> {
        Ok(rustix::stdio::dup2_stdin(&socket.0)?)
    }

    fn send_ready(&mut self, socket: &Place) -> io::Result<()> {
        rustix::io::write(&socket.0, &[0])?;
        Ok(())
    }

    fn await_ready(&mut self, socket: &Place) -> io::Result<()> {
        let mut byte = [0_u8];
        match rustix::io::read(&socket.0, byte.as_mut_slice())? {
            0 => Err(io::Error::other("it has ended")),
            _ => Ok(()),
        }
    }

    fn setsid(&mut self) -> io::Result<()> {
        Ok(rustix::process::setsid().map(drop)?)
    }

    fn take_terminal(&mut self) -> io::Result<()> {
        Ok(rustix::process::ioctl_tiocsctty(rustix::stdio::stdin())?)
    }

    fn unshare(&mut self, namespaces: CloneFlags) -> io::Result<()> {
        Ok(nix::sched::unshare(namespaces)?)
    }

    fn join_namespaces(
        &mut self,
        pid: i32,
        start: Option<u64>,
        skipped: CloneFlags,
    ) -> io::Result<bool> {
        join::join(pid, start, skipped)
    }

    fn open_namespace(&mut self, path: &Path) -> io::Result<Place> {
        Ok(Place(File::open(path)?.into()))
    }

    fn join_network(&mut self, namespace: &Place) -> io::Result<()> {
        Ok(nix::sched::setns(&namespace.0, CloneFlags::CLONE_NEWNET)?)
    }

    fn set_hostname(&mut self, name: &str) -> io::Result<()> {
        Ok(rustix::system::sethostname(name.as_bytes())?)
    }

    fn fork(&mut self) -> io::Result<Option<Pid>> {
        #[expect(
            unsafe_code,
            reason = "a fork is unsafe in a process with several threads"
        )]
        // SAFETY: this process has one thread.
        let forked = unsafe { nix::unistd::fork() }?;
        Ok(match forked {
            ForkResult::Parent { child } => Some(child),
            ForkResult::Child => None,
        })
    }

    fn stop_mount_propagation(&mut self) -> io::Result<()> {
        let downstream = MountPropagationFlags::DOWNSTREAM | MountPropagationFlags::REC;
        Ok(mount_change("/", downstream)?)
    }

    fn mount_proc(&mut self) -> io::Result<()> {
        let flags = SAFE | MountFlags::NOEXEC;
        Ok(mount("proc", "/proc", "proc", flags, None)?)
    }

    fn mount_shm(&mut self, bytes: Option<u64>) -> io::Result<()> {
        let size = bytes.and_then(|bytes| CString::new(format!("size={bytes}")).ok());
        Ok(mount("tmpfs", "/dev/shm", "tmpfs", SAFE, size.as_deref())?)
    }

    /// A volume can hide `/proc` with links of the task's choice, so places are not reached by an absolute path.
    fn enter_proc(&mut self) -> io::Result<()> {
        std::env::set_current_dir("/proc/self")?;
        match statfs(".")?.f_type {
            PROC_SUPER_MAGIC => Ok(()),
            _ => Err(io::Error::other("a volume hides it")),
        }
    }

    fn open(&mut self, path: &Path) -> io::Result<Place> {
        let flags = OFlags::PATH | OFlags::CLOEXEC;
        Ok(Place(rustix::fs::open(path, flags, Mode::empty())?))
    }

    fn open_in_sandbox(
        &mut self,
        sandbox: &Path,
        path: &Path,
        missing: Missing,
    ) -> io::Result<Place> {
        let sandbox = open_folder_without_links(CWD, sandbox)?;
        let owner = fstat(&sandbox)?;
        open_as(owner.st_uid, owner.st_gid, || {
            path_walk::open(sandbox.as_fd(), path, missing)
        })
    }

    fn open_folder(&mut self, path: &Path) -> io::Result<Place> {
        open_folder_without_links(CWD, path).map(Place)
    }

    fn open_in_root(&mut self, root: &Place, path: &Path, missing: Missing) -> io::Result<Place> {
        path_walk::open_in_root(root.0.as_fd(), path, missing).map(Place)
    }

    fn create_in_root(
        &mut self,
        root: &Place,
        path: &Path,
        missing: Missing,
        user: &Credentials,
    ) -> io::Result<Place> {
        open_as(user.uid, user.gid, || {
            path_walk::open_in_root(root.0.as_fd(), path, missing)
        })
    }

    fn lock_volume(&mut self, volume: &Path) -> io::Result<Place> {
        lock_volume(volume, log).map(Place)
    }

    fn open_subpath(
        &mut self,
        volume: &Place,
        path: &Path,
        writer: Writer<'_>,
    ) -> io::Result<Place> {
        volume::open_subpath(volume, path, writer)
    }

    fn fill(
        &mut self,
        image: Option<&Place>,
        volume: &Place,
        writer: Writer<'_>,
        skipped: &[&Path],
    ) -> io::Result<()> {
        fill::fill(image, volume, writer, skipped)
    }

    fn keep(
        &mut self,
        sandbox: &Place,
        volume: &Place,
        hidden: Option<&Place>,
        update: &Update<'_>,
    ) -> io::Result<()> {
        for line in keep::keep(sandbox, volume, hidden, update)? {
            log(&line);
        }
        Ok(())
    }

    fn symlink(&mut self, folder: &Place, name: &str, content: &str) -> io::Result<()> {
        // Mostly there is none.
        let _ = unlinkat(&folder.0, name, AtFlags::empty());
        Ok(rustix::fs::symlinkat(content, &folder.0, name)?)
    }

    fn copy_device(&mut self, source: &Place, folder: &Place, name: &OsStr) -> io::Result<()> {
        let found = fstat(&source.0)?;
        let kind = FileType::from_raw_mode(found.st_mode);
        if !matches!(kind, FileType::CharacterDevice | FileType::BlockDevice) {
            return Err(io::ErrorKind::InvalidInput.into());
        }
        mknodat(&folder.0, name, kind, Mode::empty(), found.st_rdev)?;
        let node = openat(
            &folder.0,
            name,
            OFlags::PATH | OFlags::CLOEXEC,
            Mode::empty(),
        )?;
        self.copy_owner_and_mode(source, &Place(node))
    }

    fn is_folder(&mut self, place: &Place) -> io::Result<bool> {
        Ok(place.path().metadata()?.is_dir())
    }

    fn mode(&mut self, place: &Place) -> io::Result<u32> {
        Ok(Mode::from_raw_mode(fstat(&place.0)?.st_mode).bits())
    }

    fn set_mode(&mut self, place: &Place, mode: u32) -> io::Result<()> {
        fs::set_permissions(place.path(), Permissions::from_mode(mode))
    }

    fn copy_owner_and_mode(&mut self, from: &Place, to: &Place) -> io::Result<()> {
        let found = from.path().metadata()?;
        chown(to.path(), Some(found.uid()), Some(found.gid()))?;
        fs::set_permissions(to.path(), found.permissions())
    }

    fn bind(&mut self, source: &Place, target: &Place) -> io::Result<()> {
        Ok(mount_bind_recursive(source.path(), target.path())?)
    }

    fn mount_secret(&mut self, data: &[u8], target: &Place) -> io::Result<()> {
        /// Holds a new ramfs for a moment. Any folder would do that always exists and that no task can replace.
        const FOLDER: &str = "/proc";
        mount("ramfs", FOLDER, "ramfs", SAFE, None)?;
        let file = Path::new(FOLDER).join("secret");
        fs::write(&file, data)?;
        fs::set_permissions(&file, Permissions::from_mode(SECRET_MODE))?;
        mount_bind_recursive(&file, target.path())?;
        Ok(unmount(FOLDER, UnmountFlags::DETACH)?)
    }

    fn make_read_only(&mut self, mount: &Place) -> io::Result<()> {
        read_only::make_read_only(mount)
    }

    fn restrict(&mut self, mount: &Place, flags: MountFlags) -> io::Result<()> {
        Ok(mount_remount(mount.path(), MountFlags::BIND | flags, c"")?)
    }

    fn mount(
        &mut self,
        kind: &str,
        target: &Place,
        flags: MountFlags,
        options: &str,
    ) -> io::Result<()> {
        let options = CString::new(options)?;
        Ok(mount(kind, target.path(), kind, flags, options.as_c_str())?)
    }

    fn mount_overlay(
        &mut self,
        layers: &[Place],
        upper: &Place,
        work: &Place,
        target: &Place,
        flags: MountFlags,
        is_lasting: bool,
    ) -> io::Result<()> {
        root::mount_overlay(layers, upper, work, target, flags, is_lasting)
    }

    fn change_root(&mut self, root: &Place) -> io::Result<()> {
        root::change_root(root)
    }

    fn chdir(&mut self, path: &Path) -> io::Result<()> {
        std::env::set_current_dir(path)
    }

    fn chdir_without_links(&mut self, path: &Path) -> io::Result<()> {
        let folder = open_folder_without_links(CWD, path)?;
        Ok(rustix::process::fchdir(folder)?)
    }

    fn chdir_to(&mut self, folder: &Place) -> io::Result<()> {
        Ok(rustix::process::fchdir(&folder.0)?)
    }

    fn limit_bounding_capabilities(&mut self, bounding: u64) -> io::Result<()> {
        let own = thread::capabilities(None)?.permitted;
        for capability in own.difference(CapabilitySet::from_bits_retain(bounding)) {
            thread::remove_capability_from_bounding_set(capability)?;
        }
        Ok(())
    }

    fn keep_capabilities(&mut self) -> io::Result<()> {
        Ok(thread::set_keep_capabilities(true)?)
    }

    fn switch_user(&mut self, user: &Credentials) -> io::Result<()> {
        let groups: Vec<_> = user.groups.iter().copied().map(Gid::from_raw).collect();
        let (uid, gid) = (Uid::from_raw(user.uid), Gid::from_raw(user.gid));
        setgroups(&groups)?;
        setresgid(gid, gid, gid)?;
        Ok(setresuid(uid, uid, uid)?)
    }

    fn set_capabilities(&mut self, effective: u64) -> io::Result<()> {
        let effective = CapabilitySet::from_bits_retain(effective);
        let sets = CapabilitySets {
            effective,
            permitted: effective,
            inheritable: effective,
        };
        thread::set_capabilities(None, sets)?;
        // Without this, the command of a user other than root would lose them.
        for capability in effective {
            thread::configure_capability_in_ambient_set(capability, true)?;
        }
        Ok(())
    }

    fn forbid_new_privileges(&mut self) -> io::Result<()> {
        Ok(thread::set_no_new_privs(true)?)
    }

    fn filter_system_calls(&mut self, filter: &[Instruction]) -> io::Result<()> {
        let convert = |&(code, jt, jf, k): &Instruction| sock_filter { code, jt, jf, k };
        let program: Vec<_> = filter.iter().map(convert).collect();
        seccompiler::apply_filter(&program).map_err(io::Error::other)
    }

    fn exec(
        &mut self,
        program: &Path,
        arguments: &[String],
        environment: &[(String, String)],
    ) -> io::Error {
        let mut command = Command::new(program);
        if let [name, arguments @ ..] = arguments {
            command.arg0(name).args(arguments);
        }
        command.env_clear().envs(environment.iter().cloned()).exec()
    }
}
