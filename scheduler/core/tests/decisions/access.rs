//! The rules of `--acls`.

use std::collections::BTreeMap;
use std::sync::Arc;

use scheduler_core::access::{Client, Rights};
use scheduler_core::request::{AfterKill, Answer, Change, MoveStep, Refusal, Request};
use scheduler_core::spec::{
    Container, Engine, EnvValue, Fetch, File, FileContent, ImageRules, Job, Linux, Mount, Pod,
    PodContainer, Port, Spec, Task, Ulimit, Volume, VolumeSource,
};
use scheduler_core::{Groups, Input};
use serde_json::{Value, json};

use crate::cluster::{Cluster, job, name, put, service};

fn rights(rules: Value) -> Rights {
    Rights {
        acls: Arc::new(serde_json::from_value(rules).unwrap()),
        principal: Some("ann".to_owned()),
        scheduler_principal: Some("scheduler".to_owned()),
        default_user: "shop".to_owned(),
    }
}

/// Returns the rights of a member of the team `shop`.
fn ann() -> Rights {
    let rule = |key: &str, values: &[&str]| json!([{"principals": {"values": ["ann"]}, key: {"values": values}}]);
    rights(json!({
        "permissive": false,
        "view_groups": rule("groups", &["shop", "db"]),
        "change_groups": rule("groups", &["shop"]),
        "use_services": rule("groups", &["db"]),
        "deploy_as_users": rule("users", &["shop"]),
        "use_host_paths": rule("paths", &["/srv/shop/%"]),
    }))
}

fn ask(cluster: &mut Cluster, rights: Rights, request: Request) -> Answer {
    let author = "ann".to_owned();
    let client = Box::new(Client { author, rights });
    cluster.ask(Input::ClientRequest(0, request, client))
}

fn deploy(change: Change) -> Request {
    Request::Deploy {
        changes: vec![change],
        force: true,
        dry_run: false,
    }
}

/// Checks that a request of `ann` is forbidden, and that the reason has these words.
#[track_caller]
fn assert_forbidden(cluster: &mut Cluster, request: Request, words: &str) {
    let answer = ask(cluster, ann(), request);
    let is_forbidden = matches!(answer.as_ref().map_err(Refusal::reason), Err(Refusal::Forbidden(it)) if it.contains(words));
    assert!(is_forbidden, "expected '{words}': {answer:?}");
}

fn web(change: impl FnOnce(&mut Task)) -> Spec {
    let mut spec = service("web", 1, |_| {});
    change(&mut spec.task);
    spec
}

fn volume(path: &str, source: VolumeSource) -> Vec<Volume> {
    vec![Volume {
        path: path.to_owned(),
        read_only: true,
        source,
    }]
}

fn host(path: &str) -> Vec<Volume> {
    volume("data", VolumeSource::Host(path.to_owned()))
}

fn fetch(uri: &str) -> Vec<Fetch> {
    vec![Fetch {
        uri: uri.to_owned(),
        ..Fetch::default()
    }]
}

fn docker(change: impl FnOnce(&mut Container)) -> Option<Container> {
    let mut container = Container {
        engine: Engine::Docker,
        image: Some("web".to_owned()),
        ..Container::default()
    };
    change(&mut container);
    Some(container)
}

fn pod(change: impl FnOnce(&mut PodContainer)) -> Spec {
    let mut container = PodContainer::default();
    change(&mut container);
    web(|it| it.pod.insert(Pod::default()).containers.push(container))
}

#[test]
fn a_refusal_names_the_correction_that_needs_no_administrator() {
    let mut cluster = Cluster::new(1);
    let data = volume("/data", VolumeSource::Persistent { megabytes: 1 });
    let cases = [
        (
            web(|task| task.uses = vec![name("cache")]),
            "can't use 'cache' (if you mean 'shop/cache', write that)",
        ),
        (
            web(|task| task.uses = vec![name("blog/cache")]),
            "can't use 'blog/cache'.",
        ),
        (web(|task| task.volumes = data), "write a relative path"),
    ];
    for (spec, words) in cases {
        assert_forbidden(&mut cluster, deploy(put("shop/web", spec)), words);
    }
}

