//! The `/files/*` endpoints: browsing, reading and downloading attached files and directories.

mod output;
pub mod sandboxes;
pub mod v1_api;

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Read as _, Seek as _, SeekFrom};
use std::os::fd::OwnedFd;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Component, Path, PathBuf};
use std::sync::{Arc, PoisonError, RwLock};

use daemon::Authorization;
use extensions::output::TIMES_FILE;
use messages::v1;
use model::acls::{Action, Unauthorized};
use runtime::http::{Body, Help, Published, Request, Response};
use runtime::{Actor, Context, Declaration};
use rustix::fs::{AtFlags, CWD, Dir, Mode, OFlags, Stat, fstat, openat, statat};
use rustix::io::Errno;
use serde_json::{Value, json};
use thiserror::Error;

use self::sandboxes::{STATE_HEADER, SandboxOwner, SandboxState, Sandboxes};

/// Maximum number of bytes that one read returns: sixteen pages.
const MAX_READ: u64 = 16 * 4096;
/// Maximum number of entries in a listing.
const MAX_ENTRIES: usize = 100_000;

/// Maps virtual paths to real ones. Clones share the map.
#[derive(Debug, Clone, Default)]
pub struct FileRoots {
    attached: Arc<RwLock<BTreeMap<String, Root>>>,
    authorization: Authorization,
    /// An agent's disk, for the paths that are not attached.
    sandboxes: Option<Sandboxes>,
}

/// Something that clients can read.
#[derive(Debug, Clone)]
enum Root {
    /// The log of the daemon.
    Log(PathBuf),
    /// The sandbox of an executor.
    Sandbox {
        folder: PathBuf,
        /// The user that the executor was meant to run as. If it is not known, the disk tells the owner.
        user: Option<String>,
        /// The role of the executor's resources, if it is known.
        role: Option<String>,
    },
}

impl Root {
    /// Returns the owner of a sandbox. Returns `None` for the log, and if the disk knows none.
    fn owner(&self) -> Option<SandboxOwner> {
        match self.clone() {
            Self::Log(_) => None,
            Self::Sandbox {
                user: Some(user),
                role,
                ..
            } => Some(SandboxOwner { user, role }),
            Self::Sandbox { folder, .. } => SandboxOwner::read(&folder),
        }
    }
}

impl FileRoots {
    /// Creates an empty map, for clients that `authorization` admits.
    pub fn new(authorization: Authorization) -> Self {
        Self {
            authorization,
            ..Self::default()
        }
    }

    /// Also serves the sandboxes that are only on the disk.
    #[must_use]
    pub fn with_sandboxes(self, sandboxes: Option<Sandboxes>) -> Self {
        Self { sandboxes, ..self }
    }

    /// Makes the sandbox `real` and everything below it readable as `shown`, for clients that may read those of
    /// `user`. Without a user, that is the owner of the folder.
    pub fn attach(&self, real: impl Into<PathBuf>, shown: &str, user: Option<String>) {
        self.attach_in_role(real.into(), shown, user, None);
    }

    /// Attaches a sandbox that the team with this role may read, too.
    pub fn attach_in_role(
        &self,
        folder: PathBuf,
        shown: &str,
        user: Option<String>,
        role: Option<String>,
    ) {
        self.insert(Root::Sandbox { folder, user, role }, shown);
    }

    /// Makes the daemon's log readable as `shown`.
    pub fn attach_log(&self, real: impl Into<PathBuf>, shown: &str) {
        self.insert(Root::Log(real.into()), shown);
    }

    fn insert(&self, root: Root, shown: &str) {
        let mut attached = self
            .attached
            .write()
            .unwrap_or_else(PoisonError::into_inner);
        attached.insert(normalize(shown), root);
    }

    /// Detaches a virtual path.
    pub fn detach(&self, shown: &str) {
        self.attached
            .write()
            .unwrap_or_else(PoisonError::into_inner)
            .remove(&normalize(shown));
    }

    /// Splits a virtual path into the attached real path and the rest.
    fn find(&self, shown: &str) -> Option<(Root, PathBuf)> {
        let shown = normalize(shown);
        let is_plain = Path::new(&shown)
            .components()
            .all(|part| matches!(part, Component::Normal(_) | Component::RootDir));
        if !is_plain {
            return None;
        }
        self.find_attached(&shown).or_else(|| {
            let (folder, rest) = self.sandboxes.as_ref()?.find(&shown)?;
            let (user, role) = (None, None);
            Some((Root::Sandbox { folder, user, role }, rest.into()))
        })
    }

