use std::fs;

use super::*;

/// Reads one page of a sandbox with these files. Returns each piece as `TIME:TEXT`, and the page.
fn read(files: &[(&str, &[u8])], start: Start) -> (String, OutputPage) {
    let sandbox = tempfile::tempdir().unwrap();
    for (name, content) in [("stdout", &b""[..]), ("stderr", b"")].iter().chain(files) {
        fs::write(sandbox.path().join(name), content).unwrap();
    }
    let open = |name: &str| File::open(sandbox.path().join(name)).ok();
    let logs =
        Stream::BOTH.map(|stream| RotatedLog::new(stream, open(stream.file()).unwrap()).unwrap());
    let page = read_page(logs.into(), start, &open).unwrap();
    let show = |piece: &Piece| {
        format!(
            "{}:{}",
            piece.micros.unwrap_or(0),
            String::from_utf8_lossy(&piece.data)
        )
    };
    (page.pieces.iter().map(show).collect(), page)
}

fn after(page: &OutputPage) -> Start {
    Start::Cursor(Cursor::parse(&page.next).unwrap())
}

#[test]
fn the_streams_are_merged_by_their_notes() {
    let files: &[(&str, &[u8])] = &[
        ("stdout", b"a\nc\n"),
        ("stderr", b"early\nb\nd"),
        (
            TIMES_FILE,
            b"out 0 1\nerr 6 2\nout 2 3\nerr 8 4\nout 4 5\nerr 9",
        ),
    ];
    for (start, expected) in [
        (Start::Beginning, "0:early\n1:a\n2:b\n3:c\n4:d"),
        (Start::Lines(0), ""),
        (Start::Lines(1), "3:c\n4:d"),
        (Start::Lines(9), "0:early\n1:a\n2:b\n3:c\n4:d"),
        (Start::Since(3), "3:c\n4:d"),
        (Start::Since(9), ""),
    ] {
        let (text, page) = read(files, start);
        assert_eq!(
            (text.as_str(), page.next.as_str()),
            (expected, "4,9,0"),
            "{start:?}"
        );
    }
}

#[test]
fn a_cursor_goes_on_after_rotations_and_counts_what_they_deleted() {
    let (_, first) = read(
        &[("stdout", b"ab"), (TIMES_FILE, b"out 0 1\n")],
        Start::Beginning,
    );
    let files: &[(&str, &[u8])] = &[
        (
            TIMES_FILE,
            b"out 0 1\nout-rotated 3 2\nout 0 3\nout-rotated 2 4\nout 0 5\n",
        ),
        ("stdout", b"fghi"),
        ("stdout.1", b"de"),
        ("stdout.2", b"abc"),
    ];
    let (text, second) = read(files, after(&first));
    assert_eq!((text.as_str(), second.dropped_bytes), ("1:c3:de5:fghi", 0));
    assert_eq!(read(files, after(&second)).0, "");
    let (text, page) = read(&files[..3], after(&first));
    assert_eq!((text.as_str(), page.dropped_bytes), ("3:de5:fghi", 1));
    let without_notes = read(&[("stdout", b"d"), ("stdout.1", b"abc")], after(&first));
    assert_eq!(without_notes.0, "0:cd");
}

#[test]
fn damaged_notes_and_a_long_binary_line_lose_no_byte() {
    let output: Vec<u8> = (0..3 * MAX_PAGE_BYTES)
        .map(|index| index as u8 | 0x80)
        .collect();
    let times = b"out 9 1\n\xff\0\nout 3 2\nout 18446744073709551615 3\nout-rotated 18446744073709551615 4\nout 7 5\nout 7 6\n";
    let files: &[(&str, &[u8])] = &[("stdout", &output), (TIMES_FILE, times)];
    let mut copy: Vec<u8> = Vec::new();
    let mut start = Start::Lines(1);
    loop {
        let (_, page) = read(files, start);
        copy.extend(page.pieces.iter().flat_map(|piece| &piece.data));
        start = after(&page);
        if !page.has_more {
            break;
        }
    }
    assert!(copy == output);
}