#[test]
fn each_way_to_the_host_needs_a_rule() {
    let mut cluster = Cluster::new(1);
    let external = VolumeSource::External {
        name: "blog".to_owned(),
        driver: "local".to_owned(),
        options: BTreeMap::new(),
    };
    let mount = Mount {
        path: "/etc".to_owned(),
        ..Mount::default()
    };
    let parameter = ("volume".to_owned(), "/:/host".to_owned());
    let in_sandbox = VolumeSource::Host("mine".to_owned());
    let low = |number| Port {
        publish: Some(number),
        ..Port::default()
    };
    for (spec, words) in [
        (web(|it| it.ports = vec![low(22)]), "below 1024"),
        (
            web(|it| it.ports = vec![low(25), low(22), low(143)]),
            "the same for 25, 143",
        ),
        (web(|it| it.user = Some("blog".into())), "users 'blog'"),
        (web(|it| it.user = Some("00:5".into())), "users 'root'"),
        (web(|it| it.volumes = host("//etc/./")), "paths '/etc'"),
        (web(|it| it.volumes = host("/srv/shop/../..")), "'..'"),
        (web(|it| it.volumes = host("../..")), "'..'"),
        (
            web(|it| it.volumes = volume("/etc", in_sandbox)),
            "paths '/etc'",
        ),
        (web(|it| it.volumes = volume("data", external)), "external"),
        (
            web(|it| (it.container, it.volumes) = (docker(|_| {}), host("link"))),
            "relative",
        ),
        (
            web(|it| it.fetch = fetch("file:///etc/key")),
            "paths '/etc/key'",
        ),
        (web(|it| it.fetch = fetch("/etc/key")), "paths '/etc/key'"),
        (
            web(|it| it.fetch = fetch("FILE:///etc/key")),
            "deploy_privileged",
        ),
        (web(|it| it.fetch = fetch("key")), "relative"),
        (
            web(|it| it.container = docker(|it| it.privileged = true)),
            "for 'privileged'",
        ),
        (
            web(|it| it.container = docker(|it| it.parameters.push(parameter))),
            "parameters",
        ),
        (
            web(|it| it.linux.insert(Linux::default()).unconfined = true),
            "seccomp",
        ),
        (
            web(|it| {
                let limit = Ulimit { soft: 99, hard: 99 };
                it.image_settings.ulimits.insert("rtprio".into(), limit);
            }),
            "rtprio",
        ),
        (
            web(|it| {
                it.container = docker(|_| {});
                it.files.push(File {
                    replaces: false,
                    path: "/etc/a".into(),
                    mode: File::DEFAULT_MODE,
                    content: FileContent::Text(String::new()),
                    changes: Default::default(),
                });
            }),
            "`containerizer: mesos`",
        ),
        (pod(|it| it.task.user = Some("root".into())), "users 'root'"),
        (
            pod(|it| it.task.fetch = fetch("/etc/key")),
            "paths '/etc/key'",
        ),
        (pod(|it| it.mounts.push(mount)), "paths '/etc'"),
    ] {
        assert_forbidden(&mut cluster, deploy(put("shop/web", spec)), words);
    }
    assert!(cluster.scheduler.state().workloads.is_empty());

    let allowed = web(|it| (it.volumes, it.fetch) = (host("/srv/shop/a"), fetch("https://a/b")));
    ask(&mut cluster, ann(), deploy(put("shop/web", allowed))).unwrap();
    let author = &cluster.workload("shop/web").current.author;
    assert_eq!(author.as_deref(), Some("ann"));
}

