//! The keys that stand for options of `docker run`.

use super::*;

const ALL: &str = "\
service: mq
image: rabbitmq
hostname: mq.shop
init: false
read_only: true
shm_size: 1g
tmpfs: [/tmp/, {path: /run, size: 64m, mode: 1770, uid: 999, exec: true}]
ulimits: {nofile: {soft: 1024, hard: 65536}, memlock: -1, core: 0}
health: {command: [check, it's]}
volumes: [{path: /data, size: 10}]
files: [{path: /etc/mq.conf, text: a}, {path: /data/plugins, text: b}]
";

#[test]
fn settings_are_shown_compared_and_survive_an_update_by_marathon() {
    let old = workload(ALL);
    let shown = Shown::new(&old, &old.current).text;
    assert_eq!(&definitions(&shown).workloads[0].spec, old.spec());
    let updated = marathon::read_update(&old, &json!({"instances": 2})).unwrap();
    assert!(updated.workloads[0].spec.has_same_instances(old.spec()));

    let new = workload(&ALL.replace("65536", "unlimited").replace("1g", "256"));
    assert_eq!(
        differences(old.spec(), new.spec()),
        [
            "shm_size: 1024 -> 256",
            r#"ulimits.nofile.hard: 65536 -> "unlimited""#
        ]
    );
    assert_ne!(old.spec().task.fingerprint(), new.spec().task.fingerprint());
}

#[test]
fn a_wrong_setting_is_refused_at_its_place() {
    for (keys, place, words) in [
        (
            "command: a\nread_only: true",
            "/read_only",
            "needs an 'image'",
        ),
        ("image: a\nhostname: 'a #b'", "/hostname", "letters, digits"),
        ("image: a\nshm_size: 0", "/shm_size", "1 MB or more"),
        (
            "image: a\ntmpfs: /run:size=1m",
            "/tmpfs",
            "{path: /run, size",
        ),
        ("image: a\ntmpfs: [/a/../b]", "/tmpfs", "absolute path"),
        ("image: a\ntmpfs: [/a, /a/]", "/tmpfs(1)", "an earlier one"),
        (
            "image: a\ntmpfs: /a\nvolumes: [{path: /a, size: 1}]",
            "/tmpfs",
            "of a volume",
        ),
        ("image: a\nulimits: {files: 1}", "/ulimits", "nofile"),
        (
            "image: a\nulimits: {core: {soft: -1, hard: 1}}",
            "/ulimits",
            "above 'hard'",
        ),
        (
            "image: a\nhealth: {command: [CMD, a]}",
            "/health/command",
            "Docker's CMD",
        ),
        (
            "image: a\nhealth: {command: []}",
            "/health",
            "needs a program",
        ),
        (
            "image: a\nfiles: {path: /, text: a}",
            "/files",
            "not the path of a file",
        ),
        (
            "image: a\nfiles: {path: /a, text: a}\nvolumes: [{path: /a/b, size: 1}]",
            "/files",
            "collides",
        ),
    ] {
        let document = Document::parse(format!("service: a\n{keys}").as_bytes()).unwrap();
        let mistakes = read(&document.value).unwrap_err();
        let is_it = |it: &Finding| it.path.starts_with(place) && it.message.contains(words);
        assert!(mistakes.iter().all(is_it), "{keys}: {mistakes:?}");
    }
}

#[test]
fn what_an_image_will_not_get_is_named() {
    let host = |path| format!("volumes: [{{path: /a, host: {path}, read_only: true}}]");
    for (keys, words) in [
        ("command: --appendonly yes".to_owned(), Some("as a list")),
        (
            "command: a ${HOST}\nnetwork: bridge".to_owned(),
            Some("$MESOS_AGENT_HOST"),
        ),
        ("command: a $HOSTNAME\nnetwork: bridge".to_owned(), None),
        (
            "command: a $PORT\nports: [{container: 80}]".to_owned(),
            Some("$PORT0"),
        ),
        (host("/srv/www"), Some("but as 'nobody'")),
        (host("/srv/www") + "\nuser: root", None),
        (host("/etc/localtime"), None),
    ] {
        let found = definitions(&format!("service: a\nimage: a\n{keys}"));
        let warnings = [found.replaced_users("nobody"), found.warnings.clone()].concat();
        assert_eq!(warnings.len(), words.iter().count(), "{keys}: {warnings:?}");
        assert!(
            warnings
                .iter()
                .zip(words)
                .all(|(it, words)| it.message.contains(words))
        );
        assert_eq!(found.replaced_users("root"), []);
    }
}

#[test]
fn a_stored_image_gets_dockers_defaults_only_with_a_rollout() {
    let spec = |tag: &str| {
        workload(&format!("service: a\nimage: a:{tag}"))
            .spec()
            .clone()
    };
    let mut old = spec("1");
    old.task.container.as_mut().unwrap().docker_defaults = false;
    assert!(spec("1").has_same_instances(&old));
    assert_eq!(differences(&old, &spec("1")), [""; 0]);
    assert!(differences(&old, &spec("2"))[1].starts_with("defaults for the image: as in Docker"));
}
