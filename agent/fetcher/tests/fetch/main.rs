//! Tests that run the fetcher like the agent does.

#![allow(
    clippy::unwrap_used,
    clippy::indexing_slicing,
    reason = "a test fails by panicking"
)]

mod image_store;
mod makers;
mod root;
mod sources;
mod tools;

use std::ffi::OsString;
use std::fs::{self};
use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, symlink};
use std::path::{Path, PathBuf};
use std::process::Command;

use messages::fetcher::FetcherInfo;
use messages::fetcher::fetcher_info::{Item, item::Action};
use messages::v1::DurationInfo;
use messages::v1::command_info::Uri;
use tempfile::TempDir;

struct Fixture {
    work: TempDir,
    info: FetcherInfo,
    /// The environment of the fetcher, besides `PATH`.
    variables: Vec<(&'static str, OsString)>,
}

struct Outcome {
    success: bool,
    log: String,
}

impl Outcome {
    fn reason(&self) -> &str {
        assert!(!self.success, "{}", self.log);
        self.log.lines().last().unwrap()
    }
}

impl Fixture {
    fn new() -> Self {
        let work = tempfile::tempdir().unwrap();
        fs::create_dir(work.path().join("box")).unwrap();
        let sandbox_directory = work.path().join("box").display().to_string();
        Fixture {
            work,
            info: FetcherInfo {
                sandbox_directory,
                ..Default::default()
            },
            variables: Vec::new(),
        }
    }

    fn with_cache() -> Self {
        let mut fixture = Self::new();
        let folder = fixture.path("cache");
        fs::create_dir(&folder).unwrap();
        fixture.info.cache_directory = Some(folder.display().to_string());
        fixture.info.cache_size = Some(100 << 20);
        fixture
    }

    /// Returns a path outside of the sandbox.
    fn path(&self, name: &str) -> PathBuf {
        self.work.path().join(name)
    }

    /// Returns a path in the sandbox.
    fn inside(&self, name: &str) -> PathBuf {
        self.work.path().join("box").join(name)
    }

    fn source(&self, name: &str, content: &[u8]) -> String {
        fs::write(self.path(name), content).unwrap();
        self.path(name).display().to_string()
    }

    fn fetch(&mut self, uri: Uri) -> Outcome {
        let action = Action::BypassCache as i32;
        self.info.items = vec![Item {
            uri,
            action,
            cache_filename: None,
        }];
        let info = messages::json::to_json(&self.info).unwrap();
        let output = Command::new(tests::process::program("mesos-fetcher"))
            .env_clear()
            .env("PATH", "/usr/bin:/bin")
            .envs(self.variables.clone())
            .env("MESOS_FETCHER_INFO", String::from_utf8(info).unwrap())
            .output()
            .unwrap();
        Outcome {
            success: output.status.success(),
            log: String::from_utf8(output.stderr).unwrap(),
        }
    }

    fn fetch_well(&mut self, uri: Uri) -> String {
        let outcome = self.fetch(uri);
        assert!(outcome.success, "{}", outcome.log);
        outcome.log
    }

    fn read(&self, name: &str) -> String {
        fs::read_to_string(self.inside(name)).unwrap()
    }
}

fn succeed(command: &mut Command) {
    let output = command.output();
    assert!(
        output.as_ref().is_ok_and(|it| it.status.success()),
        "{command:?}: {output:?}"
    );
}

fn uri(value: impl Into<String>) -> Uri {
    Uri {
        value: value.into(),
        ..Default::default()
    }
}

/// Sends `answer` on the first connection, and keeps it open until the client closes it.
fn serve(answer: Vec<u8>) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    std::thread::spawn(move || {
        let (mut stream, _) = listener.accept().unwrap();
        read_head(&mut stream);
        stream.write_all(&answer).unwrap();
        let _ = stream.read_to_end(&mut Vec::new());
    });
    address
}

