//! Notices that a leading master or scheduler takes no connections, as behind a new firewall. Its own connections still
//! work, so it would keep its session with ZooKeeper, and the lead.
//!
//! Each standby *knocks* at the leader, always on a new connection. A leader at which nobody knocks steps down, but only
//! for a standby that it reaches itself. So servers that are all closed to each other keep their leader.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::{Method, StatusCode};
use messages::v1::MasterInfo;
use runtime::http::{Access, Help, Published, Request, Response};
use runtime::{Actor, Context, Node};
use tokio::sync::Notify;
use tokio::time::{sleep, timeout};
use zookeeper::election::{Masters, ZooKeeperDetector};
use zookeeper::health::Candidate;

use crate::http_client::{Client, Endpoint};

/// Time between two knocks of a standby, and the longest wait for an answer.
const KNOCK_INTERVAL: Duration = Duration::from_secs(4);

/// A leader steps down after two such times without a knock. That is before its scheduler would make way for another one.
const SILENCE: Duration = Duration::from_secs(12);

/// A candidate's part in the knocks.
struct Knocks {
    node: Node,
    own_id: String,
    detector: ZooKeeperDetector,
    received: Arc<Notify>,
}

/// Lets the actor of a candidate take part. The future ends with the reason when it leads, and must step down.
pub fn until_unreachable<A: Actor>(
    own: &MasterInfo,
    detector: &ZooKeeperDetector,
    context: &Context<'_, A>,
) -> impl Future<Output = String> + use<A> {
    let knocks = Knocks {
        node: context.node().clone(),
        own_id: own.id.clone(),
        detector: detector.clone(),
        received: Arc::default(),
    };
    let help = Help::new(
        "Tells the leader that a standby reaches it.",
        "A leader that gets no such request steps down.",
    );
    let received = Arc::clone(&knocks.received);
    let receive = move |_: &Request| {
        received.notify_one();
        Response::empty(200)
    };
    context.publish("knock", Published::new(help, receive).gives(Access::Open));
    knocks.run()
}

impl Knocks {
    async fn run(self) -> String {
        let mut candidates = self.detector.changed(None).await;
        loop {
            let leader = candidates.leader.as_ref();
            let is_leading = leader.is_some_and(|leader| leader.id == self.own_id);
            candidates = tokio::select! {
                biased;
                next = self.next_leader(&candidates) => next,
                standby = self.unheard_standby(), if is_leading => {
                    return format!(
                        "stepping down, because no standby can connect to this leader, although it reaches {standby}. \
                         Look for a firewall on this machine"
                    );
                }
                () = self.keep_knocking(leader), if !is_leading => continue,
            };
        }
    }

    async fn next_leader(&self, known: &Masters) -> Masters {
        let mut latest = known.clone();
        while latest.leader == known.leader {
            latest = self.detector.changed(Some(&latest)).await;
        }
        latest
    }

    async fn keep_knocking(&self, leader: Option<&MasterInfo>) {
        let Some(leader) = leader.map(Candidate::from) else {
            return std::future::pending().await;
        };
        loop {
            tokio::join!(self.knock(&leader.address), sleep(KNOCK_INTERVAL));
        }
    }

    /// Waits until nobody knocks, and returns the address of a standby that should have.
    async fn unheard_standby(&self) -> String {
        let mut expected = Vec::<Candidate>::new();
        loop {
            if timeout(SILENCE, self.received.notified()).await.is_ok() {
                expected.clear();
                continue;
            }
            let registered = self.detector.registered().await.unwrap_or_default();
            let standbys = registered.iter().filter(|other| other.id != self.own_id);
            let standbys: Vec<_> = standbys.map(Candidate::from).collect();
            for standby in &standbys {
                let is_late = expected.iter().any(|earlier| earlier.id == standby.id);
                // An earlier release neither knocks nor answers.
                if is_late && self.knock(&standby.address).await {
                    return standby.address.clone();
                }
            }
            expected = standbys;
        }
    }

    /// Returns whether the candidate at `ip:port` has answered.
    async fn knock(&self, address: &str) -> bool {
        let Ok(endpoint) = Endpoint::at(address, "/knock").map(Endpoint::direct) else {
            return false;
        };
        let client = Client::new(self.node.clone(), None).with_timeout(KNOCK_INTERVAL);
        let response = client.request(Method::GET, &endpoint, Bytes::new()).await;
        response.is_ok_and(|response| response.status() == StatusCode::OK)
    }
}
