//! The rights of persons, programs, teams and tasks.

use std::collections::BTreeSet;

use serde_json::Value;
use tests::guide::Guide;

use super::workers::{run_a_framework_with_workers, watch_own_actors};
use super::{Office, deploy, deploy_site};
use crate::machines::assert_refused;

#[test]
fn each_gets_what_was_granted_and_nothing_else() {
    let office = Office::open();
    ask_all_routes(&office);
    run_a_framework_with_workers(&office);
    watch_own_actors(&office);
    make_a_team_of_a_database(&office);
    follow_the_remedies(&office);
    publish_a_web_site(&office);
    look_at_a_task_of_another_user(&office);
    use_a_home(&office);
    deploy_beside_a_batch(&office);
    revoke_a_pipeline(&office);
    ask_without_a_team(&office);
    delete_a_team(&office);
    change_the_schedulers_user(&office);
}

/// Asks each route of the four daemons as a stranger, a member and a reader.
fn ask_all_routes(office: &Office) {
    let server = office.server();
    let curl = |login: &str| {
        format!("curl -sk --max-time 60 --user {login}:$(mesos logins show {login} 2> /dev/null)")
    };
    let mut urls = Vec::new();
    for port in [5050, 5051, 5054, 5055] {
        let help = server.run(&format!(
            "{} https://10.0.0.1:{port}/help?format=json",
            curl("admin")
        ));
        for actor in serde_json::from_str::<Value>(&help).unwrap()["processes"]
            .as_array()
            .unwrap()
        {
            let names = actor["endpoints"]
                .as_array()
                .unwrap()
                .iter()
                .map(|it| it["name"].as_str().unwrap());
            // The names of messages have capitals. `teams.rs` opens the endless stream.
            let paths = names.filter(|it| !it.contains(char::is_uppercase) && *it != "/v2/events");
            urls.extend(paths.map(|it| format!("{port}/{}{it}", actor["id"].as_str().unwrap())));
        }
    }
    assert!(urls.len() > 120, "{urls:?}");
    let requests: String = urls
        .iter()
        .map(|it| format!(" -o /dev/null 'https://10.0.0.1:{it}'"))
        .collect();
    // Returns the paths with such a status at the master, the agent or the scheduler, and those at the membership.
    let paths = |login, is_meant: fn(&str) -> bool| {
        let statuses = server.run(&format!("{} -w '%{{http_code}} ' {requests}", curl(login)));
        let mut paths = [BTreeSet::new(), BTreeSet::new()];
        for (url, _) in urls
            .iter()
            .zip(statuses.split(' '))
            .filter(|it| is_meant(it.1))
        {
            let path = ["/master/", "/slave(1)/", "/mesos-scheduler/"]
                .iter()
                .fold(url[4..].to_owned(), |path, it| path.replace(it, "/"));
            paths[usize::from(url.starts_with("5055"))].insert(path);
        }
        paths.map(|it| it.into_iter().collect::<Vec<_>>().join(" "))
    };
    let with_own_proof = "/membership/authority /membership/v1";
    let open =
        "/api/v1/executor /api/v1/executor/containers /assets /health /ping /redirect /version/";
    let closed_to_readers = "/__actors__/ /__actors__/data /__actors__/traces /__trace__/ \
        /api/v1/executor/containers /files/debug /logging/toggle";
    let closed_to_members = "/__actors__/ /__actors__/data /__actors__/traces /__dropped__/ /__peers__/ /__processes__/ \
        /__trace__/ /api/v1/executor/containers /containers /election /files/debug /flags /logging/toggle \
        /metrics/ /metrics/prometheus /metrics/snapshot /monitor/statistics /registrar(1)/registry /system/stats.json";
    assert_eq!(paths("stranger", |it| it != "401"), [open, with_own_proof]);
    assert_eq!(paths("ann", |it| it == "403")[0], closed_to_members);
    assert_eq!(paths("ann", |it| it != "403")[1], with_own_proof);
    assert_eq!(paths("reader", |it| it == "403")[0], closed_to_readers);
    assert_eq!(
        paths("reader", |it| it != "403")[1],
        format!("{with_own_proof} /metrics/ /metrics/snapshot")
    );

    let gateway = "curl -sk https://10.0.0.1:5055";
    let as_ann =
        "-H \"Proxy-Authorization: Basic $(echo -n ann:$(mesos logins show ann) | base64 -w0)\"";
    for path in ["mesos/version", "services/ping", "to/10.0.0.1:5051/version"] {
        server.run(&format!("{gateway}/{path} | grep 'needs a login'"));
    }
    server.run(&format!(
        "{gateway}/to/10.0.0.1:5051/version {as_ann} | grep release"
    ));
    server.run(&format!(
        "{gateway}/to/10.0.0.2:5051/version {as_ann} | grep 'leads only to'"
    ));
}

