//! Volumes of a group, and volumes without a size.

use super::*;

const ALL: &str = "\
service: shop/web
image: nginx
volumes:
- {path: /cache}
- {path: /var/www, name: html, read_only: true}
- {path: /etc/site.json, name: html, subpath: ./conf//site.json}
- {path: logs, name: logs, size: 1GB}
";

#[test]
fn volumes_are_shown_compared_and_survive_an_update_by_marathon() {
    let old = workload(ALL);
    let mounts = old.spec().task.persistent_mounts();
    let mounts: Vec<_> = mounts
        .map(|(it, data)| (it.path.as_str(), data, it.read_only))
        .collect();
    assert_eq!(
        mounts,
        [
            ("cache", "cache", false),
            ("/var/www", "volume-html", true),
            ("/etc/site.json", "volume-html/conf/site.json", false),
            ("logs", "logs", false),
            ("/cache", "cache", false),
            ("volume-html", "volume-html", false),
        ]
    );
    let shown = Shown::new(&old, &old.current).text;
    assert_eq!(&definitions(&shown).workloads[0].spec, old.spec());
    let updated = marathon::read_update(&old, &json!({"instances": 2})).unwrap();
    assert!(updated.workloads[0].spec.has_same_instances(old.spec()));

    let new = workload(&ALL.replace("name: logs", "name: log"));
    let lines = differences(old.spec(), new.spec());
    assert!(
        matches!(&lines[..], [line] if line.ends_with(r#"name: "logs" -> "log""#)),
        "{lines:?}"
    );
}

#[test]
fn a_job_that_chronos_sends_back_keeps_its_groups_volume() {
    let old = workload("job: shop/dump\nimage: a\nvolumes: [{path: /data, name: db}]");
    let mut shown = chronos::job(&old);
    shown["container"]["volumes"][0]["containerPath"] = json!("/db");
    let mut posted = chronos::read_job(&shown).unwrap().workloads.remove(0).spec;
    chronos::update(&old, &mut posted, Default::default());
    let mounts: Vec<_> = posted
        .task
        .persistent_mounts()
        .map(|it| &it.0.path)
        .collect();
    assert_eq!(mounts, ["/db", "volume-db"]);
}

#[test]
fn a_wrong_volume_is_refused_at_its_place() {
    for (volumes, expected) in [
        (
            "{path: /a, name: a/b}",
            "/volumes(0)/name must be a name of up to 100",
        ),
        (
            "{path: /a, subpath: b}",
            "/volumes(0)/subpath needs a 'name'",
        ),
        (
            "{path: /a, name: a, subpath: b/../..}",
            "/volumes(0)/subpath must be a relative path",
        ),
        (
            "{path: /a, name: a, subpath: /b}",
            "/volumes(0)/subpath must be a relative path",
        ),
        (
            "{path: /a, name: a, host: /b}",
            "/volumes(0) can have only one of",
        ),
        (
            "{path: /a, name: a, size: 0}",
            "/volumes(0)/size must be 1 MB or more",
        ),
        (
            "{path: /a, name: a, size: 1}, {path: /b, name: a, size: 2}",
            "/volumes(1)/size must be the same",
        ),
        ("{path: /a, name: a}, {path: /a, name: b}", "must be unique"),
        ("{path: .mesos-placeholder}", "must be a folder's name"),
    ] {
        let found = mistakes(&format!(
            "service: shop/web\nimage: a\nvolumes: [{volumes}]"
        ));
        assert!(found.contains(expected), "{volumes}: {found}");
    }
}

#[test]
fn a_groups_volume_is_not_for_docker_and_is_writable_only_if_a_mount_is() {
    let found = mistakes(&format!("{ALL}containerizer: docker"));
    assert!(found.contains("needs `containerizer: mesos`"), "{found}");
    let reader = workload(&ALL.replace("site.json}", "site.json, read_only: true}"));
    let folders = reader.spec().task.group_volumes();
    let modes: Vec<_> = folders.map(|it| (it.name, it.folder.read_only)).collect();
    assert_eq!(modes, [("logs", false), ("html", true)]);
}
