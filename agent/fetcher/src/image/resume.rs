//! The download of a layer, which goes on where a connection broke.
//!
//! Its reader sees one stream, and verifies the digest of the whole. So it doesn't matter which server sent which part.

use std::io::{self, ErrorKind, Read};
use std::mem;
use std::sync::Arc;

use archives::budget::MAX_LAYER_BYTES;
use reqwest::header::{CONTENT_LENGTH, CONTENT_RANGE};
use reqwest::{StatusCode, Url};

use super::context::PullContext;
use super::http::{ANY_TYPE, Response};
use super::manifest::Blob;
use super::mirrors::Endpoints;
use super::retry::{Backoff, Transient};

/// Maximum number of a layer's `urls` that are tried.
const MAX_URLS: usize = 8;

/// The reader of a blob.
pub(super) struct Download {
    context: Arc<PullContext>,
    endpoints: Arc<Endpoints>,
    /// The number of the endpoint to ask first.
    place: usize,
    resource: String,
    urls: Vec<Url>,
    /// The number of bytes that the reader has got.
    offset: u64,
    /// The size of the blob. As in Docker, the server's word counts more than the manifest's.
    size: u64,
    connection: Option<Connection>,
    /// Whether the reader has got bytes since the last failure.
    has_advanced: bool,
    backoff: Backoff,
}

struct Connection {
    response: Response,
    /// The place in the blob of the response's next byte.
    position: u64,
}

impl Download {
    pub(super) fn new(
        context: Arc<PullContext>,
        endpoints: Arc<Endpoints>,
        place: usize,
        blob: &Blob,
    ) -> Self {
        let urls = blob.urls.iter().filter_map(|url| Url::parse(url).ok());
        let urls = urls.filter(|url| matches!(url.scheme(), "http" | "https"));
        Self {
            context,
            endpoints,
            place,
            resource: format!("blobs/{}", blob.location),
            urls: urls.take(MAX_URLS).collect(),
            offset: 0,
            size: blob.size,
            connection: None,
            has_advanced: false,
            backoff: Backoff::default(),
        }
    }

    /// Requests the rest of the blob from the registry and its mirrors, or else from the layer's `urls`.
    fn request(&mut self) -> io::Result<Response> {
        let (endpoints, resource, offset) = (&self.endpoints, &self.resource, self.offset);
        let mut failure = match endpoints.ask(self.place, |it| it.get(resource, ANY_TYPE, offset)) {
            Ok((place, response)) => {
                self.place = place;
                return Ok(response);
            }
            Err(error) => error,
        };
        for url in &self.urls {
            match endpoints.registry.get_foreign(url, offset) {
                Ok(response) => return Ok(response),
                Err(error) if Transient::find(&failure).is_none() => failure = error,
                Err(_) => {}
            }
        }
        Err(failure)
    }

    fn connect(&mut self) -> io::Result<Connection> {
        let response = self.request()?;
        let range = response.header(CONTENT_RANGE);
        let length = response.header(CONTENT_LENGTH);
        let (position, size) = match range.as_deref().and_then(parse_range) {
            Some(range) => range,
            None if response.status() == StatusCode::PARTIAL_CONTENT => (self.offset, None),
            // The server ignores `Range`.
            None => (0, length.and_then(|it| it.parse().ok())),
        };
        if position > self.offset {
            let (server, offset) = (response.server(), self.offset);
            return Err(io::Error::other(format!(
                "{server} sends it from the byte {position} on, instead of {offset}"
            )));
        }
        self.size = size.unwrap_or(self.size);
        if self.size > MAX_LAYER_BYTES {
            let reason = format!("it is larger than {MAX_LAYER_BYTES} bytes");
            return Err(io::Error::other(reason));
        }
        Ok(Connection { response, position })
    }

    /// Reads from the connection, and opens one if there is none.
    fn receive(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let connection = match self.connection.take() {
            Some(connection) => connection,
            None => match self.connect() {
                // The manifest overstates the size. The digest will tell whether anything is missing.
                Err(error) if error.kind() == ErrorKind::UnexpectedEof => return Ok(0),
                connection => connection?,
            },
        };
        let Connection { response, position } = self.connection.insert(connection);
        let known = self.offset - *position;
        *position += io::copy(&mut response.take(known), &mut io::sink())?;
        let left = self.size.saturating_sub(self.offset);
        let read = response.take(left).read(buffer)?;
        if read == 0 && left > 0 {
            let server = response.server();
            let text = format!("the connection to {server} has failed: its response ends early");
            return Err(Transient::connection(text));
        }
        *position += read as u64;
        self.offset += read as u64;
        Ok(read)
    }
}

impl Read for Download {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if buffer.is_empty() {
            return Ok(0);
        }
        loop {
            let mut error = match self.receive(buffer) {
                Ok(read) => {
                    (self.has_advanced, self.backoff) = (true, Backoff::default());
                    return Ok(read);
                }
                Err(error) => error,
            };
            let was_connected = self.connection.take().is_some();
            let has_advanced = mem::take(&mut self.has_advanced);
            let is_at_mirror = was_connected && self.place < self.endpoints.registry_place();
            // A stall is final only if neither a new connection nor another endpoint is likely to help.
            if error.kind() == ErrorKind::TimedOut && (has_advanced || is_at_mirror) {
                error = Transient::connection(error.to_string());
            }
            // This endpoint answers, but never gets further.
            if was_connected && !has_advanced {
                self.place += 1;
            }
            self.backoff.wait(&self.context, error)?;
        }
    }
}

/// Returns the first byte and the total size in a header such as `bytes 10-99/100`.
fn parse_range(header: &str) -> Option<(u64, Option<u64>)> {
    let (first, rest) = header.strip_prefix("bytes")?.split_once('-')?;
    let size = rest.split_once('/').and_then(|(_, size)| size.parse().ok());
    Some((first.trim_start_matches([' ', '=']).parse().ok()?, size))
}