fn make_a_team_of_a_database(office: &Office) {
    let (server, laptop) = (office.server(), office.laptop());
    server.run(&deploy(
        "service: blog/db, volumes: [{path: data, size: 10MB}], rollout: {min_uptime: 0, handover: 0},
         command: 'mkdir -pm 700 data/db && id -un >> data/db/users && cat data/db/users && exec sleep infinity'",
    ));
    server.run("mesos teams add blog ann --read-only; mesos restart blog/db");
    laptop.wait_until("mesos logs blog/db | xargs | grep -x 'nobody team-blog'");
    assert_refused(laptop, "mesos restart blog/db", "not authorized");
    assert_refused(laptop, "mesos exec blog/db true", "not authorized");
    server.run("mesos teams add blog ann");
    laptop.wait_until("mesos exec blog/db true");
}

/// Follows each advice that grants a right. Then exactly one more of the attempts must pass.
fn follow_the_remedies(office: &Office) {
    let (server, laptop) = (office.server(), office.laptop());
    let attempt = |name, keys| deploy_site(name, keys).replace("deploy -", "deploy --dry-run -");
    let granted = [
        "ports: [{publish: 80}]",
        "ports: [{publish: 443}]",
        "volumes: [{path: data, host: /srv/shop}]",
        "uses: [/blog/db]",
    ];
    for keys in granted {
        let refusal = laptop.try_as("root", &attempt("shop/new", keys)).printed;
        let advice = refusal
            .split('`')
            .find(|it| it.starts_with("mesos teams allow"));
        server.run(advice.unwrap_or_else(|| panic!("{keys}: {refusal}")));
        laptop.wait_until(&attempt("shop/new", keys));
    }
    // Ann is in both teams, and can't lend one the rights of the other.
    for keys in &granted[..3] {
        assert_refused(laptop, &attempt("blog/new", keys), "mesos teams allow blog");
    }
    assert_refused(
        laptop,
        &attempt("shop/new", "ports: [{publish: 22}]"),
        "publish_ports 22",
    );
    let wide = [
        "mem: 1",
        "user: root",
        "user: team-blog",
        "user: mesos-proxy",
        "fetch: /etc/passwd",
        "env: {KEY: {secret: blog/key}}",
    ];
    let commands = [
        "mesos teardown mesos-scheduler",
        "mesos drain 10.0.0.1",
        "mesos quota set teams/shop --limit=cpus:99",
        "mesos run --role=teams/shop --user=team-blog true",
        "mesos run --role=scheduler true",
    ];
    for command in wide
        .map(|it| attempt("shop/new", it))
        .iter()
        .map(String::as_str)
        .chain(commands)
    {
        let refusal = laptop.try_as("root", command).printed;
        assert!(
            refusal.contains("not authorized") && !refusal.contains("grants it"),
            "{command}: {refusal}"
        );
    }
}

fn publish_a_web_site(office: &Office) {
    let (server, laptop) = (office.server(), office.laptop());
    laptop.run(&deploy_site(
        "shop/web",
        "ports: [{publish: 80}, {publish: 443}, {publish: 8080}]",
    ));
    assert_eq!(laptop.wait_until("curl -sf 10.0.0.1"), "hello");
    let proxy = server.run(
        "pid=$(pgrep -f ^mesos-proxy); stat -c %U /proc/$pid; grep -Po 'Cap(Eff|Bnd):\\s*0*\\K.*' /proc/$pid/status
        ss -Hltnp | grep -cE \":(80|443|8080) .*pid=$pid,\"",
    );
    // Each port has a socket for IPv4, and one for IPv6.
    assert_eq!(proxy, "mesos-proxy\n400\n400\n6");
    for port in [5050, 5051, 5054, 5055] {
        let command = deploy_site("other", &format!("ports: [{{publish: {port}}}]"));
        assert_refused(server, &command, "one of the cluster's daemons");
    }
}

