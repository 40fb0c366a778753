//! A framework that counts prime numbers on a cluster:
//!
//! ```sh
//! cargo run -p example-primes -- 127.0.0.1:5050 127.0.0.1:8080 primes.json &
//! curl 127.0.0.1:8080/primes/jobs -d 10000
//! curl 127.0.0.1:8080/primes/jobs
//! ```
//!
//! The same program is its executor, so each agent needs it at the same path.

pub mod executor;
pub mod framework;
mod protocol;
mod state;
