//! Tests unmodified third-party framework libraries, installed from their registry.

use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::{Value, json};
use tests::cluster::{Cluster, write_credentials};
use tests::masters::Masters;
use tests::process::{Process, program};
use tests::zookeeper::ZooKeeperServer;
use tests::{Part, http};

/// Runs a command and returns its output, or an error with its last line if it fails.
fn run(command: &mut Command) -> Result<String, String> {
    let name = command.get_program().to_string_lossy().into_owned();
    let output = command
        .output()
        .map_err(|error| format!("{name}: {error}"))?;
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    if output.status.success() {
        Ok(text(&output.stdout))
    } else {
        let said = text(&output.stderr) + &text(&output.stdout);
        Err(format!(
            "{name}: {}",
            said.lines().last().unwrap_or_default()
        ))
    }
}

/// Returns CPython 3.9, from pyenv if that has it.
fn python_3_9() -> PathBuf {
    let home = std::env::var_os("HOME").unwrap_or_default();
    let versions = std::fs::read_dir(Path::new(&home).join(".pyenv/versions"));
    let is_3_9 = |path: &PathBuf| {
        path.file_name()
            .unwrap()
            .as_encoded_bytes()
            .starts_with(b"3.9")
    };
    let mut installed = versions.into_iter().flatten().flatten().map(|it| it.path());
    let found = installed.find(is_3_9);
    found.map_or("python3.9".into(), |folder| folder.join("bin/python"))
}

/// Installs `packages` in a virtual environment of `base` below the target folder. Returns the path of
/// its Python.
fn python(base: &Path, name: &str, packages: &[&str]) -> Result<PathBuf, String> {
    let programs = program("mesos-master");
    let folder = programs
        .parent()
        .map(|folder| folder.join("clients").join(name))
        .ok_or("no target folder")?;
    let python = folder.join("bin/python");
    let ready = folder.join(packages.join(" "));
    if !ready.exists() {
        run(Command::new(base)
            .args(["-m", "venv", "--clear"])
            .arg(&folder))?;
        run(Command::new(&python)
            .args([
                "-m",
                "pip",
                "install",
                "-q",
                "--retries",
                "1",
                "--timeout",
                "10",
            ])
            .args(packages))?;
        std::fs::write(&ready, "").map_err(|error| error.to_string())?;
    }
    Ok(python)
}

#[test]
fn mesoshttp_runs_commands() {
    Part::Clients.require();
    let packages = ["mesoshttp==0.4.2", "requests==2.34.2"];
    let python = python("python3".as_ref(), "mesoshttp", &packages).unwrap();
    let cluster = Cluster::start();
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("python/mesoshttp_client.py");
    let said = run(Command::new(python)
        .arg(script)
        .arg(cluster.address.to_string()))
    .unwrap();
    let result: Value = serde_json::from_str(said.lines().last().unwrap()).unwrap();
    let began = ["TASK_STARTING", "TASK_RUNNING"];
    assert_eq!(
        result["states"],
        json!({
            "good": [began[0], began[1], "TASK_FINISHED"],
            "bad": [began[0], began[1], "TASK_FAILED"],
        })
    );
    let state = http::get(cluster.address, "/state").json();
    let ended = &state["completed_frameworks"][0];
    assert_eq!(
        (&ended["id"], &ended["name"]),
        (&result["framework"], &json!("mesoshttp"))
    );
}

/// Returns a Python that has pymesos.
pub(crate) fn python_with_pymesos() -> PathBuf {
    let _lock = tests::once::lock("pymesos");
    let packages = [
        "pymesos==0.3.15",
        "http-parser==0.9.0",
        "addict==2.4.0",
        "kazoo==2.11.0",
    ];
    // A dependency doesn't support later versions of Python.
    python(&python_3_9(), "pymesos", &packages).unwrap()
}

/// While no master leads, pymesos takes the node of our registry for a master.
#[test]
fn pymesos_follows_the_leader_in_zookeeper() {
    Part::Clients.require();
    let python = python_with_pymesos();
    let server = ZooKeeperServer::start();
    let url = server.url("/mesos");
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("python/zookeeper_client.py");
    let start =
        |names: &[&str]| Process::start(Command::new(&python).arg(&script).arg(&url).args(names));
    let mut masters = Masters::new(&url);
    let credentials = masters.folder().join("credentials");
    write_credentials(&credentials, "pymesos", "secret");
    masters.flags = vec![
        "--authenticate_http_frameworks".to_owned(),
        format!("--credentials={}", credentials.display()),
    ];
    masters.start(1);
    let _agent = masters.add_agent();

    let client = start(&["first", "second"]);
    let address = client.wait_for_line("leader ").replace("leader ", "");
    masters.processes[0].wait_for_line(&format!("listening at http://{address}"));
    client.wait_for_line("finished first");

    masters.processes.remove(0).terminate();
    let late_client = start(&["late"]);
    late_client.wait_for_line("leader none");
    masters.start(1);
    client.wait_for_line("finished second");
    late_client.wait_for_line("finished late");
}
