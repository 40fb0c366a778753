//! Sessions of the crate `zookeeper-client`.

use std::future::ready;
use std::time::Duration;

use daemon_flags::ZkUrl;
use runtime::tls::PemTexts;
use tokio::time::timeout;
use zookeeper_client::{
    Acl, Acls, CreateMode, Error, Permission, SessionState, StateWatcher, TlsCa, TlsCerts,
    TlsDynamicCerts, TlsIdentity, TlsOptions,
};

use super::adapter::Adapter;
use super::settings::{absolute, certificates, servers};
use super::watches::Watches;
use super::{Change, NodeKind, Pending, Session, Version, ZkError};

/// Time between looks at the files of the certificates.
const CERTIFICATE_POLL_INTERVAL: Duration = Duration::from_secs(5);

/// Everything for the creator, and read for the world.
static PROTECTED: [Acl; 2] = [
    Acl::new_const(Permission::READ, "world", "anyone"),
    Acl::new_const(Permission::ALL, "auth", ""),
];

/// A session of `zookeeper-client`. It reconnects with pauses, and restores credentials and watches.
#[derive(Debug)]
pub(super) struct Client {
    client: zookeeper_client::Client,
    has_credentials: bool,
    is_private: bool,
    watches: Watches,
    /// The timeout that the server has granted. It also limits each request.
    session_timeout: Duration,
    /// The node that all paths are relative to. Empty for the root of the ensemble.
    root: String,
}

impl Adapter for Client {
    async fn open(url: &ZkUrl, requested_timeout: Duration) -> Result<Self, ZkError> {
        // For newer servers the crate creates nodes by `create2`, which only adds to the response.
        let mut connector = zookeeper_client::Client::connector()
            .with_server_version(3, 4, 0)
            .with_session_timeout(requested_timeout);
        if let Some(credentials) = &url.credentials {
            connector = connector.with_auth("digest", credentials.as_bytes());
        }
        let servers = servers(url).join(",");
        let client = match certificates()? {
            None => connector.connect(&servers).await?,
            Some(texts) => {
                let certificates = TlsDynamicCerts::new(parse(&texts)?);
                let options = TlsOptions::new().with_certs(certificates.clone());
                let client = connector.with_tls(options).secure_connect(&servers).await?;
                tokio::spawn(follow_renewals(certificates, texts, client.state_watcher()));
                client
            }
        };
        Ok(Self {
            session_timeout: client.session_timeout(),
            client,
            has_credentials: url.credentials.is_some(),
            is_private: false,
            watches: Watches::new(),
            root: String::new(),
        })
    }

    fn granted_timeout(&self) -> Duration {
        self.session_timeout
    }

    fn set_root(&mut self, root: &str) {
        root.clone_into(&mut self.root);
    }

    fn make_private(&mut self) {
        self.is_private = true;
    }
}

fn parse(texts: &PemTexts) -> Result<TlsCerts, Error> {
    let mut certificates = TlsCerts::builder().with_ca(TlsCa::from_pem(&texts.authorities)?);
    if let Some((certificate, key)) = &texts.identity {
        certificates = certificates.with_identity(TlsIdentity::from_pem(certificate, key)?);
    }
    certificates.build()
}

/// Passes changed certificates on until the session ends. It may outlive them, and needs them to reconnect.
async fn follow_renewals(used: TlsDynamicCerts, mut known: PemTexts, mut states: StateWatcher) {
    while !states.state().is_terminated() {
        // A broken connection is the moment at which they are needed.
        let _ = timeout(CERTIFICATE_POLL_INTERVAL, states.changed()).await;
        if let Ok(Some(texts)) = certificates()
            && texts != known
            && let Ok(parsed) = parse(&texts)
        {
            used.update(parsed);
            known = texts;
        }
    }
}

impl Client {
    /// Sends a request as soon as the session is connected.
    fn request<T, F>(
        &self,
        send: impl FnOnce(zookeeper_client::Client) -> F + Send + 'static,
    ) -> Pending<T>
    where
        F: Future<Output = Result<T, Error>> + Send,
    {
        let client = self.client.clone();
        let limit = self.session_timeout;
        Box::pin(async move {
            let response = async {
                let mut states = client.state_watcher();
                while client.state() == SessionState::Disconnected {
                    states.changed().await;
                }
                send(client).await
            };
            let response = timeout(limit, response).await;
            Ok(response.unwrap_or(Err(Error::Timeout))?)
        })
    }
}

