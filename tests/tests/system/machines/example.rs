//! The example in `tests/README.md`.

use super::{await_agent, machines};

#[test]
fn a_server_runs_commands_after_a_reboot() {
    let mut machines = machines(1);
    machines[1].run("apt install ./mesos_*.deb; mesos init --servers 10.0.0.1");
    machines[1].reboot();
    await_agent(&machines[1], 1);
    machines[1].run("mesos run 'echo $((6 * 7))' | grep -x 42");
}
