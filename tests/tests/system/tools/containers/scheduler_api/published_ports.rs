//! Requests through the proxies of several hosts, while their services change.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;

use serde_json::json;
use tests::agent::Agent;
use tests::hosts::{Host, Network};
use tests::process::{Process, program};
use tests::{Part, http};

use crate::loopback::scheduler_api::{assert_has, eventually, mesos_at, run, subscribed};
use crate::root::scheduler_api::published_ports::get;

/// PostgreSQL refuses to run as root, so it gets another user's number in a namespace.
const SHOP: &str = r#"
service: shop/db
command: |
  PATH=$(echo /usr/lib/postgresql/*/bin | tr ' ' :):$PATH
  as_user='unshare --map-user=65534 --map-group=65534'
  [ -d data/db ] || $as_user initdb --no-sync -U shop data/db
  echo 'host all all all trust' > data/db/pg_hba.conf
  exec $as_user postgres -D data/db -p $PORT0 -h '*' -k '' -F
volumes: [{path: data, size: 100}]
constraints: ["hostname IS ${{ first }}"]
health: {command: 'pg_isready -h 127.0.0.1 -p $PORT0', interval: 500ms}
---
job: shop/migrate
command: psql -h $DB_HOST -p $DB_PORT -U shop -d postgres -c "${{ migration }}"
retries: 0
uses: [db]
---
service: shop/web
command: |
  mkdir cgi-bin; touch index.html
  printf '#!/bin/sh\necho; exec psql -h %s -p %s -U shop -d postgres -Atc "%s"' $DB_HOST $DB_PORT \
    "select '${{ title }} ' || count(*) from orders" > cgi-bin/orders
  chmod +x cgi-bin/orders; exec busybox httpd -f -p $PORT0
uses: [db]
after: [migrate]
instances: 3
health: {path: /, interval: 500ms}
rollout: {canary: "${{ canary }}"}
---
service: shop/front
command: |
  echo "daemon off; master_process off; pid pid; events {}
    http { access_log off; server { listen $PORT0; location / { proxy_pass http://$WEB_ADDRESS; } } }" > nginx.conf
  exec /usr/sbin/nginx -e stderr -p $PWD -c nginx.conf
uses: [web]
instances: 2
health: {interval: 500ms}
ports: [{publish: 8000}]
"#;

/// Ends a client's loop, also when the test fails.
struct Stop<'a>(&'a AtomicBool);

impl Drop for Stop<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

#[test]
fn no_request_fails_during_rollouts_a_drain_and_a_crash_of_the_scheduler() {
    Part::Containers.require_file("psql");
    let network = Network::create(3);
    let (first, folder) = (&network.hosts[0], tempfile::tempdir().unwrap());
    let master = SocketAddr::from((first.ip, 5050));
    let daemon = |host: &Host, name: &str| {
        let mut command = host.command_with_cgroups(program(name));
        command.args(["--ip", "--hostname"].map(|flag| format!("{flag}={}", host.ip)));
        command.args((name != "mesos-master").then(|| format!("--master={master}")));
        command
    };
    let start = |name: &str| {
        let work_dir = format!("--work_dir={}/{name}", folder.path().display());
        Process::start(daemon(first, name).arg(work_dir))
    };
    let (_master, scheduler) = (start("mesos-master"), start("mesos-scheduler"));
    let _agents = Vec::from_iter(network.hosts.iter().map(|host| {
        let mut command = daemon(host, "mesos-agent");
        command.args([
            "--resources=cpus:8;mem:4096;disk:1000",
            "--registration_backoff_factor=10ms",
        ]);
        let agent = Agent::start(&mut command, &folder.path().join(host.ip.to_string()));
        agent.wait_for_line("Registered with master");
        agent
    }));
    let api = subscribed(&scheduler);
    let mesos = |status, arguments: &str| run(&mut mesos_at(master), status, arguments, "");
    let deploy = |status, title: &str, canary: u32, migration: &str| {
        let vars =
            json!({"first": first.ip, "title": title, "canary": canary, "migration": migration});
        let file = format!("vars: {vars}\n---{SHOP}");
        run(
            &mut mesos_at(master),
            status,
            "deploy --timeout=120 -",
            &file,
        )
    };
    let tasks = |name: &str| {
        let instances = http::get(api, &format!("/v1/addresses/{name}")).json();
        Vec::from_iter((instances.as_array().unwrap().iter()).map(|it| it["task_id"].clone()))
    };
    let ask = || get((first.ip, 8000).into(), "/cgi-bin/orders");
    let wait_for = |page: &str| eventually(page, || ask().is_ok_and(|it| it == page));

    deploy(0, "one", 0, "create table orders (id int)");
    assert_eq!(ask().unwrap(), "one 0");
    let is_over = AtomicBool::new(false);
    let _scheduler = thread::scope(|scope| {
        let _stop = Stop(&is_over);
        scope.spawn(|| {
            while !is_over.load(Ordering::Relaxed) {
                assert!(ask().unwrap().contains(' '), "the database was not reached");
            }
        });
        deploy(0, "two", 0, "insert into orders values (1)");
        assert_eq!(ask().unwrap(), "two 1");
        deploy(0, "three", 1, "select 1");
        wait_for("three 1");
        wait_for("two 1");
        mesos(0, "promote shop/web");
        assert_has(&deploy(1, "four", 0, "nonsense"), "shop/migrate has failed");
        let web = mesos(0, "addresses shop/web");
        let mut others = network.hosts[1..].iter().map(|it| it.ip.to_string());
        let drained = others.find(|it| web.contains(it)).unwrap();
        mesos(0, &format!("drain {drained} --yes"));
        assert!(!mesos(0, "addresses shop/web").contains(&drained));

        let proxies = tasks("mesos-proxy");
        drop(scheduler);
        assert_eq!(ask().unwrap(), "three 1");
        let scheduler = start("mesos-scheduler");
        subscribed(&scheduler);
        // The first scheduler may not have heard of the end of the drained host's proxy.
        let after = tasks("mesos-proxy");
        assert!(after.len() >= 2 && after.iter().all(|it| proxies.contains(it)));
        scheduler
    });
    let web = tasks("shop/web");
    mesos(0, "restart shop/db");
    wait_for("three 1");
    assert_eq!(tasks("shop/web"), web);
}
