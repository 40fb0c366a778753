//! The real ZooKeeper on a server: its installation, its files and its start.

use std::fs::{self, Permissions};
use std::net::Ipv4Addr;
use std::os::unix::fs::{PermissionsExt as _, chown};
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::Command;

use crate::Result;
use crate::authority::Authority;
use crate::files::{self, File};
use crate::machine::Machine;
use crate::services::run;

/// The port for masters and schedulers.
pub const CLIENT_PORT: u16 = 2281;
/// The ports for the other servers' ZooKeepers: for the data, and for elections.
pub const QUORUM_PORTS: [u16; 2] = [2888, 3888];
/// The user as whom it runs.
pub const USER: &str = "mesos-zookeeper";
/// The folder of its settings.
pub const FOLDER: &str = "/etc/mesos/zookeeper";
/// The folder of its data.
pub const DATA_DIR: &str = "/var/lib/mesos/zookeeper";
pub(crate) const MAIN_CLASS: &str = "org.apache.zookeeper.server.quorum.QuorumPeerMain";

/// The first version that encrypts all its ports, and reads PEM files.
const OLDEST_VERSION: [u32; 3] = [3, 5, 5];

/// ZooKeeper in Debian and Ubuntu. Its manifest lacks a logger, and a library without which it drops each TLS client.
const PACKAGED_JARS: [&str; 3] = [
    "/usr/share/java/zookeeper.jar",
    "/usr/share/java/netty-codec.jar",
    "/usr/share/java/slf4j-simple.jar",
];

/// The settings of the logger in releases since 3.8. Without any, it logs each packet.
const LOGBACK: &str = r#"<configuration>
  <appender name="out" class="ch.qos.logback.core.ConsoleAppender">
    <encoder><pattern>%level %logger{0}: %msg%n</pattern></encoder>
  </appender>
  <root level="INFO"><appender-ref ref="out"/></root>
</configuration>"#;

const HOW_TO_INSTALL: &str = "
  Debian 12, Ubuntu 24.04 and later:  apt install zookeeper
  others:  install Java, unpack a binary release from https://zookeeper.apache.org/releases.html
           below /opt, and add --zookeeper=FOLDER";

/// Returns the class path of a ZooKeeper that can encrypt: of the release in `home`, or else the system's.
pub fn find(home: Option<&Path>) -> Result<String> {
    let missing =
        |reason: &str| format!("Several servers need ZooKeeper, but {reason}.{HOW_TO_INSTALL}");
    let class_path = match home {
        Some(home) => {
            let folder = fs::canonicalize(home.join("lib"));
            let folder =
                folder.map_err(|_| missing(&format!("{} has no folder lib", home.display())))?;
            let is_open = |it: &Path| {
                it.metadata()
                    .is_ok_and(|it| it.permissions().mode() & 0o001 != 0)
            };
            let text = folder.to_str().filter(|it| !it.contains([':', '\'', '\n']));
            let text = text.filter(|_| folder.ancestors().all(is_open));
            let unusable = || {
                missing(&format!(
                    "the user {USER} can't use the path {}",
                    folder.display()
                ))
            };
            format!("{}/*", text.ok_or_else(unusable)?)
        }
        None if PACKAGED_JARS
            .first()
            .is_some_and(|it| Path::new(it).exists()) =>
        {
            PACKAGED_JARS.join(":")
        }
        None => return Err(missing("it is not installed").into()),
    };
    let mut java = Command::new("java");
    let output = java
        .args([
            "-cp",
            &class_path,
            "org.apache.zookeeper.Version",
            "--short",
        ])
        .output();
    let output = output.map_err(|error| missing(&format!("`java` can't be run: {error}")))?;
    // A release's logger writes there, too.
    let printed = String::from_utf8_lossy(&output.stdout);
    let version = printed.lines().find(|it| can_encrypt(it).is_some());
    let version = version.unwrap_or_default();
    match can_encrypt(version) {
        Some(true) => Ok(class_path),
        Some(false) => Err(missing(&format!(
            "its version {version} can't encrypt; that needs 3.5.5"
        ))
        .into()),
        None => {
            let error = String::from_utf8_lossy(&output.stderr);
            Err(missing(&format!(
                "it doesn't start: {}",
                (error.lines().chain(printed.lines()).next()).unwrap_or_default()
            ))
            .into())
        }
    }
}

/// Returns whether a version such as `3.8.0-1` is new enough, or `None` for any other text.
fn can_encrypt(version: &str) -> Option<bool> {
    let mut numbers = version.split(['.', '-']).map(|it| it.parse::<u32>().ok());
    Some([numbers.next()??, numbers.next()??, numbers.next()??] >= OLDEST_VERSION)
}

/// Returns the URL by which masters and schedulers reach these servers.
pub fn url(servers: &[Ipv4Addr]) -> String {
    let servers = Vec::from_iter(servers.iter().map(|it| format!("{it}:{CLIENT_PORT}")));
    format!("zk://{}/mesos", servers.join(","))
}

