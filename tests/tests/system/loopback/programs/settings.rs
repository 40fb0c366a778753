//! Starts the daemons as sites configure them: by old names, by variables, and by files as people save them.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::process::Command;

use serde_json::{Value, json};
use tempfile::TempDir;
use tests::cluster::{Cluster, address, start_agent};
use tests::http;
use tests::process::{Process, program};

/// A machine's `/etc`, and the packages' start script, changed to read it.
struct EtcFolder(TempDir);

impl EtcFolder {
    fn new(files: &[(&str, &str)]) -> Self {
        let site = Self(tempfile::tempdir().unwrap());
        let root = site.0.path().display().to_string();
        let programs = program("mesos-master").with_file_name("");
        let script = include_str!("../../../../../packaging/mesos-init-wrapper")
            .replace("/etc/", &format!("{root}/etc/"))
            .replace("/var/lib/mesos", &format!("{root}/work"))
            .replace("/usr/sbin/", &programs.display().to_string());
        for (name, content) in files.iter().chain([&("wrapper", script.as_str())]) {
            let path = site.0.path().join(name);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(&path, content.replace("ROOT", &root)).unwrap();
            fs::set_permissions(&path, fs::Permissions::from_mode(0o644)).unwrap();
        }
        site
    }

    fn start(&self, daemon: &str) -> Process {
        let mut command = Command::new("bash");
        command.arg(self.0.path().join("wrapper"));
        Process::start(command.args([daemon, "--ip=127.0.0.1", "--port=0"]))
    }

    fn refusal(&self, daemon: &str) -> String {
        let mut process = self.start(daemon);
        assert_eq!(process.wait().code(), Some(1));
        process.printed()
    }
}

#[test]
fn old_names_in_variables_turn_authentication_on() {
    let site = EtcFolder::new(&[
        (
            "etc/default/mesos",
            "\u{feff}MESOS_AUTHENTICATE=true\r\nULIMIT=\"-S -n 512\"\r\n[ -n \"$UNSET\" ] && A=1\r\n",
        ),
        ("etc/default/mesos-master", "MESOS_AUTHENTICATE_HTTP=true"),
        (
            "etc/mesos-master/credentials",
            "# Logins\n\"ROOT/logins\"\n",
        ),
        ("etc/mesos-master/?no-logger", ""),
        ("logins", "\u{feff}ann one\r\n# production\r\n"),
    ]);
    let master = site.start("master");
    let at = address(&master);
    master.wait_for_line("chmod 600");
    master.wait_for_line("elected: the registry is recovered");
    let flags = http::get(at, "/flags").json();
    assert_eq!(flags["flags"]["authenticate"], "true");
    let status = |login: &str| {
        let headers = [
            ("Authorization", login),
            ("Content-Type", "application/json"),
        ];
        http::call(
            at,
            "POST",
            "/api/v1",
            &headers,
            br#"{"type": "GET_HEALTH"}"#,
        )
        .status
    };
    // ann:one, and #:production.
    assert_eq!(status("Basic YW5uOm9uZQ=="), 200);
    assert_eq!(status("Basic Izpwcm9kdWN0aW9u"), 401);
}

#[test]
fn a_syntax_error_among_the_variables_stops_the_start() {
    for (line, cause) in [
        ("B=\"2", "line 2: unexpected EOF"),
        ("cat <<END", "here-document at line 2"),
        ("[[ a b ]]", "line 2: conditional binary operator"),
        ("B=${A B}", "line 2: ${A B}: bad substitution"),
        ("B=`if`", "/etc/default/mesos has a syntax error"),
        (". ROOT/broken", "/broken: line 1: unexpected EOF"),
    ] {
        let text = format!("A=1\n{line}\nMESOS_AUTHENTICATE=true\n");
        let site = EtcFolder::new(&[("etc/default/mesos", &text), ("broken", "C='3\n")]);
        let refusal = site.refusal("master");
        assert!(refusal.contains(cause), "{refusal}");
    }
}

#[test]
fn a_variable_that_asks_for_a_missing_protection_stops_the_start() {
    for (daemon, variable, flag) in [
        ("master", "MESOS_HOOKS=com_example_Hook", "'hooks'"),
        ("slave", "MESOS_AUTHORIZER=com_example_Own", "'authorizer'"),
    ] {
        let site = EtcFolder::new(&[("etc/default/mesos", variable)]);
        let mut refused = site.start(daemon);
        assert!(!refused.wait().success());
        assert!(refused.printed().contains(flag), "{}", refused.printed());
    }
}

#[test]
fn a_daemon_starts_and_warns_of_variables_that_have_no_effect() {
    for (text, words) in [
        (
            "A=1\nMESOS_AUTHENTICATE = true\n",
            "/etc/default/mesos: line 2 fails",
        ),
        (
            "MESOS_OFFER_TIMEOUT=0secs",
            "ignoring --offer_timeout=0secs",
        ),
    ] {
        let site = EtcFolder::new(&[("etc/default/mesos", text)]);
        let master = site.start("master");
        master.wait_for_line(words);
        master.wait_for_line("elected: the registry is recovered");
    }
}

