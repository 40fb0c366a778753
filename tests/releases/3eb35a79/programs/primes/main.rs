//! The program: the framework, or with the argument `executor` its executor.

use std::env;
use std::error::Error;

use actors::connection::Login;
use actors::executor_driver;
use actors::framework::Runner;
use actors::state::{FileStore, Kept};
use example_primes::executor::Counter;
use example_primes::framework::{Primes, info};

fn main() -> Result<(), Box<dyn Error>> {
    let arguments = Vec::from_iter(env::args().skip(1));
    match &arguments[..] {
        [word] if word == "executor" => executor_driver::run(Counter::new)?,
        [master, address, file] => {
            let state = Kept::load(FileStore::open(file)?)?;
            let program = env::current_exe()?.display().to_string();
            let executor = format!("exec '{}' executor", program.replace('\'', r"'\''"));
            let runner = Runner::new(master, info()).login(Login::new(None, None)?);
            runner.serve(address.parse()?, |driver| {
                Primes::new(driver, state, &executor)
            })?;
        }
        _ => return Err("usage: example-primes MASTER_HOST:PORT IP:PORT STATE_FILE".into()),
    }
    Ok(())
}
