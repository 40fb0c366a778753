//! Runs nginx on 127.0.0.1.

use std::fs;
use std::net::TcpListener;
use std::process::Command;

use tempfile::TempDir;
use tests::Part;
use tests::process::Process;

const PROGRAM: &str = "/usr/sbin/nginx";

/// A running nginx. Dropping it kills it.
pub(crate) struct Nginx {
    pub(crate) port: u16,
    _process: Process,
    _folder: TempDir,
}

impl Nginx {
    /// Panics unless nginx is installed.
    pub(crate) fn require_installed() {
        Part::Browser.require_file(PROGRAM);
    }

    /// Starts nginx with the content of its `http` block. In it, `@LISTEN@` stands for a free
    /// address, and `mesos.crt` and `mesos.key` are a self-signed certificate.
    pub(crate) fn start(http: &str) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let certificate = Command::new("openssl")
            .args(["req", "-x509", "-newkey", "rsa:2048", "-nodes"])
            .args([
                "-subj",
                "/CN=test",
                "-keyout",
                "mesos.key",
                "-out",
                "mesos.crt",
            ])
            .current_dir(folder.path())
            .output();
        assert!(certificate.unwrap().status.success());
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        let http = http.replace("@LISTEN@", &address.to_string());
        let temporary = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"]
            .map(|kind| format!("{kind}_temp_path {kind};"))
            .join("\n");
        // One process, so that none is left when it is killed.
        let configuration = format!(
            "daemon off; master_process off; pid nginx.pid; error_log stderr notice;
             events {{}}
             http {{ access_log off; {temporary}\n{http} }}"
        );
        fs::write(folder.path().join("nginx.conf"), configuration).unwrap();
        let mut command = Command::new(PROGRAM);
        command.arg("-p").arg(folder.path());
        command.args(["-c", "nginx.conf", "-e", "stderr"]);
        drop(listener);
        let process = Process::start(&mut command);
        // Its last line at the start, when it listens already.
        process.wait_for_line("getrlimit");
        Self {
            port: address.port(),
            _process: process,
            _folder: folder,
        }
    }
}