#[test]
fn an_agent_reads_untidy_files_and_reports_what_has_no_effect() {
    let cluster = Cluster::master(&[]);
    let master = format!("\u{feff}# Ours\r\n{} # the only one\r\n", cluster.address);
    let site = EtcFolder::new(&[
        ("etc/mesos/zk", &master),
        ("etc/default/mesos", "MESOS_AUTHENTICATE_HTTP=true"),
        (
            "etc/default/mesos-slave",
            "MASTER=`cat ROOT/etc/mesos/zk`\nMESOS_APPC_STORE_DIR=/tmp/appc\n",
        ),
        (
            "etc/mesos-slave/resources",
            "\u{feff}# Small\r\ncpus:1 # one\r\nmem:64;memory:5\r\n",
        ),
        ("etc/mesos-slave/attributes/rack", "\"r1\"\r\n"),
        ("etc/mesos-slave/attributes/zone", ""),
        ("etc/mesos-slave/attributes/row", "row #A"),
        ("etc/mesos-slave/hostname", "\u{feff}'one'\n"),
        ("etc/mesos-slave/launcher", "posix"),
        (
            "etc/mesos-slave/systemd_enable_support",
            "\u{feff}false\r\n",
        ),
        (
            "etc/mesos-slave/modules",
            r#"{"libraries": [{"modules": [{"name": "com_example_Sink"}]}]}"#,
        ),
    ]);
    let agent = site.start("slave");
    for words in [
        "Ignoring --appc_store_dir: Only Docker and OCI images",
        "have no effect: --systemd_enable_support",
        "Ignoring the empty file",
        "did you mean 'mem'",
        "the module com_example_Sink does nothing",
        "Registered with master",
    ] {
        agent.wait_for_line(words);
    }
    let state: Value = http::get(address(&agent), "/state").json();
    assert_eq!(state["hostname"], "one");
    assert_eq!(state["attributes"], json!({"rack": "r1", "row": "row#A"}));
    assert_eq!(state["resources"]["cpus"], 1.0);
    assert_eq!(state["resources"]["mem"], 64.0);
}

#[test]
fn a_refusal_names_every_offending_setting() {
    let printed = EtcFolder::new(&[
        ("etc/mesos/zk", "127.0.0.1:1"),
        ("etc/mesos-agent/hooks", "com_example_Hook"),
        ("etc/mesos-agent/authorizer", "com_example_Authorizer"),
        (
            "etc/mesos-agent/isolation",
            "posix/cpu,com_example_Isolator",
        ),
        ("etc/mesos-agent/attributes", "rack:a\n\nzone"),
        ("etc/mesos-agent/gc_dalay", "1days"),
    ])
    .refusal("agent");
    for words in [
        "'com_example_Hook' is not supported",
        "'com_example_Authorizer' is not supported",
        "com_example_Isolator",
        "mesos-agent/attributes': line 3: Invalid attribute",
        "did you mean 'gc_delay'",
    ] {
        assert!(printed.contains(words), "{words}: {printed}");
    }
}

#[test]
fn run_keeps_the_arguments_after_two_dashes() {
    let cluster = Cluster::start();
    let mesos = |arguments: &[&str]| {
        let mut command = Command::new(program("mesos"));
        command.env("MESOS_MASTER", cluster.address.to_string());
        let mut process = Process::start(command.args(arguments));
        assert!(process.wait().success());
        process.printed()
    };
    mesos(&["run", "--name=kept", "--", "printf", "[%s]", "a b", "$HOME"]);
    assert!(mesos(&["logs", "kept-1"]).contains("[a b][$HOME]"));
    mesos(&["run", "--name=shell", "printf", "[%s]", "a b"]);
    assert!(mesos(&["logs", "shell-1"]).contains("[a b]"));
    assert!(mesos(&["run", "--only-output", "--", "true && echo $((6 * 7))"]) == "42");
    assert!(mesos(&["run", "--commands=/dev/null"]).contains("the file has no command"));
}

#[test]
fn the_module_for_log_rotation_is_built_in() {
    let name = "org_apache_mesos_LogrotateContainerLogger";
    let parameters = [json!({"key": "logrotate_stdout_options", "value": "rotate 2"})];
    let module = json!({"name": name, "parameters": parameters});
    let modules = json!({"libraries": [{"file": "/nowhere.so", "modules": [module]}]});
    let flags = [
        format!("--container_logger={name}"),
        format!("--modules={modules}"),
    ];
    let cluster = Cluster::master(&[]);
    let work_dir = cluster.folder.path().join("agent");
    let _agent = start_agent(
        cluster.address,
        &work_dir,
        &flags.each_ref().map(String::as_str),
    );
    let script =
        "yes | head -c 20000; until [ -e stdout.2 ]; do sleep 0.1; done; [ ! -e stdout.3 ]";
    let mut execute = Command::new(program("mesos-execute"));
    execute
        .arg(format!("--master={}", cluster.address))
        .args(["--name=loud", &format!("--command={script}")])
        .arg(r#"--env={"CONTAINER_LOGGER_MAX_STDOUT_SIZE": "4KB"}"#);
    assert!(Process::start(&mut execute).wait().success());
}

#[test]
fn the_scheduler_finds_its_master_and_its_flags() {
    let cluster = Cluster::master(&[]);
    let master = format!("MASTER={}", cluster.address);
    let site = EtcFolder::new(&[
        ("etc/default/mesos-scheduler", &master),
        ("etc/mesos-scheduler/name", "packaged"),
    ]);
    let _scheduler = site.start("scheduler");
    cluster.wait_for_metric("master/frameworks_active", |count| count == 1.0);
    assert_eq!(cluster.get("/state")["frameworks"][0]["name"], "packaged");
}
