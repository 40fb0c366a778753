//! Health and readiness checks over the network.

use std::io;
use std::sync::Arc;

use runtime::Node;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::aws_lc_rs;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::{ClientConfig, DigitallySignedStruct, SignatureScheme};
use scheduler_core::{ProbeRequest, ProbeResult};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::time::timeout;
use tokio_rustls::TlsConnector;

use super::options::authority;

/// Number of bytes of a response that are read. Closing earlier makes many servers log an error.
const MAX_RESPONSE_BYTES: u64 = 64 << 10;

/// The outcome of a probe.
pub(super) enum Outcome {
    Probed(ProbeResult),
    /// Neither the task nor its agent could be reached, for this reason.
    NotReached(String),
}

/// The progress of a probe, which outlasts its timeout.
#[derive(Default)]
struct Progress {
    is_connected: bool,
    status: Option<u16>,
}

pub(super) async fn probe(node: &Node, request: &ProbeRequest) -> Outcome {
    let address = authority(&request.host, request.port);
    let mut progress = Progress::default();
    let probe = ask(node, request, &address, &mut progress);
    let (failure, is_refused) = match timeout(request.timeout, probe).await {
        // What follows the status can't change the result.
        _ if progress.status.is_some() => return Outcome::Probed(Ok(progress.status)),
        Ok(Ok(())) => return Outcome::Probed(Ok(None)),
        Ok(Err(error)) => (format!("{address}: {error}"), is_refusal(&error)),
        Err(_) => {
            let time = request.timeout;
            (format!("{address} did not respond within {time:?}"), false)
        }
    };
    if let Some((host, port)) = request.agent.as_ref().filter(|_| !progress.is_connected) {
        // A firewall drops or refuses all connections alike, so only a difference proves something.
        let is_alike = match timeout(request.timeout, connect(node, host, *port)).await {
            Ok(Ok(_)) => false,
            Ok(Err(error)) => is_refusal(&error) == is_refused,
            Err(_) => !is_refused,
        };
        if is_alike {
            return Outcome::NotReached(format!(
                "{failure}, and its agent can't be reached either"
            ));
        }
    }
    Outcome::Probed(Err(failure))
}

fn is_refusal(error: &io::Error) -> bool {
    error.kind() == io::ErrorKind::ConnectionRefused
}

async fn connect(
    node: &Node,
    host: &str,
    port: u16,
) -> io::Result<impl AsyncRead + AsyncWrite + Unpin + use<>> {
    let world = node.world();
    world.connect(world.resolve(host, port).await?).await
}

async fn ask(
    node: &Node,
    request: &ProbeRequest,
    address: &str,
    progress: &mut Progress,
) -> io::Result<()> {
    let socket = connect(node, &request.host, request.port).await?;
    progress.is_connected = true;
    let status = &mut progress.status;
    let Some(path) = &request.path else {
        return Ok(());
    };
    let head = format!(
        "GET {path} HTTP/1.1\r\nHost: {address}\r\nUser-Agent: mesos-scheduler\r\nConnection: close\r\n\r\n"
    );
    if !request.tls {
        return get(socket, &head, status).await;
    }
    let config = ClientConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()))
        .with_safe_default_protocol_versions()
        .map_err(io::Error::other)?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(AnyCertificate))
        .with_no_client_auth();
    let name = ServerName::try_from(request.host.clone()).map_err(io::Error::other)?;
    let socket = TlsConnector::from(Arc::new(config))
        .connect(name, socket)
        .await?;
    get(socket, &head, status).await
}

async fn get(
    mut socket: impl AsyncRead + AsyncWrite + Unpin,
    head: &str,
    status: &mut Option<u16>,
) -> io::Result<()> {
    socket.write_all(head.as_bytes()).await?;
    socket.flush().await?;
    let mut start = [0; "HTTP/1.1 200".len()];
    socket.read_exact(&mut start).await?;
    let text = str::from_utf8(&start)
        .ok()
        .filter(|it| it.starts_with("HTTP/1."));
    let code = text.and_then(|text| text.split_once(' ')?.1.parse().ok());
    *status = Some(code.ok_or_else(|| io::Error::other("the response is not HTTP"))?);
    tokio::io::copy(&mut socket.take(MAX_RESPONSE_BYTES), &mut tokio::io::sink())
        .await
        .map(drop)
}

/// Accepts any server. A probe sends no secrets, and tasks rarely have a certificate for their agent.
#[derive(Debug)]
struct AnyCertificate;

impl ServerCertVerifier for AnyCertificate {
    fn verify_server_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn verify_tls13_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        aws_lc_rs::default_provider()
            .signature_verification_algorithms
            .supported_schemes()
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use runtime::{NodeConfig, World};

    use super::*;

    #[test]
    fn probes_tell_the_status_or_why_there_is_none() {
        runtime::run(async {
            let config = NodeConfig::new(([127, 0, 0, 1], 0).into());
            let server = Node::start(config).await.unwrap();
            let ask = async |path: Option<&str>, tls| {
                let request = ProbeRequest {
                    host: "127.0.0.1".to_owned(),
                    port: server.address().port(),
                    path: path.map(str::to_owned),
                    tls,
                    timeout: Duration::from_secs(5),
                    agent: None,
                };
                match probe(&Node::offline(World::Real), &request).await {
                    Outcome::Probed(result) => result,
                    Outcome::NotReached(reason) => panic!("{reason}"),
                }
            };
            assert_eq!(ask(None, false).await, Ok(None));
            assert_eq!(ask(Some("/metrics/snapshot"), false).await, Ok(Some(200)));
            assert_eq!(ask(Some("/nothing"), false).await, Ok(Some(404)));
            assert!(ask(Some("/"), true).await.is_err());
        });
    }
}
