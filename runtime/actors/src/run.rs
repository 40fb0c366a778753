//! The event loop of a process.

/// Runs `main` on this thread, together with the nodes that it starts. Returns its result.
pub fn run<F: Future>(main: F) -> F::Output {
    actix_rt::System::new().block_on(main)
}
