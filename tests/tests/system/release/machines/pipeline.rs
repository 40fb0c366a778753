//! A team's member follows `pipeline.md`. Of her ten releases three are broken, and a client counts failed requests.

use std::fs;

use tests::images::{Access, Layer, PASSWORD, Registry, TestImage, servers};
use tests::machines::{Machine, Machines};

use super::fronts::{blocks_of, write};
use crate::machines::{await_agent, machines};

const SERVER: u8 = 1;
const AGENT: u8 = 2;
/// The machine of the pipeline, the registry and the client.
const OUTSIDE: u8 = 3;

const PAGE: &str = "docs/run/pipeline.md";

const SERVE: &str =
    "for file in /app/conf.d/*; do . $file; done; exec httpd -f -p 8000 -h /app/www";

/// Counts its starts in a file of its container.
const WORK: &str = "echo >> /starts; exec sleep 9999";

const UPLOAD: &str =
    "#!/bin/sh\necho > /app/media/$QUERY_STRING && printf 'Content-Type: text/plain\\n\\nstored'";

/// Uploads a file with each request, and notes the result.
const CLIENT: &str = r#"for ((n = 0; ; n++)); do
  if curl -sSf --max-time 20 "10.0.0.1:8000/cgi-bin/upload?$n" 2>> /root/errors | grep -q stored; then echo $n >> /root/stored; else date >> /root/failed; fi
  sleep 0.1
done"#;

struct Pipeline<'a> {
    machine: &'a Machine,
    registry: &'a Registry,
}

fn script(commands: &str) -> String {
    format!("export PASSWORD=opensesame; cd /root/shop; {commands}")
}

impl Pipeline<'_> {
    fn run(&self, commands: &str) -> String {
        self.machine.run(&script(commands))
    }

    /// Returns all that a command prints which must fail.
    fn refused(&self, command: &str) -> String {
        self.run(&format!("! {command} 2>&1"))
    }

    /// Pushes a release. Its migration adds a row when it begins, and one when it ends.
    fn push(&self, number: u32, migration: &str, start: &str) {
        let program = |text: &str| format!("#!/bin/sh -e\n{text}\n");
        let note = |step| {
            format!(
                "psql -qc \"create table if not exists steps (id serial, step text); insert into steps (step) values ('{step}{number}')\""
            )
        };
        let files = [
            (
                "app/migrate",
                program(&format!("{}\n{migration}\n{}", note("+"), note("-"))),
            ),
            ("app/serve", program(&format!("{start}\n{SERVE}"))),
            ("app/work", program(&format!("{start}\n{WORK}"))),
            ("app/www/cgi-bin/upload", UPLOAD.to_owned()),
            ("app/www/index.html", number.to_string()),
        ];
        let add = |layer: Layer, (path, text): (&str, String)| layer.file(path, text).mode(0o755);
        let image = servers::client("exec \"$@\"").layer(files.into_iter().fold(Layer::new(), add));
        self.registry.push("acme/shop", &image);
    }

    fn release(&self, number: u32) {
        self.push(number, "", "");
        self.run("mesos deploy .");
        self.assert_serves(number);
    }

    fn assert_serves(&self, number: u32) {
        assert_eq!(self.run("curl -sSf 10.0.0.2:8000"), number.to_string());
        let of_worker = self
            .machine
            .wait_until("mesos exec shop/worker -- cat /app/www/index.html");
        assert_eq!(of_worker, number.to_string());
    }

    fn query(&self, statement: &str) -> String {
        self.machine.wait_until(&format!(
            "mesos exec shop/db -- psql -U postgres -Atc \"{statement}\""
        ))
    }

    fn steps(&self) -> String {
        self.query("select string_agg(step, ' ' order by id) from steps")
    }
}

fn postgres() -> TestImage {
    let home = fs::read_dir("/usr/lib/postgresql")
        .unwrap()
        .next()
        .unwrap()
        .unwrap()
        .path();
    let tools = ["pg_dump", "pg_restore", "pg_isready"]
        .map(|name| (name, format!("{}/bin/{name}", home.display())));
    let programs = Layer::programs(&tools.each_ref().map(|(_, path)| path.as_str()));
    let link =
        |layer: Layer, (name, path): &(&str, String)| layer.symlink(&format!("bin/{name}"), path);
    servers::postgres().layer(tools.iter().fold(programs, link))
}

