//! The promises of `security.md` and `teams.md`, on a cluster with all its guards: a server, an agent and a laptop.

mod ways;

use std::fs;

use tests::guide::Guide;
use tests::images::{TestImage, servers};
use tests::machines::Machine;
use tests::process::Process;

use self::ways::Access::{self, Change, Measure, Operate, See, Widen};
use self::ways::{PRELUDE, PROBES, WAYS};
use super::{await_agent, machines};

const SECURITY: &str = "docs/operate/security.md";
const TEAMS: &str = "docs/operate/teams.md";

/// A team, and the name of its service.
type Team = (&'static str, &'static str);

const SHOP: Team = ("shop", "basket");
const BLOG: Team = ("blog", "diary");

/// The rows of the table: a promise in the manual's words, a login, the team that it tries, and all that it may do.
#[rustfmt::skip]
const PROMISES: [(&str, &str, Team, &[Access]); 6] = [
    ("| anybody who reaches a daemon", "stranger", BLOG, &[]),
    ("| a framework |", "spark", BLOG, &[]),
    ("She sees no service, task or volume", "ann", BLOG, &[]),
    ("| a team's member |", "ann", SHOP, &[See, Change]),
    ("| `reader` |", "reader", BLOG, &[See, Measure]),
    ("| `admin` |", "admin", BLOG, &[See, Change, Widen, Measure, Operate]),
];

/// Gives each person a folder for commands, and a file with the login for curl.
const LOGINS: &str = r#"
enter() { XDG_CONFIG_HOME=/root/$1 mesos login $3; echo "$2:$(mesos logins show $2)" > $1.login; }
member() { enter $2 teams/$1/$2 $(mesos teams add $1 $2 2>&1 | grep -o 'mesos1-\S*'); }
member shop ann; member blog bob
enter reader reader $(mesos token reader)
mesos logins add-framework spark --output=framework
echo "frameworks/spark:$(mesos logins show frameworks/spark)" > spark.login
echo "admin:$(mesos logins show admin)" > admin.login
echo stranger:guess > stranger.login
touch shop.ids blog.ids"#;

/// Deploys a team's service, which runs as root of its image, with a secret, a job and a pod.
const DEPLOY: &str = r#"
echo key | mesos secret set $SERVICE-key
post $SCHEDULER/scheduler/iso8601 \
  "{\"name\": \"$SERVICE-job\", \"command\": \"true\", \"schedule\": \"R1/2099-01-01T00:00:00Z/PT1H\"}"
mesos deploy - <<END
service: $SERVICE
image: busybox
command: echo kept > /data/kept; chmod -R 777 /data; echo output of $NAME; while sleep 1000; do :; done
volumes: [{path: /data, size: 10}]
kill_grace: 0
rollout: {min_uptime: 0, handover: 0}
END
post $SCHEDULER/v2/pods "{\"id\": \"$SERVICE-pod\", \"networks\": [{\"mode\": \"host\"}], \"containers\": [{\"name\": \"main\",
  \"resources\": {\"cpus\": 0.1, \"mem\": 32}, \"exec\": {\"command\": {\"shell\": \"sleep 1000\"}}}]}"
call $AGENT/state | python3 -c '
import json, sys
for framework in json.load(sys.stdin)["frameworks"]:
    for it in (it for it in framework["executors"] if "-pod" not in it["id"]):
        print("FRAMEWORK=%s SANDBOX=%s IDS=\"framework_id=$FRAMEWORK&task_id=%s\"" % (framework["id"], it["directory"], it["id"]))
' > /root/$TEAM.ids"#;

const DATABASES: &str = "mesos deploy - <<'END'
- {service: shop/postgres, image: postgres, mem: 256, ports: [{container: 5432}], volumes: [{path: /data, size: 200}], health: {}}
- {service: shop/redis, image: redis, mem: 64, ports: [{container: 6379}], volumes: [{path: /data, size: 10}], health: {}}
- {service: shop/nginx, image: nginx, mem: 64, ports: [{container: 80, publish: 8000}], health: /}
END";