    /// Returns the state of the sandbox with a virtual path. Returns `None` for the log, and on a master.
    fn sandbox_state(&self, shown: &str) -> Option<SandboxState> {
        let sandboxes = self.sandboxes.as_ref()?;
        match self.find(shown) {
            Some((root, _)) => root.owner().map(SandboxState::Present),
            None => Some(
                sandboxes
                    .removal(shown)
                    .map_or(SandboxState::Missing, SandboxState::Removed),
            ),
        }
    }

    fn find_attached(&self, shown: &str) -> Option<(Root, PathBuf)> {
        let attached = self.attached.read().unwrap_or_else(PoisonError::into_inner);
        let mut prefix = shown;
        loop {
            if let Some(root) = attached.get(prefix) {
                let rest = shown.get(prefix.len()..)?.trim_start_matches('/');
                return Some((root.clone(), rest.into()));
            }
            prefix = prefix.get(..prefix.rfind('/')?)?;
        }
    }

    /// Decides whether a principal may read something.
    fn authorize(&self, principal: Option<&str>, root: &Root) -> Result<(), FilesError> {
        let acls = self.authorization.acls();
        match root {
            Root::Log(_) => acls.authorize(principal, Action::AccessMesosLogs, None)?,
            Root::Sandbox { .. } => {
                let owner = root.owner().ok_or(FilesError::NotFound)?;
                acls.authorize_owned(principal, Action::AccessSandboxes, owner.as_owner())?;
            }
        }
        Ok(())
    }

    /// Opens the file at a virtual path. Follows symbolic links that stay within the attached path.
    fn open(
        &self,
        principal: Option<&str>,
        shown: &str,
    ) -> Result<(File, fs::Metadata), FilesError> {
        let (root, rest) = self.find(shown).ok_or(FilesError::NotFound)?;
        self.authorize(principal, &root)?;
        let acls = self.authorization.acls();
        let owner = root.owner().filter(|_| !is_output(&rest));
        let values = owner.map_or(Ok(()), |owner| {
            acls.authorize_values(principal, owner.as_owner())
        });
        let (Root::Log(root) | Root::Sandbox { folder: root, .. }) = root;
        let opened = if rest.as_os_str().is_empty() {
            openat(CWD, &root, READ, Mode::empty()).map_err(io::Error::from)
        } else {
            open_beneath(&root, &rest)
        };
        let opened = opened.map(File::from).and_then(|file| {
            let metadata = file.metadata()?;
            Ok((file, metadata))
        });
        let (file, metadata) = opened.map_err(|error| FilesError::new(shown, error))?;
        // Any file but the output may be a part of the task's definition. Names are no values.
        if !metadata.is_dir() {
            values?;
        }
        Ok((file, metadata))
    }

    /// Lists a directory, sorted by path.
    ///
    /// # Errors
    ///
    /// If there is no such directory.
    pub fn list(
        &self,
        principal: Option<&str>,
        shown: &str,
    ) -> Result<Vec<v1::FileInfo>, FilesError> {
        let (folder, _) = self.open(principal, shown)?;
        let entries = Dir::read_from(&folder).map_err(|_| FilesError::NotFound)?;
        let shown = normalize(shown);
        let mut listed: Vec<_> = entries
            .flatten()
            .filter(|entry| !matches!(entry.file_name().to_bytes(), b"." | b".."))
            .take(MAX_ENTRIES)
            .filter_map(|entry| {
                let name = entry.file_name();
                let stat = statat(&folder, name, AtFlags::SYMLINK_NOFOLLOW).ok()?;
                Some(describe(
                    format!("{shown}/{}", name.to_string_lossy()),
                    &stat,
                ))
            })
            .collect();
        listed.sort_by(|a, b| a.path.cmp(&b.path));
        Ok(listed)
    }

