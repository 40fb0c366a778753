//! Test of connections that arrive faster than they are accepted. It needs many file descriptors,
//! so it has a process of its own.

#![allow(
    clippy::unwrap_used,
    reason = "tests and their helpers fail by panicking"
)]

use std::io::Write as _;
use std::net::TcpStream;
use std::time::Duration;

use runtime::{Node, NodeConfig};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// Number of connections: more than the usual backlog of a listening socket, which is 1,024.
const CONNECTIONS: usize = 1_500;
/// Shorter than the second after which the system retries a connection that did not fit in the
/// backlog.
const EVENT_TIMEOUT: Duration = Duration::from_millis(900);

/// All agents of a large cluster connect to a new leader at once.
#[test]
fn the_backlog_is_as_long_as_the_system_allows() {
    let allowed = std::fs::read_to_string("/proc/sys/net/core/somaxconn").unwrap();
    let maximum = getrlimit(Resource::Nofile).maximum;
    if allowed.trim().parse::<usize>().unwrap() < CONNECTIONS
        || maximum.is_some_and(|maximum| maximum < 2 * CONNECTIONS as u64)
    {
        let reason = "a higher `ulimit -Hn` and net.core.somaxconn";
        assert!(
            std::env::var_os("CI").is_none(),
            "CI must not lack {reason}"
        );
        // Not `println!`, since the test harness hides its output when a test passes.
        let _ = writeln!(std::io::stderr(), "left out, since it needs: {reason}");
        return;
    }
    setrlimit(
        Resource::Nofile,
        Rlimit {
            current: maximum,
            maximum,
        },
    )
    .unwrap();
    runtime::run(async {
        let node = Node::start(NodeConfig::new(([127, 0, 0, 1], 0).into()))
            .await
            .unwrap();
        // The node's thread can't accept connections while this loop runs.
        let connect = |_| TcpStream::connect_timeout(&node.address(), EVENT_TIMEOUT);
        let connections: Result<Vec<_>, _> = (0..CONNECTIONS).map(connect).collect();
        assert!(connections.is_ok(), "{connections:?}");
    });
}
