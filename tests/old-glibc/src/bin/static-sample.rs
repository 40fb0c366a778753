//! A program that is linked like `mesos-executor`.

fn main() -> std::process::ExitCode {
    u8::from(!old_glibc::exchange_keys()).into()
}