    /// Returns the file's size and its content from `offset` on, at most sixteen pages.
    ///
    /// # Errors
    ///
    /// If there is no such file, or it can't be read.
    pub fn read(
        &self,
        principal: Option<&str>,
        shown: &str,
        offset: u64,
        length: Option<u64>,
    ) -> Result<(u64, Vec<u8>), FilesError> {
        let (mut file, metadata) = self.open(principal, shown)?;
        check_kind(&metadata)?;
        let failed = |error| FilesError::new(shown, error);
        let length = length.unwrap_or(MAX_READ).min(MAX_READ);
        let mut data = Vec::new();
        file.seek(SeekFrom::Start(offset)).map_err(failed)?;
        file.take(length).read_to_end(&mut data).map_err(failed)?;
        Ok((metadata.len(), data))
    }

    fn attached(&self) -> Value {
        let attached = self.attached.read().unwrap_or_else(PoisonError::into_inner);
        attached
            .iter()
            .map(|(shown, root)| {
                let (Root::Log(real) | Root::Sandbox { folder: real, .. }) = root;
                (shown.clone(), Value::from(real.display().to_string()))
            })
            .collect::<serde_json::Map<_, _>>()
            .into()
    }
}

/// The reason why a file can't be read. The texts are those of Apache Mesos.
#[derive(Debug, Error)]
pub enum FilesError {
    /// There is no such file, or it is not attached.
    #[error("")]
    NotFound,
    /// The client may not read it.
    #[error("{0}\n")]
    Unauthorized(#[from] Unauthorized),
    /// The path is a directory.
    #[error("Cannot read a directory.\n")]
    Directory,
    /// The path is a pipe, a socket or a device. Reading it might never end.
    #[error("Cannot read what is not a file.\n")]
    Special,
    /// The file has the value of a secret.
    #[error("Cannot read a file that has a secret.\n")]
    Secret,
    /// The system reports an error.
    #[error("Failed to read '{path}': {error}.\n")]
    Io {
        /// The virtual path.
        path: String,
        /// The error.
        error: io::Error,
    },
}

impl FilesError {
    fn new(shown: &str, error: io::Error) -> Self {
        match Errno::from_io_error(&error) {
            Some(Errno::NOENT | Errno::NOTDIR | Errno::LOOP | Errno::XDEV) => Self::NotFound,
            _ => Self::Io {
                path: shown.to_owned(),
                error,
            },
        }
    }

    /// Returns the HTTP status of the response.
    pub const fn status(&self) -> u16 {
        match self {
            Self::Unauthorized(_) | Self::Secret => 403,
            Self::NotFound => 404,
            Self::Directory | Self::Special => 400,
            Self::Io { .. } => 500,
        }
    }

    fn response(&self) -> Response {
        Response::text(self.status(), self.to_string())
    }
}

/// Flags for opening files that a task may have created. Without `NONBLOCK`, opening a pipe would
/// wait for a writer.
const READ: OFlags = OFlags::RDONLY
    .union(OFlags::NONBLOCK)
    .union(OFlags::NOCTTY)
    .union(OFlags::CLOEXEC);

/// Opens `path` below `root`. A task may replace its directories and links at any time, so the path
/// that `canonicalize` returns may be outdated. It is therefore opened one component at a time,
/// without following links.
fn open_beneath(root: &Path, path: &Path) -> io::Result<OwnedFd> {
    let root = root.canonicalize()?;
    let real = root.join(path).canonicalize()?;
    let inside = real.strip_prefix(&root).map_err(|_| Errno::XDEV)?;
    let folder = openat(CWD, &root, OFlags::PATH | OFlags::CLOEXEC, Mode::empty())?;
    let mut parent = folder.try_clone()?;
    for name in inside.parent().unwrap_or(inside) {
        let flags = OFlags::PATH | OFlags::DIRECTORY | OFlags::NOFOLLOW | OFlags::CLOEXEC;
        parent = openat(&parent, name, flags, Mode::empty())?;
    }
    let name = inside.file_name().unwrap_or(".".as_ref());
    let opened = openat(&parent, name, READ | OFlags::NOFOLLOW, Mode::empty())?;
    check_owner(&fstat(&folder)?, &fstat(&opened)?)?;
    Ok(opened)
}

/// Refuses a file that the owner of the attached directory may not read. It may be a hard link,
/// since some systems let users link to the files of others.
fn check_owner(folder: &Stat, file: &Stat) -> io::Result<()> {
    let may = |bits| file.st_mode & bits != 0;
    let is_readable = folder.st_uid == 0
        || folder.st_uid == file.st_uid
        || may(0o004)
        || may(0o040) && folder.st_gid == file.st_gid;
    if is_readable {
        Ok(())
    } else {
        Err(Errno::ACCESS.into())
    }
}

fn check_kind(metadata: &fs::Metadata) -> Result<(), FilesError> {
    if metadata.is_dir() {
        Err(FilesError::Directory)
    } else if has_secret(metadata) {
        Err(FilesError::Secret)
    } else if metadata.is_file() {
        Ok(())
    } else {
        Err(FilesError::Special)
    }
}

/// Returns whether the fetcher has marked a file with the sticky bit. `chmod -R 1777` marks none.
fn has_secret(metadata: &fs::Metadata) -> bool {
    metadata.mode() & 0o1002 == 0o1000
}

/// Returns whether a path is that of a task's output, which may be rotated.
fn is_output(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    name == TIMES_FILE || matches!(name.split('.').next(), Some("stdout" | "stderr"))
}

/// Removes trailing slashes.
fn normalize(path: &str) -> String {
    path.trim_end_matches('/').to_owned()
}

/// The actor `files`. It only publishes endpoints, which are served on other threads.
#[derive(Debug)]
pub struct Files {
    roots: FileRoots,
}

impl Files {
    /// Creates the actor that serves the files attached to `roots`.
    pub const fn new(roots: FileRoots) -> Self {
        Self { roots }
    }
}

impl Actor for Files {
    const KIND: &'static str = "files";