#[test]
fn an_earlier_version_and_the_inputs_of_a_run_need_the_rights_of_their_task() {
    let mut cluster = Cluster::new(1);
    let as_root = || web(|it| it.user = Some("root".into()));
    cluster.deploy(put("shop/web", as_root()));
    let mut scaled = service("web", 2, |_| {});
    scaled.task = cluster.workload("shop/web").spec().task.clone();
    ask(&mut cluster, ann(), deploy(put("shop/web", scaled))).unwrap();

    let before = cluster.workload("shop/web").current.version;
    let replaced = ask(&mut cluster, ann(), deploy(put("shop/web", web(|_| {}))));
    let id = replaced.unwrap().deployment.unwrap().id.clone();
    for request in [
        Request::CancelDeployment { id, revert: true },
        deploy(Change::Revert(name("shop/web"), Some(before))),
        deploy(Change::Rollback(name("shop/web"), None)),
    ] {
        assert_forbidden(&mut cluster, request, "users 'root'");
    }

    let mut backup = job("work", Job::default());
    backup.task.user = Some("root".into());
    cluster.change(vec![put("shop/backup", backup)]).unwrap();
    let trigger = |arguments: &str, env: &[(&str, &str)]| Request::Trigger {
        name: name("shop/backup"),
        arguments: Some(arguments.to_owned()),
        env: env.iter().map(|it| (it.0.into(), it.1.into())).collect(),
    };
    assert_forbidden(&mut cluster, trigger("x", &[]), "users 'root'");
    assert_forbidden(&mut cluster, trigger("", &[("PATH", ".")]), "users 'root'");
    ask(&mut cluster, ann(), trigger("", &[])).unwrap();
}

#[test]
fn another_group_is_neither_changed_nor_used_nor_seen() {
    let mut cluster = Cluster::new(1);
    let data = volume("data", VolumeSource::Persistent { megabytes: 10 });
    let mut store = web(|it| it.volumes = data);
    store.task.volumes[0].read_only = false;
    let both = vec![put("blog/db", store), put("db/main", web(|_| {}))];
    let id = cluster.change(both).unwrap().deployment.unwrap().id.clone();
    let cancel = Request::CancelDeployment {
        id: id.clone(),
        revert: false,
    };
    assert_forbidden(&mut cluster, cancel, "change_groups");
    cluster.finish(&id, |_| {});
    let secret = Request::PutSecret(name("blog/key"), vec![1].into());
    cluster.request(secret.clone()).unwrap();

    let instance = cluster.workload("blog/db").tasks().next().unwrap().clone();
    let key = EnvValue::Secret(name("blog/key"));
    let after = |other| service("web", 1, |it| it.dependencies = vec![name(other)]);
    let file = File {
        replaces: false,
        path: "key".to_owned(),
        mode: File::DEFAULT_MODE,
        content: FileContent::Secret(name("blog/key")),
        changes: Default::default(),
    };
    for request in [
        secret,
        deploy(put("shop/web", web(|it| it.files = vec![file]))),
        deploy(put("shop/web", web(|it| it.uses = vec![name("blog/db")]))),
        deploy(Change::Remove(name("blog/db"))),
        deploy(Change::RemoveGroup(name("blog"))),
        deploy(put(
            "shop/web",
            web(|it| drop(it.env.insert("KEY".into(), key))),
        )),
        deploy(put("shop/web", after("blog/db"))),
        deploy(put(
            "shop/web",
            service("web", 1, |it| it.jobs = vec![name("blog/job")]),
        )),
        Request::DestroyVolume(instance.volumes["data"].clone()),
        Request::MoveVolumes(instance.volumes["data"].clone(), MoveStep::Cancel(None)),
        Request::Kill {
            ids: vec![instance.task_id.to_string()],
            then: AfterKill::Wipe,
            force: true,
        },
    ] {
        assert_forbidden(&mut cluster, request, "groups 'blog'");
    }
    assert_forbidden(
        &mut cluster,
        Request::Evacuate("a0".into()),
        "not authorized",
    );
    ask(
        &mut cluster,
        ann(),
        deploy(put("shop/web", after("db/main"))),
    )
    .unwrap();

    let seen = ann().visible_state(Arc::new(cluster.scheduler.state().clone()));
    assert_eq!(seen.deployment(&id).unwrap().actions().count(), 1);
    assert!(!format!("{seen:?}").contains("blog"));
}

#[test]
fn a_masters_file_refuses_only_if_no_task_could_run() {
    let mut cluster = Cluster::new(1);
    for (principal, is_allowed) in [("scheduler", true), ("ann", true), ("spark", false)] {
        let rule = json!({"principals": {"values": [principal]}, "users": {"values": ["web"]}});
        let rights = rights(json!({"permissive": false, "run_tasks": [rule]}));
        let answer = ask(
            &mut cluster,
            rights.clone(),
            deploy(put("web", web(|_| {}))),
        );
        assert_eq!(answer.is_ok(), is_allowed, "{principal}: {answer:?}");
        let state = Arc::new(cluster.scheduler.state().clone());
        assert_eq!(rights.visible_state(state).workloads.len(), 1);
    }
}