/// Returns the configuration of a machine's ZooKeeper. It is empty if there is none.
pub fn configuration(machine: &Machine) -> Vec<File> {
    let Some(class_path) = &machine.zookeeper else {
        return Vec::new();
    };
    let environment = format!(
        "CLASSPATH='{class_path}'\n\
         JAVA_OPTS='-Xmx1g -XX:+ExitOnOutOfMemoryError -Dlogback.configurationFile={FOLDER}/logback.xml'"
    );
    vec![
        File::public(format!("{FOLDER}/logback.xml"), LOGBACK),
        File::public(format!("{FOLDER}/environment"), environment),
        File::public(
            format!("{FOLDER}/zoo.cfg"),
            zoo_cfg(machine.address, &machine.servers),
        ),
    ]
}

/// Returns the settings of one server of an ensemble. Without `servers`, it runs alone.
fn zoo_cfg(address: Ipv4Addr, servers: &[Ipv4Addr]) -> String {
    let mut text = format!(
        "tickTime=2000\ninitLimit=10\nsyncLimit=5\ndataDir={DATA_DIR}\nautopurge.purgeInterval=1\n\
         admin.enableServer=false\nsecureClientPort={CLIENT_PORT}\nsecureClientPortAddress={address}\n\
         serverCnxnFactory=org.apache.zookeeper.server.NettyServerCnxnFactory\n\
         sslQuorum=true\nsslQuorumReloadCertFiles=true\n\
         # Only servers have certificates of the trusted authority, so their names need no look-up.\n"
    );
    for ssl in ["ssl", "ssl.quorum"] {
        text += &format!(
            "{ssl}.hostnameVerification=false\n\
             {ssl}.keyStore.location={FOLDER}/keystore.pem\n{ssl}.keyStore.type=PEM\n\
             {ssl}.trustStore.location={FOLDER}/truststore.pem\n{ssl}.trustStore.type=PEM\n"
        );
    }
    text + &server_lines(servers)
}

/// Returns the lines of `zoo.cfg` that list the servers.
pub fn server_lines(servers: &[Ipv4Addr]) -> String {
    let mut text = String::new();
    let [data, election] = QUORUM_PORTS;
    for (number, server) in (1..).zip(servers) {
        text += &format!("server.{number}={server}:{data}:{election}\n");
    }
    text
}

/// Returns the files with ZooKeeper's key and certificates. There are none if the machine doesn't run it.
pub fn stores(machine: &Machine, certificate: &str, authority: &Authority) -> Vec<File> {
    let identity = format!("{}{certificate}", machine.key.expose());
    let files = [
        File::public(
            format!("{FOLDER}/truststore.pem"),
            &authority.servers_certificate,
        ),
        File::secret(format!("{FOLDER}/keystore.pem"), identity).owned_by(USER),
    ];
    files
        .into_iter()
        .filter(|_| machine.zookeeper.is_some())
        .collect()
}

/// Creates ZooKeeper's user and its data directory, unless they exist.
pub fn prepare(machine: &Machine) -> Result<()> {
    if files::user(USER).is_err() {
        let flags = [
            "--system",
            "--user-group",
            "--no-create-home",
            "--shell=/usr/sbin/nologin",
        ];
        run(Command::new("/usr/sbin/useradd")
            .args(flags)
            .args(["--home-dir", DATA_DIR, USER]))?;
    }
    let user = files::user(USER)?;
    files::create_folder(Path::new(DATA_DIR))?;
    fs::set_permissions(DATA_DIR, Permissions::from_mode(0o700))?;
    chown(DATA_DIR, Some(user.uid.as_raw()), Some(user.gid.as_raw()))?;
    let number = machine
        .servers
        .iter()
        .take_while(|it| **it != machine.address)
        .count()
        + 1;
    File::public(format!("{DATA_DIR}/myid"), number.to_string()).write()?;
    Ok(())
}

/// Returns the command that runs a machine's ZooKeeper without the other servers, with this data and client port.
pub fn alone(machine: &Machine, data_dir: &Path, port: u16) -> Result<Command> {
    // The last value of a setting counts.
    let own = format!("dataDir={}\nsecureClientPort={port}", data_dir.display());
    let file = File::public(
        data_dir.join("alone.cfg"),
        zoo_cfg(machine.address, &[]) + &own,
    );
    file.write()?;
    let (user, log) = (
        files::user(USER)?,
        fs::File::create(data_dir.join("alone.log"))?,
    );
    let class_path = machine.zookeeper.as_deref().unwrap_or_default();
    let mut java = Command::new("java");
    java.args(["-cp", class_path, MAIN_CLASS]).arg(file.path);
    java.uid(user.uid.as_raw())
        .gid(user.gid.as_raw())
        .current_dir("/");
    java.stdout(log.try_clone()?).stderr(log);
    Ok(java)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn versions_are_compared_as_numbers() {
        for (version, expected) in [
            ("3.4.13", Some(false)),
            ("3.5.4-beta", Some(false)),
            ("3.5.5", Some(true)),
            ("3.10.0-1", Some(true)),
            ("", None),
        ] {
            assert_eq!(can_encrypt(version), expected, "{version}");
        }
    }
}
