//! Three servers with small disks, which a task and then something else fill.

use std::thread;

use tests::machines::Machine;

use crate::machines::machines;

const FILL: &str = "cat /dev/zero >> /var/lib/mesos/foreign || true";

/// Runs a function for all servers at once.
fn on_all(servers: [&Machine; 3], action: impl Fn(&Machine) + Sync) {
    thread::scope(|scope| servers.iter().for_each(|it| _ = scope.spawn(|| action(it))));
}

#[test]
fn a_full_disk_costs_no_data_and_freeing_space_is_enough() {
    let machines = machines(3);
    let servers = [&machines[1], &machines[2], &machines[3]];
    let [first, ..] = servers;
    on_all(servers, |server| {
        server.run("apt install ./mesos_*.deb zookeeper");
        server.run("mount -t tmpfs -o size=200M,mode=755 disk /var/lib/mesos");
    });
    let init = "mesos init --servers 10.0.0.1,10.0.0.2,10.0.0.3 | grep -om1 'mesos1-server-[^ ]*'";
    let token = first.run(init);
    for server in &servers[1..] {
        server.run(&format!("mesos join {token}"));
    }
    first.wait_until("mesos status");

    // The task fills the disk faster than the agent reacts, and its volume stays. So only the ballast leaves room.
    first.run(
        r#"echo '{"service": "db", "mem": 300, "ports": [], "volumes": [{"path": "data", "size": "10MB"}],
            "command": "while :; do cat /dev/zero >> data/blob; sleep 0.1; done"}' | mesos deploy --no-wait -"#,
    );
    first.wait_until("{ mesos doctor || true; } | grep 'Refusing new tasks'");
    first.wait_until("echo kept | mesos secret set note");
    let blobs =
        servers.map(|it| it.run("find /var/lib/mesos/volumes -name blob -size +100M || true"));
    assert_eq!(blobs.iter().filter(|it| it.ends_with("/blob")).count(), 1);
    first.wait_until("mesos remove db --destroy-volumes");

    // Something else also takes the ballast, until ZooKeeper can't write.
    on_all(servers, |server| {
        let restarts = "systemctl show --value -p NRestarts mesos-zookeeper";
        let before = server.run(restarts);
        server.run(&format!(
            "systemd-run --unit=fill sh -c 'while :; do {FILL}; sleep 0.1; done 2> /dev/null'"
        ));
        server.wait_until(&format!("[ $({restarts}) != {before} ]"));
    });
    first.wait_until("{ mesos doctor 2>&1 || true; } | grep 'FAIL.*Nearly full'");
    on_all(servers, |server| {
        // A log without a header is left if the disk is full when ZooKeeper begins a new one.
        server.run("touch /var/lib/mesos/zookeeper/version-2/log.7f00000001");
        server.run("systemctl stop fill; rm /var/lib/mesos/foreign");
    });
    first.wait_until("mesos secret list | grep note");
    first.wait_until("mesos run true");
}
