//! Files as people type them.

use super::{definitions, mistakes};
use crate::Document;

/// Checks the first mistake of a service with further lines, which begin at line 3.
#[track_caller]
fn assert_hints(cases: &[(&str, &str)]) {
    let wrong = cases.iter().filter_map(|(lines, hint)| {
        let found = mistakes(&format!("service: web\nimage: app\n{lines}\nuser: www\n"));
        let is_right = found.lines().count() == 1 && found.contains(hint);
        (!is_right).then(|| format!("{lines}\n  wanted: {hint}\n  found: {found}"))
    });
    let wrong = Vec::from_iter(wrong);
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn a_value_that_needs_quotes_is_shown_with_them() {
    for (line, corrected) in [
        ("schedule: */5 * * * *", "schedule: '*/5 * * * *'"),
        ("schedule: * * * * *  # often", "schedule: '* * * * *'"),
        ("schedule: @daily", "schedule: '@daily'"),
        ("command: echo a: b", "command: 'echo a: b'"),
        ("command: echo 'a: b'", "command: \"echo 'a: b'\""),
        ("command: echo done:", "command: 'echo done:'"),
        ("command: \"$APP\" --fast", "command: '\"$APP\" --fast'"),
        ("command: [ -f a ] && b", "command: '[ -f a ] && b'"),
        ("command: `which app`", "command: '`which app`'"),
    ] {
        let found = mistakes(&format!("job: a\nimage: app\n{line}\nmem: 64\n"));
        assert!(found.starts_with("line 3: "), "{line}: {found}");
        assert!(found.ends_with(&format!("Write {corrected}")), "{found}");
        definitions(&format!("job: a\nimage: app\n{corrected}\nmem: 64\n"));
    }
}

#[test]
fn syntax_errors_are_explained_at_their_line() {
    assert_hints(&[
        ("env:\n\tA: b", "line 4: is indented with a tab"),
        ("command: a \\\n--b", "line 3: YAML does not continue"),
        ("command: a \\\n  -H b: c", "line 3: YAML does not continue"),
        ("mem:64", "line 3: write a colon and a space after 'mem'"),
        ("mem = 64", "line 3: write a colon and a space after 'mem'"),
        ("command: \"grep \\d\"", "line 3: '\\' starts an escape"),
        ("command: \"echo a", "line 3: the quote \" is not closed"),
        ("command: echo \"it's: a\"", "Write `|` after the key"),
        ("command: \"sh -c \"a b\"\"", "line 3: the second \" ends"),
        ("command: curl\n  -H a: b", "line 4: YAML takes ': '"),
        ("command: |\necho a", "line 4: a line needs the form"),
        ("env:\n\u{a0}\u{a0}A: b", "a no-break space"),
        ("mem:\u{a0}64", "line 3: has a no-break space"),
        ("spread: [@zone]", "needs quotes"),
        ("ports: [a, b", "a bracket is not closed"),
        ("ports: - a", "line 3: a list starts on the line below"),
        ("  mem: 64", "line 3: the indentation is wrong"),
        ("env:\n    A: b\n  C: d", "line 5: the indentation is wrong"),
    ]);
}

#[test]
fn values_of_other_tools_are_translated() {
    assert_hints(&[
        ("cpus: 500m", "3 /cpus counts processors: write 0.5"),
        ("limits: {cpus: 1500m}", "write 1.5"),
        ("cpus: 0,5", "has a comma"),
        ("rollout: {max_over: 25%}", "is a fraction: write 0.25"),
        ("rollout: {canary: 10%}", "a number of instances"),
        ("ports: [\"80:8080\"]", "{publish: 80, container: 8080}"),
        (
            "ports: ['127.0.0.1:53:54/udp']",
            "{host: 53, container: 54, protocol: udp}",
        ),
        ("ports: [8080]", "{container: 8080}"),
        (
            "volumes: ['/srv:/data:ro']",
            "{path: /data, host: /srv, read_only: true}",
        ),
        ("volumes: ['db:/data']", "{path: /data, size: 1GB}"),
        (
            "volumes: ['./a:/etc/a']",
            "`files: [{from: ./a, path: /etc/a}]`",
        ),
        ("env:\n- A=b", "`NAME: VALUE`"),
        ("health: http://localhost:80/up", "write /up"),
        ("health: {port: 80}", "not a number"),
        ("command:\n- echo\n- a: b", "5 /command(1) looks like a key"),
        ("constraints: hostname UNIQUE", "start each item with '- '"),
    ]);
    let json = mistakes("service: a\nimage: app\nenv: {A: {\"b\": 1}}");
    assert!(json.contains("put JSON in single quotes"), "{json}");
}

#[test]
fn keys_of_other_tools_are_translated() {
    assert_hints(&[
        (
            "replicas: 2",
            "3 /replicas is not known here: use 'instances'",
        ),
        ("environment: {A: b}", "use 'env'"),
        ("depends_on: [db]", "use 'uses'"),
        ("limits: {memory: 64}", "use 'mem'"),
        ("ports: [{containerPort: 80}]", "use 'container'"),
        ("health: {retries: 3}", "use 'failures'"),
        ("rollout: {maxSurge: 1}", "use 'max_over'"),
        ("restart_policy: always", "use 'restart'"),
        ("schedule: 0 3 * * *", "only a job has it"),
        ("canary: 1", "indent it below 'rollout'"),
    ]);
}

#[test]
fn files_of_other_tools_are_recognized() {
    for (text, hint) in [
        ("name: shop\nservices:\n  web: {image: a}", "Docker Compose"),
        (
            "apiVersion: apps/v1\nkind: Deployment",
            "`replicas` becomes",
        ),
        ("apiVersion: batch/v1\nkind: CronJob", "`job: NAME`"),
        ("# web\njob \"web\" {\n  type = \"service\"\n}\n", "Nomad"),
        ("// web\njob \"web\" {\n  # a\n  count = 1\n}\n", "Nomad"),
        ("{\"Job\": {\"ID\": \"web\"}}", "Nomad"),
        ("```yaml\nservice: web\n```", "Markdown"),
        ("FROM debian\nRUN true\n", "Dockerfile"),
        ("*/5 * * * * backup\n", "crontab"),
        ("[Unit]\nDescription=web\n", "systemd"),
        ("service:\n  name: web\n  image: a", "must be the name"),
        ("{service: web, image: a}", "`---`"),
    ] {
        assert!(mistakes(text).contains(hint), "{text}\n{}", mistakes(text));
    }
}

#[test]
fn sizes_have_units_also_in_limits() {
    let found =
        definitions("service: a\ncommand: x\nmem: 512Mi\nlimits: {mem: 1Gi, cpus: unlimited}");
    let task = &found.workloads[0].spec.task;
    assert_eq!(task.resources.mem, 512.0);
    assert_eq!(
        (task.limits["mem"], task.limits["cpus"]),
        (Some(1024.0), None)
    );
}

#[test]
fn a_backslash_that_stays_in_a_value_is_a_warning() {
    let read = |command: &str| {
        let text = format!("service: a\ncommand: {command}\nmem: 64\n");
        let document = Document::parse(text.as_bytes()).unwrap();
        let paths = Vec::from_iter(document.warnings.into_iter().map(|it| it.path));
        (document.value["command"].clone(), paths.join(" "))
    };
    for (written, value, warned) in [
        ("a \\\n  b", "a \\ b", "/command"),
        ("a \\", "a \\", "/command"),
        (">\n  a \\\n  b", "a \\ b\n", "/command"),
        (">\n  a \\\n    b", "a \\\n  b\n", ""),
        ("|\n  a\\ b \\\n  c", "a\\ b \\\nc\n", ""),
        ("\"a \\\n  b\"", "a b", ""),
        ("ls a\\ b", "ls a\\ b", ""),
    ] {
        assert_eq!(read(written), (value.into(), warned.into()), "{written}");
    }
}

#[test]
fn values_that_yaml_reads_otherwise_than_people_are_warnings() {
    for (line, path, hint) in [
        ("command: “echo a”", "/command", "typographic quotes"),
        ("env:\n  A: &pass", "/env/A", "starts an anchor"),
        ("env: {A:b}", "/env/A:b", "a space after the ':'"),
    ] {
        let text = format!("service: a\nimage: app\n{line}\n");
        let warnings = Document::parse(text.as_bytes()).unwrap().warnings;
        assert_eq!(Vec::from_iter(warnings.iter().map(|it| &it.path)), [path]);
        assert!(warnings[0].message.contains(hint), "{warnings:?}");
        definitions(&text);
    }
}
