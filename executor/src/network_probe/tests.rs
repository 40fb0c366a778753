//! Compares probes with curl, which Apache Mesos runs, on servers of all kinds.

use std::io::{BufRead as _, BufReader, Read, Write};
use std::net::{SocketAddr, TcpListener};
use std::process::Command;
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::Duration;

use rustls::crypto::aws_lc_rs;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::{ServerConfig, ServerConnection, StreamOwned};

use super::*;

const TIMEOUT: Duration = Duration::from_secs(30);
const EMPTY: &str = "HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n";

/// A server that runs until the end of the tests.
struct Server {
    address: SocketAddr,
    is_encrypted: bool,
    /// Target, `Host` and `Authorization` of each request.
    requests: Arc<Mutex<Vec<String>>>,
}

#[derive(Default)]
struct Behavior {
    is_ipv6: bool,
    is_encrypted: bool,
    /// Whether connections stay open until the client closes them.
    keeps_open: bool,
}

impl Server {
    /// Answers the path `/d/start` with `response`, in which `PORT` is the server's port, and others with 299.
    fn start(response: &str, behavior: Behavior) -> Self {
        let ip = if behavior.is_ipv6 { "::1" } else { "127.0.0.1" };
        let listener = TcpListener::bind((ip, 0)).unwrap();
        let server = Self {
            address: listener.local_addr().unwrap(),
            is_encrypted: behavior.is_encrypted,
            requests: Arc::default(),
        };
        let response = response.replace("PORT", &server.address.port().to_string());
        let (requests, tls) = (
            Arc::clone(&server.requests),
            behavior.is_encrypted.then(tls_config),
        );
        thread::spawn(move || {
            for socket in listener.incoming().flatten() {
                let keeps_open = behavior.keeps_open;
                let _ = match tls.clone().map(|it| ServerConnection::new(it).unwrap()) {
                    Some(tls) => serve(
                        StreamOwned::new(tls, socket),
                        &response,
                        &requests,
                        keeps_open,
                    ),
                    None => serve(socket, &response, &requests, keeps_open),
                };
            }
        });
        server
    }

    fn plain(response: &str) -> Self {
        Self::start(response, Behavior::default())
    }

    fn probe(&self, path: &str, timeout: Duration) -> ProbeResult {
        let target = Target::Http {
            is_encrypted: self.is_encrypted,
            port: self.address.port(),
            is_ipv6: self.address.is_ipv6(),
            path: path.to_owned(),
        };
        runtime::run(run(
            &Probe {
                target,
                timeout,
                address: None,
            },
            None,
        ))
    }

    fn curl(&self, path: &str) -> Option<u16> {
        let scheme = if self.is_encrypted { "https" } else { "http" };
        let output = Command::new("curl")
            .args(["-q", "--noproxy", "*", "--max-time", "30"])
            .args([
                "-s",
                "-S",
                "-L",
                "-k",
                "-w",
                "%{http_code}",
                "-o",
                "/dev/null",
                "-g",
            ])
            .arg(format!("{scheme}://{}{path}", self.address))
            .output()
            .unwrap();
        let code = String::from_utf8(output.stdout).unwrap().parse().ok();
        code.filter(|_| output.status.success())
    }

    /// Returns the status code that a probe finds, and its requests. Asserts that those of curl are the same, but
    /// for the case of percent-encoding, in which its versions differ.
    fn compare(&self, path: &str, case: &str) -> (Option<u16>, Vec<String>) {
        let requests = || std::mem::take(&mut *self.requests.lock().unwrap());
        let code = match self.probe(path, TIMEOUT) {
            Ok(Finding::Responded(code)) => Some(code),
            _ => None,
        };
        let own = requests();
        let lower = |requests: &[String]| requests.join("\n").to_lowercase();
        assert_eq!(
            (code, lower(&own)),
            (self.curl(path), lower(&requests())),
            "{case:?}"
        );
        (code, own)
    }
}

fn serve(
    stream: impl Read + Write,
    response: &str,
    requests: &Mutex<Vec<String>>,
    keeps_open: bool,
) -> io::Result<()> {
    let mut stream = BufReader::new(stream);
    loop {
        let lines = (&mut stream).lines().map_while(Result::ok);
        let lines = lines.take_while(|line| !line.is_empty());
        let is_compared =
            |line: &String| !line.starts_with("User-Agent") && !line.starts_with("Accept");
        let request = lines.filter(is_compared).collect::<Vec<_>>().join(", ");
        if request.is_empty() {
            return Ok(());
        }
        let response = match request.starts_with("GET /d/start ") {
            true => response,
            false => "HTTP/1.1 299 Other\r\nContent-Length: 0\r\n\r\n",
        };
        requests.lock().unwrap().push(request);
        stream.get_mut().write_all(response.as_bytes())?;
        stream.get_mut().flush()?;
        if !keeps_open {
            return Ok(());
        }
    }
}

