//! Copies whole files from the sandbox of a task, byte for byte.

use std::collections::BTreeMap;
use std::io::{self, Write};
use std::time::Duration;

use bytes::Bytes;
use http::header::LOCATION;
use http::{Request, StatusCode};
use http_body_util::{BodyExt as _, Limited};
use messages::v1::Task;
use model::sandbox;
use runtime_core::percent;
use serde::Deserialize;
use thiserror::Error;
use tokio::time::timeout;

use super::route::MAX_REDIRECTS;
use super::{Cluster, ClusterError};
use crate::http_client::Endpoint;

/// Maximum time between two parts of a response.
const STALL_TIMEOUT: Duration = Duration::from_secs(30);

/// Maximum size of the text of a refusal, in bytes.
const MAX_REFUSAL_BYTES: usize = 64 << 10;

/// The reason why a file was not copied.
#[derive(Debug, Error)]
pub enum DownloadError {
    /// The file can't be read.
    #[error(transparent)]
    Cluster(#[from] ClusterError),
    /// The copy can't be written.
    #[error(transparent)]
    Write(#[from] io::Error),
}

impl ClusterError {
    /// Returns whether a failover, a restart or an agent that hangs can cause this error.
    pub fn is_temporary(&self) -> bool {
        match self {
            Self::Unreachable(_) | Self::NotElected(_) | Self::NoneLeads(_) | Self::NoLeader => {
                true
            }
            Self::Refused { status: 404, .. } => !self.is_missing_file(),
            Self::Refused { status, .. } => matches!(status, 502 | 503),
            _ => false,
        }
    }

    /// Returns whether a file of a sandbox is missing. If its agent is, the response says so.
    pub fn is_missing_file(&self) -> bool {
        // Only downloads get the text.
        matches!(self, Self::Refused { status: 404, text } if ["", "404 Not Found."].contains(&text.as_str()))
            || self.is_removed()
    }

    /// Returns whether a whole sandbox is gone for good. The error's text says when it was removed.
    pub const fn is_removed(&self) -> bool {
        matches!(self, Self::Refused { status: 410, .. })
    }
}

impl Cluster {
    /// Returns the sizes of the files in the sandbox of a task, by their names.
    ///
    /// # Errors
    ///
    /// If there is no such sandbox, or it can't be read.
    pub async fn sandbox_sizes(&self, task: &Task) -> Result<BTreeMap<String, u64>, ClusterError> {
        #[derive(Deserialize)]
        struct Listed {
            path: String,
            size: u64,
        }
        let files: Vec<Listed> = self.json(&target("browse", task, "")).await?;
        let by_name = |it: &Listed| Some((it.path.rsplit('/').next()?.to_owned(), it.size));
        Ok(files.iter().filter_map(by_name).collect())
    }

    /// Writes a file in the sandbox of a task to `copy`, while it arrives.
    ///
    /// # Errors
    ///
    /// If there is no such file, or it can't be read or written to its end.
    pub async fn download(
        &self,
        task: &Task,
        file: &str,
        copy: &mut impl Write,
    ) -> Result<(), DownloadError> {
        let broken = || ClusterError::Refused {
            status: StatusCode::BAD_GATEWAY.as_u16(),
            text: format!("the download of '{file}' broke off"),
        };
        let mut body = self
            .open(&target("download", task, &format!("/{file}")))
            .await?;
        while let Some(frame) = timeout(STALL_TIMEOUT, body.frame())
            .await
            .map_err(|_| broken())?
        {
            if let Some(data) = frame.map_err(|_| broken())?.data_ref() {
                copy.write_all(data)?;
            }
        }
        Ok(())
    }

    /// Requests a path from the leading master, and returns the body before it has arrived.
    async fn open(&self, path: &str) -> Result<hyper::body::Incoming, ClusterError> {
        let mut endpoint = Endpoint::at(&self.master_address().await?, path)?;
        for _ in 0..MAX_REDIRECTS {
            let response = self
                .client()
                .open(&endpoint, Request::new(Bytes::new()))
                .await?;
            let location = response.headers().get(LOCATION);
            match (response.status(), location.and_then(|it| it.to_str().ok())) {
                (StatusCode::TEMPORARY_REDIRECT, Some(location)) => {
                    endpoint = endpoint.redirected(location)?;
                }
                (status, _) if status.is_success() => return Ok(response.into_body()),
                (status, _) => {
                    let body = Limited::new(response.into_body(), MAX_REFUSAL_BYTES).collect();
                    let body = timeout(STALL_TIMEOUT, body).await.ok().and_then(Result::ok);
                    let text = body.map_or(Bytes::from_static(b"?"), |it| it.to_bytes());
                    return Err(ClusterError::refused(status, &text));
                }
            }
        }
        Err(ClusterError::NoLeader)
    }
}

/// Returns the request for a path below the sandbox of a task.
fn target(endpoint: &str, task: &Task, below: &str) -> String {
    let agent = percent::encode(&task.agent_id.value);
    let path = format!("{}{below}", sandbox::path(task));
    let path = percent::encode(&path);
    format!("/master/files/{endpoint}?agent_id={agent}&path={path}")
}
