//! Entry points, references to variables, and definitions that can hardly do what was meant.

use super::*;

fn warnings(keys: &str) -> String {
    let found = definitions(&format!("service: web\n{keys}"));
    found.warnings.iter().map(|it| &*it.message).collect()
}

fn mistakes(keys: &str) -> String {
    let document = Document::parse(format!("service: web\n{keys}").as_bytes()).unwrap();
    let all = read(&document.value).unwrap_err();
    all.iter().map(|it| &*it.message).collect()
}

#[test]
fn an_entry_point_and_references_are_shown_and_survive_an_update_by_marathon() {
    let old =
        workload("service: web\nimage: a\nentrypoint: [tini, --]\ncommand: [serve, '${PORT0}']");
    assert!(old.spec().task.expands_addresses);
    let shown = Shown::new(&old, &old.current).text;
    assert_eq!(&definitions(&shown).workloads[0].spec, old.spec());
    let updated = marathon::read_update(&old, &json!({"instances": 2})).unwrap();
    assert_eq!(updated.workloads[0].spec.task, old.spec().task);
}

#[test]
fn only_the_short_form_replaces_references_and_that_replaces_no_instance() {
    let app = loaded(&json!({"id": "web", "args": ["serve", "${PORT0}"], "ports": [0]}));
    assert!(!app.spec().task.expands_addresses);
    let new = workload("service: web\ncommand: [serve, '${PORT0}']");
    let mut old = new.spec().clone();
    old.task.expands_addresses = false;
    assert!(new.spec().has_same_instances(&old));
    assert!(differences(&old, new.spec())[0].contains("next start"));
}

#[test]
fn usual_mistakes_are_named_with_their_remedy() {
    for (keys, words) in [
        ("command: serve &", "remove the '&'"),
        ("command: serve &> log", "2>&1"),
        ("command: [serve, $PORT0]", "write ${PORT0}"),
        (
            "command: python3 -m http.server 8000",
            "`ports: [{publish: 8000}]`",
        ),
        ("command: [serve, --port=8000]", "$PORT0"),
        ("command: a\nenv: {URL: 'http://${DB_ADDRESS}'}", "'uses'"),
    ] {
        assert!(warnings(keys).contains(words), "{keys}");
    }
    for keys in [
        "command: a & wait",
        "command: serve --port 8000\nports: [{host: 8000}]",
        "command: serve --port $PORT0 --admin-port 9000",
        "command: a\nenv: {A: '${HOME} ${PORT0} $${DB_HOST}'}",
    ] {
        assert_eq!(warnings(keys), "", "{keys}");
    }
    for (keys, words) in [
        (
            "command: a\nfiles: {path: a, text: '${B}', template: true}",
            "needs the variable B",
        ),
        ("entrypoint: a", "needs an 'image'"),
        ("image: a\nentrypoint: sh -c", "a list such as"),
        ("image: a\nentrypoint: a\ncommand: b", "must be a list"),
        ("image: a\nenv_file: a", "only `mesos deploy`"),
    ] {
        assert!(mistakes(keys).contains(words), "{keys}");
    }
}
