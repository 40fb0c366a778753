//! Work that the tests of a run share. Each test may be a process of its own, so a `static` is not enough.

use std::fs::{self, File};
use std::{env, process};

use crate::process::programs_folder;

/// Waits until no other test holds the lock with this name. Dropping the file releases it.
pub fn lock(name: &str) -> File {
    let file = File::create(programs_folder().join(format!("{name}.lock"))).unwrap();
    file.lock().unwrap();
    file
}

/// Calls `work`, unless a test of this run has finished the work with this name.
pub fn in_this_run(name: &str, work: impl FnOnce()) {
    let _lock = lock(name);
    let run = env::var("NEXTEST_RUN_ID").unwrap_or_else(|_| process::id().to_string());
    let marker = programs_folder().join(format!("{name}.done"));
    if !fs::read_to_string(&marker).is_ok_and(|it| it == run) {
        work();
        fs::write(marker, run).unwrap();
    }
}
