//! Usage: `bank PORT`

use example_bank::Bank;
use runtime::{Node, NodeConfig, Placement, Restarts};

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let port = std::env::args().nth(1).ok_or("usage: bank PORT")?.parse()?;
    let node = Node::start(NodeConfig::new(([127, 0, 0, 1], port).into())).await;
    let node = node.map_err(|error| error.to_string())?;
    let bank = node.supervise("bank", Bank::default, Placement::Here, Restarts::default())?;
    println!("{}", bank.pid());
    Err(format!("the bank {}", bank.ended().await).into())
}
