//! nginx and PHP-FPM, which share a named volume and an uploaded folder.

use tests::machines::Machines;

use super::project::{DEPLOY, Project};
use super::{AGENT, Application, SERVER};

pub(crate) const GALLERY: Application = Application {
    name: "gallery",
    services: &["php", "web"],
    write,
    check,
    second_day,
};

fn write(project: &Project) {
    project.run("echo whiskers | curl -sSf -F 'picture=@-;filename=cat.txt' $HOST:8002");
}

fn check(project: &Project) {
    project.wait_until("curl -sf -m 5 $HOST:8002 | grep ': cat.txt$'");
    // PHP has written these files, and nginx reads them.
    for (path, content) in [
        ("media/cat.txt", "whiskers"),
        ("cache/latest.txt", "cat.txt"),
    ] {
        assert_eq!(
            project.run(&format!("curl -sSf $HOST:8002/{path}")),
            content
        );
    }
}

/// Waits until nginx answers with this value of the header that `nginx.conf` sets.
#[track_caller]
fn await_header(project: &Project, value: &str) {
    project.wait_until(&format!(
        "curl -sfI -m 5 $HOST:8002 | grep 'X-Gallery: {value}'"
    ));
}

fn second_day(project: &Project, _: &Machines) {
    project.assert_refused(
        "mesos exec $GROUP/web -- touch /var/www/media/dog.txt",
        "Read-only file system",
    );

    let change = format!("sed -i s/first/second/ nginx.conf; {DEPLOY}");
    assert_eq!(project.restarted_by(&change), ["web"]);
    await_header(project, "second");

    let mistake = format!("sed -i s/listen/lisen/ nginx.conf; {DEPLOY}");
    project.assert_refused(&mistake, "unknown directive \"lisen\"");
    // It only reads its volumes, so it is reverted.
    await_header(project, "second");
    project.run("sed -i s/lisen/listen/ nginx.conf");

    assert_eq!(project.restarted_by("mesos rollback $GROUP/web"), ["web"]);
    await_header(project, "first");

    // The new page joins the files that PHP has written to the same folder.
    project.run(&format!(
        "sed -i s/Gallery/Pictures/ public/index.php; {DEPLOY}"
    ));
    project.wait_until("curl -sf -m 5 $HOST:8002 | grep ^Pictures");

    let other = SERVER + AGENT - project.machine_of("php");
    project.run(&format!("mesos volumes move gallery/php 10.0.0.{other}"));
    check(project);
    assert_eq!(["php", "web"].map(|it| project.machine_of(it)), [other; 2]);
}