/// A person at the laptop who turns to a team.
#[derive(Clone, Copy)]
struct Visit<'a>(&'a Machine, &'static str, Team);

impl Visit<'_> {
    fn script(self, text: &str) -> String {
        let Self(_, who, (team, name)) = self;
        format!("WHO={who} TEAM={team} NAME={name}\n{PRELUDE}\n{text}")
    }

    #[track_caller]
    fn run(self, text: &str) -> String {
        self.0.run(&self.script(text))
    }

    fn spawn(self, text: &str) -> Process {
        self.0.spawn_as("root", &self.script(text))
    }

    /// Returns the words of a refusal.
    #[track_caller]
    fn refusal(self, text: &str) -> String {
        let outcome = self.0.try_as("root", &self.script(text));
        assert!(!outcome.status.success(), "{text}\n{}", outcome.printed);
        outcome.printed
    }

    /// Records the events of the master and of the scheduler in files, for as long as the streams last.
    fn listen(self) -> [Process; 2] {
        let streams = [
            ("master", r#"post $MASTER/api/v1 '{"type": "SUBSCRIBE"}'"#),
            ("scheduler", "call $SCHEDULER/v2/events"),
        ];
        streams.map(|(daemon, request)| {
            let file = format!("/root/$WHO.{daemon}-events");
            let stream = self.spawn(&format!("{request} --no-buffer --include > {file}"));
            self.0.wait_until(&self.script(&format!("test -s {file}")));
            stream
        })
    }

    /// Tries all ways. Returns a line for each whose result is not the promised one.
    fn broken(self, allowed: &[Access]) -> Vec<String> {
        let Self(laptop, who, (team, _)) = self;
        let broken = WAYS.iter().filter_map(|(way, access, script)| {
            let outcome = laptop.try_as("root", &self.script(script));
            let (status, printed) = (outcome.status, outcome.printed);
            (status.success() != allowed.contains(access)).then(|| {
                format!("{who} at {team} by {way}, {access:?}: {script}\n{status}: {printed:.600}")
            })
        });
        broken.collect()
    }
}

#[test]
fn the_promises_hold_on_every_way_in() {
    let machines = machines(3);
    let (server, agent, laptop) = (&machines[1], &machines[2], &machines[3]);
    for machine in [server, agent, laptop] {
        machine.run("apt install ./mesos_*.deb");
    }
    server.run("mesos init --servers 10.0.0.1 --no-agent");
    for (name, image) in [
        ("busybox", TestImage::busybox()),
        ("nginx", servers::nginx()),
        ("postgres", servers::postgres()),
        ("redis", servers::redis()),
    ] {
        image.save(&agent.path("/images"), name);
    }
    let [of_agent, of_admin] =
        ["agent", "admin"].map(|it| server.run(&format!("mesos token {it}")));
    agent.run(&format!(
        "cd /etc/mesos-agent; echo /images > docker_registry; echo 'cpus:8;mem:8192;disk:8192' > resources
         mesos join {of_agent}"
    ));
    await_agent(server, 2);
    Guide::read(TEAMS).follow("Add a team", &machines);
    laptop.run(&format!(
        "export XDG_CONFIG_HOME=/root/admin; mesos login {of_admin}{LOGINS}"
    ));
    agent.wait_until("id team-blog");

    let [ann, bob, admin] =
        [("ann", SHOP), ("bob", BLOG), ("admin", SHOP)].map(|it| Visit(laptop, it.0, it.1));
    let _streams =
        ["stranger", "spark", "reader", "admin"].map(|who| Visit(laptop, who, BLOG).listen());
    let streams = ann.listen();
    bob.run(DEPLOY);
    ann.run(DEPLOY);
    for member in [ann, bob] {
        laptop.wait_until(
            &member.script("[ $(mesos exec $SERVICE-pod id -un 2> /dev/null) = team-$TEAM ]"),
        );
    }

    let manual = [SECURITY, TEAMS].map(|it| fs::read_to_string(format!("../{it}")).unwrap());
    let mut broken = Vec::new();
    for (words, who, team, allowed) in PROMISES {
        assert!(manual.concat().contains(words), "{words}");
        broken.extend(Visit(laptop, who, team).broken(allowed));
    }
    broken.extend(look_from_tasks(ann, admin, agent));
    assert!(broken.is_empty(), "{}", broken.join("\n\n"));

    run_with_input(ann);
    run_databases(ann);
    keep_to_quota_and_rules(ann, admin);
    confine_a_framework(Visit(laptop, "spark", BLOG));
    replace_an_instance(ann);
    remove_a_member(ann, admin, streams);
}

