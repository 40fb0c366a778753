//! Files with holes. A tar archive has a map of their data in one of four formats, and then the data.

use std::fs::File;
use std::io::{self, BufRead, Read, Seek as _, SeekFrom};

use super::header::{self, BLOCK_BYTES, Header, Records, decimal};
use super::{copy, damaged};

/// Maximum number of pieces of data in a file.
const MAX_PIECES: usize = 1_000_000;

/// The places of the data in a file.
pub(super) struct Map {
    /// Size of the file with its holes.
    pub(super) size: u64,
    /// The offset and the length of each piece, alternating.
    numbers: Vec<u64>,
}

impl Map {
    /// Reads the map in GNU's format, which starts in the header and may go on in further blocks.
    pub(super) fn read_gnu(header: &Header, archive: &mut impl Read) -> io::Result<Self> {
        const NUMBER_BYTES: usize = 12;
        let size = header.gnu_real_size()?;
        let (mut block, mut range, mut numbers) = (Header(header.0), 386..482, Vec::new());
        loop {
            let fields = block.field(range.clone()).chunks(NUMBER_BYTES);
            for field in fields.take_while(|field| field.first() != Some(&0)) {
                numbers.push(header::size(field)?);
            }
            let goes_on = block.0.get(range.end).is_some_and(|flag| *flag != 0);
            if !goes_on {
                return Ok(Self { size, numbers });
            }
            if numbers.len() > 2 * MAX_PIECES {
                return Err(invalid());
            }
            archive.read_exact(&mut block.0)?;
            range = 0..504;
        }
    }

    /// Reads the map of an entry with pax records, if it has one. In version 1.0, it starts the `content`.
    pub(super) fn read_pax(
        records: &Records,
        content: &mut impl BufRead,
    ) -> io::Result<Option<Self>> {
        if let Some(size) = records.size("GNU.sparse.realsize")? {
            let numbers = read_lines(content)?;
            return Ok(Some(Self { size, numbers }));
        }
        let Some(size) = records.size("GNU.sparse.size")? else {
            return Ok(None);
        };
        let numbers: Option<_> = match records.get("GNU.sparse.map") {
            Some(map) => map.split(|byte| *byte == b',').map(decimal).collect(),
            None => {
                let lengths = records.all("GNU.sparse.numbytes");
                let pieces = records.all("GNU.sparse.offset").zip(lengths);
                pieces.flat_map(<[_; 2]>::from).map(decimal).collect()
            }
        };
        let numbers = numbers.ok_or_else(invalid)?;
        Ok(Some(Self { size, numbers }))
    }

    /// Writes the data to its places. The holes take no space.
    pub(super) fn write(&self, mut data: impl Read, file: &mut File) -> io::Result<()> {
        for [offset, length] in self.numbers.as_chunks().0 {
            file.seek(SeekFrom::Start(*offset))?;
            copy(&mut data, *length, file)?;
        }
        file.set_len(self.size)
    }
}

/// Reads the number of pieces and two numbers for each, a line each, and the rest of the last block.
fn read_lines(content: &mut impl BufRead) -> io::Result<Vec<u64>> {
    const MAX_LINE_BYTES: u64 = 32;
    let mut bytes = 0;
    let mut read_number = || {
        let mut line = Vec::new();
        bytes += content.take(MAX_LINE_BYTES).read_until(b'\n', &mut line)?;
        line.strip_suffix(b"\n")
            .and_then(decimal)
            .ok_or_else(invalid)
    };
    let count = read_number()?;
    if count > MAX_PIECES as u64 {
        return Err(invalid());
    }
    let numbers = (0..2 * count)
        .map(|_| read_number())
        .collect::<io::Result<_>>()?;
    let padding = bytes.next_multiple_of(BLOCK_BYTES) - bytes;
    copy(content, padding as u64, &mut io::sink())?;
    Ok(numbers)
}

fn invalid() -> io::Error {
    damaged("the map of a sparse file is invalid or too long")
}
