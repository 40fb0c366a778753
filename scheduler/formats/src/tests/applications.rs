//! Variables, names within a group, and definitions that are written again.

use scheduler_core::request::{Change, Expect};
use scheduler_core::spec::{ImageRules, Trigger};

use super::*;

fn parse(text: &str) -> Value {
    Document::parse(text.as_bytes()).unwrap().value
}

fn expand(text: &str, given: &[(&str, &str)]) -> Result<Expanded, Vec<Finding>> {
    let (file, mut variables) = (parse(text), Variables::default());
    for (name, value) in given {
        variables.set(name, value).unwrap();
    }
    variables.add_defaults(&file).map_err(|it| vec![it])?;
    variables.expand(&file)
}

fn scheduler_with(workloads: &[&str]) -> Settings {
    let mut settings = Settings::default();
    for workload in workloads.iter().map(|it| workload(it)) {
        (settings.state.workloads).insert(workload.name.clone(), Arc::new(workload));
    }
    settings
}

#[test]
fn variables_have_defaults_stay_text_and_leave_the_shell_alone() {
    let text = "\
vars: {stage: test, count: 1, title: }
x-base: &base {mem: 64, env: {TITLE: '${{title}}'}}
---
service: ${{ stage }}/web
<<: *base
x-note: ${{ unset }}
instances: ${{ count }}
command: serve $PORT0 ${HOME} $${{ kept }}
";
    let title = "a: [b] ${{ count }}";
    let expanded = expand(text, &[("count", "3"), ("title", title)]).unwrap();
    let web = json!({
        "service": "test/web", "instances": "3", "mem": "64", "env": {"TITLE": title},
        "command": "serve $PORT0 ${HOME} ${{ kept }}",
    });
    assert_eq!(expanded.definitions, [("(1)".to_owned(), web)]);

    let mistakes = expand(text, &[]).unwrap_err();
    assert_eq!((mistakes.len(), &*mistakes[0].path), (1, "(1)/env/TITLE"));
    assert!(mistakes[0].message.contains("--var title=VALUE"));
}

#[test]
fn only_a_service_file_always_has_variables() {
    assert!(expand("service: web\ncommand: echo '${{ a }}'", &[]).is_err());
    let text = "id: web\ncmd: echo '${{ a }} $${{'";
    let expanded = expand(text, &[]).unwrap();
    assert_eq!(expanded.definitions[0].1, parse(text));
    assert_eq!(expanded.warnings[0].path, "/cmd");
    assert!(expand(text, &[("b", "")]).is_err());
}

#[test]
fn the_usual_mistakes_with_variables_are_explained() {
    for line in ["env: {A: ${{ a }}}", "after: [${{ stage }}/db]"] {
        let text = format!("service: web\n{line}\ncommand: a");
        let error = Document::parse(text.as_bytes()).err().unwrap();
        assert_eq!(error.line, 2);
        assert!(error.message.contains("needs quotes"), "{}", error.message);
    }

    let mistakes = expand("vars: {a: 1}\nservice: web\ncommand: a", &[]).unwrap_err();
    assert_eq!(mistakes[0].path, "/vars");
    assert!(mistakes[0].message.contains("`---`"));

    let mut variables = Variables::default();
    let mistake = variables.set_all(&parse("a: 1\nstage:")).unwrap_err();
    assert_eq!(mistake.path, "/stage");
    variables.set_all(&parse("stage: ''")).unwrap();
}

#[test]
fn variables_can_not_grow_a_file_without_limit() {
    let text = format!("service: web\ncommand: {}", "${{ a }}".repeat(1000));
    let mistakes = expand(&text, &[("a", &"x".repeat(1 << 20))]).unwrap_err();
    assert!(mistakes[0].message.starts_with("grows the files"));
}

