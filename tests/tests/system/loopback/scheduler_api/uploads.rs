//! Large `files`, from the disk of `mesos deploy` through the store and its backup to the sandbox.

use std::fs::{self, Permissions};
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::path::{Path, PathBuf};

use serde_json::json;
use tests::cluster::metric;
use tests::http;
use tests::scheduler::{Scheduler, command_task};

use super::{ServiceCluster, assert_has, start_scheduler, subscribed};

const FLAGS: [&str; 2] = [
    "--group_roles=shop=teams/shop",
    "--max_group_uploads_size=4MB",
];

const JOB: &str = "job: shop/reader\ncommand: app/bin/run\nretries: 0\nfiles:\n\
                   - ./app/\n- {path: app/note, text: inline}\n- {path: a/picture, from: picture, mode: 666}\n";

/// Returns the files of the team's uploads in a work directory or a backup.
fn stored(folder: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(folder.join("uploads/v1/shop"))
        .into_iter()
        .flatten();
    entries.map(|it| it.unwrap().path()).collect()
}

#[test]
fn large_files_travel_once_stay_in_their_team_and_are_in_the_backup() {
    let (mut site, folder) = (ServiceCluster::start(21_900), tempfile::tempdir().unwrap());
    site.restart_scheduler_with(&FLAGS);
    subscribed(&site.scheduler);
    let (path, work_dir) = (
        |name: &str| folder.path().join(name),
        site.cluster.folder.path().join("scheduler"),
    );
    let write = |name: &str, content: &str| fs::write(path(name), content).unwrap();
    fs::create_dir_all(path("app/bin")).unwrap();
    write(
        "app/main",
        "#!/bin/sh\nstat -c '%a %s' app/data a/picture; cat app/note",
    );
    fs::set_permissions(path("app/main"), Permissions::from_mode(0o700)).unwrap();
    symlink("../main", path("app/bin/run")).unwrap();
    write("app/data", &"d".repeat(2_500_000));
    write("picture", &"p".repeat(170_000));
    write("job.yaml", JOB);
    let deploy = format!("deploy {}", path("job.yaml").display());
    site.mesos(0, &format!("{deploy} --dry-run"), "");
    assert!(stored(&work_dir).is_empty());
    for expected in ["new job", "unchanged"] {
        assert_has(&site.mesos(0, &deploy, ""), expected);
        site.mesos(0, "trigger shop/reader", "");
    }
    assert_has(
        &site.mesos(0, "logs shop/reader", ""),
        "644 2500000\n666 170000\ninline",
    );
    assert_eq!(
        metric(
            site.cluster.agents[0].1,
            "containerizer/fetcher/uploads_downloaded"
        ),
        2.0
    );
    let shown = site.mesos(0, "show shop/reader", "");
    assert_has(&site.deploy(0, &shown), "unchanged");
    ask_as_another_team(&site, &stored(&work_dir)[0]);

    write("picture", &"p".repeat(2_000_000));
    assert_has(&site.mesos(1, &deploy, ""), "uploads of 4MB together");
    write("picture", &"p".repeat(180_000));
    assert_has(&site.mesos(0, &deploy, ""), "file a/picture: changed\n");
    assert_eq!(stored(&work_dir).len(), 3);

    let (state, work) = (path("state.json").display().to_string(), work_dir.display());
    let export = format!("state export {work} --output={state}");
    site.mesos(0, &export, "");
    site.scheduler.terminate();
    fs::remove_dir_all(&work_dir).unwrap();
    site.mesos(
        0,
        &format!("state restore {state} --work_dir={work} --force"),
        "",
    );
    site.scheduler = start_scheduler(&site.cluster, "scheduler", &FLAGS);
    subscribed(&site.scheduler);
    site.mesos(0, "trigger shop/reader", "");
    assert_has(&site.mesos(0, "logs shop/reader", ""), "666 180000");

    fs::remove_dir_all(path("uploads")).unwrap();
    fs::write(&stored(&work_dir)[0], "damaged").unwrap();
    assert_has(&site.mesos(1, &export, ""), "exported without these");
}

/// Names an upload that the agent has in its cache.
fn ask_as_another_team(site: &ServiceCluster, file: &Path) {
    let upload = format!("shop/{}", file.file_name().unwrap().display());
    assert_eq!(
        http::get(site.address, &format!("/v1/uploads/{upload}")).status,
        405
    );
    let info = json!({"user": tests::user(), "name": "other", "role": "teams/blog"});
    let mut framework = Scheduler::subscribe(site.cluster.address, &info);
    let offer = framework.offer();
    let mut task = command_task("reader", &offer, "true");
    task["command"]["uris"] = json!([{"value": format!("upload:{upload}"), "output_file": "a"}]);
    framework.launch(&offer, &[task], 0.0);
    let status = framework.wait_for_state("reader", "TASK_FAILED");
    assert_has(&status.to_string(), "does not belong to the team");
    framework.teardown();
}