    fn declare(_: &mut Declaration<Self>) {}

    fn initialize(&mut self, context: &mut Context<'_, Self>) {
        type Serve = fn(&FileRoots, &Request) -> Response;
        let endpoints: [(&str, &'static str, &'static str, Serve); 5] = [
            (
                "browse",
                "Lists a directory.",
                "`?path=`: a list of {path, mode, nlink, uid, gid, size, mtime}.",
                browse,
            ),
            (
                "read",
                "Reads a part of a file.",
                "`?path=&offset=&length=`: {data, offset}; offset -1 tells the size.",
                read,
            ),
            (
                "output",
                "Reads a task's output in order, with its times.",
                "`?path=SANDBOX`, with one of `lines=`, `since=SECONDS` and `cursor=`, and perhaps `file=stdout`: \
                 {pieces: [{stream, micros, data}], next, has_more, dropped_bytes}. `data` is in Base64.",
                output::serve,
            ),
            (
                "download",
                "Downloads a file.",
                "`?path=`: the file as an attachment.",
                download,
            ),
            (
                "debug",
                "Lists what may be read.",
                "A JSON object from virtual to real paths.",
                |roots, _| Response::json(&roots.attached()),
            ),
        ];
        for (path, summary, description, serve) in endpoints {
            let roots = self.roots.clone();
            context.publish(
                path,
                Published::blocking(Help::new(summary, description), move |request| {
                    let response = serve(&roots, request);
                    let shown = request.query("path").filter(|_| response.status != 403);
                    match shown.and_then(|it| roots.sandbox_state(it)) {
                        Some(state) => response.with(STATE_HEADER, state.to_header()),
                        None => response,
                    }
                }),
            );
        }
    }
}

/// Returns the `path` parameter, or the error response if it is missing.
fn wanted(request: &Request) -> Result<&str, Box<Response>> {
    match request.query("path") {
        Some(path) if !path.is_empty() => Ok(path),
        _ => Err(Box::new(Response::text(
            400,
            "Expecting 'path=value' in query.\n",
        ))),
    }
}

fn browse(roots: &FileRoots, request: &Request) -> Response {
    let shown = match wanted(request) {
        Ok(shown) => shown,
        Err(response) => return *response,
    };
    match roots.list(request.principal(), shown) {
        Ok(listed) => Response::json(&listed.into_iter().map(shown_info).collect::<Vec<_>>()),
        Err(error) => error.response(),
    }
}

fn describe(path: String, stat: &Stat) -> v1::FileInfo {
    v1::FileInfo {
        path,
        nlink: i32::try_from(stat.st_nlink).ok(),
        size: u64::try_from(stat.st_size).ok(),
        mtime: Some(v1::TimeInfo {
            nanoseconds: stat.st_mtime.saturating_mul(1_000_000_000),
        }),
        mode: Some(stat.st_mode),
        uid: Some(names::user(stat.st_uid)),
        gid: Some(names::group(stat.st_gid)),
    }
}

/// Returns an entry as `/files/browse` shows it: with the time in seconds and the mode as text.
fn shown_info(info: v1::FileInfo) -> Value {
    let seconds = info
        .mtime
        .map_or(0, |time| time.nanoseconds / 1_000_000_000);
    json!({
        "gid": info.gid,
        "mode": mode(info.mode.unwrap_or_default()),
        "mtime": seconds as f64,
        "nlink": info.nlink,
        "path": info.path,
        "size": info.size,
        "uid": info.uid,
    })
}

/// Formats a file mode as `ls` does, such as `-rw-r--r--`.
fn mode(bits: u32) -> String {
    let kind = match bits & 0o170_000 {
        0o040_000 => 'd',
        0o120_000 => 'l',
        0o140_000 => 's',
        0o010_000 => 'p',
        0o060_000 => 'b',
        0o020_000 => 'c',
        _ => '-',
    };
    let mut text = String::from(kind);
    for (shift, special) in [(6, 0o4000), (3, 0o2000), (0, 0o1000)] {
        let part = bits >> shift;
        text.push(if part & 4 != 0 { 'r' } else { '-' });
        text.push(if part & 2 != 0 { 'w' } else { '-' });
        let mark = if special == 0o1000 { 't' } else { 's' };
        text.push(match (bits & special != 0, part & 1 != 0) {
            (true, true) => mark,
            (true, false) => mark.to_ascii_uppercase(),
            (false, true) => 'x',
            (false, false) => '-',
        });
    }
    text
}

fn read(roots: &FileRoots, request: &Request) -> Response {
    let shown = match wanted(request) {
        Ok(shown) => shown,
        Err(response) => return *response,
    };
    let number = |name: &str, default: i64| match request.query(name) {
        None | Some("") => Ok(default),
        Some(text) => text.parse::<i64>().map_err(|_| {
            let text = format!("Failed to parse {name}: Failed to convert '{text}' to number.\n");
            Response::text(400, text)
        }),
    };
    let (offset, length) = match (number("offset", -1), number("length", -1)) {
        (Ok(offset), Ok(length)) => (offset, length),
        (Err(response), _) | (_, Err(response)) => return response,
    };
    if offset < -1 {
        return Response::text(400, format!("Negative offset provided: {offset}.\n"));
    }
    if length < -1 {
        return Response::text(400, format!("Negative length provided: {length}.\n"));
    }
    // Without an offset, only the size is returned. Without a length, the rest of the file is.
    let (from, length) = match u64::try_from(offset) {
        Ok(offset) => (offset, u64::try_from(length).ok()),
        Err(_) => (0, Some(0)),
    };
    match roots.read(request.principal(), shown, from, length) {
        Ok((size, _)) if offset < 0 => Response::json(&json!({"data": "", "offset": size})),
        Ok((size, mut data)) => {
            data.truncate(complete_characters(&data));
            // Apache Mesos lacks the last key. A file that was emptied begins again.
            Response::json(&json!({
                "data": String::from_utf8_lossy(&data),
                "offset": offset,
                "next_offset": from.min(size) + data.len() as u64,
            }))
        }
        Err(error) => error.response(),
    }
}

/// Returns the length without an incomplete UTF-8 character at the end, which the next read returns.
fn complete_characters(data: &[u8]) -> usize {
    let last = data.utf8_chunks().last();
    let invalid = last.map_or(&[][..], |chunk| chunk.invalid());
    match std::str::from_utf8(invalid) {
        Err(error) if error.error_len().is_none() => data.len() - invalid.len(),
        _ => data.len(),
    }
}

fn download(roots: &FileRoots, request: &Request) -> Response {
    let shown = match wanted(request) {
        Ok(shown) => shown,
        Err(response) => return *response,
    };
    let (file, metadata) = match roots.open(request.principal(), shown) {
        Ok(opened) => opened,
        Err(FilesError::NotFound) => return Response::not_found(),
        Err(error) => return error.response(),
    };
    if metadata.is_dir() {
        return Response::text(400, "Cannot download a directory.\n");
    }
    if let Err(error) = check_kind(&metadata) {
        return error.response();
    }
    let name = shown.rsplit('/').next().unwrap_or(shown);
    let safe: String = name
        .chars()
        .filter(|c| !c.is_control() && *c != '"' && *c != '\\')
        .collect();
    Response {
        status: 200,
        headers: vec![
            ("Content-Type", content_type(name).to_owned()),
            (
                "Content-Disposition",
                format!("attachment; filename=\"{safe}\""),
            ),
        ],
        body: Body::File {
            file,
            length: metadata.len(),
        },
    }
}

fn content_type(name: &str) -> &'static str {
    match name.rsplit('.').next().unwrap_or_default() {
        "html" | "htm" => "text/html",
        "txt" | "log" => "text/plain",
        "json" => "application/json",
        "css" => "text/css",
        "js" => "text/javascript",
        "png" => "image/png",
        "gz" | "tgz" => "application/gzip",
        "zip" => "application/zip",
        _ => "application/octet-stream",
    }
}

