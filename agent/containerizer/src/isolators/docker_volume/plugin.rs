//! Docker's protocol for volume plugins: JSON by HTTP, on a socket that is found by the plugin's name.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::path::{Path, PathBuf};
use std::time::Duration;

use bytes::Bytes;
use http::header::{ACCEPT, CONTENT_TYPE, HOST};
use http::{Request, StatusCode};
use http_body_util::{BodyExt as _, Full, Limited};
use hyper_util::rt::TokioIo;
use serde_json::{Value, json};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpStream, UnixStream};
use tokio::time::timeout;

use crate::isolators::config_file;

/// Maximum time for a call, as in Docker. Attaching a cloud's disk can take a minute.
const CALL_TIMEOUT: Duration = Duration::from_secs(120);
/// Maximum size of a response.
const MAX_RESPONSE_BYTES: usize = 1 << 20;
const MEDIA_TYPE: &str = "application/vnd.docker.plugins.v1.2+json";

/// The reason why a call has failed.
#[derive(Debug, thiserror::Error)]
pub(super) enum PluginError {
    /// The plugin has answered with an error.
    #[error("it says: {0:.500}")]
    Refused(String),
    /// There is no valid answer, so the call may have had its effect or not.
    #[error("{0}")]
    Unclear(String),
}

impl PluginError {
    pub(super) fn unclear(reason: impl Display) -> Self {
        Self::Unclear(reason.to_string())
    }
}

/// The address of a plugin.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Plugin {
    Unix(PathBuf),
    Tcp(String),
}

impl Plugin {
    /// Finds a plugin, and makes sure that it serves volumes. Blocks briefly.
    pub(super) async fn activate(folders: &[PathBuf], name: &str) -> Result<Self, PluginError> {
        let plugin = Self::find(folders, name).map_err(PluginError::Unclear)?;
        let answer = plugin.call("Plugin.Activate", json!({})).await?;
        let kinds = field(&answer, "Implements").and_then(Value::as_array);
        match kinds.is_some_and(|kinds| kinds.iter().any(|it| it == "VolumeDriver")) {
            true => Ok(plugin),
            false => Err(PluginError::unclear("it is no volume plugin")),
        }
    }

    fn find(folders: &[PathBuf], name: &str) -> Result<Self, String> {
        let places = folders.iter().flat_map(|it| [it.clone(), it.join(name)]);
        let files = places.flat_map(|it| {
            ["sock", "spec", "json"].map(|kind| (it.join(format!("{name}.{kind}")), kind))
        });
        let Some((file, kind)) = files.into_iter().find(|(file, _)| file.exists()) else {
            let folders: Vec<_> = folders.iter().map(|it| it.display().to_string()).collect();
            return Err(format!(
                "there is no {name}.sock, {name}.spec or {name}.json in {}: start the plugin on this agent",
                folders.join(", ")
            ));
        };
        match kind {
            "sock" => Ok(Self::Unix(file)),
            _ => Self::read(&file).map_err(|reason| format!("'{}': {reason}", file.display())),
        }
    }

    /// Reads a file with a plugin's URL, alone or as `Addr` in JSON.
    fn read(file: &Path) -> Result<Self, String> {
        let text = config_file::read(file).map_err(|error| error.to_string())?;
        let text = text.trim();
        let json: Value = serde_json::from_str(text).unwrap_or_default();
        let url = field(&json, "Addr").and_then(Value::as_str).unwrap_or(text);
        let has_tls = field(&json, "TLSConfig").is_some_and(Value::is_object);
        match url.split_once("://") {
            Some(("unix", path)) => Ok(Self::Unix(path.into())),
            Some(("tcp" | "http", address)) if !has_tls => {
                Ok(Self::Tcp(address.trim_end_matches('/').to_owned()))
            }
            _ => Err("expected unix://PATH or tcp://HOST:PORT; TLS is not supported".to_owned()),
        }
    }

    /// Creates a volume unless the plugin has it. Some plugins refuse to create one twice, so Docker asks first, too.
    pub(super) async fn create_if_missing(
        &self,
        name: &str,
        options: BTreeMap<String, String>,
    ) -> Result<(), PluginError> {
        if self.has(name).await {
            return Ok(());
        }
        let request = json!({"Name": name, "Opts": options});
        match self.call("VolumeDriver.Create", request).await {
            // Another machine may have created it meanwhile.
            Err(PluginError::Refused(_)) if self.has(name).await => Ok(()),
            created => created.map(drop),
        }
    }