fn read_head(stream: &mut TcpStream) -> String {
    let mut head = Vec::new();
    let mut byte = [0];
    while !head.ends_with(b"\r\n\r\n") && stream.read(&mut byte).unwrap_or(0) == 1 {
        head.push(byte[0]);
    }
    String::from_utf8_lossy(&head).into_owned()
}

fn ok(body: &[u8]) -> Vec<u8> {
    let head = format!("HTTP/1.1 200 OK\r\nContent-Length: {}\r\n\r\n", body.len());
    [head.as_bytes(), body].concat()
}

#[test]
fn local_files_are_copied_with_their_mode() {
    let mut fixture = Fixture::new();
    let path = fixture.source("\u{fc}ml\u{e4}ut", b"text");
    fs::set_permissions(&path, fs::Permissions::from_mode(0o750)).unwrap();
    for value in [
        path.clone(),
        format!("file://{path}"),
        format!("file://localhost{path}"),
    ] {
        fixture.fetch_well(uri(value));
        assert_eq!(fixture.read("\u{fc}ml\u{e4}ut"), "text");
        assert_eq!(
            fs::metadata(fixture.inside("\u{fc}ml\u{e4}ut"))
                .unwrap()
                .mode()
                & 0o777,
            0o750
        );
        fs::remove_file(fixture.inside("\u{fc}ml\u{e4}ut")).unwrap();
    }
}

#[test]
fn relative_paths_start_from_the_frameworks_home() {
    let mut fixture = Fixture::new();
    fixture.source("a", b"text");
    assert!(
        fixture
            .fetch(uri("a"))
            .reason()
            .contains("framework home was not specified")
    );
    fixture.info.frameworks_home = Some(fixture.work.path().display().to_string());
    fixture.fetch_well(uri("a"));
    assert_eq!(fixture.read("a"), "text");
}

#[test]
fn a_file_can_be_given_a_name_and_a_mode() {
    let mut fixture = Fixture::new();
    let path = fixture.source("a.tgz", b"not an archive, and not to be unpacked");
    let output_file = Some("b/c/run".to_owned());
    fixture.fetch_well(Uri {
        executable: Some(true),
        output_file,
        ..uri(&path)
    });
    assert_eq!(
        fs::metadata(fixture.inside("b/c/run")).unwrap().mode() & 0o777,
        0o755
    );
    for name in ["/etc/x", "../x", ""] {
        let outcome = fixture.fetch(Uri {
            output_file: Some(name.into()),
            ..uri(&path)
        });
        assert!(
            outcome.reason().contains("URI output file"),
            "{}",
            outcome.log
        );
    }
}

#[test]
fn missing_files_are_reported() {
    let mut fixture = Fixture::new();
    let outcome = fixture.fetch(uri("/no/such/file"));
    assert_eq!(
        outcome.reason(),
        "Failed to fetch '/no/such/file': Failed to copy '/no/such/file': \
         No such file or directory (os error 2)"
    );
    let directory = fixture.work.path().display().to_string();
    assert!(
        fixture
            .fetch(uri(directory))
            .reason()
            .ends_with("it is not a file")
    );
}

#[test]
fn invalid_fetcher_infos_are_reported() {
    let fetcher = || Command::new(tests::process::program("mesos-fetcher"));
    let without = fetcher().env_remove("MESOS_FETCHER_INFO").output().unwrap();
    assert_eq!(without.status.code(), Some(1));
    assert!(String::from_utf8_lossy(&without.stderr).starts_with("Missing MESOS_FETCHER_INFO"));
    for info in ["", "{}", "[]", "{\"sandbox_directory\": \"/no/such\"}"] {
        let output = fetcher().env("MESOS_FETCHER_INFO", info).output().unwrap();
        assert_eq!(output.status.code(), Some(1), "{info}");
    }
}

#[test]
fn files_are_downloaded() {
    let mut fixture = Fixture::new();
    let body = vec![b'x'; 3_000_000];
    let address = serve(ok(&body));
    fixture.fetch_well(uri(format!("http://{address}/dir/file?x=1")));
    assert_eq!(fs::read(fixture.inside("file?x=1")).unwrap(), body);
}

