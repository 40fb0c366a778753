//! A program that is linked like the daemons.

use std::process::ExitCode;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    u8::from(!old_glibc::exchange_keys()).into()
}