/// Returns a file of the page, with the test's registry and its image's folder for data.
fn file_of_page(index: usize, registry: &Registry) -> String {
    blocks_of(PAGE, "yaml")[index]
        .replace("registry.example.com", &registry.address)
        .replace("postgres:18", &format!("{}/postgres", registry.address))
        .replace("/var/lib/postgresql", "/data")
}

/// Starts a cluster whose server runs no agent yet, so that the project gets the other machine.
fn set_up(machines: &Machines, registry: &Registry) {
    let (server, agent, outside) = (&machines[SERVER], &machines[AGENT], &machines[OUTSIDE]);
    for machine in [server, agent, outside] {
        let address = &registry.address;
        machine.run(&format!(
            "apt install ./mesos_*.deb; echo {address} > /etc/mesos-agent/docker_http_registries"
        ));
    }
    server.run("mesos init --servers 10.0.0.1");
    agent.run(&format!("mesos join {}", server.run("mesos token agent")));
    await_agent(server, SERVER);
    await_agent(server, AGENT);
    let token = server.run(r"mesos teams add acme ann 2>&1 | grep -o 'mesos1-\S*'");
    outside.run(&format!("mesos login {token}"));
    for machine in [server, agent] {
        machine.wait_until("id team-acme");
    }
    outside.wait_until("mesos status");
    server.run("mesos drain 10.0.0.1");
    registry.push("postgres", &postgres());
    write(outside, "shop/compose.yaml", &file_of_page(0, registry));
    write(outside, "shop/conf.d/site.conf", "TITLE=Shop\n");
}

