//! Usage: `customer bank@HOST:PORT AMOUNT`

use example_bank::Bank;
use runtime::{Node, World};

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let [_, bank, amount] = &Vec::from_iter(std::env::args())[..] else {
        return Err("usage: customer bank@HOST:PORT AMOUNT".into());
    };
    let node = Node::offline(World::Real);
    let pid = node.resolve(bank).await;
    let bank = node.client::<Bank>(&pid.map_err(|error| error.to_string())?);
    match bank.deposit(amount.parse()?).await {
        Ok(balance) => println!("the balance is {balance}"),
        Err(error) => return Err(error.to_string().into()),
    }
    Ok(())
}
