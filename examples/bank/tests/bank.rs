//! Runs both programs.

use std::io::{BufRead as _, BufReader};
use std::process::{Child, Command, Stdio};

struct KillOnDrop(Child);

impl Drop for KillOnDrop {
    fn drop(&mut self) {
        let _ = (self.0.kill(), self.0.wait());
    }
}

fn printed(command: &mut Command) -> String {
    let output = command.output().unwrap();
    String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
}

#[test]
#[ignore = "needs curl: ./test"]
fn a_customer_hears_of_the_panic_and_the_bank_returns() {
    let mut bank = Command::new(env!("CARGO_BIN_EXE_bank"));
    let mut bank = KillOnDrop(bank.arg("0").stdout(Stdio::piped()).spawn().unwrap());
    let mut lines = BufReader::new(bank.0.stdout.take().unwrap()).lines();
    let pid = lines.next().unwrap().unwrap();
    let pid = pid.replace("127.0.0.1", "localhost");
    let deposit = |amount: u64| {
        let mut customer = Command::new(env!("CARGO_BIN_EXE_customer"));
        printed(customer.args([&pid, &amount.to_string()]))
    };
    assert_eq!(deposit(5), "the balance is 5\n");

    let url = format!("http://{}/bank/bank.deposit", &pid["bank@".len()..]);
    let curl = [
        "--silent",
        "--noproxy",
        "*",
        "--data",
        r#"{"amount": 2}"#,
        &url,
    ];
    assert_eq!(printed(Command::new("curl").args(curl)), "7");

    let failure = deposit(u64::MAX);
    assert!(
        failure.contains("has panicked: the vault is full"),
        "{failure}"
    );
    assert_eq!(deposit(0), "the balance is 0\n");
}