impl Session for Client {
    fn create(&self, path: &str, data: &[u8], kind: NodeKind) -> Pending<String> {
        let node = absolute(&self.root, path);
        let (path, data) = (path.to_owned(), data.to_owned());
        let acls = match self.has_credentials {
            true if self.is_private => Acls::creator_all(),
            true => Acls::new(&PROTECTED),
            false => Acls::anyone_all(),
        };
        self.request(move |client| async move {
            let mode = match kind {
                NodeKind::Persistent => CreateMode::Persistent,
                NodeKind::EphemeralSequential => CreateMode::EphemeralSequential,
            };
            let (_, sequence) = client.create(&node, &data, &mode.with_acls(acls)).await?;
            Ok(match kind {
                NodeKind::Persistent => path,
                NodeKind::EphemeralSequential => format!("{path}{sequence}"),
            })
        })
    }

    fn read(&self, path: &str) -> Pending<(Vec<u8>, Version)> {
        let node = absolute(&self.root, path);
        self.request(|client| async move {
            let (data, stat) = client.get_data(&node).await?;
            Ok((data, Version(stat.version)))
        })
    }

    fn write(&self, path: &str, data: &[u8], version: Version) -> Pending<Version> {
        let (node, data) = (absolute(&self.root, path), data.to_owned());
        self.request(move |client| async move {
            let stat = client.set_data(&node, &data, Some(version.0)).await?;
            Ok(Version(stat.version))
        })
    }

    fn delete(&self, path: &str) -> Pending<()> {
        let node = absolute(&self.root, path);
        self.request(|client| async move { client.delete(&node, None).await })
    }

    fn delete_version(&self, path: &str, version: Version) -> Pending<()> {
        let node = absolute(&self.root, path);
        self.request(move |client| async move { client.delete(&node, Some(version.0)).await })
    }

    fn protect(&self) -> Pending<bool> {
        if !self.has_credentials || self.root.is_empty() {
            return Box::pin(ready(Ok(false)));
        }
        let root = self.root.clone();
        self.request(|client| async move {
            let (acls, stat) = client.get_acl(&root).await?;
            let is_open =
                |acl: &Acl| acl.scheme() == "world" && acl.permission() != Permission::READ;
            if !acls.iter().any(is_open) {
                return Ok(false);
            }
            match client.set_acl(&root, &PROTECTED, Some(stat.aversion)).await {
                // Another session has done it.
                Err(Error::BadVersion) => Ok(false),
                result => result.map(|_| true),
            }
        })
    }

    fn children(&self, path: &str) -> Pending<(Vec<String>, Change)> {
        let (node, watches) = (absolute(&self.root, path), self.watches.clone());
        self.request(|client| async move {
            let mut states = client.state_watcher();
            let (names, mut watch) = watches.children(client, node).await?;
            let change: Change = Box::pin(async move {
                tokio::select! {
                    _ = watch.changed() => {}
                    _ = states.changed() => {}
                }
            });
            Ok((names, change))
        })
    }

    fn ended(&self) -> Change {
        let mut states = self.client.state_watcher();
        let mut state = self.client.state();
        Box::pin(async move {
            while !state.is_terminated() {
                state = states.changed().await;
            }
        })
    }
}

impl From<Error> for ZkError {
    fn from(error: Error) -> Self {
        match error {
            Error::NoNode => Self::NoNode,
            Error::NodeExists => Self::NodeExists,
            Error::BadVersion => Self::WrongVersion,
            Error::NoAuth | Error::AuthFailed => Self::NotAllowed,
            Error::SessionExpired | Error::ClientClosed => Self::Expired,
            // The server refused the request, or it was never sent.
            Error::BadArguments(_)
            | Error::InvalidAcl
            | Error::NoChildrenForEphemerals
            | Error::NotEmpty
            | Error::QuotaExceeded
            | Error::Unimplemented => Self::Other(error.to_string()),
            _ => Self::Disconnected,
        }
    }
}