fn log_in_to_the_registry(pipeline: &Pipeline<'_>) {
    let set = |config: &str| format!("echo '{config}' | mesos secrets set acme/registry-login");
    pipeline.push(1, "", "");
    assert!(
        pipeline
            .refused("mesos deploy .")
            .contains("registry-login")
    );
    assert!(
        pipeline
            .refused(&set(r#"{"credsStore": "desktop"}"#))
            .contains("no password")
    );
    pipeline.run(&set(&pipeline.registry.docker_config("expired")));
    assert!(
        pipeline
            .refused("mesos deploy .")
            .contains("refuses the credentials")
    );
    let login = set(&pipeline.registry.docker_config(PASSWORD));
    pipeline.run(&login.replace("| mesos", "| iconv -t UTF-16 | mesos"));
}

fn break_three_releases(pipeline: &Pipeline<'_>) {
    pipeline.push(3, "", "echo no such module >&2; exit 3");
    let printed = pipeline.refused("mesos deploy .");
    assert!(
        printed.contains("no such module") && printed.contains("3 new instances"),
        "{printed}"
    );
    pipeline
        .machine
        .wait_until("mesos status shop/worker | grep '1/1, running'");
    pipeline.assert_serves(2);
    // A writable folder is shared by all versions, so its files are harder to bring back.
    pipeline.run("sed -i s/conf.d:ro/conf.d/ compose.yaml");
    pipeline.release(4);

    pipeline.push(5, "", "");
    pipeline.run("echo no-such-directive > conf.d/added.conf");
    let printed = pipeline.refused("mesos deploy .");
    assert!(
        printed.contains("/app/conf.d/added.conf was taken out"),
        "{printed}"
    );
    pipeline.run("rm conf.d/added.conf; mesos rollback shop");
    pipeline.assert_serves(4);

    pipeline.push(6, "exit 1", "");
    pipeline.refused("mesos deploy .");
    pipeline.assert_serves(4);
}

fn overlap_two_pipelines(pipeline: &Pipeline<'_>) {
    pipeline.push(7, "until psql -c 'table go'; do sleep 0.2; done", "");
    pipeline.run("mesos deploy --no-wait .");
    pipeline
        .machine
        .wait_until("mesos logs shop/migrate 2>&1 | grep 'does not exist'");
    pipeline.push(8, "", "");
    pipeline.run("mesos deploy --no-wait .");
    pipeline
        .machine
        .wait_until("mesos status shop/migrate | grep 'of an earlier deployment'");
    pipeline.query("create table go ()");
    pipeline.machine.wait_until(
        "mesos status shop/web | grep '1/1, healthy' && curl -sf 10.0.0.2:8000 | grep -x 8",
    );
}

fn roll_back(pipeline: &Pipeline<'_>) {
    pipeline.run("echo TITLE=Sale > conf.d/sale.conf");
    pipeline.release(9);
    let preview = pipeline.run("mesos rollback --dry-run shop");
    assert!(
        preview.contains("/app/conf.d/sale.conf would be taken out"),
        "{preview}"
    );
    pipeline.run(&blocks_of(PAGE, "text")[2]);
    pipeline.assert_serves(8);
    let files = pipeline
        .run("rm conf.d/sale.conf; mesos exec shop/web -- ls -A /app/conf.d | grep -v mesos-kept");
    assert_eq!(
        files,
        ".added.conf.saved-1~\n.sale.conf.saved-1~\nsite.conf"
    );
}

fn back_up_and_restore(pipeline: &Pipeline<'_>) {
    let jobs = file_of_page(1, pipeline.registry).replace("10.0.0.2", "10.0.0.1");
    write(pipeline.machine, "shop/jobs/backup.yaml", &jobs);
    let steps = pipeline.steps();
    let commands = &blocks_of(PAGE, "text")[3];
    let (backup, restore) = commands.trim().rsplit_once('\n').unwrap();
    pipeline.run(backup);
    pipeline.query("delete from steps");
    pipeline.run(restore);
    assert_eq!(pipeline.steps(), steps);
    assert!(
        pipeline
            .run("mesos exec --new shop/backup -- ls /backups")
            .contains(".dump")
    );

    let printed = pipeline.run("mesos stop shop/backup; mesos deploy jobs 2>&1");
    assert!(printed.contains("is stopped, and stays so"), "{printed}");
    pipeline.run("mesos status shop/backup | grep -i stopped; mesos start shop/backup");
    assert!(
        !pipeline
            .run("mesos deploy --dry-run . 2>&1")
            .contains("warning")
    );
}

#[test]
fn ten_releases_cost_no_request_and_no_upload() {
    let mut machines = machines(3);
    let access = Access {
        has_password: true,
        ..Access::default()
    };
    let registry = &Registry::start_on_with(&machines[OUTSIDE], &access);
    set_up(&machines, registry);
    let pipeline = Pipeline {
        machine: &machines[OUTSIDE],
        registry,
    };
    log_in_to_the_registry(&pipeline);
    pipeline.release(1);
    machines[SERVER].run("mesos reactivate 10.0.0.1");
    machines[OUTSIDE].wait_until("curl -sf 10.0.0.1:8000");
    write(pipeline.machine, "client", CLIENT);
    pipeline.run("touch ../failed ../errors; systemd-run --unit=client bash /root/client");

    pipeline.release(2);
    break_three_releases(&pipeline);
    overlap_two_pipelines(&pipeline);
    roll_back(&pipeline);
    pipeline.release(10);

    assert_eq!(
        pipeline.run("systemctl stop client; cat ../errors ../failed"),
        ""
    );
    let lost = "mesos exec shop/web -- ls /app/media | sort | comm -13 - <(sort ../stored)";
    assert_eq!(pipeline.run(lost), "");
    println!(
        "{} requests",
        pipeline.run("test -s ../stored; wc -l < ../stored")
    );
    assert_eq!(
        pipeline.steps(),
        "+1 -1 +2 -2 +3 -3 +4 -4 +5 -5 +6 +7 -7 +8 -8 +9 -9 +10 -10"
    );
    back_up_and_restore(&pipeline);

    let starts = "mesos exec shop/worker -- sh -c 'wc -l < /starts'";
    let before: u32 = pipeline.run(starts).parse().unwrap();
    machines[AGENT].shut_down();
    machines[OUTSIDE]
        .wait_until("mesos status shop/worker | grep 'waiting for the agent on 10.0.0.2'");
    machines[AGENT].power_on();
    assert_eq!(
        machines[OUTSIDE].wait_until(starts),
        (before + 1).to_string()
    );
    assert_eq!(machines[OUTSIDE].wait_until("curl -sf 10.0.0.1:8000"), "10");
}
