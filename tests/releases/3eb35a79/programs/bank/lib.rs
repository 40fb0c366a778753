//! A bank and its messages, for two programs of plain actors.

use runtime::{Actor, Declaration, Request};
use serde::{Deserialize, Serialize};

#[derive(Serialize, Deserialize)]
pub struct Deposit(pub u64);

#[derive(Serialize, Deserialize)]
pub struct Balance(pub u64);

runtime::message!(Deposit = "bank.Deposit", Balance = "bank.Balance");

impl Request for Deposit {
    type Response = Balance;
}

#[derive(Default)]
pub struct Bank(u64);

impl Actor for Bank {
    const KIND: &'static str = "bank";

    fn declare(declaration: &mut Declaration<Self>) {
        runtime::accept!(
            Bank,
            declaration.on_request::<Deposit>("Adds money.", |bank, _, Deposit(amount), _| {
                bank.0 = bank.0.checked_add(amount).expect("the vault is full");
                Balance(bank.0)
            })
        );
    }
}
