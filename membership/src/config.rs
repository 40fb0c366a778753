//! The configuration files of a machine. They are those that an operator would write.

use std::fmt::Write as _;
use std::path::{Path, PathBuf};

use client::settings::{MASTER_PORT, masters};
use daemon::host_secret::hash;
use extensions::networks::probe;
use serde_json::json;

use crate::cluster::Cluster;
use crate::files::File;
use crate::machine::Machine;
use crate::protocol::Grant;
use crate::recommended::{self, Daemon};
pub use crate::roster::LOCAL_LOGIN;
use crate::roster::SCHEDULER;
use crate::services::{AGENT_PORT, SCHEDULER_PORT};
use crate::store::{self, FOLDER};
pub use crate::teams::{PROXY_USER, TASK_USER};
use crate::token::fingerprint;
use crate::{defaults, list, protocol, task_ports, users, zookeeper};

/// The daemons' work directory.
pub const WORK_DIR: &str = "/var/lib/mesos";
/// The scheduler's work directory.
pub const SCHEDULER_DIR: &str = "/var/lib/mesos/scheduler";
/// The variables for all daemons.
pub const ENVIRONMENT: &str = "/etc/mesos/environment";
/// The file from which the packages' units take ZooKeeper's URL.
pub const ZK_FILE: &str = "/etc/mesos/zk";
/// The content of that file in the packages.
pub const PACKAGED_ZK: &str = "zk://localhost:2181/mesos\n";

const RULES_FILE: &str = "/etc/mesos/acls.json";
const WARNING: &str = "# mesos-membership writes this file, and undoes all changes.\n";

/// Returns the path of a file that is kept up to date.
pub fn kept(name: &str) -> PathBuf {
    Path::new(FOLDER).join(name)
}

/// Returns the settings that this release recommends. The operator may change these files.
///
/// A change here reaches existing machines with their next upgrade (see [`crate::upgrade`]), so it must not stop what
/// runs there, and must work beside machines of earlier releases. Any other change needs one of the [`defaults`].
pub fn recommended(machine: &Machine) -> Vec<File> {
    let kept = |name| kept(name).display().to_string();
    let content = |name| format!("file://{}", kept(name));
    let (master, rules) = (content("masters"), format!("file://{RULES_FILE}"));
    let mut files = vec![
        File::public(ENVIRONMENT, environment()),
        File::public(RULES_FILE, include_str!("acls.json")),
    ];
    let mut add = |daemon: &str, flags: &[(&str, &str)]| {
        let (revoked, team_rules) = (kept("revoked"), content("team_acls"));
        let common = [
            ("acls", rules.as_str()),
            ("authenticate_http_readonly", "true"),
            ("authenticate_http_readwrite", "true"),
            ("certificate_roles", "true"),
            ("close_unlisted_endpoints", "true"),
            ("hostname_lookup", "false"),
            ("revoked_certificates", &revoked),
            ("team_acls", &team_rules),
        ];
        files.extend(
            common
                .iter()
                .chain(flags)
                .map(|(name, value)| flag(daemon, name, value)),
        );
    };
    if machine.is_server() {
        let credentials = kept("credentials");
        add(
            "master",
            &[
                ("authenticate_agents", "true"),
                ("authenticate_frameworks", "true"),
                ("authenticate_http_frameworks", "true"),
                ("credentials", &credentials),
                ("team_frameworks", "true"),
                ("work_dir", WORK_DIR),
            ],
        );
        let ports = [
            MASTER_PORT,
            AGENT_PORT,
            protocol::PORT,
            zookeeper::CLIENT_PORT,
        ]
        .into_iter()
        .chain(zookeeper::QUORUM_PORTS);
        add(
            "scheduler",
            &[
                ("credential", &kept("scheduler_credential")),
                ("group_roles", &content("group_roles")),
                ("group_users", &content("group_users")),
                ("http_credentials", &credentials),
                ("master", &master),
                ("proxy_user", PROXY_USER),
                (
                    "proxy_user_on_demand",
                    &(!machine.has(defaults::PROXY_USER)).to_string(),
                ),
                ("reserved_ports", &list(ports)),
                ("secrets_key", &kept("secrets_key")),
                ("user", TASK_USER),
                ("work_dir", SCHEDULER_DIR),
            ],
        );
    }
    if machine.runs_agent {
        add(
            "agent",
            &[
                ("authenticate_http_executors", "true"),
                ("framework_users", "true"),
                ("http_credentials", &kept("agent_credentials")),
                ("http_executor_domain_sockets", "true"),
                ("jwt_secret_key", &kept("executor_key")),
                ("machine_name", machine.name.as_deref().unwrap_or("auto")),
                ("master", &master),
                ("network_probe_port", &probe::PORT.to_string()),
                // An agent that can't start must not end its tasks before somebody has looked.
                ("recovery_timeout", "2weeks"),
                ("work_dir", WORK_DIR),
            ],
        );
    }
    if let Some(subnet) = machine.subnet.filter(|_| machine.is_server()) {
        files.push(flag("scheduler", "network_subnet", &subnet.to_string()));
    }
    if machine.is_server() && machine.has(defaults::SCHEDULER_PORT) {
        files.push(flag("scheduler", "port", &SCHEDULER_PORT.to_string()));
    }
    if machine.is_server() && machine.has(defaults::PUBLISH_IPV6) {
        files.push(flag("scheduler", "publish_ipv6", "true"));
    }
    for setting in recommended::settings(|default| machine.has(default)) {
        let daemon = match setting.daemon {
            Daemon::Master if machine.is_server() => "master",
            Daemon::Agent if machine.runs_agent => "agent",
            // Its settings protect the agent's disk.
            Daemon::Scheduler if machine.is_server() && machine.runs_agent => "scheduler",
            _ => continue,
        };
        files.push(flag(daemon, setting.flag, &setting.value));
    }
    files.extend(zookeeper::configuration(machine));
    files
}