/// Gives `shop` its own user, and a role that the test's agents offer to.
fn make_team(cluster: &mut Cluster) {
    cluster.feed(Input::Groups(Groups {
        roles: [("shop".to_owned(), "apps".parse().unwrap())].into(),
        users: [("shop".to_owned(), "shop".to_owned())].into(),
    }));
}

#[test]
fn an_image_reads_the_time_zone_without_a_right() {
    let mut cluster = Cluster::new(1);
    make_team(&mut cluster);
    let mounting = |path: &str, read_only, engine| {
        let spec = web(|it| {
            it.volumes = host(path);
            it.volumes[0].read_only = read_only;
            it.container = docker(|it| {
                (it.engine, it.rules, it.docker_defaults) = (engine, ImageRules::Docker, true);
            });
        });
        deploy(put("shop/web", spec))
    };
    for (path, read_only, engine) in [
        ("/etc/localtime", false, Engine::Mesos),
        ("/etc/localtime", true, Engine::Docker),
        ("/etc/hostname", true, Engine::Mesos),
    ] {
        assert_forbidden(&mut cluster, mounting(path, read_only, engine), path);
    }
    ask(
        &mut cluster,
        ann(),
        mounting("/etc/localtime", true, Engine::Mesos),
    )
    .unwrap();
}

#[test]
fn a_task_has_the_user_of_its_group_and_may_choose_one_only_inside_its_image() {
    let mut cluster = Cluster::new(1);
    make_team(&mut cluster);
    let as_root = |engine, volumes| {
        web(|it| {
            (it.user, it.volumes) = (Some("root".into()), volumes);
            it.container = docker(|it| it.engine = engine);
        })
    };
    for (spec, image_user) in [
        (web(|_| {}), None),
        (as_root(Engine::Any, Vec::new()), Some("root")),
    ] {
        let answer = ask(&mut cluster, ann(), deploy(put("shop/web", spec)));
        cluster.finish(&answer.unwrap().deployment.unwrap().id, |_| {});
        let task = cluster.launched.last().unwrap();
        assert_eq!(task.command.as_ref().unwrap().user(), "shop");
        assert_eq!(
            model::image_rules::image_user(task.labels.as_ref()),
            image_user
        );
    }
    for spec in [
        as_root(Engine::Docker, Vec::new()),
        as_root(Engine::Any, host("/srv/shop/data")),
    ] {
        assert_forbidden(&mut cluster, deploy(put("shop/web", spec)), "users 'root'");
    }
}

#[test]
fn limits_need_a_rule_in_a_group_with_its_own_role() {
    let mut cluster = Cluster::new(1);
    let limited = |limit| {
        deploy(put(
            "shop/web",
            web(|it| _ = it.limits.insert("mem".into(), limit)),
        ))
    };
    ask(&mut cluster, ann(), limited(Some(512.0))).unwrap();
    make_team(&mut cluster);
    for limit in [None, Some(1024.0)] {
        assert_forbidden(&mut cluster, limited(limit), "use_limits");
    }
    let tiny = deploy(put("shop/web", web(|it| it.resources.mem = 1.0)));
    assert_forbidden(&mut cluster, tiny, "anyway. Request at least 32 MB");
}

/// Returns the rights that `mesos teams` gives a member of `shop`.
fn member() -> Rights {
    let rule = |key: &str| json!([{"principals": {"values": ["teams/shop/%"]}, key: {"values": ["shop"]}}]);
    Rights {
        principal: Some("teams/shop/ann".to_owned()),
        ..rights(json!({
            "permissive": false,
            "view_groups": rule("groups"),
            "change_groups": rule("groups"),
            "deploy_as_users": rule("users"),
        }))
    }
}

