//! A client of the endpoints by which an agent exports and imports a persistent volume.

use std::time::Duration;

use bytes::Bytes;
use extensions::image_settings::{LeftFiles, ListedUpload, TriedChange};
use extensions::transfers::{
    COMPARE_PATH, EXPORT_PATH, IMPORT_PATH, Losses, MAX_RECORD_BYTES, USAGE_PATH, Usage,
};
use futures_util::{Stream, StreamExt as _};
use http::header::CONTENT_TYPE;
use http::{HeaderValue, Method, Request, Response, StatusCode};
use http_body_util::{BodyExt as _, Limited, StreamBody};
use hyper::body::{Frame, Incoming};
use runtime::recordio;
use runtime_core::percent;
use serde::de::DeserializeOwned;
use tokio::time::timeout;

use crate::agent_client::{AgentError, refused};
use crate::http_client::fetch::FetchError;
use crate::http_client::{Client, Endpoint, EndpointError};

/// Maximum time until a response begins, and between two parts of it.
const STALL_TIMEOUT: Duration = Duration::from_secs(120);
/// Maximum size of a response other than an archive.
const MAX_RESPONSE_BYTES: usize = 64 << 10;

/// A client for one volume.
#[derive(Debug, Clone)]
pub struct VolumeClient {
    client: Client,
    authority: String,
    query: String,
}

/// An archive that is still arriving.
#[derive(Debug)]
pub struct Export(Incoming);

impl VolumeClient {
    /// Creates a client for a volume of the agent at `host:port`.
    pub fn new(client: Client, authority: &str, role: &str, id: &str) -> Self {
        Self {
            client: client.with_timeout(STALL_TIMEOUT),
            authority: authority.to_owned(),
            query: format!("role={}&id={}", percent::encode(role), percent::encode(id)),
        }
    }

    /// Measures the volume.
    ///
    /// # Errors
    ///
    /// If the agent can't be reached or refuses. The status is 404 if it lacks the volume.
    pub async fn usage(&self) -> Result<Usage, AgentError> {
        json(self.get(USAGE_PATH).await?).await
    }

    /// Returns the files that would keep a change out of the volume, or that it would remove or leave.
    ///
    /// # Errors
    ///
    /// If the agent can't be reached or refuses. The status is 404 if it is of release 1.14 or earlier.
    pub async fn compare(&self, upload: ListedUpload) -> Result<Option<LeftFiles>, AgentError> {
        let [subpath, target] = [&upload.subpath, &upload.target]
            .map(|path| percent::encode(&path.to_string_lossy()).to_string());
        let (change, list) = match upload.change {
            TriedChange::Upload { list, replaces } => (format!("replace={replaces}"), list),
            TriedChange::Undo(version) => (format!("undo={version}"), Vec::new()),
        };
        let parameters = format!("&subpath={subpath}&target={target}&{change}");
        let endpoint = self.endpoint(COMPARE_PATH, &parameters)?;
        let mut request = Request::new(Bytes::from(list));
        *request.method_mut() = Method::POST;
        json(accepted(self.client.open(&endpoint, request).await?).await?).await
    }

    /// Begins to read the volume's archive.
    ///
    /// # Errors
    ///
    /// If the agent can't be reached or refuses. The status is 409 while a task or another transfer has the volume.
    pub async fn export(&self) -> Result<Export, AgentError> {
        Ok(Export(self.get(EXPORT_PATH).await?))
    }

    /// Fills the volume from an archive. Unless `may_replace`, the volume must be empty.
    ///
    /// # Errors
    ///
    /// If the agent can't be reached or refuses. The status is 422 if it has changed nothing because of the archive.
    pub async fn import(
        &self,
        archive: impl Stream<Item = Bytes> + 'static,
        may_replace: bool,
    ) -> Result<Losses, AgentError> {
        let frames = archive.map(|piece| {
            let mut records = Vec::new();
            for part in piece.chunks(MAX_RECORD_BYTES) {
                recordio::encode_into(part, &mut records);
            }
            Ok(Frame::data(Bytes::from(records)))
        });
        let mut request = Request::new(StreamBody::new(frames));
        *request.method_mut() = Method::PUT;
        let media_type = HeaderValue::from_static("application/recordio");
        request.headers_mut().insert(CONTENT_TYPE, media_type);
        let endpoint = self.endpoint(IMPORT_PATH, &format!("&replace={may_replace}"))?;
        json(accepted(self.client.upload(&endpoint, request).await?).await?).await
    }

    async fn get(&self, path: &str) -> Result<Incoming, AgentError> {
        let (endpoint, request) = (self.endpoint(path, "")?, Request::new(Bytes::new()));
        accepted(self.client.open(&endpoint, request).await?).await
    }

    fn endpoint(&self, path: &str, parameters: &str) -> Result<Endpoint, EndpointError> {
        let target = format!("/slave(1)/{path}?{}{parameters}", self.query);
        Endpoint::at(&self.authority, &target)
    }
}

impl Export {
    /// Waits for the next piece. Returns `None` at the end of a whole archive.
    ///
    /// # Errors
    ///
    /// If the agent breaks the export off, or falls silent.
    pub async fn next(&mut self) -> Result<Option<Bytes>, AgentError> {
        match timeout(STALL_TIMEOUT, self.0.frame()).await {
            Ok(None) => Ok(None),
            Ok(Some(Ok(frame))) => Ok(Some(frame.into_data().unwrap_or_default())),
            Ok(Some(Err(_))) | Err(_) => {
                let reason =
                    "the export broke off. Unless the network has failed, the agent's log says why";
                Err(FetchError::Failed(reason.to_owned()).into())
            }
        }
    }
}

/// Returns the body of a response, unless that is a refusal.
async fn accepted(response: Response<Incoming>) -> Result<Incoming, AgentError> {
    match response.status() {
        StatusCode::OK => Ok(response.into_body()),
        status => Err(refused(status, &read(response.into_body()).await?)),
    }
}

async fn read(body: Incoming) -> Result<Bytes, AgentError> {
    let whole = timeout(
        STALL_TIMEOUT,
        Limited::new(body, MAX_RESPONSE_BYTES).collect(),
    )
    .await;
    let whole = whole.map_err(|error| AgentError::Unreadable(error.to_string()))?;
    let whole = whole.map_err(|error| AgentError::Unreadable(error.to_string()))?;
    Ok(whole.to_bytes())
}

async fn json<T: DeserializeOwned>(body: Incoming) -> Result<T, AgentError> {
    serde_json::from_slice(&read(body).await?)
        .map_err(|error| AgentError::Unreadable(error.to_string()))
}