/// Returns the files that follow the machine's address and the list of servers.
pub fn addresses(machine: &Machine) -> Vec<File> {
    let url = machine
        .zookeeper
        .as_ref()
        .map(|_| zookeeper::url(&machine.servers));
    let mut files = vec![File::public(ZK_FILE, url.clone().unwrap_or_default())];
    let address = machine.address.to_string();
    if machine.is_server() {
        for daemon in ["master", "scheduler"] {
            files.push(flag(daemon, "ip", &address));
            files.extend(
                url.as_ref()
                    .map(|_| flag(daemon, "zk", &format!("file://{ZK_FILE}"))),
            );
        }
    }
    files.extend(machine.runs_agent.then(|| flag("agent", "ip", &address)));
    files
}

/// Returns the file that marks the work directory as this cluster's.
pub fn state_marker(machine: &Machine) -> File {
    File::public(
        format!("{WORK_DIR}/cluster"),
        hex::encode(fingerprint(&machine.authority)),
    )
}

/// Returns the list of masters for the agent and the scheduler.
pub fn masters_file(machine: &Machine) -> File {
    File::public(kept("masters"), masters(&machine.servers))
}

/// Returns the files with keys, certificates, logins and teams. Only servers have a `cluster`.
pub fn credentials(machine: &Machine, grant: &Grant, cluster: Option<&Cluster>) -> Vec<File> {
    let host = machine.address.to_string();
    let mut hashes = grant.hashes.clone();
    let local = machine.local_password().derive(&host);
    hashes.insert(LOCAL_LOGIN.to_owned(), hash(local.expose()));
    let mut files = vec![
        // It comes first, so that no older grant is accepted once a part of this one is in place.
        store::receipt_file(&grant.receipt),
        File::public(kept("authority.pem"), &machine.authority),
        File::secret(kept("key.pem"), machine.key.expose()),
        File::public(
            kept("revoked"),
            WARNING.to_owned() + &grant.revoked.join("\n"),
        ),
        File::secret(
            kept("agent_credentials"),
            format!("{WARNING}{:#}", json!({"host": host, "hashes": hashes})),
        ),
    ];
    if let Some(Cluster {
        authority, roster, ..
    }) = cluster
    {
        let logins = |is_wanted: fn(&str) -> bool| {
            let mut text = WARNING.to_owned();
            for (name, login) in roster.logins().filter(|(name, _)| is_wanted(name)) {
                let _ = writeln!(text, "{name} {}", login.secret.expose());
            }
            text
        };
        files.extend([
            File::secret(
                kept("credentials"),
                logins(|_| true) + &format!("{LOCAL_LOGIN} {}", local.expose()),
            ),
            File::secret(kept("scheduler_credential"), logins(|it| it == SCHEDULER)),
            File::secret(kept("secrets_key"), authority.secrets_key().expose()),
        ]);
    }
    files.extend(users::files(grant));
    files.extend(grant.machines.as_ref().map(task_ports::machines_file));
    if let Some(certificate) = &grant.certificate {
        // The machine's own file comes last: while it is old, all of them are written again.
        files.extend(
            cluster
                .into_iter()
                .flat_map(|it| zookeeper::stores(machine, certificate, &it.authority)),
        );
        files.push(File::public(kept("certificate.pem"), certificate));
    }
    files
}

fn flag(daemon: &str, name: &str, value: &str) -> File {
    File::public(format!("/etc/mesos-{daemon}/{name}"), value)
}

/// Returns the variables with which a program shows a certificate, and accepts only the cluster's authority.
pub fn tls_variables(folder: &Path) -> Vec<(String, String)> {
    let file = |name| folder.join(name).display().to_string();
    let variables = [
        ("ENABLED", "true".to_owned()),
        ("HOSTNAME_VALIDATION_SCHEME", "openssl".to_owned()),
        ("VERIFY_SERVER_CERT", "true".to_owned()),
        ("CA_FILE", file("authority.pem")),
        ("CERT_FILE", file("certificate.pem")),
        ("KEY_FILE", file("key.pem")),
    ];
    variables
        .map(|(name, value)| (format!("LIBPROCESS_SSL_{name}"), value))
        .into()
}

/// Returns the variables of the daemons.
pub fn daemon_variables() -> Vec<(String, String)> {
    let mut variables = tls_variables(Path::new(FOLDER));
    let more = ["REQUIRE_SENDER_CERT", "ZOOKEEPER"];
    variables.extend(more.map(|it| (format!("LIBPROCESS_SSL_{it}"), "true".to_owned())));
    variables
}

fn environment() -> String {
    "# The variables of all daemons, as a shell script.\n".to_owned() + &script(&daemon_variables())
}

/// Returns a shell script that sets variables.
pub fn script(variables: &[(String, String)]) -> String {
    let line = |(name, value): &(String, String)| {
        format!("export {name}='{}'\n", value.replace('\'', r"'\''"))
    };
    variables.iter().map(line).collect()
}
