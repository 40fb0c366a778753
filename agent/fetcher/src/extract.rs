//! Extraction of archives into a sandbox.
//!
//! As in Apache Mesos, which uses libarchive, a file's name decides whether it is extracted, and its content how.

mod compression;
mod writer;
mod zip;

use std::fs::File;
use std::io::{self, BufReader, Cursor, Read, Seek as _};
use std::path::Path;
use std::process::Command;

use archives::budget::Budget;
use archives::tar;

use self::compression::Compression;
use self::writer::Writer;
use crate::sandbox::Sandbox;
use crate::tool::{self, Input};

/// Number of bytes by which a format is recognized.
const HEAD_BYTES: u64 = 512;
/// Maximum number of times that an archive is compressed. Web servers often add a second time.
const MAX_COMPRESSIONS: usize = 4;
/// The first bytes of rare formats, which `bsdtar` converts to tar.
const RARE_FORMATS: [(&[u8], &str); 5] = [
    (b"7z\xbc\xaf\x27\x1c", "7z"),
    (b"Rar!\x1a\x07", "rar"),
    (b"\x04\x22\x4d\x18", "lz4"),
    (b"LZIP", "lzip"),
    (b"\x1f\x9d", "compress"),
];

/// The packaging that a file's name announces.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Packaging<'a> {
    /// An archive of any format.
    Archive,
    /// A single compressed file, which gets this name.
    Compressed(&'a str),
}

impl<'a> Packaging<'a> {
    const ARCHIVES: [&'static str; 8] = [
        ".tar", ".tgz", ".tar.gz", ".tbz2", ".tar.bz2", ".txz", ".tar.xz", ".zip",
    ];

    /// Returns the packaging of a file with this path, if it is to be extracted.
    pub(crate) fn of(path: &'a str) -> Option<Self> {
        if Self::ARCHIVES.iter().any(|suffix| path.ends_with(suffix)) {
            return Some(Self::Archive);
        }
        let name = path.rsplit('/').next()?.strip_suffix(".gz")?;
        (!name.is_empty()).then_some(Self::Compressed(name))
    }
}

/// Extracts an open file into the sandbox, within the limits of `budget`.
pub(crate) fn extract(
    packaging: Packaging<'_>,
    file: File,
    sandbox: &Sandbox,
    budget: &mut Budget,
) -> io::Result<()> {
    let Packaging::Compressed(name) = packaging else {
        let mut writer = Writer::new(sandbox, budget);
        return unpack(file, sandbox, &mut writer).map(|()| writer.finish());
    };
    const MODE: u32 = 0o644;
    let (head, packed) = peek(Box::new(file))?;
    let compression = Compression::of(&head).ok_or_else(|| unknown("is not compressed", &head))?;
    let content = budget.meter(compression.decode(packed)?);
    sandbox.write(Path::new(name), MODE, content)
}

/// Decompresses an archive as often as necessary, and extracts it.
fn unpack(file: File, sandbox: &Sandbox, writer: &mut Writer<'_>) -> io::Result<()> {
    let mut stream: Box<dyn Read> = Box::new(file.try_clone()?);
    for compressions in 0..=MAX_COMPRESSIONS {
        let (head, content) = peek(stream)?;
        // First, because a tar archive starts with a file's name, which can look like anything.
        if tar::is_start(&head) {
            return tar::unpack(BufReader::new(content), writer);
        }
        if let Some(compression) = Compression::of(&head) {
            stream = compression.decode(content)?;
            continue;
        }
        if compressions == 0 {
            return unpack_file(file, &head, writer);
        }
        let scratch = sandbox.scratch()?;
        let mut decompressed = scratch.create()?;
        io::copy(&mut writer.budget.meter(content), &mut decompressed)?;
        return unpack_file(decompressed, &head, writer);
    }
    let reason = format!("it is compressed more than {MAX_COMPRESSIONS} times");
    Err(io::Error::other(reason))
}

/// Extracts an archive of a format that can't be read as a stream.
fn unpack_file(mut file: File, head: &[u8], writer: &mut Writer<'_>) -> io::Result<()> {
    file.rewind()?;
    if let Some((_, format)) = RARE_FORMATS.iter().find(|(it, _)| head.starts_with(it)) {
        let mut command = Command::new("bsdtar");
        command.args(["-c", "-f", "-", "--format=pax", "@-"]);
        let advice = format!("the format {format} needs it: install it on the agent's machine");
        let command = command.env("LC_ALL", "C.UTF-8");
        return tool::run(command, Input::File(file), &advice, |converted| {
            tar::unpack(BufReader::new(converted), writer)
        });
    }
    // A zip archive is recognized by its end. It may start with a script or a program.
    match ::zip::ZipArchive::new(BufReader::new(file)) {
        Ok(archive) => zip::unpack(archive, writer),
        Err(error) if head.starts_with(b"PK") => Err(error.into()),
        Err(_) => Err(unknown("is neither a tar nor a zip archive", head)),
    }
}

