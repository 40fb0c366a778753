//! Registries with a folder in `--docker_certs_dir`.

use std::io::{self, BufRead as _, BufReader, Write as _};
use std::net::{TcpListener, TcpStream};
use std::sync::{Arc, mpsc};
use std::thread;

use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::WebPkiClientVerifier;
use rustls::{RootCertStore, ServerConfig, ServerConnection, StreamOwned};
use tests::encryption::Certificates;

use super::mock::{Exchange, Mock};
use super::{Bench, assert_fails, image, pull, text};

/// Puts TLS before a mock. Returns its port, and for each request whether the client had a valid certificate.
fn with_tls(mock: &Mock, certificates: &Certificates) -> (u16, mpsc::Receiver<bool>) {
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let read = |name| CertificateDer::from_pem_file(certificates.path(name)).unwrap();
    let mut roots = RootCertStore::empty();
    roots.add(read("ca.pem")).unwrap();
    let verifier = WebPkiClientVerifier::builder_with_provider(roots.into(), provider.clone());
    let verifier = verifier.allow_unauthenticated().build().unwrap();
    let key = PrivateKeyDer::from_pem_file(certificates.path("node.key")).unwrap();
    let config = ServerConfig::builder_with_provider(provider);
    let config = config.with_safe_default_protocol_versions().unwrap();
    let config = config.with_client_cert_verifier(verifier);
    let config = Arc::new(
        config
            .with_single_cert(vec![read("node.pem")], key)
            .unwrap(),
    );
    let (listener, (sender, clients)) =
        (TcpListener::bind("127.0.0.1:0").unwrap(), mpsc::channel());
    let port = listener.local_addr().unwrap().port();
    let address = mock.url.trim_start_matches("http://").to_owned();
    let forward = move |stream: TcpStream| -> io::Result<()> {
        let mut client = StreamOwned::new(ServerConnection::new(config.clone()).unwrap(), stream);
        let (mut reader, mut head) = (BufReader::new(&mut client), String::new());
        while reader.read_line(&mut head)? > 2 {}
        let _ = sender.send(client.conn.peer_certificates().is_some());
        let mut server = TcpStream::connect(&address)?;
        server.write_all(head.as_bytes())?;
        io::copy(&mut server, &mut client)?;
        client.flush()
    };
    thread::spawn(move || {
        for stream in listener.incoming() {
            let _ = forward(stream.unwrap());
        }
    });
    (port, clients)
}

#[tokio::test]
async fn a_registry_gets_its_client_certificate_and_its_storage_does_not() {
    let (certificates, image) = (Certificates::create(), image("mutual"));
    certificates.add("a-stranger", None, &[]);
    let (port, storage) = with_tls(&Mock::start(&image, Exchange::serve), &certificates);
    let redirect = move |it: &mut Exchange| it.redirect(&format!("https://localhost:{port}"));
    let (port, registry) = with_tls(&Mock::start(&image, redirect), &certificates);
    let bench = Bench::with_registry("https://unused.invalid");
    let (store, name) = (bench.open(), format!("127.0.0.1:{port}/app"));
    let (from, to) = (certificates.path(""), format!("certs.d/127.0.0.1:{port}"));
    let from = from.display();
    bench.run(&format!("mkdir -p {to}; echo damaged > {to}/other.crt"));
    assert_fails(pull(&store, &name).await, "--docker_certs_dir");
    bench.run(&format!(
        "cd {to}; cp {from}/ca.pem ca.crt
         for name in a-stranger node; do cp {from}/$name.pem $name.cert; cp {from}/$name.key .; done"
    ));
    assert_eq!(text(&pull(&store, &name).await.unwrap()), "mutual");
    assert_eq!(Vec::from_iter(registry.try_iter()), [true; 3]);
    assert_eq!(Vec::from_iter(storage.try_iter()), [false; 3]);
}