#[test]
fn redirects_are_followed() {
    let mut fixture = Fixture::new();
    let target = serve(ok(b"there"));
    let head = format!(
        "HTTP/1.1 302 Found\r\nLocation: http://{target}/other\r\nContent-Length: 0\r\n\r\n"
    );
    let address = serve(head.into_bytes());
    fixture.fetch_well(uri(format!("http://{address}/file")));
    assert_eq!(fixture.read("file"), "there");
}

#[test]
fn download_errors_are_reported() {
    let mut fixture = Fixture::new();
    let missing = serve(b"HTTP/1.1 404 Not Found\r\nContent-Length: 0\r\n\r\n".to_vec());
    let outcome = fixture.fetch(uri(format!("http://{missing}/a")));
    assert!(
        outcome.reason().ends_with("received HTTP return code 404"),
        "{}",
        outcome.log
    );

    let closed = TcpListener::bind("127.0.0.1:0")
        .unwrap()
        .local_addr()
        .unwrap();
    let outcome = fixture.fetch(uri(format!("http://{closed}/a")));
    assert!(
        outcome.reason().contains("Connection refused"),
        "{}",
        outcome.log
    );

    // This server doesn't use TLS. The client must notice that, which shows that its own TLS works.
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let plain = listener.local_addr().unwrap();
    std::thread::spawn(move || {
        let (mut stream, _) = listener.accept().unwrap();
        stream
            .write_all(b"HTTP/1.1 400 Bad Request\r\n\r\n")
            .unwrap();
        let _ = stream.read_to_end(&mut Vec::new());
    });
    let outcome = fixture.fetch(uri(format!("https://{plain}/a")));
    assert!(
        outcome.reason().contains("Error downloading resource: "),
        "{}",
        outcome.log
    );
    assert!(!outcome.log.contains("panicked"), "{}", outcome.log);
}

#[test]
fn an_incomplete_download_fails() {
    let mut fixture = Fixture::new();
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    std::thread::spawn(move || {
        let (mut stream, _) = listener.accept().unwrap();
        read_head(&mut stream);
        stream
            .write_all(b"HTTP/1.1 200 OK\r\nContent-Length: 10\r\n\r\nhalf")
            .unwrap();
    });
    let outcome = fixture.fetch(uri(format!("http://{address}/a")));
    assert!(
        outcome.reason().contains("Error downloading resource: "),
        "{}",
        outcome.log
    );
}

#[test]
fn a_stalled_download_fails() {
    let mut fixture = Fixture::new();
    fixture.info.stall_timeout = Some(DurationInfo {
        nanoseconds: 50_000_000,
    });
    let address = serve(b"HTTP/1.1 200 OK\r\nContent-Length: 10\r\n\r\nhalf".to_vec());
    let outcome = fixture.fetch(uri(format!("http://{address}/a")));
    assert!(
        outcome
            .reason()
            .ends_with("nothing was received for 0.05 seconds"),
        "{}",
        outcome.log
    );
}

#[test]
fn a_cached_file_is_copied_from_the_cache() {
    let mut fixture = Fixture::with_cache();
    let path = fixture.source("a", b"first");
    for cache in [true, true, false] {
        fixture.fetch_well(Uri {
            cache: Some(cache),
            ..uri(&path)
        });
        let expected = if cache { "first" } else { "second" };
        assert_eq!(fixture.read("a"), expected);
        fixture.source("a", b"second");
    }
}

#[test]
fn a_file_that_is_larger_than_the_cache_bypasses_it() {
    let mut fixture = Fixture::with_cache();
    fixture.info.cache_size = Some(3);
    let path = fixture.source("a", b"large");
    fixture.fetch_well(Uri {
        cache: Some(true),
        ..uri(&path)
    });
    assert_eq!(fixture.read("a"), "large");
}

