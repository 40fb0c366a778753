//! The names of services and instances in commands, their output, and the reasons for their waits.

use std::net::TcpListener;
use std::process::Command;

use tests::process::{Process, program};

use super::{
    QUICK, ServiceCluster, assert_has, eventually, mesos_at, run, start_scheduler, subscribed,
};

/// Returns the names in `mesos ps` of the tasks that a name stands for.
fn instances(site: &ServiceCluster, name: &str) -> Vec<String> {
    let table = site.mesos(0, &format!("ps {name}"), "");
    let names = table.lines().filter_map(|it| it.split(' ').next());
    Vec::from_iter(names.filter(|it| it.contains('@')).map(str::to_owned))
}

#[test]
fn commands_take_the_names_that_they_show_and_logs_follow_restarts() {
    let site = ServiceCluster::start(24_100);
    let web = "service: my_shop/web\ninstances: 2\nports: []\n\
               command: echo out $MESOS_TASK_ID; echo err $MESOS_TASK_ID >&2; exec sleep 600";
    site.deploy(0, &format!("{web}\n{QUICK}"));
    let names = instances(&site, "my_shop");
    let (first, digits) = (&names[0], names[0].strip_prefix("my_shop/web@").unwrap());
    assert_eq!((names.len(), digits.len()), (2, 8));
    for command in ["status", "inspect", "why"] {
        assert_has(&site.mesos(0, &format!("{command} {first}"), ""), first);
    }
    assert_has(&site.mesos(0, &format!("exec {first} env"), ""), digits);
    assert_has(&site.mesos(1, "kill my_shop/web", ""), first);
    let refusal = site.mesos(1, &format!("restart {first}"), "");
    assert_has(&refusal, &format!("kill {first}`"));
    let one = site.mesos(0, &format!("addresses {first} --all --json"), "");
    assert_eq!(one.matches("my_shop_web.instance-").count(), 1, "{one}");
    assert_has(&one, digits);
    let piped = site.mesos(0, "status my_shop/web", "");
    let row = piped.lines().find(|it| it.contains(first)).unwrap();
    assert!(row.starts_with("running "), "{row}");
    assert!(row.ends_with("._app.1"), "{row}");
    assert_has(
        &site.mesos(1, "logs web", ""),
        "Did you mean 'my_shop/web'?",
    );
    assert_has(&site.mesos(1, "logs -p my_shop/web", ""), "no earlier task");

    let mesos = || mesos_at(site.cluster.address);
    let mut follow = Process::start(mesos().args(["logs", "--follow", "my_shop/web"]));
    follow.wait_for_lines(2, &["my_shop/web@", " | out "]);
    follow.wait_for_lines(2, &["my_shop/web@", " | err "]);
    site.mesos(0, &format!("kill {first}"), "");
    follow.wait_for_lines(3, &["my_shop/web@", " | err "]);

    let previous = mesos().args(["logs", "--previous", "my_shop/web"]).output();
    let previous = previous.unwrap();
    for (stream, word) in [(previous.stdout, "out"), (previous.stderr, "err")] {
        let line = format!("{word} my_shop_web.instance-{digits}");
        assert_has(&String::from_utf8(stream).unwrap(), &line);
    }
    site.mesos(0, "remove my_shop/web", "");
    assert!(follow.wait().success(), "{}", follow.printed());
}

#[test]
fn a_name_finds_its_scheduler_and_a_hint_can_be_pasted() {
    let site = ServiceCluster::start(24_200);
    let other = start_scheduler(&site.cluster, "other", &["--name=other"]);
    let addresses = [site.address, subscribed(&other)];
    let deploy = |scheduler: usize, definition: &str| {
        let mut mesos = mesos_at(site.cluster.address);
        mesos.env(
            "MESOS_SCHEDULER",
            format!("http://{}", addresses[scheduler]),
        );
        run(&mut mesos, 0, "deploy -", definition)
    };
    let idle = |name: &str| format!("service: {name}\ncommand: x\ninstances: 0\n");
    deploy(0, &format!("{}---\n{}", idle("a"), idle("both")));
    deploy(
        1,
        &format!("{}---\njob: 'my #1'\ncommand: echo ran", idle("both")),
    );
    assert_eq!(site.mesos(0, "status", "").matches("\nboth ").count(), 2);
    assert_has(&site.mesos(0, "history a", ""), "20");
    assert_has(&site.mesos(1, "remove both", ""), "Several schedulers have");

    let master = format!("--master={}", site.cluster.address);
    let mut trigger = Command::new(program("mesos"));
    let output = trigger
        .args(["trigger", "my #1", &master])
        .output()
        .unwrap();
    let output = String::from_utf8(output.stdout).unwrap();
    let hint = output.split('`').nth(1).unwrap();
    assert_eq!(hint, format!("mesos {master} logs 'my #1'"));
    let mut shell = Command::new("/bin/sh");
    shell.env("PATH", program("mesos").parent().unwrap());
    assert_eq!(shell.args(["-c", hint]).output().unwrap().stdout, b"ran\n");
}

#[test]
fn why_names_quota_a_download_and_the_service_that_is_waited_for() {
    let site = ServiceCluster::start(24_300);
    // It accepts the connection, and never answers.
    let server = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}/data", server.local_addr().unwrap());
    site.mesos(0, "quota set scheduler --limit=cpus:1", "");
    let shop = format!(
        "service: shop/db\ncommand: sleep 600\ncpus: 2\nports: []\nfetch: ['{url}']\n\
         volumes: [{{path: data, size: 10MB}}]\n---\n\
         service: shop/queue\ncommand: sleep 600\nafter: [db]\n---\n\
         service: shop/web\ncommand: sleep 600\nafter: [db, queue]"
    );
    site.mesos(0, "deploy --no-wait -", &shop);
    let explains = |reason: &str| {
        let mut text = String::new();
        eventually(reason, || {
            text = site.mesos(0, "why shop/web", "");
            text.contains(reason)
        });
        assert_has(&text, "It waits until shop/db is rolled out.");
        assert_has(&text, "It waits until shop/queue is rolled out.");
    };
    explains("the quota of role 'scheduler' limits cpus to 1");
    site.mesos(0, "quota remove scheduler", "");
    explains(&format!("It waits for the download of '{url}'."));

    assert_has(&site.mesos(0, "volumes", ""), "shop/db@");
    for command in ["inspect shop/db", "inspect 127.0.0.1"] {
        let text = site.mesos(0, command, "");
        assert_has(&text, "10 MB disk for 'scheduler'");
        assert!(!text.contains("DYNAMIC"), "{text}");
    }
}