/// Looks up names of users and groups. Falls back to the number.
mod names {
    fn look_up(file: &str, id: u32) -> String {
        let wanted = id.to_string();
        std::fs::read_to_string(file)
            .unwrap_or_default()
            .lines()
            .find_map(|line| {
                let mut fields = line.split(':');
                let name = fields.next()?;
                (fields.nth(1)? == wanted).then(|| name.to_owned())
            })
            .unwrap_or(wanted)
    }

    pub(super) fn user(id: u32) -> String {
        look_up("/etc/passwd", id)
    }

    pub(super) fn group(id: u32) -> String {
        look_up("/etc/group", id)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_attached_files_can_be_opened() {
        let folder = tempfile::tempdir().unwrap();
        let sandbox = folder.path().join("sandbox");
        fs::create_dir(&sandbox).unwrap();
        fs::write(folder.path().join("secret"), "no").unwrap();
        fs::write(sandbox.join("stdout"), "hello").unwrap();
        let absolute = sandbox.join("stdout");
        for (target, link) in [
            (Path::new("../secret"), "way-out"),
            (Path::new("stdout"), "within"),
            (&absolute, "absolute"),
            (&sandbox, "itself"),
        ] {
            std::os::unix::fs::symlink(target, sandbox.join(link)).unwrap();
        }
        let roots = FileRoots::default();
        roots.attach(&sandbox, "/frameworks/f/", None);
        for shown in [
            "",
            "/stdout",
            "/within",
            "/absolute",
            "/itself",
            "/itself/within",
        ] {
            roots.open(None, &format!("/frameworks/f{shown}")).unwrap();
        }
        let is_refused = |shown| matches!(roots.open(None, shown), Err(FilesError::NotFound));
        for refused in [
            "/frameworks/f/way-out",
            "/frameworks/f/../secret",
            "/frameworks",
            "/frameworks/f/missing",
            "/frameworks/f/stdout/below",
            "/frameworks/foo",
            "",
        ] {
            assert!(is_refused(refused), "{refused}");
        }
        roots.detach("/frameworks/f");
        assert!(is_refused("/frameworks/f/stdout"));
    }

    mod root {
        use super::*;

        #[test]
        #[ignore = "needs root: ./test root"]
        fn hard_links_to_unreadable_files_are_refused() {
            ::tests::Part::Root.require();
            const NOBODY: u32 = 65534;
            let (work, sandbox, roots) = sandbox_and_secret();
            let secret = work.path().join("root/file");
            fs::hard_link(&secret, sandbox.join("stolen")).unwrap();
            std::os::unix::fs::chown(&sandbox, Some(NOBODY), None).unwrap();
            let read = |mode| {
                let mode = std::os::unix::fs::PermissionsExt::from_mode(mode);
                fs::set_permissions(&secret, mode).unwrap();
                roots.read(None, "/s/stolen", 0, None)
            };
            let error = read(0o600).unwrap_err().to_string();
            assert!(error.contains("Permission denied"), "{error}");
            assert_eq!(read(0o644).unwrap().1, b"no");
        }
    }

    #[test]
    fn parts_of_files_can_be_read() {
        let folder = tempfile::tempdir().unwrap();
        fs::write(folder.path().join("stdout"), "hello world").unwrap();
        fs::create_dir(folder.path().join("sub")).unwrap();
        let roots = FileRoots::default();
        roots.attach(folder.path(), "/s", None);
        let read = |offset, length| roots.read(None, "/s/stdout", offset, length).unwrap();
        assert_eq!(read(0, Some(0)), (11, Vec::new()));
        assert_eq!(read(6, Some(3)), (11, b"wor".to_vec()));
        assert_eq!(read(6, None), (11, b"world".to_vec()));
        assert_eq!(read(60, None), (11, Vec::new()));
        assert_eq!(
            roots.read(None, "/s/sub", 0, None).unwrap_err().status(),
            400
        );
        assert_eq!(
            roots.read(None, "/s/none", 0, None).unwrap_err().status(),
            404
        );
    }

    #[test]
    fn pipes_and_devices_are_not_read() {
        let folder = tempfile::tempdir().unwrap();
        let pipe = folder.path().join("pipe");
        let made = std::process::Command::new("mkfifo").arg(&pipe).status();
        assert!(made.unwrap().success());
        let roots = FileRoots::default();
        roots.attach(folder.path(), "/s", None);
        roots.attach("/dev/zero", "/zero", None);
        for path in ["/s/pipe", "/zero"] {
            let error = roots.read(None, path, 0, None).unwrap_err();
            assert!(matches!(error, FilesError::Special), "{error}");
        }
    }

    #[test]
    fn directories_are_listed_by_path() {
        let folder = tempfile::tempdir().unwrap();
        for name in ["stdout", "stderr"] {
            fs::write(folder.path().join(name), "12").unwrap();
        }
        let roots = FileRoots::default();
        roots.attach(folder.path(), "/s", None);
        let listed = roots.list(None, "/s/").unwrap();
        let paths: Vec<_> = listed.iter().map(|info| info.path.as_str()).collect();
        assert_eq!(paths, ["/s/stderr", "/s/stdout"]);
        assert_eq!(listed[0].size, Some(2));
        let shown = shown_info(listed[0].clone());
        assert_eq!(shown["size"], 2);
        assert!(
            shown["mtime"].as_f64().is_some_and(|time| time > 1e9),
            "{shown}"
        );
        assert!(roots.list(None, "/s/stdout").is_err());
    }

    /// Creates two directories with a file each: one inside the sandbox, the other outside.
    fn sandbox_and_secret() -> (tempfile::TempDir, std::path::PathBuf, FileRoots) {
        let work = tempfile::tempdir().unwrap();
        let sandbox = work.path().join("sandbox");
        for (folder, text) in [
            (sandbox.join("folder"), "mine"),
            (work.path().join("root"), "no"),
        ] {
            fs::create_dir_all(&folder).unwrap();
            fs::write(folder.join("file"), text).unwrap();
        }
        let roots = FileRoots::default();
        roots.attach(&sandbox, "/s", None);
        (work, sandbox, roots)
    }

    #[test]
    fn replacing_a_directory_by_a_link_exposes_no_other_files() {
        const READS: usize = 10_000;
        let (_work, sandbox, roots) = sandbox_and_secret();
        std::os::unix::fs::symlink("../root", sandbox.join("link")).unwrap();
        let is_over = std::sync::atomic::AtomicBool::new(false);
        let relaxed = std::sync::atomic::Ordering::Relaxed;
        std::thread::scope(|scope| {
            scope.spawn(|| {
                let exchange = rustix::fs::RenameFlags::EXCHANGE;
                let [folder, link] = ["folder", "link"].map(|name| sandbox.join(name));
                while !is_over.load(relaxed) {
                    rustix::fs::renameat_with(
                        rustix::fs::CWD,
                        &folder,
                        rustix::fs::CWD,
                        &link,
                        exchange,
                    )
                    .unwrap();
                }
            });
            let leaked = (0..READS).find(|_| {
                let read = roots.read(None, "/s/folder/file", 0, None);
                let listed = roots.list(None, "/s/folder").unwrap_or_default();
                read.is_ok_and(|(_, data)| data == b"no")
                    || listed.iter().any(|info| info.size == Some(2))
            });
            is_over.store(true, relaxed);
            assert_eq!(leaked, None, "the read that showed a file outside");
        });
    }

    #[test]
    fn modes_are_formatted_like_ls() {
        assert_eq!(mode(0o100_644), "-rw-r--r--");
        assert_eq!(mode(0o040_750), "drwxr-x---");
        assert_eq!(mode(0o104_755), "-rwsr-xr-x");
        assert_eq!(mode(0o041_777), "drwxrwxrwt");
    }
}
