//! Simulates whole clusters: the project's own master, agents, executors and frameworks run on
//! turmoil's simulated network and clock, with random faults derived from a seed.
//!
//! An auditor checks invariants (`tests/seeds/auditor`), and deliberately planted bugs show that it
//! detects violations (`tests/seeds/bugs`). See `tests/sim/README.md`.
//!
//! Everything is in the test folder. Run it from the top folder:
//!
//! ```sh
//! cargo sim                                               # a full run, as on CI
//! SIM_SEED=4711 cargo sim -- --exact one --nocapture      # one seed with all events
//! ```
//!
//! A failed seed prints the command to repeat it.
