//! Reads the response to an HTTP probe. Tasks answer with anything from a web server to `echo | nc`, so this accepts
//! what curl accepts, which is more than hyper does.

use std::{fmt, io};

use tokio::io::{AsyncBufReadExt as _, BufReader};

use super::Stream;

/// Maximum length of a line, as in curl.
const MAX_LINE_BYTES: usize = 100 << 10;
/// Maximum size of all headers of a response, as in curl.
const MAX_HEADER_BYTES: usize = 300 << 10;
const VERSIONS: [&str; 4] = ["HTTP/1.0", "HTTP/1.1", "HTTP/2", "HTTP/2.0"];

/// The meaning of a response.
#[derive(Debug)]
pub enum Outcome {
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

/// A response whose first line has arrived.
pub struct Response {
    status: u16,
    /// Whether the stream has ended within the first line.
    is_cut_off: bool,
    reader: Reader,
}

impl Response {
    pub(super) async fn begin(stream: Box<dyn Stream>) -> io::Result<Self> {
        let mut reader = Reader {
            stream: BufReader::new(stream),
            header_bytes: 0,
        };
        let line = reader.raw_line().await?;
        reader.header_bytes = line.len();
        Ok(Self {
            status: status(line.trim_ascii_end())?,
            is_cut_off: !line.ends_with(b"\n"),
            reader,
        })
    }

    /// Returns the status code in the first line. It may be an informational one.
    pub fn status(&self) -> u16 {
        self.status
    }

    /// Reads the response to its end.
    ///
    /// # Errors
    ///
    /// If it is malformed or cut off.
    pub async fn finish(self) -> io::Result<Outcome> {
        if self.is_cut_off {
            return Err(not_http());
        }
        let (mut code, mut reader) = (self.status, self.reader);
        let mut headers = reader.headers().await?;
        // The real response follows an informational one.
        while code < 200 && code != 101 {
            code = status(&reader.header_line().await?.ok_or_else(not_http)?)?;
            headers = reader.headers().await?;
        }
        match (code, headers.location, headers.length) {
            (300..=399, Some(location), _) => return Ok(Outcome::Redirect(location)),
            (204 | 304, ..) => {}
            _ if headers.is_chunked => reader.skip_chunks().await?,
            (.., Some(length)) => reader.skip(length).await?,
            (.., None) => _ = reader.skip_at_most(u64::MAX).await?,
        }
        Ok(Outcome::Status(code))
    }

    /// Reads until the connection ends, but at most `max_bytes`. Closing earlier makes many servers log an error.
    pub async fn discard(mut self, max_bytes: u64) {
        let _ = self.reader.skip_at_most(max_bytes).await;
    }
}

impl fmt::Debug for Response {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Response({})", self.status)
    }
}

/// Parses the status code in the first line of a response.
fn status(line: &[u8]) -> io::Result<u16> {
    let line = String::from_utf8_lossy(line);
    let is_known = |version: &str| VERSIONS.iter().any(|it| it.eq_ignore_ascii_case(version));
    let words = line
        .split_once(' ')
        .filter(|(version, _)| is_known(version));
    let code = words.and_then(|(_, rest)| digits(rest.trim_start(), 10).parse().ok());
    code.filter(|code| (100..=999).contains(code))
        .ok_or_else(not_http)
}

struct Reader {
    stream: BufReader<Box<dyn Stream>>,
    /// Size of the headers that were read, including those of informational responses.
    header_bytes: usize,
}

impl Reader {
    /// Returns the next bytes without consuming them. There are none at the end of the stream.
    async fn peek(&mut self) -> io::Result<&[u8]> {
        match self.stream.fill_buf().await {
            // Many servers leave out the last message of TLS.
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Ok(&[]),
            result => result,
        }
    }

    /// Reads a line with its end, or the rest of the stream.
    async fn raw_line(&mut self) -> io::Result<Vec<u8>> {
        let mut line = Vec::new();
        while !line.ends_with(b"\n") {
            let mut lines = self.peek().await?.split_inclusive(|byte| *byte == b'\n');
            let Some(part) = lines.next() else { break };
            line.extend_from_slice(part);
            let count = part.len();
            self.stream.consume(count);
            if line.len() > MAX_LINE_BYTES {
                return Err(invalid("has a line that is too long"));
            }
        }
        Ok(line)
    }

    /// Reads a line without its end. Returns `None` if the stream ends first.
    async fn line(&mut self) -> io::Result<Option<Vec<u8>>> {
        let mut line = self.raw_line().await?;
        if line.pop() != Some(b'\n') {
            return Ok(None);
        }
        line.pop_if(|byte| *byte == b'\r');
        Ok(Some(line))
    }

    async fn header_line(&mut self) -> io::Result<Option<Vec<u8>>> {
        let line = self.line().await?;
        self.header_bytes += line.as_ref().map_or(0, Vec::len) + "\r\n".len();
        match self.header_bytes > MAX_HEADER_BYTES {
            true => Err(invalid("has too many headers")),
            false => Ok(line),
        }
    }

    /// Reads headers until an empty line, or until the end of the stream.
    async fn headers(&mut self) -> io::Result<Headers> {
        let (mut headers, mut is_first) = (Headers::default(), true);
        while let Some(line) = self.header_line().await? {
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

    /// Skips bytes, and returns their number, which is lower if the stream ends first.
    async fn skip_at_most(&mut self, length: u64) -> io::Result<u64> {
        let mut skipped = 0;
        while skipped < length {
            let wanted = usize::try_from(length - skipped).unwrap_or(usize::MAX);
            let count = self.peek().await?.len().min(wanted);
            if count == 0 {
                break;
            }
            self.stream.consume(count);
            skipped += count as u64;
        }
        Ok(skipped)
    }

    async fn skip(&mut self, length: u64) -> io::Result<()> {
        match self.skip_at_most(length).await? == length {
            true => Ok(()),
            false => Err(cut_off()),
        }
    }

    async fn skip_chunks(&mut self) -> io::Result<()> {
        let malformed = || invalid("has a malformed chunk");
        loop {
            let line = self.line().await?.ok_or_else(cut_off)?;
            let length = u64::from_str_radix(digits(&String::from_utf8_lossy(&line), 16), 16);
            match length.map_err(|_| malformed())? {
                0 => break,
                length => self.skip(length).await?,
            }
            if !self.line().await?.ok_or_else(cut_off)?.is_empty() {
                return Err(malformed());
            }
        }
        while !self.header_line().await?.ok_or_else(cut_off)?.is_empty() {}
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

fn not_http() -> io::Error {
    invalid("is empty, or is not HTTP")
}

fn cut_off() -> io::Error {
    invalid("ends before its body is complete")
}

fn invalid(words: &str) -> io::Error {
    io::Error::other(format!("the response {words}"))
}
