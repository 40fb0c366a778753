//! Redirects, proxies, TLS, FTP and Hadoop.

use std::io::{BufRead as _, BufReader};
use std::process::{Child, Stdio};
use std::sync::mpsc::{Receiver, channel};

use super::*;

/// Answers a request with the result of `answer` for its target. Returns the heads of the requests, too.
fn serve_all(answer: impl Fn(&str) -> Vec<u8> + Send + 'static) -> (SocketAddr, Receiver<String>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let (address, (sender, heads)) = (listener.local_addr().unwrap(), channel());
    std::thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            let head = read_head(&mut stream);
            let answer = answer(head.split(' ').nth(1).unwrap_or_default());
            let _ = sender.send(head);
            let _ = stream.write_all(&answer);
        }
    });
    (address, heads)
}

fn redirect(location: &str) -> Vec<u8> {
    format!("HTTP/1.1 302 Found\r\nLocation: {location}\r\n\r\n").into_bytes()
}

/// A process of `server.py`. Dropping it ends it.
struct Server(Child, u16);

impl Server {
    fn start(fixture: &Fixture, arguments: &[&str]) -> Self {
        let mut command = Command::new("python3");
        command.arg(Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fetch/server.py"));
        command.args(arguments).current_dir(&fixture.work);
        let command = command.stdout(Stdio::piped()).stderr(Stdio::null());
        let mut server = Self(command.spawn().unwrap(), 0);
        let line = BufReader::new(server.0.stdout.take().unwrap())
            .lines()
            .next();
        server.1 = line.unwrap().unwrap().parse().unwrap();
        server
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Creates certificates for `localhost` in the ways of the usual tutorials. All have the key `key`.
fn certificates(fixture: &Fixture) {
    let script = "openssl ecparam -genkey -name prime256v1 -out key
        own() { openssl req -x509 -key key -out $1 -subj /CN=$2 $3; }
        own plain localhost
        own named other '-addext subjectAltName=DNS:localhost'
        own misnamed localhost '-addext subjectAltName=DNS:other'
        openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout ca.key -out ca -subj /CN=ca
        openssl req -new -key key -subj /CN=localhost -out request
        echo subjectAltName=DNS:localhost > names
        openssl x509 -req -in request -CA ca -CAkey ca.key -out old
        openssl x509 -req -in request -CA ca -CAkey ca.key -out signed -extfile names
        touch index; echo 01 > serial
        printf '[ca]\\ndefault_ca=a\\n[a]\\ndatabase=index\\nserial=serial\\npolicy=p\\n[p]\\nCN=supplied' > config
        openssl ca -batch -config config -selfsign -keyfile key -in request -out expired -outdir . -md sha256 \\
            -extfile names -startdate 200101000000Z -enddate 200102000000Z";
    succeed(
        Command::new("sh")
            .args(["-ec", script])
            .current_dir(&fixture.work),
    );
}

#[test]
fn plain_http_needs_neither_certificates_nor_programs() {
    let mut fixture = Fixture::new();
    fixture.variables = ["SSL_CERT_FILE", "SSL_CERT_DIR", "PATH"]
        .map(|name| (name, "/no/such".into()))
        .into();
    let odd = "HTTP/1.0 200 OK\nFolded: a\n b\nSpaced : c\nno header\n\ntext";
    let (address, heads) = serve_all(move |_| odd.into());
    fixture.fetch_well(uri(format!("http://{address}/a%20b?c=d&e=%2F")));
    assert_eq!(fixture.read("a%20b?c=d&e=%2F"), "text");
    let head = heads.recv().unwrap();
    assert!(
        head.starts_with("GET /a%20b?c=d&e=%2F HTTP/1.1\r\n"),
        "{head}"
    );
    assert!(
        head.contains("\r\nHost: ") && !head.contains("Accept-Encoding"),
        "{head}"
    );
}

#[test]
fn redirects_tell_other_servers_neither_the_url_nor_the_password() {
    let mut fixture = Fixture::new();
    let (other, other_heads) = serve_all(|_| ok(b"text"));
    let listener = serve_all(move |target| match target[1..].parse::<u32>().unwrap() {
        0 => redirect(&format!("http://{other}/a b")),
        number => redirect(&(number - 1).to_string()),
    });
    let (address, heads) = listener;
    let log = fixture.fetch_well(uri(format!("http://user:p%40ss@{address}/49")));
    assert!(!log.contains("p%40ss"), "{log}");
    assert_eq!(fixture.read("49"), "text");
    let is_known = |head: &String| head.contains("Authorization: Basic dXNlcjpwQHNz\r\n");
    assert_eq!(heads.try_iter().filter(is_known).count(), 50);
    let head = other_heads.recv().unwrap();
    assert!(head.starts_with("GET /a%20b "), "{head}");
    assert!(
        !head.contains("Referer") && !head.contains("Authorization"),
        "{head}"
    );

    let outcome = fixture.fetch(uri(format!("http://{address}/50")));
    assert!(outcome.reason().ends_with("more than 50 redirects"));
    let local = format!("file://{}", fixture.source("local", b"text"));
    let (address, _) = serve_all(move |_| redirect(&local));
    fixture.fetch(uri(format!("http://{address}/a"))).reason();
}

#[test]
fn proxies_are_chosen_as_by_curl() {
    let (server, _) = serve_all(|_| ok(b"direct"));
    let (proxy, heads) = serve_all(|_| ok(b"proxy"));
    let (wrong, _) = serve_all(|_| ok(b"wrong"));
    let (proxy, wrong) = (format!("user:p%40ss@{proxy}"), format!("http://{wrong}"));
    for (variables, expected) in [
        (
            vec![("http_proxy", &*proxy), ("HTTP_PROXY", &wrong)],
            "proxy",
        ),
        (vec![("http_proxy", &proxy), ("all_proxy", &wrong)], "proxy"),
        (vec![("http_proxy", ""), ("ALL_PROXY", &proxy)], "proxy"),
        (vec![("https_proxy", &wrong)], "direct"),
        (
            vec![("http_proxy", &wrong), ("no_proxy", "a, 127.0.0.1")],
            "direct",
        ),
        (
            vec![("http_proxy", &wrong), ("NO_PROXY", "127.0.0.0/8")],
            "direct",
        ),
        (vec![("http_proxy", &wrong), ("no_proxy", "*")], "direct"),
    ] {
        let mut fixture = Fixture::new();
        fixture.variables = variables
            .iter()
            .map(|(name, it)| (*name, it.into()))
            .collect();
        fixture.fetch_well(uri(format!("http://{server}/a")));
        assert_eq!(fixture.read("a"), expected, "{variables:?}");
    }
    let head = heads.recv().unwrap();
    assert!(
        head.starts_with(&format!("GET http://{server}/a ")),
        "{head}"
    );
    assert!(
        head.contains("Proxy-Authorization: Basic dXNlcjpwQHNz"),
        "{head}"
    );
}

#[test]
fn servers_are_verified() {
    let mut fixture = Fixture::new();
    certificates(&fixture);
    fixture.source("a", b"text");
    let path = std::env::var_os("PATH").unwrap();
    for (shown, trusted, works_alone, works_with_curl) in [
        ("plain", "plain", true, true),
        ("named", "named", true, true),
        ("signed", "ca", true, true),
        ("old", "ca", false, true),
        ("plain", "ca", false, false),
        ("signed", "named", false, false),
        ("misnamed", "misnamed", false, false),
        ("expired", "expired", false, false),
    ] {
        let server = Server::start(&fixture, &["https", shown, "key"]);
        for (path, works) in [
            ("/no/such".into(), works_alone),
            (path.clone(), works_with_curl),
        ] {
            fixture.variables = vec![
                ("SSL_CERT_FILE", fixture.path(trusted).into()),
                ("PATH", path),
            ];
            let outcome = fixture.fetch(uri(format!("https://localhost:{}/a", server.1)));
            assert_eq!(outcome.success, works, "{shown}: {}", outcome.log);
            assert_eq!(fixture.read("a"), if works { "text" } else { "" });
        }
    }
}

#[test]
fn ftp_works_with_and_without_tls() {
    let mut fixture = Fixture::with_cache();
    certificates(&fixture);
    fixture
        .variables
        .push(("SSL_CERT_FILE", fixture.path("named").into()));
    fixture.source("a [1]", b"text");
    for (scheme, cache) in [("ftp", false), ("ftps", true)] {
        let server = Server::start(&fixture, &[scheme, "named", "key"]);
        let url =
            |user: &str, name: &str| format!("{scheme}://{user}localhost:{}/{name}", server.1);
        let target = url("", "a [1]");
        let (address, _) = serve_all(move |_| redirect(&target));
        let redirecting = format!("http://{address}/a [1]");
        for value in [
            url("", "a [1]"),
            url("user:p%40ss\"word@", "a [1]"),
            redirecting,
        ] {
            let log = fixture.fetch_well(Uri {
                cache: Some(cache),
                ..uri(value)
            });
            assert!(!log.contains("word"), "{log}");
            assert_eq!(fixture.read("a [1]"), "text");
        }
        for value in [url("", "missing"), url("user:wrong@", "a [1]")] {
            assert!(fixture.fetch(uri(value)).reason().contains("'curl' failed"));
        }
    }
}

#[test]
fn missing_programs_are_named() {
    let mut fixture = Fixture::new();
    fixture.variables.push(("PATH", "/no/such".into()));
    for (scheme, advice) in [("ftp", "install curl"), ("hdfs", "set --hadoop_home")] {
        let outcome = fixture.fetch(uri(format!("{scheme}://127.0.0.1:1/a")));
        assert!(outcome.reason().contains(advice), "{}", outcome.log);
    }
}

#[test]
fn other_schemes_go_through_hadoop() {
    let mut fixture = Fixture::with_cache();
    fs::create_dir_all(fixture.path("bin")).unwrap();
    let script = format!(
        "#!/bin/sh\n[ \"$1 $2\" = 'fs -copyToLocal' ] && [ ! -e \"$4\" ] || exit 9\n\
         cp -r \"{}/${{3##*/}}\" \"$4\" 2> /dev/null || {{ echo \"copyToLocal: $3: missing\" >&2; exit 1; }}\n",
        fixture.work.path().display()
    );
    // Another process writes it, since a file that a thread's child has open for writing can't be executed.
    let script = fixture.source("script", script.as_bytes());
    succeed(
        Command::new("install")
            .arg(script)
            .arg(fixture.path("bin/hadoop")),
    );
    fixture.source("a.tgz", &gz(&tar()));
    let path = format!("{}:/usr/bin:/bin", fixture.path("bin").display());
    for (variable, value, cache) in [
        (("PATH", path.into()), "hdfs:///jobs/a.tgz", false),
        (
            ("HADOOP_HOME", fixture.path("").into()),
            "s3a://bucket/a.tgz",
            true,
        ),
    ] {
        fixture.variables = vec![variable];
        fixture.fetch_well(Uri {
            cache: Some(cache),
            ..uri(value)
        });
        assert_eq!(fixture.read("soft"), "text");
        fs::remove_file(fixture.inside("soft")).unwrap();
    }
    fixture.fetch_well(uri("hftp://host/bin"));
    assert!(fixture.inside("bin/hadoop").is_file());
    let outcome = fixture.fetch(uri("s3n://key:secret@bucket/b"));
    assert!(
        outcome
            .reason()
            .ends_with("copyToLocal: s3n://****@bucket/b: missing"),
        "{}",
        outcome.log
    );
    let mut names = fixture.inside("").read_dir().unwrap();
    assert!(!names.any(|it| it.unwrap().file_name().to_string_lossy().starts_with('.')));
}