/// Returns settings with a self-signed certificate for another host.
fn tls_config() -> Arc<ServerConfig> {
    let words =
        "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=other -keyout -";
    let pem = Command::new("openssl")
        .args(words.split(' '))
        .output()
        .unwrap()
        .stdout;
    let certificate = CertificateDer::from_pem_slice(&pem).unwrap();
    let config = ServerConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()))
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth()
        .with_single_cert(
            vec![certificate],
            PrivateKeyDer::from_pem_slice(&pem).unwrap(),
        );
    Arc::new(config.unwrap())
}

fn redirect(code: u16, location: &str) -> String {
    format!(
        "HTTP/1.1 {code} Moved\r\nlocation: {location}\r\nContent-Length: 0\r\nConnection: close\r\n\r\n"
    )
}

#[test]
#[ignore = "needs curl and openssl: ./test"]
fn odd_responses_are_judged_as_by_curl() {
    let ok = |rest: &str| format!("HTTP/1.1 200 OK\r\n{rest}");
    let chunked = |body: &str| ok(&format!("Transfer-Encoding: Chunked\r\n\r\n{body}"));
    let cases = [
        ("HTTP/1.0 200 OK\r\n\r\nuntil the end".to_owned(), Some(200)),
        ("HTTP/1.1 503\r\n\r\n".to_owned(), Some(503)),
        ("HTTP/1.1 200 OK\n\nbare line ends".to_owned(), Some(200)),
        ("HTTP/1.1 999 Größe\r\n\r\n".to_owned(), Some(999)),
        (
            format!("HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 103 Hints\r\nLink: </a>\r\n\r\n{EMPTY}"),
            Some(200),
        ),
        ("HTTP/1.1 100 Continue\r\n\r\n".to_owned(), None),
        ("HTTP/1.1 20 OK\r\n\r\n".to_owned(), None),
        ("HTTP/1.1 OK\r\n\r\n".to_owned(), None),
        ("HTTP/0.9 200 OK\r\n\r\n".to_owned(), None),
        ("<html>HTTP/0.9</html>\n".to_owned(), None),
        ("SSH-2.0-OpenSSH\r\n".to_owned(), None),
        (String::new(), None),
        (ok(""), Some(200)),
        (ok("A: b\r\n folded\r\nA b: c\r\n\r\n"), Some(200)),
        (ok("no colon\r\n\r\n"), None),
        (ok(&format!("A: {}\r\n\r\n", "a".repeat(90_000))), Some(200)),
        (ok(&format!("A: {}\r\n\r\n", "a".repeat(110_000))), None),
        (ok("Content-Length: 2, 2\r\n\r\nab"), Some(200)),
        (ok("Content-Length: 5\r\n\r\nab"), None),
        (ok("Content-Length: -1\r\n\r\n"), None),
        (chunked("2;x=y\r\nab\r\n0\r\nA: b\r\n\r\n"), Some(200)),
        (chunked("2\r\nab\r\n"), None),
        (chunked("2\r\nabcd\r\n0\r\n\r\n"), None),
        (chunked("zz\r\n"), None),
        (redirect(302, ""), Some(302)),
        (redirect(201, "/other"), Some(201)),
        (redirect(308, "/other"), Some(299)),
        (redirect(302, "start"), None),
        (redirect(302, "file:///dev/null"), None),
        (redirect(302, "http://127.0.0.1:port/"), None),
    ];
    for (response, expected) in cases {
        let case: String = response.chars().take(100).collect();
        let (code, _) = Server::plain(&response).compare("/d/start", &case);
        assert_eq!(code, expected, "{case:?}");
    }
}

#[test]
#[ignore = "needs curl and openssl: ./test"]
fn a_response_ends_before_its_connection() {
    let open = |response| {
        let keeps_open = true;
        Server::start(
            response,
            Behavior {
                keeps_open,
                ..Behavior::default()
            },
        )
    };
    for (response, expected) in [
        (EMPTY, 200),
        ("HTTP/1.1 204 No Content\r\nContent-Length: 5\r\n\r\n", 204),
        ("HTTP/1.1 304 Not Modified\r\n\r\n", 304),
        ("HTTP/1.1 200 OK\r\nContent-Length: 1\r\n\r\nabc", 200),
        (
            "HTTP/1.1 200 OK\r\nContent-Length: 9\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n",
            200,
        ),
    ] {
        assert_eq!(
            open(response).compare("/d/start", response).0,
            Some(expected)
        );
    }
    let endless = open("HTTP/1.1 200 OK\r\n\r\n").probe("/d/start", Duration::from_millis(100));
    assert_eq!(endless.unwrap_err(), TOO_LATE);
}

