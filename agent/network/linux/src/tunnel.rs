//! A router's link of WireGuard. It exists only while the group has containers on other machines.
//!
//! The link is created in the machine's namespace, where its UDP socket stays, and is used in the router's.

use std::collections::BTreeSet;
use std::fs;
use std::net::{IpAddr, Ipv4Addr, UdpSocket};
use std::path::PathBuf;
use std::process::Stdio;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use extensions::networks::List;
use nix::net::if_::if_nametoindex;
use tokio::time::sleep;

use super::machine::Identity;
use super::peers;
use super::router::Router;
use super::rules::MTU;
use super::tools::{Helper, command, replace, short_hash, text_of};
use crate::Error;
use crate::{invalid, namespace};

/// Maximum time for `wireguard-go` to create its link.
const START_TIMEOUT: Duration = Duration::from_secs(10);
const START_POLL_INTERVAL: Duration = Duration::from_millis(2);

/// Makes the other machines of a list the tunnel's peers. Runs no program if nothing has changed.
pub(crate) async fn apply(router: &Router<'_>, list: &List) -> Result<(), Error> {
    let Some(peers) = peers::of(list, &router.clients()) else {
        return Ok(());
    };
    if peers.is_empty() {
        return remove(router).await;
    }
    let identity = router.machine.identity().await;
    let identity =
        identity.map_err(|it| invalid(format!("the group spans several machines, but {it}")))?;
    let settings = peers::settings(router.id, list.port, &peers);
    let former = text_of(&settings_file(router));
    let is_new = !has_link(router) || former.lines().next() != settings.lines().next();
    if is_new {
        remove(router).await?;
        create(router, &identity, list.port).await?;
    } else if former == settings {
        return Ok(());
    }
    let (link, key) = (link(router), text_of(&identity.key_file));
    let input = format!("[Interface]\nPrivateKey = {}\n{settings}", key.trim());
    control(router, &["wg", "syncconf", &link, "/dev/stdin"], &input).await?;
    if is_new {
        let subnet = list.subnet;
        let commands =
            format!("link set {link} mtu {MTU} up\nroute add {subnet} dev {link} metric 1\n");
        router.run(&["ip", "-batch", "-"], &commands).await?;
    }
    replace(&settings_file(router), &settings)
}

/// Returns the machines with which there is no valid handshake.
pub(crate) async fn unanswered(
    router: &Router<'_>,
    list: &List,
) -> Result<BTreeSet<IpAddr>, Error> {
    let peers = peers::of(list, &router.clients()).unwrap_or_default();
    if peers.is_empty() {
        return Ok(BTreeSet::new());
    }
    let handshakes = control(
        router,
        &["wg", "show", &link(router), "latest-handshakes"],
        "",
    )
    .await?;
    let now = SystemTime::now().duration_since(UNIX_EPOCH);
    Ok(peers::unanswered(
        &peers,
        &handshakes,
        now.unwrap_or_default(),
    ))
}

/// Runs `wg`. Ends a `wireguard-go` that fails it or hangs, so that the next repair starts another.
async fn control(router: &Router<'_>, words: &[&str], input: &str) -> Result<String, Error> {
    let output = router.run(words, input).await;
    if output.is_err() {
        program(router).stop().await;
    }
    output
}

/// Removes the link, if there is one. Its port is free afterwards.
pub(crate) async fn remove(router: &Router<'_>) -> Result<(), Error> {
    // The two files may be missing.
    let _ = fs::remove_file(settings_file(router));
    program(router).stop().await;
    let _ = fs::remove_file(control_socket(router));
    if has_link(router) {
        router
            .run(&["ip", "link", "delete", &link(router)], "")
            .await?;
    }
    Ok(())
}

async fn create(router: &Router<'_>, identity: &Identity, port: u16) -> Result<(), Error> {
    // `wireguard-go` doesn't report a port that is in use.
    if let Err(error) = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, port)) {
        return Err(invalid(format!(
            "the tunnel can't use its UDP port {port}: {error}; end the program that `ss -ulp` shows there"
        )));
    }
    let (link, namespace) = (link(router), namespace::path(&router.folder));
    let namespace = namespace.to_string_lossy();
    let words: &[&str] = if identity.is_in_kernel {
        &[
            "ip",
            "link",
            "add",
            &link,
            "netns",
            &namespace,
            "type",
            "wireguard",
        ]
    } else {
        start_program(router).await?;
        &["ip", "link", "set", &link, "netns", &namespace]
    };
    router.machine.tools.run(words, "").await.map(drop)
}

/// Starts `wireguard-go`, and waits until it has its link.
async fn start_program(router: &Router<'_>) -> Result<(), Error> {
    let (program, mut command) = (program(router), command("wireguard-go"));
    command
        .args(["--foreground", &link(router)])
        .current_dir("/");
    program.start(command.stdin(Stdio::null()).stdout(Stdio::null()))?;
    let deadline = Instant::now() + START_TIMEOUT;
    while !control_socket(router).exists() {
        if !program.runs() || Instant::now() >= deadline {
            return Err(invalid(
                "wireguard-go does not start; `wireguard-go -f test0` as root tells why",
            ));
        }
        sleep(START_POLL_INTERVAL).await;
    }
    Ok(())
}

/// Returns the link's name. It is unique on the machine, since it also names the socket of `wireguard-go`.
fn link(router: &Router<'_>) -> String {
    format!("mt{}", short_hash(&router.folder.to_string_lossy()))
}

fn has_link(router: &Router<'_>) -> bool {
    let link = link(router);
    namespace::enter(&router.folder, || Ok(if_nametoindex(link.as_str())?)).is_ok()
}

fn program(router: &Router<'_>) -> Helper {
    Helper(router.folder.join("wireguard.pid"))
}

fn control_socket(router: &Router<'_>) -> PathBuf {
    format!("/var/run/wireguard/{}.sock", link(router)).into()
}

fn settings_file(router: &Router<'_>) -> PathBuf {
    router.folder.join("tunnel")
}