fn look_at_a_task_of_another_user(office: &Office) {
    office
        .server()
        .run(&deploy_site("shop/system", "user: daemon"));
    office
        .laptop()
        .wait_until("mesos ps | grep shop/system; mesos logs shop/system | grep hello");
    assert_refused(
        office.laptop(),
        "mesos exec shop/system true",
        "not authorized",
    );
}

fn use_a_home(office: &Office) {
    let probe = "mkdir $HOME/.cache && [ $HOME = /tmp/home ] && [ ! -e /tmp/of-host ] && touch /tmp/of-task && ! ls /var/log/mesos";
    let (server, laptop) = (office.server(), office.laptop());
    server.run(&format!("touch /tmp/of-host; mesos run '{probe}'"));
    laptop.run(&deploy(&format!("job: shop/probe, command: '{probe}'")));
    laptop.run(&format!(
        "mesos trigger shop/probe; echo '{probe}' | mesos exec shop/web sh"
    ));
    server.run("[ ! -e /tmp/of-task ]");
}

fn deploy_beside_a_batch(office: &Office) {
    let (server, laptop) = (office.server(), office.laptop());
    server.run(
        "systemd-run --unit=batch mesos run --name=batch --array=1-4 --cpus=3 'exec sleep 100{}'",
    );
    server.wait_until("[ $(pgrep -cxf 'sleep 100[1-4]') = 2 ]");
    laptop.run(&deploy_site("shop/large", "cpus: 3"));
    laptop.run("mesos remove shop/large");
    server.run("journalctl -u mesos-master | grep 'preempting a task'; systemctl stop batch");
}

fn revoke_a_pipeline(office: &Office) {
    let (server, laptop) = (office.server(), office.laptop());
    let mut guide = Guide::read("docs/start/users-and-teams.md");
    guide.follow("Add a pipeline", &office.machines);
    let login = format!("HOME=/none MESOS_LOGIN={}", guide.copied("LOGIN_VALUE"));
    // The agent reads the new right on its own, after the gateway has begun to accept the login.
    laptop.wait_until(&format!("{login} mesos exec shop/web true"));
    let mut shell = laptop.spawn_as(
        "root",
        &format!("{login} mesos exec shop/web sh -c 'echo inside; sleep 1000'"),
    );
    shell.wait_for_line("inside");
    server.run("mesos logins remove deployer");
    shell.wait();
    assert_refused(laptop, &format!("{login} mesos status"), "reset or removed");
}

fn ask_without_a_team(office: &Office) {
    let server = office.server();
    let login = server.run("mesos logins add newcomer --program 2> /dev/null");
    let status = format!("HOME=/none MESOS_LOGIN={login} mesos status");
    server.wait_until(&format!("{{ {status} 2>&1 || true; }} | grep 'in no team'"));
    assert_refused(
        server,
        &format!("HOME=/none MESOS_LOGIN={login} mesos run true"),
        "in no team",
    );
}

fn delete_a_team(office: &Office) {
    let server = office.server();
    assert_refused(server, "mesos teams delete blog", "blog/db");
    server.run("mesos remove blog --destroy-volumes");
    server.wait_until(
        "{ mesos teams delete blog 2>&1 || true; } | grep 'mesos teams remove blog ann'",
    );
    server.run("mesos teams remove blog ann; mesos teams delete blog");
    assert!(!server.run("mesos teams; mesos logins").contains("blog"));
}

fn change_the_schedulers_user(office: &Office) {
    let server = office.server();
    server.run("echo daemon > /etc/mesos-scheduler/user; systemctl restart mesos-scheduler");
    server.wait_until(&deploy("job: who, command: '[ $(id -un) = daemon ]'"));
    server.run("mesos trigger who");
    let logs = office
        .laptop()
        .spawn_as("root", "mesos logs --follow shop/web");
    logs.wait_for_line("hello");
    // A new master learns the user from the scheduler.
    server.run("systemctl stop mesos-agent; systemctl restart mesos-master");
    server.wait_until("mesos frameworks --json | grep '\"user\":\"daemon\"'");
    office.laptop().wait_until("mesos status | grep shop/web");
    server.run("systemctl start mesos-agent; curl -s 10.0.0.1/after-the-restart");
    logs.wait_for_line("after-the-restart");
}
