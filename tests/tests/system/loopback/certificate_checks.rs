//! The certificates that a node accepts.

use std::collections::BTreeMap;
use std::fs;
use std::sync::Arc;
use std::time::Duration;

use actors::runtime::inspect::PeerView;
use actors::runtime::tls::Tls;
use actors::runtime::{Node, NodeConfig, Pid, run};
use tests::encryption::{Certificates, LOOPBACK, start_master};

/// Accepts certificates for the name that DNS has for the server's address.
const LEGACY: &str = "HOSTNAME_VALIDATION_SCHEME=legacy";
/// Accepts certificates for the name or address that a client connects to.
const OPENSSL: &str = "HOSTNAME_VALIDATION_SCHEME=openssl";
/// Also accepts certificates for the server's address.
const BY_ADDRESS: &str = "VERIFY_IPADD=true";

/// Starts a node whose certificate is `name`, with additional settings.
async fn node(certificates: &Certificates, name: &str, more: &[&str]) -> Node {
    let path = |file: &str| certificates.path(file).display().to_string();
    let own = [
        "ENABLED=true".to_owned(),
        format!("CERT_FILE={}", path(&format!("{name}.pem"))),
        format!("KEY_FILE={}", path(&format!("{name}.key"))),
        format!("CA_FILE={}", path("ca.pem")),
    ];
    let more = more.iter().map(|&setting| setting.to_owned());
    let variables = own.into_iter().chain(more).map(|setting| {
        let (name, value) = setting.split_once('=').unwrap();
        (format!("LIBPROCESS_SSL_{name}"), value.to_owned())
    });
    let variables: BTreeMap<_, _> = variables.collect();
    let mut config = NodeConfig::new(([127, 0, 0, 1], 0).into());
    config.tls = Tls::new(&variables).unwrap().map(Arc::new);
    // A heartbeat every three seconds.
    config.limits.peer_silence = Duration::from_secs(36);
    Node::start(config).await.unwrap()
}

/// Connects to a server with this certificate. Returns the reason if the client refuses it.
async fn connect(
    certificates: &Certificates,
    certificate: &str,
    host: Option<&str>,
    more: &[&str],
) -> Result<(), String> {
    let server = node(certificates, certificate, &[]).await;
    let more = [&["VERIFY_SERVER_CERT=true"], more].concat();
    let client = node(certificates, "node", &more).await;
    let connected = client.connect(server.address(), host).await;
    connected.map(|_| ()).map_err(|error| error.to_string())
}

#[test]
fn the_name_in_a_certificate_must_match() {
    let certificates = Certificates::create();
    certificates.add("other.example", Some("ca"), &["basicConstraints=CA:FALSE"]);
    certificates.add("localhost", Some("ca"), &["basicConstraints=CA:FALSE"]);
    let address = ["basicConstraints=CA:FALSE", "subjectAltName=IP:127.0.0.1"];
    certificates.add("address", Some("ca"), &address);
    run(async {
        for (certificate, host, settings, is_accepted) in [
            ("node", None, &[LEGACY][..], true),
            ("localhost", None, &[LEGACY], true),
            ("address", None, &[LEGACY], false),
            ("address", None, &[LEGACY, BY_ADDRESS], true),
            ("other.example", None, &[LEGACY, BY_ADDRESS], false),
            ("node", Some("localhost"), &[OPENSSL], true),
            ("node", None, &[OPENSSL], true),
            ("localhost", Some("localhost"), &[OPENSSL], true),
            ("localhost", None, &[OPENSSL], false),
            ("address", Some("localhost"), &[OPENSSL], false),
        ] {
            let result = connect(&certificates, certificate, host, settings).await;
            let case = format!("{certificate} {host:?} {settings:?}: {result:?}");
            assert_eq!(result.is_ok(), is_accepted, "{case}");
            assert!(is_accepted || case.contains("is not for"), "{case}");
        }
    });
}

#[test]
fn a_trusted_authority_must_have_signed() {
    let certificates = Certificates::create();
    certificates.add("middle", Some("ca"), &["basicConstraints=CA:TRUE"]);
    certificates.add(
        "below",
        Some("middle"),
        &["basicConstraints=CA:FALSE", LOOPBACK],
    );
    certificates.add("stranger", None, &["basicConstraints=CA:FALSE", LOOPBACK]);
    run(async {
        let unsigned = "no authority";
        let refused = connect(&certificates, "stranger", None, &[]).await;
        assert!(refused.unwrap_err().contains(unsigned));
        // The certificate in the middle is missing.
        let refused = connect(&certificates, "below", None, &[]).await;
        assert!(refused.unwrap_err().contains(unsigned));
        let read = |name| fs::read_to_string(certificates.path(name)).unwrap();
        let chain = read("below.pem") + &read("middle.pem");
        fs::write(certificates.path("below.pem"), chain).unwrap();
        let accepted = connect(&certificates, "below", None, &[]).await;
        assert_eq!(accepted, Ok(()));
        let depth = ["VERIFICATION_DEPTH=0"];
        let refused = connect(&certificates, "below", None, &depth).await;
        assert!(refused.is_err(), "one authority is too many");
        // All nodes can share one certificate that nobody has signed.
        let own = format!("CA_FILE={}", certificates.path("stranger.pem").display());
        let accepted = connect(&certificates, "stranger", None, &[&own]).await;
        assert_eq!(accepted, Ok(()));
    });
}

#[test]
fn a_link_needs_its_role_and_ends_with_a_revocation() {
    let certificates = Certificates::create();
    let revoked = certificates.path("revoked");
    fs::write(&revoked, "").unwrap();
    let flag = format!("--revoked_certificates={}", revoked.display());
    let settings = certificates.settings(&["REQUIRE_SENDER_CERT=true"]);
    let cluster = start_master(&settings, &["--certificate_roles", &flag]);
    let master = Pid::new("master", cluster.address);
    run(async {
        certificates.add_role("framework");
        let framework = node(&certificates, "framework", &[]).await;
        framework.wait(&master).await;
        cluster
            .master
            .wait_for_line("The role 'framework' may not link");

        certificates.add_role("agent");
        let agent = node(&certificates, "agent", &[]).await;
        let revoke = async {
            let is_answered = |it: &PeerView| {
                it.is_persistent
                    && it.is_connected
                    && it.waiting_bytes == 0
                    && it.unanswered_ms.is_none()
            };
            while !agent.peers().view().iter().any(is_answered) {
                tokio::task::yield_now().await;
            }
            fs::write(&revoked, "agent\n").unwrap();
        };
        tokio::join!(agent.wait(&master), revoke);
        cluster.master.wait_for_line("certificate is revoked");
    });
}
