//! Test of a process without free file descriptors. It affects the whole process, so it has one of
//! its own.

#![allow(
    clippy::unwrap_used,
    reason = "tests and their helpers fail by panicking"
)]

use std::fs::File;
use std::time::Duration;

use runtime::{Actor, Context, Declaration, ExitReason, Node, NodeConfig, Pid, Placement};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use tokio::sync::mpsc;

const EVENT_TIMEOUT: Duration = Duration::from_secs(30);

/// Reports exits to the test.
struct Linker(mpsc::UnboundedSender<(Pid, ExitReason)>);

impl Actor for Linker {
    const KIND: &'static str = "linker";

    fn declare(_: &mut Declaration<Self>) {}

    fn exited_with(&mut self, peer: &Pid, reason: ExitReason, _: &mut Context<'_, Self>) {
        let _ = self.0.send((peer.clone(), reason));
    }
}

/// Like libprocess' test RemoteLinkLeak: without a socket, a link exits at once.
#[test]
fn a_link_exits_without_free_descriptors_and_works_later() {
    runtime::run(async {
        let config = || NodeConfig::new(([127, 0, 0, 1], 0).into());
        let near = Node::start(config()).await.unwrap();
        let far = Node::start(config()).await.unwrap();
        let (tell, mut exits) = mpsc::unbounded_channel();
        let linker = near.spawn("linker", Linker(tell), Placement::Here).unwrap();
        let peer = far.pid("nobody");
        let mut link_until_exit = async || {
            let target = peer.clone();
            linker.call(move |_, context| context.link(&target));
            let exit = tokio::time::timeout(EVENT_TIMEOUT, exits.recv()).await;
            let (exited, reason) = exit.unwrap().unwrap();
            assert_eq!(exited, peer);
            reason
        };

        setrlimit(
            Resource::Nofile,
            Rlimit {
                current: Some(256),
                ..getrlimit(Resource::Nofile)
            },
        )
        .unwrap();
        let hogs: Vec<_> = std::iter::from_fn(|| File::open("/dev/null").ok()).collect();
        assert_eq!(link_until_exit().await, ExitReason::ConnectionLost);

        drop(hogs);
        // Only the other node can tell that it has no such actor.
        assert_eq!(link_until_exit().await, ExitReason::Unknown);
    });
}
