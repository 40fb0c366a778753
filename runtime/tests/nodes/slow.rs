//! Tests of a large message on a slow way, in simulated time.

use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use runtime::{Actor, Declaration, Node, NodeConfig, Pid, Placement, World};
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::sync::mpsc;
use turmoil::net::{TcpListener, TcpStream};

const PORT: u16 = 5050;
const FILE_BYTES: usize = 400 << 10;

#[derive(Serialize, Deserialize)]
struct File(String);
runtime::message!(File = "test.File");

/// Tells the length of each file.
struct Store(mpsc::UnboundedSender<usize>);

impl Actor for Store {
    const KIND: &'static str = "store";

    fn declare(declaration: &mut Declaration<Self>) {
        declaration.on("Takes a file.", |store, _, File(text), _| {
            store.0.send(text.len()).unwrap();
        });
    }
}

fn address(host: &str) -> SocketAddr {
    SocketAddr::new(turmoil::lookup(host), PORT)
}

/// Forwards one connection to the store, with this many bytes a second in that direction.
async fn throttle(bytes_per_second: usize) -> turmoil::Result {
    let listener = TcpListener::bind((Ipv4Addr::UNSPECIFIED, PORT)).await?;
    let (mut from_client, mut to_client) = listener.accept().await?.0.into_split();
    let (mut from_store, mut to_store) = TcpStream::connect(address("store")).await?.into_split();
    tokio::task::spawn_local(async move { tokio::io::copy(&mut from_store, &mut to_client).await });
    let mut part = vec![0; bytes_per_second];
    while let Ok(length @ 1..) = from_client.read(&mut part).await
        && to_store.write_all(&part[..length]).await.is_ok()
    {
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
    Ok(())
}

/// Sends an empty file and a large one, and asserts the lengths that arrive within an hour.
fn transfer(bytes_per_second: usize, expected: &'static [usize]) {
    let hour = Duration::from_secs(3600);
    let mut builder = turmoil::Builder::new();
    builder
        .simulation_duration(2 * hour)
        .tick_duration(Duration::from_millis(500));
    let mut sim = builder.rng_seed(1).build();
    sim.host("throttle", move || throttle(bytes_per_second));
    sim.host("client", || async {
        let node = Node::offline(World::simulated(1, Duration::ZERO));
        let store = Pid::new("store", address("throttle"));
        for length in [0, FILE_BYTES] {
            node.send(&node.pid("client"), &store, File("x".repeat(length)));
        }
        std::future::pending().await
    });
    sim.client("store", async move {
        let mut config = NodeConfig::new((Ipv4Addr::UNSPECIFIED, PORT).into());
        config.world = World::simulated(2, Duration::ZERO);
        let (node, (sender, mut files)) = (Node::start(config).await?, mpsc::unbounded_channel());
        node.spawn("store", Store(sender), Placement::Here)?;
        tokio::time::sleep(hour).await;
        let lengths: Vec<_> = std::iter::from_fn(|| files.try_recv().ok()).collect();
        assert_eq!(lengths, expected);
        Ok(())
    });
    sim.run().unwrap();
}

#[test]
fn a_slow_transfer_that_makes_progress_lives() {
    transfer(1000, &[0, FILE_BYTES]);
}

#[test]
fn a_trickle_does_not_keep_its_memory() {
    transfer(200, &[0]);
}
