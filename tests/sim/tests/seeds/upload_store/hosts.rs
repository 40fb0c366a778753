//! The processes: servers with the real store, and an agent with the real actor for downloads.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use agent::upload_downloads::{self, Cache, UploadDownloads};
use futures_util::future::{join, join_all};
use model::Role;
use model::uploads::Upload;
use runtime::{Actor, Declaration, Node, NodeConfig, Placement, World};
use scheduler::server::uploads::{Named, Put, Readers, Settings, UploadStore};
use simulator::parts::{EPOCH, node_config};
use tokio::sync::oneshot;
use tokio::time::sleep;
use uploads::{FindStores, STORE, Stores};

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

/// A cache that keeps nothing.
struct NoCache;

impl Cache for NoCache {
    type Archive = Vec<u8>;
    type Partial = Vec<u8>;

    fn open(&self, _: &str, _: u64) -> Option<Vec<u8>> {
        None
    }

    fn create(&self) -> io::Result<Vec<u8>> {
        Ok(Vec::new())
    }

    fn insert(&self, _: &str, download: Vec<u8>) -> io::Result<Vec<u8>> {
        Ok(download)
    }
}

/// Names the servers that the agent may ask.
struct Master(Script);

impl Actor for Master {
    const KIND: &'static str = "master";

    fn declare(declaration: &mut Declaration<Self>) {
        declaration.on(
            "A request for the stores.",
            |master, from, FindStores, context| {
                let servers = master.0.orders().fetching.last().cloned();
                let servers = servers.into_iter().flat_map(|it| it.1);
                context.send(from, Stores(servers.map(address).collect()));
            },
        );
    }
}

/// Asks for all uploads at once, each for two containers.
pub async fn run_agent(script: Script, life: u64) -> turmoil::Result {
    let node = Node::start(config(AGENT, life)).await?;
    node.spawn(Master::KIND, Master(script.clone()), Placement::Here)?;
    let master = node.pid(Master::KIND);
    let downloads = UploadDownloads::new(NoCache, move || Some(master.clone()));
    node.spawn(upload_downloads::ACTOR, downloads, Placement::Here)?;
    loop {
        sleep(TICK).await;
        let wanted = Vec::from_iter(script.orders().fetching.iter().map(|it| it.0.clone()));
        let open =
            |it: &Upload| upload_downloads::open::<NoCache>(node.clone(), it.clone(), Role::any());
        let opened = join_all(wanted.iter().map(|it| join(open(it), open(it)))).await;
        for (upload, (first, second)) in wanted.iter().zip(opened) {
            let mut orders = script.orders();
            if first != second {
                return Err("two containers have got different results".into());
            }
            if let Ok(content) = first {
                if content != orders.named[upload] {
                    return Err("the agent has accepted wrong bytes".into());
                }
                orders.fetching.retain(|it| it.0 != *upload);
            }
        }
    }
}