    /// Returns whether the plugin knows a volume. The protocol can't tell a missing volume from other errors.
    async fn has(&self, name: &str) -> bool {
        let answer = self.call("VolumeDriver.Get", json!({"Name": name})).await;
        answer.is_ok_and(|it| field(&it, "Volume").is_some_and(Value::is_object))
    }

    /// Returns the folder in which the plugin has mounted a volume.
    pub(super) async fn mount(&self, name: &str, caller: &str) -> Result<PathBuf, PluginError> {
        let request = json!({"Name": name, "ID": caller});
        let answer = self.call("VolumeDriver.Mount", request).await?;
        let folder = field(&answer, "Mountpoint").and_then(Value::as_str);
        match Path::new(folder.unwrap_or_default()) {
            folder if folder.is_absolute() && folder.exists() => Ok(folder.to_owned()),
            folder => Err(PluginError::Unclear(format!(
                "the agent can't see its mount point '{}': run the plugin on the host",
                folder.display()
            ))),
        }
    }

    pub(super) async fn unmount(&self, name: &str, caller: &str) -> Result<(), PluginError> {
        let request = json!({"Name": name, "ID": caller});
        self.call("VolumeDriver.Unmount", request).await.map(drop)
    }

    async fn call(&self, method: &str, request: Value) -> Result<Value, PluginError> {
        let exchange = async {
            match self {
                Self::Unix(path) => post(UnixStream::connect(path).await?, method, request).await,
                Self::Tcp(address) => {
                    post(TcpStream::connect(address.as_str()).await?, method, request).await
                }
            }
        };
        let silent = |_| {
            PluginError::Unclear(format!(
                "it doesn't answer within {} seconds",
                CALL_TIMEOUT.as_secs()
            ))
        };
        let broken =
            |error| PluginError::Unclear(format!("{method}: {error}; check that the plugin runs"));
        let (status, body) = timeout(CALL_TIMEOUT, exchange)
            .await
            .map_err(silent)?
            .map_err(broken)?;
        let answer: Value = serde_json::from_slice(&body).unwrap_or_default();
        match field(&answer, "Err")
            .and_then(Value::as_str)
            .filter(|it| !it.is_empty())
        {
            Some(error) => Err(PluginError::Refused(error.to_owned())),
            None if status.is_success() => Ok(answer),
            None => Err(PluginError::Refused(format!(
                "{status} {}",
                String::from_utf8_lossy(&body).trim()
            ))),
        }
    }
}

/// Returns a field of an object. Docker ignores the case of names, so plugins may use any.
fn field<'a>(object: &'a Value, name: &str) -> Option<&'a Value> {
    let mut fields = object.as_object()?.iter();
    fields.find_map(|(key, value)| key.eq_ignore_ascii_case(name).then_some(value))
}

async fn post(
    stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
    method: &str,
    request: Value,
) -> Result<(StatusCode, Bytes), Box<dyn std::error::Error + Send + Sync>> {
    let request = Request::post(format!("/{method}"))
        .header(HOST, "localhost")
        .header(ACCEPT, MEDIA_TYPE)
        .header(CONTENT_TYPE, MEDIA_TYPE)
        .body(Full::new(Bytes::from(request.to_string())))?;
    let (mut sender, connection) =
        hyper::client::conn::http1::handshake(TokioIo::new(stream)).await?;
    // It ends when the sender and the response are dropped.
    tokio::spawn(connection);
    let (head, body) = sender.send_request(request).await?.into_parts();
    let body = Limited::new(body, MAX_RESPONSE_BYTES).collect().await?;
    Ok((head.status, body.to_bytes()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_can_name_the_address_of_a_plugin() {
        let work = tempfile::tempdir().unwrap();
        let find = |file: &str, text: &str| {
            std::fs::write(work.path().join(file), text).unwrap();
            Plugin::find(&[work.path().to_owned()], &file[..1])
        };
        assert_eq!(
            find("a.spec", "unix:///a.sock\r\n"),
            Ok(Plugin::Unix("/a.sock".into()))
        );
        let json = r#"{"Name": "b", "Addr": "http://host:1/"}"#;
        assert_eq!(find("b.json", json), Ok(Plugin::Tcp("host:1".to_owned())));
        assert!(
            find("c.spec", "https://host:1")
                .unwrap_err()
                .contains("TLS")
        );
        assert!(find("d.txt", "").unwrap_err().contains("start the plugin"));
    }
}