/// Creates an archive with a folder, a program in it, and links to the program.
fn tar() -> Vec<u8> {
    let mut builder = tar::Builder::new(Vec::new());
    let mut header = tar::Header::new_gnu();
    header.set_entry_type(tar::EntryType::Directory);
    header.set_mode(0o755);
    header.set_size(0);
    builder.append_data(&mut header, "dir", &b""[..]).unwrap();
    let mut header = tar::Header::new_gnu();
    header.set_mode(0o755);
    header.set_size(4);
    header.set_mtime(1_000_000_000);
    builder
        .append_data(&mut header, "dir/\u{fc}ml\u{e4}ut", &b"text"[..])
        .unwrap();
    let long = format!("dir/{}", "long".repeat(60));
    builder
        .append_data(&mut header, long, &b"text"[..])
        .unwrap();
    let mut header = tar::Header::new_gnu();
    header.set_size(0);
    header.set_entry_type(tar::EntryType::Symlink);
    builder
        .append_link(&mut header, "soft", "dir/\u{fc}ml\u{e4}ut")
        .unwrap();
    header.set_entry_type(tar::EntryType::Link);
    builder
        .append_link(&mut header, "hard", "dir/\u{fc}ml\u{e4}ut")
        .unwrap();
    builder.into_inner().unwrap()
}

fn gz(bytes: &[u8]) -> Vec<u8> {
    let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    encoder.write_all(bytes).unwrap();
    encoder.finish().unwrap()
}

fn bz2(bytes: &[u8]) -> Vec<u8> {
    let mut encoder = bzip2::write::BzEncoder::new(Vec::new(), bzip2::Compression::fast());
    encoder.write_all(bytes).unwrap();
    encoder.finish().unwrap()
}

fn xz(bytes: &[u8]) -> Vec<u8> {
    let options = lzma_rust2::XzOptions::with_preset(1);
    let mut encoder = lzma_rust2::XzWriter::new(Vec::new(), options).unwrap();
    encoder.write_all(bytes).unwrap();
    encoder.finish().unwrap()
}

#[test]
fn tar_archives_are_unpacked_with_all_compressions() {
    let archives = [
        ("a.tar", tar()),
        ("a.tgz", gz(&tar())),
        ("a.tar.gz", gz(&tar())),
        ("a.tbz2", bz2(&tar())),
        ("a.tar.bz2", bz2(&tar())),
        ("a.txz", xz(&tar())),
        ("a.tar.xz", xz(&tar())),
    ];
    for (name, archive) in archives {
        let mut fixture = Fixture::new();
        let path = fixture.source(name, &archive);
        fixture.fetch_well(uri(path));
        for file in ["dir/\u{fc}ml\u{e4}ut", "soft", "hard"] {
            assert_eq!(fixture.read(file), "text", "{name}");
        }
        assert_eq!(fixture.read(&format!("dir/{}", "long".repeat(60))), "text");
        let found = fs::metadata(fixture.inside("hard")).unwrap();
        assert_eq!(
            (found.mode() & 0o777, found.mtime()),
            (0o755, 1_000_000_000)
        );
        assert!(fixture.inside(name).exists(), "the archive itself stays");
    }
}

#[test]
fn zip_archives_are_unpacked() {
    let mut writer = zip::ZipWriter::new(std::io::Cursor::new(Vec::new()));
    let options = zip::write::SimpleFileOptions::default()
        .compression_method(zip::CompressionMethod::Deflated);
    writer
        .add_directory("dir", options.unix_permissions(0o700))
        .unwrap();
    writer
        .start_file("dir/\u{fc}ml\u{e4}ut", options.unix_permissions(0o755))
        .unwrap();
    writer.write_all(b"text").unwrap();
    writer
        .add_symlink("soft", "dir/\u{fc}ml\u{e4}ut", options)
        .unwrap();
    let archive = writer.finish().unwrap().into_inner();

    let mut fixture = Fixture::new();
    let path = fixture.source("a.zip", &archive);
    fixture.fetch_well(uri(path));
    assert_eq!(fixture.read("soft"), "text");
    let mode = |name| fs::metadata(fixture.inside(name)).unwrap().mode() & 0o777;
    assert_eq!((mode("dir"), mode("dir/\u{fc}ml\u{e4}ut")), (0o700, 0o755));
}

