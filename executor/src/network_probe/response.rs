//! Reads the response to an HTTP probe. Tasks answer with anything from a web server to `echo | nc`, so this accepts
//! what curl accepts, which is more than hyper does.

use std::io::{self, BufRead as _, BufReader, Read};

/// Maximum length of a line, as in curl.
const MAX_LINE_BYTES: u64 = 100 << 10;
/// Maximum size of all headers of a response, as in curl.
const MAX_HEADER_BYTES: usize = 300 << 10;
const VERSIONS: [&str; 4] = ["HTTP/1.0", "HTTP/1.1", "HTTP/2", "HTTP/2.0"];

/// The meaning of a response.
pub(super) enum Outcome {
    /// The response is complete, and has this status code.
    Status(u16),
    /// The response names another URL.
    Redirect(Vec<u8>),
}

/// The headers that matter to a probe.
#[derive(Default)]
struct Headers {
    location: Option<Vec<u8>>,
    length: Option<u64>,
    is_chunked: bool,
}

/// Reads a response to its end. One whose body is cut off is an error.
pub(super) fn read(stream: impl Read) -> io::Result<Outcome> {
    let mut reader = Reader {
        stream: BufReader::new(AnyEnd(stream)),
        header_bytes: 0,
    };
    let (code, headers) = loop {
        let (code, headers) = (reader.status()?, reader.headers()?);
        // The real response follows an informational one.
        if code >= 200 || code == 101 {
            break (code, headers);
        }
    };
    match (code, headers) {
        (
            300..=399,
            Headers {
                location: Some(location),
                ..
            },
        ) => return Ok(Outcome::Redirect(location)),
        (204 | 304, _) => {}
        (
            _,
            Headers {
                is_chunked: true, ..
            },
        ) => reader.skip_chunks()?,
        (
            _,
            Headers {
                length: Some(length),
                ..
            },
        ) => reader.skip(length)?,
        _ => drop(io::copy(&mut reader.stream, &mut io::sink())?),
    }
    Ok(Outcome::Status(code))
}

/// A stream that may end without the last message of TLS, which many servers leave out.
struct AnyEnd<R>(R);

impl<R: Read> Read for AnyEnd<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        match self.0.read(buffer) {
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Ok(0),
            result => result,
        }
    }
}

struct Reader<R> {
    stream: BufReader<R>,
    /// Size of the headers that were read, including those of informational responses.
    header_bytes: usize,
}

impl<R: Read> Reader<R> {
    /// Reads a line without its end. Returns `None` if the stream ends first.
    fn line(&mut self) -> io::Result<Option<Vec<u8>>> {
        let (mut line, mut limited) = (Vec::new(), (&mut self.stream).take(MAX_LINE_BYTES));
        limited.read_until(b'\n', &mut line)?;
        if line.pop() != Some(b'\n') {
            return match limited.limit() {
                0 => Err(invalid("has a line that is too long")),
                _ => Ok(None),
            };
        }
        line.pop_if(|byte| *byte == b'\r');
        Ok(Some(line))
    }

    fn header_line(&mut self) -> io::Result<Option<Vec<u8>>> {
        let line = self.line()?;
        self.header_bytes += line.as_ref().map_or(0, Vec::len) + "\r\n".len();
        match self.header_bytes > MAX_HEADER_BYTES {
            true => Err(invalid("has too many headers")),
            false => Ok(line),
        }
    }

    fn status(&mut self) -> io::Result<u16> {
        let line = self
            .header_line()?
            .ok_or_else(|| invalid("is empty, or is not HTTP"))?;
        let line = String::from_utf8_lossy(&line);
        let is_known = |version: &str| VERSIONS.iter().any(|it| it.eq_ignore_ascii_case(version));
        let words = line
            .split_once(' ')
            .filter(|(version, _)| is_known(version));
        let code = words.and_then(|(_, rest)| digits(rest.trim_start(), 10).parse().ok());
        code.filter(|code| (100..=999).contains(code))
            .ok_or_else(|| invalid("is not HTTP"))
    }

    /// Reads headers until an empty line, or until the end of the stream.
    fn headers(&mut self) -> io::Result<Headers> {
        let (mut headers, mut is_first) = (Headers::default(), true);
        while let Some(line) = self.header_line()? {
            match line.first() {
                None | Some(b'\r') => break,
                _ if line.contains(&0) => return Err(invalid("has a header with a null byte")),
                // The line continues the previous header.
                Some(b' ' | b'\t') if !is_first => {}
                _ => headers.add(&line)?,
            }
            is_first = false;
        }
        Ok(headers)
    }

    fn skip(&mut self, length: u64) -> io::Result<()> {
        match io::copy(&mut (&mut self.stream).take(length), &mut io::sink())? == length {
            true => Ok(()),
            false => Err(cut_off()),
        }
    }

    fn skip_chunks(&mut self) -> io::Result<()> {
        let malformed = || invalid("has a malformed chunk");
        loop {
            let line = self.line()?.ok_or_else(cut_off)?;
            let length = u64::from_str_radix(digits(&String::from_utf8_lossy(&line), 16), 16);
            match length.map_err(|_| malformed())? {
                0 => break,
                length => self.skip(length)?,
            }
            if !self.line()?.ok_or_else(cut_off)?.is_empty() {
                return Err(malformed());
            }
        }
        while !self.header_line()?.ok_or_else(cut_off)?.is_empty() {}
        Ok(())
    }
}

impl Headers {
    fn add(&mut self, line: &[u8]) -> io::Result<()> {
        let mut parts = line.splitn(2, |byte| *byte == b':');
        let (Some(name), Some(value)) = (parts.next(), parts.next()) else {
            return Err(invalid("has a header without a colon"));
        };
        let value = value.trim_ascii();
        let text = String::from_utf8_lossy(value);
        match name.to_ascii_lowercase().as_slice() {
            b"location" if self.location.is_none() && !value.is_empty() => {
                self.location = Some(value.to_owned());
            }
            b"content-length" => match digits(text.trim_start_matches('+'), 10) {
                "" => return Err(invalid("has an invalid Content-Length")),
                // A number that is too large counts as none.
                digits => self.length = digits.parse().ok(),
            },
            b"transfer-encoding" => {
                let mut codings = text.split(',');
                self.is_chunked |= codings.any(|it| it.trim().eq_ignore_ascii_case("chunked"));
            }
            _ => {}
        }
        Ok(())
    }
}

/// Returns the digits with which a text starts.
fn digits(text: &str, radix: u32) -> &str {
    let mut parts = text.split(|it: char| !it.is_digit(radix));
    parts.next().unwrap_or_default()
}

fn cut_off() -> io::Error {
    invalid("ends before its body is complete")
}

fn invalid(words: &str) -> io::Error {
    io::Error::other(format!("the response {words}"))
}
