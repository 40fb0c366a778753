//! Usage: `customer bank@HOST:PORT AMOUNT`

use std::time::Duration;

use example_bank::{Balance, Bank, Deposit};
use runtime::{Address, Node, World};

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let [_, bank, amount] = &Vec::from_iter(std::env::args())[..] else {
        return Err("usage: customer bank@HOST:PORT AMOUNT".into());
    };
    let node = Node::offline(World::Real);
    let pid = node.resolve(bank).await;
    let bank = Address::<Bank>::new(pid.map_err(|error| error.to_string())?);
    let (deposit, timeout) = (Deposit(amount.parse()?), Duration::from_secs(60));
    match bank.ask_from(&node, deposit, timeout).await {
        Ok(Balance(balance)) => println!("the balance is {balance}"),
        Err(error) => return Err(error.to_string().into()),
    }
    Ok(())
}