/// Returns a tar archive, which may be compressed once, without that compression.
pub(crate) fn decompress(stream: Box<dyn Read>) -> io::Result<Box<dyn Read>> {
    let (head, content) = peek(stream)?;
    match Compression::of(&head).filter(|_| !tar::is_start(&head)) {
        Some(compression) => compression.decode(content),
        None => Ok(Box::new(content)),
    }
}

/// Returns the first bytes of a stream, and the whole stream.
fn peek(mut stream: Box<dyn Read>) -> io::Result<(Vec<u8>, impl Read + 'static)> {
    let mut head = Vec::new();
    (&mut stream).take(HEAD_BYTES).read_to_end(&mut head)?;
    Ok((head.clone(), Cursor::new(head).chain(stream)))
}

/// Returns the error for a file that is not what its name says.
fn unknown(problem: &str, head: &[u8]) -> io::Error {
    let hint = match head.trim_ascii_start().starts_with(b"<") {
        true => ", but looks like a web page: check the URI",
        false => ": set the URI's `extract` to false to keep it as it is",
    };
    io::Error::other(format!("it {problem}{hint}"))
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;

    use super::*;

    const TEXT: [u8; 1000] = [b'x'; 1000];

    fn tar() -> Vec<u8> {
        let mut header = ::tar::Header::new_gnu();
        header.set_size(TEXT.len() as u64);
        let mut builder = ::tar::Builder::new(Vec::new());
        builder.append_data(&mut header, "text", &TEXT[..]).unwrap();
        builder.into_inner().unwrap()
    }

    fn zip() -> Vec<u8> {
        let mut writer = ::zip::ZipWriter::new(io::Cursor::new(Vec::new()));
        writer
            .start_file("text", ::zip::write::SimpleFileOptions::default())
            .unwrap();
        writer.write_all(&TEXT).unwrap();
        writer.finish().unwrap().into_inner()
    }

    fn gz(bytes: &[u8]) -> Vec<u8> {
        let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
        encoder.write_all(bytes).unwrap();
        encoder.finish().unwrap()
    }

    #[test]
    fn archives_are_not_unpacked_beyond_their_budget() {
        let work = tempfile::tempdir().unwrap();
        let sandbox = Sandbox::open(work.path()).unwrap();
        let unpack = |format, packed: &[u8], bytes, entries| {
            let path = work.path().join("text.gz");
            std::fs::write(&path, packed).unwrap();
            let archive = File::open(&path).unwrap();
            let mut budget = Budget::new(bytes, entries);
            extract(format, archive, &sandbox, &mut budget)
        };
        for (format, packed) in [
            (Packaging::Archive, tar()),
            (Packaging::Archive, gz(&tar())),
            (Packaging::Archive, zip()),
            (Packaging::Compressed("text"), gz(&TEXT)),
        ] {
            unpack(format, &packed, 1000, 1).unwrap();
            let error = unpack(format, &packed, 999, 1).unwrap_err().to_string();
            assert!(error.ends_with("it unpacks to more than the 999 bytes allowed for it"));
        }
        for packed in [tar(), zip()] {
            unpack(Packaging::Archive, &packed, 1000, 0).unwrap_err();
        }
        let error = unpack(Packaging::Archive, &gz(&[b'x'; 2000]), 1000, 1).unwrap_err();
        assert!(
            error.to_string().ends_with("bytes allowed for it"),
            "{error}"
        );
        let nested = (0..=MAX_COMPRESSIONS).fold(tar(), |packed, _| gz(&packed));
        let error = unpack(Packaging::Archive, &nested, 1000, 1).unwrap_err();
        assert_eq!(error.to_string(), "it is compressed more than 4 times");
    }

    #[test]
    fn the_name_decides_whether_a_file_is_extracted() {
        for name in [
            "a.tar",
            "a.b.tgz",
            "a.tar.gz",
            "a.tar.bz2",
            "a.tbz2",
            "a.txz",
            "a.tar.xz",
            "a.zip",
        ] {
            assert_eq!(Packaging::of(name), Some(Packaging::Archive), "{name}");
        }
        assert_eq!(
            Packaging::of("a/b.c.gz"),
            Some(Packaging::Compressed("b.c"))
        );
        for name in ["a", "a.xz", "a.tgz?x=1", "gz", "a.jar", "a.TGZ"] {
            assert_eq!(Packaging::of(name), None, "{name}");
        }
    }
}
