//! Tries each port of a cluster with too little: without a credential, as a reader, and with an agent's certificate.

use tests::machines::{Machine, Machines};

use super::assert_refused;

/// The flags with which curl shows the machine's certificate.
const CERTIFICATE: &str =
    "--cert /etc/mesos/cluster/certificate.pem --key /etc/mesos/cluster/key.pem";

const PONG: &str = "10.0.0.1:5050/master/mesos.internal.PongSlaveMessage";

/// Returns the HTTP status of a request.
fn status(machine: &Machine, flags: &str, target: &str) -> String {
    machine.run(&format!(
        "curl -sk -o /dev/null -w '%{{http_code}}' {flags} https://{target} || true"
    ))
}

/// Returns the HTTP status of an empty message that claims a sender.
fn send(machine: &Machine, flags: &str, from: &str, target: &str) -> String {
    status(
        machine,
        &format!("{flags} -X POST -H 'Libprocess-From: {from}'"),
        target,
    )
}

/// Expects three servers, an agent, and a computer that has logged in.
pub(super) fn check(machines: &Machines) {
    let (server, agent, laptop) = (&machines[1], &machines[4], &machines[5]);
    let sockets = server.run("ss -Hltn | awk '{print $4}' | sed 's/.*ffff://; s/]//' | grep -E ':[0-9]{4}$' | grep -v :8000 | sort");
    let ports = [2281, 3888, 5050, 5051, 5054, 5055].map(|it| format!("10.0.0.1:{it}"));
    // Only ZooKeeper's leader has 2888.
    assert_eq!(
        Vec::from_iter(sockets.lines().filter(|it| *it != "10.0.0.1:2888")),
        ports
    );

    for port in [
        "10.0.0.1:5050",
        "10.0.0.1:5055",
        "10.0.0.1:5054",
        "10.0.0.4:5051",
    ] {
        assert_eq!(
            laptop.run(&format!(
                "curl -s -o /dev/null -w '%{{http_code}}' {port}/metrics"
            )),
            "426"
        );
        for path in ["metrics", "__processes__", "logging/toggle?level=3"] {
            assert_eq!(
                status(laptop, "", &format!("{port}/{path}")),
                "401",
                "{port}/{path}"
            );
            assert_eq!(
                status(agent, CERTIFICATE, &format!("{port}/{path}")),
                "401",
                "{port}/{path}"
            );
        }
    }
    for target in [
        ":5050/api/v1",
        ":5050/api/v1/scheduler",
        ":5054/v2/apps",
        ":5051/api/v1",
    ] {
        assert_eq!(
            status(laptop, "-L --json {}", &format!("10.0.0.1{target}")),
            "401",
            "{target}"
        );
    }
    let subscribe = r#"--json '{"type": "SUBSCRIBE", "framework_id": {"value": "f"}, "executor_id": {"value": "e"}, "subscribe": {}}'"#;
    assert_eq!(
        status(laptop, subscribe, "10.0.0.4:5051/api/v1/executor"),
        "401"
    );
    assert_eq!(
        status(laptop, "--data-binary @/usr/bin/curl", "10.0.0.1:5055/v1"),
        "413"
    );

    let (master, own) = ("master@10.0.0.1:5050", "slave(1)@10.0.0.4:5051");
    let shutdown = "'10.0.0.2:5051/slave(1)/mesos.internal.ShutdownMessage'";
    let unregister = "10.0.0.1:5050/master/mesos.internal.UnregisterSlaveMessage";
    assert_eq!(send(agent, CERTIFICATE, own, PONG), "202");
    for (flags, from, target) in [
        ("", master, shutdown),
        ("", own, unregister),
        (CERTIFICATE, master, shutdown),
        (CERTIFICATE, own, shutdown),
        (CERTIFICATE, "slave(1)@10.0.0.2:5051", unregister),
        (
            CERTIFICATE,
            own,
            "10.0.0.1:5050/master/mesos.scheduler.Call",
        ),
    ] {
        assert_eq!(
            send(agent, flags, from, target),
            "403",
            "{flags} {from} {target}"
        );
    }
    // A message may also follow another request on its connection.
    let after_another = format!(
        "https://10.0.0.2:5051/health --next -sk -o /dev/null -w '%{{http_code}}' {CERTIFICATE}"
    );
    let flags = format!("{CERTIFICATE} {after_another}");
    assert_eq!(send(agent, &flags, master, shutdown), "200403");

    let zookeeper = |machine: &Machine, flags: &str| {
        let connect = format!("openssl s_client -quiet -connect 10.0.0.1:2281 {flags}");
        machine
            .run(&format!("echo srvr | {connect} || true"))
            .contains("Zookeeper version")
    };
    let own = "-cert /etc/mesos/cluster/certificate.pem -key /etc/mesos/cluster/key.pem";
    let chain = format!("{own} -cert_chain /etc/mesos/zookeeper/truststore.pem");
    assert!(zookeeper(&machines[2], &chain));
    assert!(!zookeeper(agent, own) && !zookeeper(laptop, ""));

    let readable =
        "find /etc/mesos /var/lib/mesos/zookeeper -type f -readable 2> /dev/null || true";
    for file in server.try_as("nobody", readable).printed.lines() {
        let name = file.rsplit('/').next().unwrap();
        let public = "acls.json authority.pem certificate.pem environment logback.xml masters revoked truststore.pem zk zoo.cfg";
        assert!(
            public.split(' ').any(|it| it == name),
            "tasks can read {file}"
        );
    }
    let password = laptop.run("mesos logins show admin");
    for machine in [server, agent] {
        assert!(
            !machine
                .run("journalctl --no-pager; cat /var/log/mesos/*")
                .contains(&password)
        );
    }
    assert_refused(
        agent,
        &format!("grep -rq {password} /etc /var/lib/mesos /root"),
        "",
    );

    let reader = "export XDG_CONFIG_HOME=/root/reader;";
    laptop.run(&format!(
        "mesos token reader | {{ {reader} mesos login -; mesos status; mesos logs web; }}"
    ));
    for (command, reason) in [
        ("scale web 3", "not authorized"),
        ("exec web true", "not authorized"),
        ("run true", "not authorized"),
        ("deactivate 10.0.0.4", "forbids"),
        ("token admin", "Only the login 'admin'"),
        ("logins show admin", "Only the login 'admin'"),
    ] {
        assert_refused(laptop, &format!("{reader} mesos {command}"), reason);
    }
}

/// Waits until the first master refuses the messages of the agent on the fourth machine.
pub(super) fn await_refusal(agent: &Machine) {
    agent.wait_until(&format!(
        "curl -sk {CERTIFICATE} -X POST -H 'Libprocess-From: slave(1)@10.0.0.4:5051' https://{PONG} | grep revoked"
    ));
}