/// Runs the probes in each kind of task, and on the machine itself. Returns a line for each wrong result.
fn look_from_tasks(ann: Visit<'_>, admin: Visit<'_>, agent: &Machine) -> Vec<String> {
    let probe = |(name, script)| {
        format!("if ({script}) > /dev/null 2>&1; then echo \"reached {name}\"; fi\n")
    };
    let devices = agent.run("stat -c %d /dev/null");
    let script = format!(
        "MACHINE_DEVICES={devices}\n{}echo done",
        PROBES.map(probe).concat()
    );
    fs::write(ann.0.path("/root/probes"), &script).unwrap();
    let of_root = agent.run(&script);
    let idle = PROBES
        .iter()
        .filter(|(name, _)| !of_root.contains(&format!("reached {name}")));
    let idle = idle.map(|(name, _)| format!("not even root reaches {name}"));

    let job = |keys: &str| {
        format!(
            "echo '{{job: shop/probe, files: probes, command: sh $MESOS_SANDBOX/probes, {keys}}}' | sed '1i ---' > probe.yaml
             mesos deploy probe.yaml; mesos trigger shop/probe; mesos logs shop/probe"
        )
    };
    let views = [
        (ann, job("")),
        (ann, job("image: busybox")),
        (ann, job("image: busybox, user: app")),
        (
            ann,
            "mesos exec $SERVICE sh -c \"$(cat probes)\"".to_owned(),
        ),
        (ann, "mesos run --cpus=0.1 \"$(cat probes)\"".to_owned()),
        (
            ann,
            "mesos run --cpus=0.1 --image=busybox \"$(cat probes)\"".to_owned(),
        ),
        (admin, "mesos run \"$(cat probes)\"".to_owned()),
        (
            admin,
            "mesos run --image=busybox \"$(cat probes)\"".to_owned(),
        ),
    ];
    let broken = views.into_iter().filter_map(|(visit, command)| {
        let printed = visit.0.try_as("root", &visit.script(&command)).printed;
        (printed.lines().any(|it| it.starts_with("reached"))
            || !printed.lines().any(|it| it == "done"))
        .then(|| format!("{command}\n{printed}"))
    });
    idle.chain(broken).collect()
}

fn run_with_input(ann: Visit<'_>) {
    for flags in ["", "--image=busybox"] {
        ann.run(&format!("seq 3 | mesos run {flags} 'wc -l' | grep -x 3"));
        let shell = format!("script -qec 'mesos run {flags} sh' /dev/null");
        ann.run(&format!(
            "(echo 'tty && exit 7' | {shell}; [ $? = 7 ]) || exit"
        ));
    }
}

fn run_databases(ann: Visit<'_>) {
    ann.run(DATABASES);
    let sql =
        "mesos exec shop/postgres psql -U postgres -Atc 'create table t as select 42; table t'";
    assert!(ann.run(sql).ends_with("42"));
    assert!(
        ann.run("mesos exec shop/redis redis-cli save")
            .ends_with("OK")
    );
    ann.run("mesos exec --user root shop/redis -- sh -c 'echo late:x:4711:4711::/:/bin/sh >> /etc/passwd'");
    assert!(
        ann.run("mesos exec --user late shop/redis -- id -u")
            .ends_with("4711")
    );
    assert_eq!(ann.0.wait_until("curl -sf 10.0.0.2:8000/page"), "nginx");
    ann.0
        .wait_until(&ann.script("mesos logs shop/nginx | grep 'GET /page'"));
    let terminal =
        ann.run("python3 -c 'import pty, sys; pty.spawn(sys.argv[1:])' mesos exec shop/redis tty");
    assert!(terminal.contains("/dev/pts/"), "{terminal}");
}

