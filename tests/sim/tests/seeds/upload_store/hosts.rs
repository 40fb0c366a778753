//! The processes: servers with the real store, and an agent with the real download.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use model::Role;
use model::uploads::Upload;
use runtime::{Node, NodeConfig, Placement, World};
use scheduler::server::uploads::{Named, Put, Readers, Settings, UploadStore};
use simulator::parts::{EPOCH, node_config};
use tokio::sync::oneshot;
use tokio::time::sleep;
use uploads::{STORE, download};

use super::disk::{MemoryDisk, part_of};

pub const AGENT: &str = "agent";
pub const GRACE_ROUNDS: u32 = 4;
pub const TICK: Duration = Duration::from_millis(100);

/// The orders of a seed, and their results.
#[derive(Clone, Default)]
pub struct Script(Arc<Mutex<Orders>>);

#[derive(Default)]
pub struct Orders {
    pub leader: Option<usize>,
    /// The uploads that definitions name, with their content.
    pub named: BTreeMap<Upload, Vec<u8>>,
    /// The content that a client sends. Once that is confirmed, it moves to `named`.
    pub sending: Option<(Upload, Vec<u8>)>,
    /// The uploads that the agent has yet to fetch, each with the servers that it may ask.
    pub fetching: Vec<(Upload, Vec<usize>)>,
}

impl Script {
    pub fn orders(&self) -> MutexGuard<'_, Orders> {
        self.0.lock().unwrap()
    }
}

pub fn server(number: usize) -> String {
    format!("server-{number}")
}

fn config(host: &str, life: u64) -> NodeConfig {
    node_config(host, World::simulated(life, EPOCH))
}

fn address(number: usize) -> SocketAddr {
    config(&server(number), 0).advertise.unwrap()
}

/// Runs a store. While it leads, it gets the client's parts as from the HTTP route.
pub async fn run_server(
    number: usize,
    peers: Vec<usize>,
    disk: MemoryDisk,
    script: Script,
    life: u64,
) -> turmoil::Result {
    let node = Node::start(config(&server(number), life)).await?;
    let definitions = script.clone();
    let settings = Settings {
        peers: peers.into_iter().map(address).collect(),
        max_group_bytes: 1 << 20,
        grace_rounds: GRACE_ROUNDS,
        readers: Readers::default(),
        named: Box::new(move || {
            let orders = definitions.orders();
            (orders.leader == Some(number)).then(|| Named {
                in_use: orders.named.keys().cloned().collect(),
                ..Named::default()
            })
        }),
        teams: Arc::default(),
        team_bytes: Arc::default(),
        evicted: Arc::default(),
    };
    node.spawn(
        STORE,
        UploadStore::new(settings, Box::new(disk))?,
        Placement::Here,
    )?;
    let (store, mut offset) = (node.pid(STORE), 0);
    loop {
        sleep(TICK).await;
        let leads = script.orders().leader == Some(number);
        let Some((upload, content)) = script.orders().sending.clone().filter(|_| leads) else {
            continue;
        };
        let (reply, response) = oneshot::channel();
        let put = Put {
            upload: upload.clone(),
            offset,
            part: part_of(&content, offset).into(),
            reply,
        };
        node.send_local(&store, &store, put);
        let progress = response.await?.unwrap_or_default();
        offset = progress.received;
        let mut orders = script.orders();
        let confirmed = orders
            .sending
            .take_if(|it| progress.is_confirmed && it.0 == upload);
        orders.named.extend(confirmed);
    }
}

pub async fn run_agent(script: Script, life: u64) -> turmoil::Result {
    let node = Node::start(config(AGENT, life)).await?;
    loop {
        sleep(TICK).await;
        let Some((upload, servers)) = script.orders().fetching.last().cloned() else {
            continue;
        };
        for number in servers {
            let mut content = Vec::new();
            if download(&node, address(number), &upload, &Role::any(), &mut content)
                .await
                .is_ok()
            {
                if content != script.orders().named[&upload] {
                    return Err("the agent has accepted wrong bytes".into());
                }
                script.orders().fetching.pop();
                break;
            }
        }
    }
}
