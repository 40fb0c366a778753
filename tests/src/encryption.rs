//! Daemons that encrypt their connections, and certificates for them.

use std::fmt::Display;
use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use tempfile::TempDir;

use crate::agent::Agent;
use crate::cluster::{Cluster, address};
use crate::process::program;

/// Flag for agents with plenty of resources.
pub const RESOURCES: &str = "--resources=cpus:8;mem:4096;disk:4096;ports:[31000-32000]";

/// Extension with the names of this machine's loopback address.
pub const LOOPBACK: &str = "subjectAltName=IP:127.0.0.1,DNS:localhost";

/// An authority, and a certificate that it has signed for this machine's loopback address.
pub struct Certificates {
    folder: TempDir,
}

impl Certificates {
    /// Creates an authority and a certificate with `openssl`.
    pub fn create() -> Self {
        let folder = tempfile::tempdir().unwrap();
        let certificates = Self { folder };
        certificates.add("ca", None, &["basicConstraints=CA:TRUE"]);
        certificates.renew();
        certificates
    }

    /// Replaces the certificate and its key.
    pub fn renew(&self) {
        self.add("new", Some("ca"), &["basicConstraints=CA:FALSE", LOOPBACK]);
        for file in ["key", "pem"] {
            let path = |name: &str| self.path(&format!("{name}.{file}"));
            fs::rename(path("new"), path("node")).unwrap();
        }
    }

    /// Creates `NAME.pem` and `NAME.key`, valid for 30 days. Without an authority, the certificate is signed by
    /// itself.
    pub fn add(&self, name: &str, authority: Option<&str>, extensions: &[&str]) {
        self.add_subject(name, &format!("/CN={name}"), authority, extensions);
    }

    /// Creates a certificate for the loopback address, whose name is also its role.
    pub fn add_role(&self, role: &str) {
        let extensions = ["basicConstraints=CA:FALSE", LOOPBACK];
        let subject = format!("/CN={role}/OU={role}");
        self.add_subject(role, &subject, Some("ca"), &extensions);
    }

    fn add_subject(&self, name: &str, subject: &str, authority: Option<&str>, extensions: &[&str]) {
        let mut command = Command::new("openssl");
        command
            .args(["req", "-x509", "-newkey", "ec", "-nodes", "-days", "30"])
            .args(["-pkeyopt", "ec_paramgen_curve:P-256", "-subj"])
            .arg(subject)
            .args([
                "-keyout",
                &format!("{name}.key"),
                "-out",
                &format!("{name}.pem"),
            ]);
        if let Some(authority) = authority {
            command.args(["-CA", &format!("{authority}.pem")]);
            command.args(["-CAkey", &format!("{authority}.key")]);
        }
        for extension in extensions {
            command.args(["-addext", extension]);
        }
        let created = command
            .current_dir(self.folder.path())
            .stderr(Stdio::null())
            .status();
        assert!(created.unwrap().success(), "openssl failed");
    }

    /// Returns the path of a file, such as `ca.pem`, `node.pem` or `node.key`.
    pub fn path(&self, file: &str) -> PathBuf {
        self.folder.path().join(file)
    }

    /// Returns the settings of a process that uses the certificate, and `more`, in the form `NAME=VALUE`.
    pub fn settings(&self, more: &[&str]) -> Vec<String> {
        let path = |name: &str, file: &str| format!("{name}={}", self.path(file).display());
        let own = [
            "ENABLED=true".to_owned(),
            "VERIFY_IPADD=true".to_owned(),
            path("CERT_FILE", "node.pem"),
            path("KEY_FILE", "node.key"),
            path("CA_FILE", "ca.pem"),
        ];
        let more = more.iter().map(|&setting| setting.to_owned());
        let all = own.into_iter().chain(more);
        all.map(|setting| format!("LIBPROCESS_SSL_{setting}"))
            .collect()
    }
}

/// Returns a command that runs a program of this project with these settings.
pub fn command(settings: &[String], name: &str) -> Command {
    let mut command = Command::new("env");
    command.args(settings).arg(program(name));
    command
}

/// Starts a master with these settings and flags.
pub fn start_master(settings: &[String], flags: &[&str]) -> Cluster {
    let wrapper = ["env"]
        .into_iter()
        .chain(settings.iter().map(String::as_str));
    Cluster::wrapped_master(&wrapper.collect::<Vec<_>>(), flags)
}

/// Starts an agent with these settings, and waits for its registration with the master at `master`. Returns the
/// address on which it listens.
pub fn start_agent(
    settings: &[String],
    master: SocketAddr,
    work_dir: &Path,
) -> (Agent, SocketAddr) {
    let mut command = command(settings, "mesos-agent");
    command.args(["--ip=127.0.0.1", "--port=0", RESOURCES]);
    command.arg("--registration_backoff_factor=10ms");
    let agent = Agent::start(command.arg(format!("--master={master}")), work_dir);
    let at = address(&agent);
    agent.wait_for_line("Registered with master");
    (agent, at)
}

/// Runs `mesos` with these settings. Returns its output, or its error.
pub fn mesos(
    master: impl Display,
    settings: &[String],
    arguments: &[&str],
) -> Result<String, String> {
    let output = command(settings, "mesos")
        .args(arguments)
        .env("MESOS_MASTER", master.to_string())
        .output()
        .unwrap();
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    output.status.success().then_some(text.clone()).ok_or(text)
}

/// Requests a URL with `curl`, and returns the response or the error.
pub fn curl(arguments: &[&str], authority: &Path) -> Result<String, String> {
    let output = Command::new("curl")
        .args(["--silent", "--show-error", "--max-time", "30", "--cacert"])
        .arg(authority)
        .args(arguments)
        .output()
        .unwrap();
    let text = |bytes| String::from_utf8(bytes).unwrap();
    match output.status.success() {
        true => Ok(text(output.stdout)),
        false => Err(text(output.stderr)),
    }
}