fn keep_to_quota_and_rules(ann: Visit<'_>, admin: Visit<'_>) {
    ann.run("echo '{\"service\": \"shop/large\", \"command\": \"true\", \"cpus\": 5}' | mesos deploy --no-wait -");
    ann.0
        .wait_until(&ann.script("{ mesos why shop/large || true; } | grep quota"));

    // The command in a refusal grants that path and no other.
    let mount = |path| format!("deploy 'volumes: [{{path: data, host: {path}}}]'");
    let refusal = ann.refusal(&mount("/srv/shop"));
    let advice = refusal
        .split('`')
        .find(|it| it.starts_with("mesos teams allow"));
    admin.run(advice.unwrap_or_else(|| panic!("{refusal}")));
    ann.0.wait_until(&ann.script(&mount("/srv/shop")));
    ann.refusal(&mount("/srv"));
    admin.run("mesos teams disallow shop use_host_paths /srv/shop");
    ann.0
        .wait_until(&ann.script(&format!("! {}", mount("/srv/shop"))));
}

fn confine_a_framework(spark: Visit<'_>) {
    let with_login = |command: &str| format!(". framework/environment; {command}");
    spark.run(&with_login("mesos run '[ $(id -un) = framework-spark ]'"));
    let with_host_path = r#"mesos execute --task='{"name": "a", "task_id": {"value": "a"}, "agent_id": {"value": ""},
        "resources": [{"name": "cpus", "type": "SCALAR", "scalar": {"value": 0.1}}], "command": {"value": "true"},
        "container": {"type": "MESOS", "volumes": [{"mode": "RO", "container_path": "a", "host_path": "/var/lib"}]}}'"#;
    for (command, rule) in [
        ("mesos run --role=teams/blog true", "register_frameworks"),
        (
            "mesos run --role=teams/blog/below true",
            "register_frameworks",
        ),
        ("mesos run --user=team-blog true", "run_tasks"),
        (with_host_path, "run_privileged_tasks"),
    ] {
        let refusal = spark.refusal(&with_login(command));
        assert!(refusal.contains(rule), "{command}: {refusal}");
    }
}

fn replace_an_instance(ann: Visit<'_>) {
    let by_command = r"mesos kill $(mesos ps $SERVICE | grep running | grep -Eo '\S+@\w+')";
    let by_button = r#"call $SCHEDULER/$(call $SCHEDULER/ui/$SERVICE | grep -Po 'data-path="\Kv2/[^"]*') -X DELETE"#;
    let task =
        "mesos exec $SERVICE sh -c 'grep -q kept /data/kept && echo $MESOS_TASK_ID' 2> /dev/null";
    for replace in [by_command, by_button] {
        let former = ann.run(task);
        ann.run(replace);
        ann.0
            .wait_until(&ann.script(&format!("{task} | grep -vx {former}")));
    }
}

fn remove_a_member(ann: Visit<'_>, admin: Visit<'_>, streams: [Process; 2]) {
    let shell = ann.spawn("mesos exec shop/redis sh -c 'echo inside; sleep 1000'");
    shell.wait_for_line("inside");
    let batch = ann.spawn("mesos run --name=long --cpus=0.1 'id -un; sleep 2000'");
    ann.0
        .wait_until(&ann.script("mesos logs long-1 | grep team-shop"));
    admin.run("mesos teams remove shop ann");
    for mut process in streams.into_iter().chain([shell, batch]) {
        process.wait();
    }
    ann.run("rm /root/ann.*-events");
    let broken = ann.broken(&[]);
    assert!(broken.is_empty(), "{}", broken.join("\n\n"));
    admin
        .0
        .wait_until(&admin.script("mesos exec shop/redis sh -c '! ps | grep \"[s]leep 1000\"'"));
}
