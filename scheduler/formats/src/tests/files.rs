//! The key `files`.

use scheduler_core::spec::MAX_FILES_BYTES;

use super::*;

fn with_files(files: &str) -> String {
    format!("service: web\ncommand: a\nvolumes: [{{path: data, size: 1}}]\nfiles: {files}")
}

#[test]
fn files_are_shown_as_they_were_and_survive_an_update_by_marathon() {
    let old = workload(&with_files(
        r#"
- {path: ./bin/run, text: "a\n  \n\tb\n---\n", mode: 0755}
- {path: crlf, text: "\ufeffa\r\n\u2028${{ b }}"}
- {path: empty, text: ''}
- {path: blob, base64: AP8=}
- {path: key, secret: key, mode: 600}
- {path: conf, text: "${HOST}\e\n", template: true}"#,
    ));
    assert_eq!(
        json!(Vec::from_iter(old.spec().task.secrets())),
        json!(["key"])
    );
    let shown = Shown::new(&old, &old.current);
    let file = Document::parse(shown.text.as_bytes()).unwrap().value;
    let (_, value) = &Variables::default().expand(&file).unwrap().definitions[0];
    assert_eq!(&read(value).unwrap().workloads[0].spec, old.spec());

    let updated = marathon::read_update(&old, &json!({"mem": 64})).unwrap();
    assert_eq!(updated.workloads[0].spec.task.files, old.spec().task.files);
}

#[test]
fn files_survive_an_update_by_chronos() {
    let old = workload("job: a\ncommand: a\nschedule: 0 3 * * *\nfiles: {path: a, base64: AP8=}");
    let mut posted = chronos::job(&old);
    posted["command"] = json!("b");
    let mut new = chronos::read_job(&posted).unwrap().workloads.remove(0).spec;
    chronos::update(&old, &mut new, Timestamp(0));
    assert_eq!(differences(old.spec(), &new), [r#"command: "a" -> "b""#]);
}

#[test]
fn differences_name_files_without_their_content() {
    let [old, same, new] = [
        "[{path: a, text: x}, {path: b, text: x}, {path: c, text: x}]",
        "[{path: c, base64: eA==}, {path: b, text: x, mode: 644}, {path: a, text: x}]",
        "[{path: a, text: y}, {path: b, text: x, mode: 755}, {path: d, text: x}]\nmem: 64",
    ]
    .map(|files| workload(&with_files(files)));
    assert_eq!(old.spec(), same.spec());
    assert_eq!(
        differences(old.spec(), new.spec()),
        [
            "mem: 32 -> 64",
            "file a: changed",
            "file b: mode 644 -> 755",
            "file d: added",
            "file c: removed"
        ]
    );
}

#[test]
fn a_wrong_file_is_refused_at_its_place() {
    let large = format!("{{path: a, text: {}}}", "x".repeat(3 * MAX_FILES_BYTES));
    let id = format!("{}-512", "a".repeat(64));
    let [foreign, over_volume] = [
        format!("{{path: a, upload: blog/{id}}}"),
        format!("{{path: ., upload: {id}}}"),
    ];
    for (file, expected) in [
        ("{path: ../a, text: x}", "leads out of the sandbox"),
        ("{path: /etc/a, text: x}", "leads out of the sandbox"),
        ("{path: a/, text: x}", "is not the path of a file"),
        ("{path: z/a, text: x}", "collides with 'z'"),
        ("{path: data/a, text: x}", "collides with 'data'"),
        ("{path: stdout, text: x}", "collides with 'stdout'"),
        ("{path: a, text: x, mode: 4755}", "must be a mode"),
        ("{path: a, text: x, secret: b}", "exactly one of"),
        ("{path: a, base64: /w==, template: true}", "UTF-8"),
        ("a.py", "only `mesos deploy` reads"),
        (&foreign, "HASH-BYTES"),
        (&over_volume, "could overwrite the volume"),
        (&large, "is too large"),
    ] {
        let text = with_files(&format!("[{{path: z, text: x}}, {file}]"));
        let mistakes = read(&Document::parse(text.as_bytes()).unwrap().value).unwrap_err();
        let [Finding { path, message }] = &mistakes[..] else {
            panic!("{mistakes:?}");
        };
        assert!(path.starts_with("/files(1)"), "{path} {message}");
        assert!(message.contains(expected), "{message}");
    }
}

/// Returns a service with an image, and with files in which `UPLOAD` stands for an upload.
fn in_image(files: &str) -> String {
    let files = files.replace("UPLOAD", &format!("upload: {}-512", "a".repeat(64)));
    format!(
        "service: web\nimage: a\nvolumes: [{{path: /srv/data, size: 1}}]\ntmpfs: /srv/data/tmp\nfiles: {files}"
    )
}

#[test]
fn kept_and_read_only_files_nest_with_volumes_and_are_shown_as_they_were() {
    let files = "[{path: /srv, UPLOAD, read_only: true}, {path: /srv/data, UPLOAD, keep: true}, \
                 {path: /srv/data/a, text: x}, {path: /srv/data/b/c, UPLOAD, keep: true}]";
    let old = workload(&in_image(files));
    let shown = Shown::new(&old, &old.current);
    assert_eq!(workload(&shown.text).spec(), old.spec());
    let new = workload(&in_image(&files.replace(", read_only: true", "")));
    assert_eq!(
        differences(old.spec(), new.spec()),
        ["file /srv: read_only true -> false"]
    );
}

#[test]
fn a_file_that_cannot_be_kept_is_refused() {
    for (file, expected) in [
        (
            "{path: /srv, UPLOAD, keep: true}",
            "in no persistent volume",
        ),
        (
            "{path: /srv/data/tmp/a, UPLOAD, keep: true}",
            "in no persistent volume",
        ),
        ("{path: /srv/data/a, text: x, keep: true}", "use 'from'"),
        ("{path: a, UPLOAD, keep: true}", "must be an absolute path"),
        (
            "{path: /srv/data, UPLOAD, keep: true, read_only: true}",
            "set it on the volume",
        ),
        ("{path: /srv/data, UPLOAD}", "collides with '/srv/data'"),
        (
            "{path: /srv/data, UPLOAD, keep: true}\ncontainerizer: docker",
            "containerizer: mesos",
        ),
    ] {
        let text = in_image(file);
        let mistakes = read(&Document::parse(text.as_bytes()).unwrap().value).unwrap_err();
        assert!(
            mistakes[0].message.contains(expected),
            "{file}: {mistakes:?}"
        );
    }
}