#[test]
#[ignore = "needs curl and openssl: ./test"]
fn paths_are_sent_as_by_curl() {
    let server = Server::plain(EMPTY);
    for (path, sent) in [
        ("/a/../b/./c/.", "/b/c/"),
        ("/..", "/"),
        ("//a//b", "//a//b"),
        ("/a?b/../c#d", "/a?b/../c"),
        ("/größe", "/gr%C3%B6%C3%9Fe"),
        ("/%zz/[1-2]{a}\"<>\\|", "/%zz/[1-2]{a}\"<>\\|"),
    ] {
        let expected = format!("GET {sent} HTTP/1.1, Host: {}", server.address);
        assert_eq!(server.compare(path, path).1, [expected]);
    }
    for path in ["/a b", "/a\r\nB: c"] {
        assert_eq!(server.compare(path, path), (None, Vec::new()));
    }
}

#[test]
#[ignore = "needs curl and openssl: ./test"]
fn redirects_are_followed_as_by_curl() {
    for (location, sent) in [
        ("x", "GET /d/x "),
        ("../x/", "GET /x/ "),
        ("?q=1", "GET /d/start?q=1 "),
        ("/a b?c d#e", "GET /a%20b?c+d "),
        ("//127.0.0.1:PORT/x", "GET /x "),
        (
            "HTTP://localhost:PORT?x",
            "GET /?x HTTP/1.1, Host: localhost:",
        ),
        (
            "http://u:p%40@127.0.0.1:PORT/x/../y",
            "Authorization: Basic dTpwQA==",
        ),
    ] {
        let (code, requests) =
            Server::plain(&redirect(301, location)).compare("/d/start", location);
        assert_eq!(code, Some(299), "{location}");
        assert!(requests[1].contains(sent), "{requests:?}");
    }
    // Only the system's resolver knows this form.
    let short = Server::plain(&redirect(301, "http://127.1:PORT/"));
    assert_eq!(
        short.probe("/d/start", TIMEOUT).unwrap(),
        Finding::Responded(299)
    );
}

#[test]
#[ignore = "needs curl and openssl: ./test"]
fn redirects_lead_to_other_ports_schemes_and_protocols() {
    let behavior = Behavior {
        is_ipv6: true,
        is_encrypted: true,
        keeps_open: false,
    };
    let encrypted = Server::start("HTTP/1.1 503 Down\r\nContent-Length: 0\r\n\r\n", behavior);
    let (code, requests) = encrypted.compare("/d/start", "https");
    assert_eq!(code, Some(503));
    assert!(requests[0].contains("Host: [::1]:"), "{requests:?}");
    let plain = Server::plain(&redirect(
        307,
        &format!("https://{}/d/start", encrypted.address),
    ));
    assert_eq!(plain.compare("/d/start", "to https").0, Some(503));
}

#[tokio::test]
async fn a_port_is_reached_at_any_loopback_address() {
    let tcp = |port, is_ipv6| Probe {
        address: None,
        target: Target::Tcp { port, is_ipv6 },
        timeout: TIMEOUT,
    };
    for address in ["127.0.0.1", "::1"] {
        let listener = TcpListener::bind((address, 0)).unwrap();
        let port = listener.local_addr().unwrap().port();
        assert_eq!(run(&tcp(port, false), None).await, Ok(Finding::Connected));
    }
    // Nobody can listen on port 0.
    let error = run(&tcp(0, true), None).await.unwrap_err();
    assert!(error.contains("cannot connect to [::1]:0"), "{error}");
}

#[test]
fn the_check_of_a_published_port_passes_only_where_the_proxy_dials() {
    for (bound, is_reachable) in [("127.0.0.1", false), ("127.0.0.2", true), ("0.0.0.0", true)] {
        let listener = std::net::TcpListener::bind((bound, 0)).unwrap();
        let port = listener.local_addr().unwrap().port();
        let probe = Probe {
            target: Target::Tcp {
                port,
                is_ipv6: false,
            },
            timeout: Duration::from_secs(60),
            address: Some(extensions::task::CheckAddress::Agent(
                "127.0.0.2".to_owned(),
            )),
        };
        match runtime::run(run(&probe, None)) {
            Ok(_) => assert!(is_reachable, "{bound}"),
            Err(error) => assert!(
                !is_reachable && error.contains("listens only on 127.0.0.1"),
                "{error}"
            ),
        }
    }
}