#[test]
fn a_compressed_file_is_unpacked_beside_itself() {
    let mut fixture = Fixture::new();
    let path = fixture.source("a.txt.gz", &gz(b"text"));
    fixture.fetch_well(uri(path));
    assert_eq!(fixture.read("a.txt"), "text");
}

#[test]
fn archives_can_stay_packed() {
    let mut fixture = Fixture::new();
    let path = fixture.source("a.tar", &tar());
    fixture.fetch_well(Uri {
        extract: Some(false),
        ..uri(path)
    });
    assert_eq!(fs::read_dir(fixture.inside("")).unwrap().count(), 1);
}

#[test]
fn a_broken_archive_is_reported() {
    let mut fixture = Fixture::new();
    for name in ["a.tar", "a.tgz", "a.tbz2", "a.txz", "a.zip", "a.gz"] {
        let path = fixture.source(name, b"this is not what its name says, by far, or by near");
        let outcome = fixture.fetch(uri(path));
        assert!(
            outcome
                .reason()
                .contains(&format!("Failed to extract '{name}'")),
            "{name}"
        );
    }
}

/// Creates an archive with a file of any name. The `tar` crate refuses some names.
fn tar_of(name: &str) -> Vec<u8> {
    let mut header = tar::Header::new_gnu();
    header.as_mut_bytes()[..name.len()].copy_from_slice(name.as_bytes());
    header.set_size(4);
    header.set_mode(0o644);
    header.set_cksum();
    let mut builder = tar::Builder::new(Vec::new());
    builder.append(&header, &b"text"[..]).unwrap();
    builder.into_inner().unwrap()
}

#[test]
fn no_archive_writes_outside_of_the_sandbox() {
    let mut fixture = Fixture::new();
    let path = fixture.source("a.tar", &tar_of("../evil"));
    let outcome = fixture.fetch(uri(path));
    assert!(
        outcome.reason().contains("leads out of the sandbox"),
        "{}",
        outcome.log
    );
    assert!(!fixture.path("evil").exists());

    fs::create_dir(fixture.path("outside")).unwrap();
    symlink(fixture.path("outside"), fixture.inside("link")).unwrap();
    let path = fixture.source("b.tar", &tar_of("link/evil"));
    fixture.fetch(uri(path)).reason();
    assert!(!fixture.path("outside/evil").exists());

    let source = fixture.source("c", b"text");
    let outcome = fixture.fetch(Uri {
        output_file: Some("link/evil".into()),
        ..uri(source)
    });
    outcome.reason();
    assert!(!fixture.path("outside/evil").exists());
}

#[test]
fn devices_are_not_unpacked() {
    let mut header = tar::Header::new_gnu();
    header.set_path("zero").unwrap();
    header.set_entry_type(tar::EntryType::Char);
    header.set_size(0);
    header.set_cksum();
    let mut builder = tar::Builder::new(Vec::new());
    builder.append(&header, &b""[..]).unwrap();
    let mut fixture = Fixture::new();
    let path = fixture.source("a.tar", &builder.into_inner().unwrap());
    let outcome = fixture.fetch(uri(path));
    assert!(
        outcome.reason().contains("are not unpacked"),
        "{}",
        outcome.log
    );
}

#[test]
fn an_entry_with_a_huge_name_is_refused() {
    let mut header = tar::Header::new_gnu();
    header.set_entry_type(tar::EntryType::GNULongName);
    header.set_path("././@LongLink").unwrap();
    header.set_size(1 << 30);
    header.set_cksum();
    let archive = [&header.as_bytes()[..], &[b'x'; 4 << 20]].concat();
    let mut fixture = Fixture::new();
    let path = fixture.source("a.tar", &archive);
    let outcome = fixture.fetch(uri(path));
    assert!(outcome.reason().contains("too long"), "{}", outcome.log);
}
