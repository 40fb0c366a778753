//! A thin name of `mesos`.

fn main() -> std::process::ExitCode {
    programs::forward(env!("CARGO_BIN_NAME"))
}
