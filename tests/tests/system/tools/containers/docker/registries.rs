//! Logins to a registry that has no images, and only records who asks for them.

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpListener;
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::{fs, thread};

use serde_json::{Value, json};
use tests::docker::DockerCluster;

use super::{NO_CLIENT, task, write_script};

/// The registry's address on the cluster's own host.
const REGISTRY: &str = "127.0.0.1:5000";
/// A password whose base64 has the letters in which the two alphabets differ, at any offset.
const PASSWORD: &str = "???>>>~~~:ü";
/// `robot:` and the password in base64.
const LOGIN: &str = "cm9ib3Q6Pz8/Pj4+fn5+OsO8";

struct Registry {
    /// The first lines of the requests with the right login.
    logins: Arc<Mutex<Vec<String>>>,
}

impl Registry {
    fn start(cluster: &DockerCluster) -> Self {
        let listener = cluster.on_host(|| TcpListener::bind(REGISTRY).unwrap());
        let logins = Arc::new(Mutex::new(Vec::new()));
        let seen = Arc::clone(&logins);
        thread::spawn(move || {
            for mut socket in listener.incoming().flatten() {
                // The engine tries TLS first.
                let mut first = [0];
                if socket.peek(&mut first).is_err() || !first[0].is_ascii_uppercase() {
                    continue;
                }
                let lines = BufReader::new(&socket).lines().map_while(Result::ok);
                let head: Vec<_> = lines.take_while(|line| !line.is_empty()).collect();
                let mut status = "401 Unauthorized\r\nWWW-Authenticate: Basic realm=\"test\"";
                if head.contains(&format!("Authorization: Basic {LOGIN}")) {
                    seen.lock().unwrap().push(head[0].clone());
                    status = "404 Not Found";
                }
                let _ = write!(
                    socket,
                    "HTTP/1.1 {status}\r\nContent-Length: 0\r\nConnection: close\r\n\r\n"
                );
            }
        });
        Self { logins }
    }

    /// Runs a task with an image and these files. Returns whether the engine has logged in for it.
    fn logs_in(&self, cluster: &DockerCluster, image: &str, files: &[&Path], words: &str) -> bool {
        let mut info = task("true", json!({"image": format!("{REGISTRY}/{image}")}));
        let uris = files.iter().map(|it| json!({"value": it}));
        info["command"]["uris"] = uris.collect::<Value>();
        cluster.run(&info, words);
        let logins = self.logins.lock().unwrap();
        logins.iter().any(|it| it.contains(&format!("/{image}/")))
    }
}

const NOT_PULLED: &str = "cannot pull the image";

#[test]
fn any_password_works_without_the_client_but_no_helper() {
    let config = json!({"auths": {REGISTRY: {"auth": LOGIN}}});
    let cluster = DockerCluster::start(&[NO_CLIENT, &format!("--docker_config={config}")]);
    let registry = Registry::start(&cluster);
    assert!(registry.logs_in(&cluster, "plain", &[], NOT_PULLED));
    let own = cluster.engine.folder.path().join(".dockercfg");
    fs::write(&own, json!({"credsStore": "test"}).to_string()).unwrap();
    let words = "docker-credential-test needs Docker's client";
    assert!(!registry.logs_in(&cluster, "own", &[&own], words));
}

#[test]
fn credential_helpers_are_asked_and_cannot_hang_a_task() {
    let folder = tempfile::tempdir().unwrap();
    let answer = json!({"Username": "robot", "Secret": PASSWORD});
    let helper = |name: &str| folder.path().join(format!("docker-credential-{name}"));
    write_script(
        &helper("test"),
        &format!("cat > /dev/null; echo '{answer}'"),
    );
    write_script(&helper("stuck"), "sleep 1000");
    let config = json!({"credHelpers": {REGISTRY: "test"}});
    let cluster = DockerCluster::start(&[
        &format!("--docker_config={config}"),
        &format!(
            "--executor_environment_variables={}",
            json!({"PATH": folder.path()})
        ),
        "--executor_registration_timeout=8secs",
    ]);
    let registry = Registry::start(&cluster);
    assert!(registry.logs_in(&cluster, "agent", &[], NOT_PULLED));
    let own = folder.path().join(".dockercfg");
    for (name, words, logs_in) in [
        ("test", NOT_PULLED, true),
        (
            "missing",
            "docker-credential-missing is not in the agent's PATH",
            false,
        ),
        ("stuck", "no data for 8 s", false),
    ] {
        fs::write(&own, json!({"credsStore": name}).to_string()).unwrap();
        assert_eq!(registry.logs_in(&cluster, name, &[&own], words), logs_in);
    }
}
