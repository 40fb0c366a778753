//! The addresses of the other masters, where an open page looks for the next leader.

use std::sync::Arc;
use std::time::Duration;

use messages::v1::MasterInfo;
use runtime::Context;
use runtime::http::{Help, Published as Endpoint, Responder, Response};
use serde_json::json;
use tokio::sync::Mutex;
use tokio::time::{Instant, timeout};
use zookeeper::election::ZooKeeperDetector;

use crate::actor::Master;
use crate::api::redirect::authority;

/// Minimum time between reads, so that clients can't keep ZooKeeper busy.
const READ_INTERVAL: Duration = Duration::from_secs(10);
/// Maximum time for a read.
const READ_TIMEOUT: Duration = Duration::from_secs(2);

/// The registered masters, as last read.
#[derive(Default)]
struct Known {
    masters: Vec<MasterInfo>,
    next_read: Option<Instant>,
}

impl Known {
    /// Reads the masters again if it is time. Keeps the list if ZooKeeper doesn't respond.
    async fn refresh(&mut self, detector: &ZooKeeperDetector) {
        if self.next_read.is_some_and(|next| Instant::now() < next) {
            return;
        }
        if let Ok(Ok(masters)) = timeout(READ_TIMEOUT, detector.registered()).await {
            self.masters = masters;
        }
        self.next_read = Some(Instant::now() + READ_INTERVAL);
    }
}

pub(super) fn publish(context: &Context<'_, Master>) {
    let help = Help::new(
        "Lists the other masters, for the pages.",
        "`others` has their `host:port`, and `port` is that of this master.",
    );
    let (master, known) = (context.handle(), Arc::new(Mutex::new(Known::default())));
    let endpoint = Endpoint::later(help, move |_, responder| {
        let known = Arc::clone(&known);
        master.send_from(
            "operators",
            "list masters",
            ListMasters { known, responder },
        );
    });
    context.publish("ui/masters", endpoint);
}

/// Asks for the addresses of the other masters.
pub(crate) struct ListMasters {
    known: Arc<Mutex<Known>>,
    responder: Responder,
}

runtime::local_message!(ListMasters = "master.ListMasters");

pub(crate) fn list_others(
    master: &mut Master,
    ListMasters { known, responder }: ListMasters,
    context: &mut Context<'_, Master>,
) {
    let detector = master.election.as_ref().map(|it| it.detector.clone());
    let list = list(known, detector, master.info.clone());
    context.run(list, move |_, response, _| responder.answer(response));
}

async fn list(
    known: Arc<Mutex<Known>>,
    detector: Option<ZooKeeperDetector>,
    own: MasterInfo,
) -> Response {
    let mut known = known.lock().await;
    if let Some(detector) = &detector {
        known.refresh(detector).await;
    }
    let others = known.masters.iter().filter(|it| it.pid() != own.pid());
    let others = Vec::from_iter(others.map(authority));
    Response::json(&json!({"port": own.port, "others": others}))
}