#[test]
fn a_team_needs_no_rule_for_limits_that_its_quota_bounds() {
    let mut cluster = Cluster::new(1);
    let spec = web(|it| _ = it.limits.insert("mem".into(), None));
    // The master bounds only the tasks in the team's own role.
    for (role, is_allowed) in [("apps", false), ("teams/shop", true)] {
        cluster.feed(Input::Groups(Groups {
            roles: [("shop".to_owned(), role.parse().unwrap())].into(),
            users: [("shop".to_owned(), "shop".to_owned())].into(),
        }));
        let request = deploy(put("shop/web", spec.clone()));
        let answer = ask(&mut cluster, member(), request);
        assert_eq!(answer.is_ok(), is_allowed, "{answer:?}");
    }
    let limits = &cluster.workload("shop/web").spec().task.limits;
    assert_eq!(*limits, spec.task.limits);
}

/// Returns whether the scheduler asks the master to bound the next task of `shop/web`, after a change by an administrator.
fn is_bounded_after(cluster: &mut Cluster, change: Change) -> bool {
    cluster.launched.clear();
    cluster.start(change);
    cluster.pass(30);
    model::teams::is_bounded(cluster.launched.last().unwrap().labels.as_ref())
}

#[test]
fn limits_of_release_1_12_stay_unbounded_and_need_a_right_until_they_change() {
    let cluster = &mut Cluster::new(1);
    let limited = |megabytes, version: &str| {
        let spec = web(|it| {
            it.limits.insert("mem".into(), Some(megabytes));
            it.labels.insert("version".into(), version.into());
        });
        put("shop/web", spec)
    };
    assert!(is_bounded_after(cluster, limited(16_384.0, "1")));
    for record in cluster.records.values_mut() {
        let text = String::from_utf8(record.clone()).unwrap();
        *record = text.replace(r#","has_bounded_limits":true"#, "").into();
    }
    cluster.restart_after(std::time::Duration::ZERO);
    cluster.pass(30);
    assert!(!is_bounded_after(
        cluster,
        Change::Restart(name("shop/web"))
    ));
    assert!(!is_bounded_after(cluster, limited(16_384.0, "2")));
    assert!(is_bounded_after(cluster, limited(8192.0, "3")));

    cluster.feed(Input::Groups(Groups {
        roles: [("shop".to_owned(), "teams/shop".parse().unwrap())].into(),
        users: [("shop".to_owned(), "shop".to_owned())].into(),
    }));
    let answer = ask(cluster, member(), deploy(limited(16_384.0, "4")));
    let text = answer.unwrap_err().to_string();
    assert!(text.contains("Change its 'limits'"), "{text}");
    ask(cluster, member(), deploy(limited(16_000.0, "4"))).unwrap();
}

#[test]
fn a_service_whose_volumes_are_outside_the_quota_needs_that_rule_too() {
    let mut cluster = Cluster::new(1);
    let mut store =
        web(|it| it.volumes = volume("data", VolumeSource::Persistent { megabytes: 10 }));
    store.task.volumes[0].read_only = false;
    cluster.deploy(put("shop/db", store.clone()));
    cluster.feed(Input::Groups(Groups {
        roles: [("shop".to_owned(), "teams/shop".parse().unwrap())].into(),
        users: [("shop".to_owned(), "shop".to_owned())].into(),
    }));
    assert_forbidden(
        &mut cluster,
        deploy(put("shop/db", store)),
        "from before its team",
    );
}

#[test]
fn private_values_are_for_those_who_may_change_the_service() {
    let mut cluster = Cluster::new(1);
    for group in ["shop", "db"] {
        let password = EnvValue::Text(format!("secret of {group}"));
        let spec = web(|task| task.env.extend([("PASSWORD".to_owned(), password)]));
        cluster.deploy(put(&format!("{group}/web"), spec));
    }
    let seen = |is_private: bool| {
        let groups =
            |names: &[&str]| json!([{"principals": {"type": "ANY"}, "groups": {"values": names}}]);
        let rights = rights(json!({
            "permissive": false,
            "private_values": is_private,
            "view_groups": groups(&["shop", "db"]),
            "change_groups": groups(&["shop"]),
        }));
        let state = rights.visible_state(Arc::new(cluster.scheduler.state().clone()));
        let text = format!("{state:?}");
        ["secret of shop", "secret of db"].map(|value| text.contains(value))
    };
    assert_eq!(seen(true), [true, false]);
    assert_eq!(seen(false), [true, true]);
}