#[test]
fn a_file_without_instances_keeps_the_count_and_the_rollout_that_suits_it() {
    let file = "service: web\ncommand: serve\nports: [{host: 80}]";
    let settings = scheduler_with(&[&format!("{file}\ninstances: 4")]);
    let changes = settings
        .read(&parse(file))
        .unwrap()
        .changes(Expect::Anything);
    let [Change::Put { spec, expect, .. }] = &changes[..] else {
        panic!("{changes:?}");
    };
    assert_eq!(*expect, Expect::Count(4));
    assert_eq!(spec.service().unwrap().count, Count::Fixed(4));
    assert_eq!(spec.service().unwrap().rollout.min_healthy, 0.5);
}

#[test]
fn after_finds_the_nearest_name() {
    let settings = scheduler_with(&[
        "service: cache\ncommand: a",
        "service: shop/cache\ncommand: a",
        "job: migrate\ncommand: a",
    ]);
    let file = parse(
        "service: shop/db\ncommand: a\n---\njob: shop/migrate\ncommand: a\n---\n\
         service: shop/web\ncommand: a\nafter: [db, cache, migrate, /migrate]\n---\n\
         job: shop/report\ncommand: a\nafter: load\n---\njob: shop/load\ncommand: a",
    );
    let found = settings.read(&file).unwrap();
    let web = found.workloads[2].spec.service().unwrap();
    assert_eq!(json!(web.dependencies), json!(["shop/db", "shop/cache"]));
    assert_eq!(json!(web.jobs), json!(["shop/migrate", "migrate"]));
    assert_eq!(found.warnings, []);
    let parents = Trigger::Parents(vec!["shop/load".parse().unwrap()]);
    assert_eq!(found.workloads[3].spec.job().unwrap().trigger, parents);
}

#[test]
fn a_shown_definition_deploys_as_unchanged() {
    let odd = r#"
job: odd
command: |
  if true; then

  	echo "a: b" # c
  fi
env: {A: 'null', B: '', C: '${{ c }} $${{', D: "a\nb", 'E F': '- x', G: 'a -'}
fetch: [{uri: 'file:///a.tgz', extract: false}, 'file:///a/long/path/to/another/file/that/is/needed.zip']
schedule: '*/5 * * * *'
timezone: Europe/Berlin
time_limit: 90m
"#;
    let single =
        "service: one\ncommand: [a, b]\nsingleton: true\nports: []\nhealth: {command: 'true'}";
    for text in [SHORT, odd, single, OLD_APP, JOB] {
        let old = workload(text);
        let shown = Shown::new(&old, &old.current);
        let (_, value) = expand(&shown.text, &[]).unwrap().definitions.remove(0);
        let new = read(&value).unwrap().workloads.remove(0);
        assert!(shown.is_complete && new.name == old.name, "{}", shown.text);
        assert_eq!(
            differences(old.spec(), &new.spec),
            [""; 0],
            "{}",
            shown.text
        );
        assert_eq!(shown.text.starts_with('{'), text.starts_with('{'));
    }
}

#[test]
fn a_shown_definition_and_its_differences_have_the_users_keys() {
    let text = "\
service: shop/web
image: nginx:1.27
instances: 1
mem: 1GB
health: [{path: /health}]
rollout: {canary: 1}
";
    let old = workload(text);
    assert_eq!(Shown::new(&old, &old.current).text, text);
    let new = workload(
        &text
            .replace("1GB", "512")
            .replace("}]", ", interval: 500ms}]"),
    );
    assert_eq!(
        differences(old.spec(), new.spec()),
        [
            "health(0).interval: \"2s\" -> \"500ms\"",
            "mem: \"1GB\" -> 512"
        ]
    );
}

#[test]
fn differences_tell_when_an_image_gets_other_rules() {
    let spec = |command| {
        let text = format!("service: a\nimage: i\ncommand: {command}");
        workload(&text).spec().clone()
    };
    let mut old = spec("one");
    old.task.container.as_mut().unwrap().rules = ImageRules::Apache;
    assert_eq!(differences(&old, &spec("one")), [""; 0]);
    let lines = differences(&old, &spec("two"));
    assert_eq!(lines.len(), 2, "{lines:?}");
    assert!(lines[1].starts_with("rules for the image: Apache Mesos -> Docker"));
    assert!(differences(&spec("two"), &old)[1].ends_with("Docker -> Apache Mesos"));
}
