//! A member lives a month with the three Compose applications, and loses nothing that they have written.

use serde_json::json;
use tests::images::Registry;
use tests::machines::Machines;

use crate::machines::compose::blog::BLOG;
use crate::machines::compose::gallery::GALLERY;
use crate::machines::compose::orders::ORDERS;
use crate::machines::compose::project::{DEPLOY, Project};
use crate::machines::compose::{
    AGENT, SERVER, await_recovery, for_each_application, images, of_member, set_up,
};
use crate::machines::{await_agent, machines};

/// The machine with a small disk, which joins late.
const SMALL: u8 = 4;

const PULL: &str = "mesos deploy --pull *compose.y*ml";
const VERSION: &str = "sh -c 'echo $VERSION'";

/// The worker takes a minute to convert its data, and its check has no patience.
const SLOW_START: &str = "services:
  worker:
    command: [sh, -c, 'cd /var/lib/orders; echo begun >> migration; sleep 60; echo done >> migration; exec /orders.sh work']
    healthcheck: {test: grep done /var/lib/orders/migration, interval: 2s}";

#[test]
fn nothing_that_was_written_is_lost() {
    let mut machines = machines(SMALL);
    let registry = set_up(&machines);
    for_each_application(&machines, |application, project| {
        project.run(DEPLOY);
        (application.write)(project);
        (application.check)(project);
    });

    let [blog, gallery, orders] = [BLOG, GALLERY, ORDERS].map(|it| of_member(&machines, &it));
    push_twice_to_one_tag(&blog, &registry);
    migrate_slowly(&orders);
    deploy_a_fresh_checkout(&gallery);
    for_each_application(&machines, |application, project| {
        (application.check)(project);
        project.run("mesos stop $GROUP");
        project.run("[ -z \"$(mesos ps --state=running $GROUP 2> /dev/null | grep @)\" ]");
        assert_eq!(
            project.restarted_by("mesos start $GROUP"),
            application.services
        );
        (application.check)(project);
    });
    join_with_small_disk(&machines, &registry);
    fill_a_volume(&gallery, &machines);

    drop(registry);
    blog.assert_refused(PULL, "10.0.0.3");
    for number in [SERVER, AGENT] {
        machines[number].reboot();
        for_each_application(&machines, await_recovery);
    }
    assert_eq!(
        of_member(&machines, &BLOG).exec("wordpress", VERSION),
        "good"
    );
}

fn push_twice_to_one_tag(blog: &Project, registry: &Registry) {
    let mut config = images::config("wordpress");
    let good = images::layers("wordpress").config(images::with_version(&config, "good"));
    registry.push("wordpress:1", &good);
    assert_eq!(blog.restarted_by(DEPLOY), [""; 0]);
    assert_eq!(blog.restarted_by(PULL), ["wordpress"]);
    assert_eq!(blog.restarted_by(PULL), [""; 0]);

    config["Cmd"] = json!(["false"]);
    registry.push("wordpress:1", &good.config(config));
    blog.assert_refused(PULL, "mesos rollback");
    blog.run("mesos rollback $GROUP/wordpress");
    assert_eq!(blog.exec("wordpress", VERSION), "good");

    let mistyped = format!("VERSION=11 {DEPLOY} 2>&1 || echo refused");
    assert_eq!(blog.restarted_by(&mistyped), [""; 0]);
}

fn migrate_slowly(orders: &Project) {
    orders.run(&format!("cat > slow.yaml <<'END'\n{SLOW_START}\nEND"));
    orders.assert_refused(&format!("{DEPLOY} slow.yaml"), "mesos rollback");
    let log = "mesos exec $GROUP/worker -- cat /var/lib/orders/migration";
    orders.wait_until(&format!("{log} | grep done"));
    orders.wait_until("mesos status $GROUP/worker | grep '1/1, healthy'");
    assert_eq!(
        orders.exec("worker", "cat /var/lib/orders/migration"),
        "begun\ndone"
    );
}

/// The first checkout had a file that version control ignores.
fn deploy_a_fresh_checkout(gallery: &Project) {
    let live = "curl -sSf $HOST:8002/old.txt";
    gallery.run(&format!("echo precious > public/old.txt; {DEPLOY}"));
    let printed = gallery.run(&format!("rm public/old.txt; {DEPLOY} 2>&1"));
    assert!(printed.contains("/var/www/html/old.txt") && printed.contains("--replace-files"));
    assert_eq!(gallery.wait_until(live), "precious");
    gallery.run(&format!("{DEPLOY} --replace-files"));
    gallery.assert_refused(live, "404");
}

fn join_with_small_disk(machines: &Machines, registry: &Registry) {
    let (url, token) = (registry.url(), machines[SERVER].run("mesos token agent"));
    machines[SMALL].run(&format!(
        "apt install ./mesos_*.deb; echo {url} > /etc/mesos-agent/docker_registry
        mount -t tmpfs -o size=900M,mode=755 disk /var/lib/mesos
        mkdir -p /etc/mesos-agent/resources; echo 500 > /etc/mesos-agent/resources/disk
        mesos join {token}"
    ));
    await_agent(&machines[SERVER], SMALL);
    machines[SMALL].wait_until("id team-acme");
}

fn fill_a_volume(gallery: &Project, machines: &Machines) {
    let machine = &machines[SMALL];
    gallery.run(&format!("mesos volumes move $GROUP/php {}", machine.ip()));
    await_recovery(&GALLERY, gallery);
    // Only this machine's disk can have an overlay. The others copy their images.
    gallery.exec("php", "touch /tmp/own");
    machine.run("ls /var/lib/mesos/container-files/*/upper/tmp/own");
    gallery.run("mesos restart $GROUP/php");
    gallery.exec("php", "cat /tmp/own");
    gallery.run("mesos exec $GROUP/php -- sh -c 'cat /dev/zero > /var/www/media/video' || true");
    // It is evicted only if the agent has seen it grow.
    gallery.run("mesos stop $GROUP");
    machines[SERVER].wait_until("{ mesos doctor || true; } | grep 'Refusing new tasks'");
    gallery.run("mesos exec --new --user root $GROUP/php -- rm /var/www/media/video");
    gallery.run("mesos start $GROUP");
    await_recovery(&GALLERY, gallery);
}
