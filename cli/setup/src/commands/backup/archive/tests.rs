use super::*;

/// Returns a folder with the three exports, as the release e5749981 has written them on a server.
fn folder_of_e5749981() -> TempDir {
    let fixture = "../../tests/releases/e5749981/cluster/3.tar.gz";
    let fixture = fs::File::open(Path::new(env!("CARGO_MANIFEST_DIR")).join(fixture)).unwrap();
    let folder = tempfile::tempdir().unwrap();
    let mut archive = Archive::new(GzDecoder::new(BufReader::new(fixture)));
    for entry in archive.entries().unwrap() {
        let mut entry = entry.unwrap();
        let name = match entry.path().unwrap().file_name().unwrap().to_str().unwrap() {
            "cluster.json" => AUTHORITY,
            "registry_copy" => REGISTRY,
            "state_copy" => STATE,
            _ => continue,
        };
        entry.unpack(folder.path().join(name)).unwrap();
    }
    folder
}

fn packed() -> (Contents, Vec<u8>) {
    let (contents, mut bytes) = (
        Contents::open(folder_of_e5749981().path()).unwrap(),
        Vec::new(),
    );
    contents.pack(&mut bytes).unwrap();
    (contents, bytes)
}

fn open(bytes: &[u8]) -> Result<Contents> {
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write(&file, bytes).unwrap();
    Contents::open(file.path())
}

#[track_caller]
fn assert_refused(opened: Result<Contents>, reason: &str) {
    let refusal = opened.err().expect("it is accepted").to_string();
    assert!(refusal.contains(reason), "{refusal}");
}

/// Returns an archive with one entry, whose name is not checked.
fn archive_with(name: &str, kind: EntryType, text: &str) -> Vec<u8> {
    let mut header = Header::new_gnu();
    header.as_old_mut().name[..name.len()].copy_from_slice(name.as_bytes());
    header.set_entry_type(kind);
    header.set_size(text.len() as u64);
    header.set_cksum();
    let mut archive = Builder::new(GzEncoder::new(Vec::new(), Compression::fast()));
    archive.append(&header, text.as_bytes()).unwrap();
    archive.into_inner().unwrap().finish().unwrap()
}

#[test]
fn the_exports_of_e5749981_open_and_survive_packing() {
    let (contents, bytes) = packed();
    assert_eq!(contents.cluster.roster.servers().len(), 3);
    assert!(contents.registry.is_some() && contents.state.is_some());
    assert!(bytes.len() as u64 <= contents.max_bytes().unwrap());
    assert_eq!(
        open(&bytes).unwrap().digest().unwrap(),
        contents.digest().unwrap()
    );
}

fn gunzip(bytes: &[u8]) -> Option<Vec<u8>> {
    let mut plain = Vec::new();
    GzDecoder::new(bytes).read_to_end(&mut plain).ok()?;
    Some(plain)
}

#[test]
fn a_cut_off_or_damaged_archive_is_refused() {
    // gzip's checksum doesn't cover its own header.
    const HEADER_BYTES: usize = 10;
    let bytes = packed().1;
    let last = bytes.len() - 8..bytes.len();
    for place in (HEADER_BYTES..bytes.len() - 16).step_by(53).chain(last) {
        assert_refused(open(&bytes[..place]), "cut off");
        let mut damaged = bytes.clone();
        damaged[place] ^= 0xff;
        // Within a run of zeros, another distance of deflate stands for the same bytes.
        if gunzip(&damaged) != gunzip(&bytes) {
            assert_refused(open(&damaged), "nothing was changed");
        }
    }
}

#[test]
fn a_foreign_or_later_archive_is_refused() {
    let foreign = "not from `mesos backup`";
    assert_refused(open(b""), foreign);
    assert_refused(open(b"{\"version\": 1}"), foreign);
    for (name, kind) in [
        ("data/orders", EntryType::Regular),
        ("uploads/../../outside", EntryType::Regular),
        ("/uploads/outside", EntryType::Regular),
        ("uploads/link", EntryType::Symlink),
    ] {
        assert_refused(open(&archive_with(name, kind, "")), foreign);
    }
    let later = archive_with(MANIFEST, EntryType::Regular, "{\"version\": 2}");
    assert_refused(open(&later), "its format is 2");
}

#[test]
fn each_file_of_a_folder_is_checked() {
    for name in [AUTHORITY, REGISTRY, STATE] {
        let folder = folder_of_e5749981();
        let path = folder.path().join(name);
        let whole = fs::read(&path).unwrap();
        fs::write(&path, &whole[..whole.len() / 2]).unwrap();
        assert_refused(Contents::open(folder.path()), name);
        fs::write(&path, r#"{"version": 99, "format": 99}"#).unwrap();
        assert_refused(Contents::open(folder.path()), "its format is 99");

        // The exports were optional, but an unpacked archive has them all.
        fs::remove_file(&path).unwrap();
        assert_eq!(Contents::open(folder.path()).is_ok(), name != AUTHORITY);
        fs::write(
            folder.path().join(MANIFEST),
            r#"{"version": 1, "release": ""}"#,
        )
        .unwrap();
        assert_refused(Contents::open(folder.path()), name);
    }
}
