//! Settings of the agent and of tasks that also hold outside Docker.

use serde_json::json;
use tests::docker::DockerCluster;

use super::task;

#[test]
fn the_settings_of_the_agent_and_the_task_hold_in_the_container() {
    let dns =
        json!({"nameservers": ["127.0.0.1"], "search": ["site.test"], "options": ["ndots:2"]});
    let dns = json!({
        "docker": [{"network_mode": "BRIDGE", "dns": dns}],
        "mesos": [{"network_mode": "CNI", "dns": dns}],
    });
    let variables = json!({"SITE": "agent", "FROM_IMAGE": "agent", "PATH": "/host"});
    let cluster = DockerCluster::start(&[
        &format!("--default_container_dns={dns}"),
        &format!("--executor_environment_variables={variables}"),
        "--cgroups_enable_cfs",
    ]);
    let command = "cat /etc/resolv.conf; echo site=$SITE $FROM_IMAGE files=$(ulimit -n); \
                   touch /f && chown 1:1 /f && ip link set lo mtu 2000 && echo capable; until stty size | grep '30 100'; do sleep 0.1; done";
    let mut info = task(command, json!({"network": "BRIDGE"}));
    let container = &mut info["container"];
    container["rlimit_info"]["rlimits"] =
        json!([{"type": "RLMT_NOFILE", "soft": 300, "hard": 400}]);
    container["linux_info"] = json!({
        "effective_capabilities": {"capabilities": ["NET_ADMIN"]},
        "ipc_mode": "PRIVATE",
        "shm_size": 8,
    });
    container["tty_info"]["window_size"] = json!({"rows": 30, "columns": 100});
    cluster.run(&info, "TASK_FINISHED");
    let output = cluster.read("task", "stdout");
    for words in [
        "nameserver 127.0.0.1",
        "search site.test",
        "options ndots:2",
        "site= image files=300",
        "capable",
    ] {
        assert!(output.contains(words), "{words}: {output}");
    }
    let found = cluster.engine.inspect(&cluster.engine.container_of("task"));
    assert_eq!(found["HostConfig"]["CpuQuota"], 50_000);
    assert_eq!(found["HostConfig"]["ShmSize"], 8 << 20);
}
