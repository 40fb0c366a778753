//! The files of a definition, from the disk of `mesos deploy` to the sandbox.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;

use tests::http;

use super::{QUICK, ServiceCluster, assert_has};

#[test]
fn a_job_gets_its_files_and_no_endpoint_shows_its_secret() {
    let (site, folder) = (ServiceCluster::start(27_700), tempfile::tempdir().unwrap());
    let write = |name: &str, content: &[u8]| fs::write(folder.path().join(name), content).unwrap();
    let deploy = format!("deploy --var title=$(a) {}", folder.path().display());
    let script = "#!/bin/sh\nstat -c '%n %a %s' run blob conf/key\ncat settings.json\n\
                  tr a-z A-Z < conf/key; tr a-z A-Z < login; od -An -tx1 -N2 blob\n";
    write("run", script.as_bytes());
    fs::set_permissions(folder.path().join("run"), Permissions::from_mode(0o700)).unwrap();
    write("image.bin", &[0, 0xff].repeat(60_000));
    write("settings.json", b"{ ${{ is no definition }}");
    let job = "job: reader\ncommand: ./run\nenv: {TOKEN: {secret: token}}\nfiles:\n\
               - run\n- settings.json\n- {path: blob, from: image.bin, mode: 666}\n\
               - {path: conf/key, secret: token, mode: 400}\n\
               - {path: login, text: ' ${{ title }} ${CHRONOS_JOB_NAME}:${TOKEN}', template: true}\n";
    write("job.yaml", job.as_bytes());
    site.mesos(0, "secret set token", "hunter2");
    site.mesos(0, &deploy, "");
    site.mesos(0, "trigger reader", "");
    assert_has(
        &site.mesos(0, "logs reader", ""),
        "blob 666 120000\nconf/key 1400 7\n{ ${{ is no definition }}HUNTER2 $(A) READER:HUNTER2 00 ff",
    );

    let (agent, address) = &site.cluster.agents[0];
    let state = http::get(*address, "/state").json();
    let executors = ["frameworks", "completed_frameworks"]
        .map(|it| ["executors", "completed_executors"].map(|list| &state[it][0][list][0]));
    let sandbox = (executors.as_flattened().iter()).find_map(|it| it["directory"].as_str());
    for (file, status) in [("run", 200), ("conf/key", 403), ("login", 403)] {
        for route in ["read?offset=0&", "download?"] {
            let path = format!("/files/{route}path={}/{file}", sandbox.unwrap());
            assert_eq!(http::get(*address, &path).status, status, "{path}");
        }
    }
    let shown = site.mesos(0, "show reader", "");
    for text in [
        &state.to_string(),
        &site.cluster.get("/state").to_string(),
        &agent.printed(),
        &site.cluster.master.printed(),
        &site.scheduler.printed(),
        &shown,
    ] {
        assert!(!text.contains("hunter2") && !text.contains("aHVudGVyMg"));
    }
    assert_has(&site.mesos(0, "deploy -", &shown), "reader: unchanged");

    let image = fs::File::create(folder.path().join("image.bin")).unwrap();
    image.set_len((256 << 20) + 1).unwrap();
    fs::remove_file(folder.path().join("run")).unwrap();
    let refused = site.mesos(1, &deploy, "");
    assert_has(&refused, "job.yaml:5: files(0) can't use ");
    assert_has(&refused, "image.bin: an upload may have 256 MB");
    let outside = "job: reader\ncommand: a\nfiles:\n- {path: b, text: b}\n- {path: ../a, text: a}";
    assert_has(&site.deploy(1, outside), "-:5: files(1) '../a' leads out");
    assert_eq!(site.mesos(0, "show reader", ""), shown);

    let unknown =
        "job: reader\ncommand: a\nretries: 0\nfiles: {path: a, text: '${B}', template: true}";
    site.deploy(0, unknown);
    assert_has(
        &site.mesos(1, "trigger reader", ""),
        "the file 'a' needs the variable B",
    );
    let metrics = http::get(site.address, "/metrics").text();
    assert_has(&metrics, "job_failing{name=\"reader\"} 1\n");
    assert_has(
        &metrics,
        "job_runs_total{name=\"reader\",result=\"succeeded\"} 1\n",
    );
}

#[test]
fn a_changed_file_or_secret_is_a_rollout() {
    let site = ServiceCluster::start(27_800);
    let web = |text: &str| {
        format!(
            "service: web\ncommand: exec python3 -m http.server $PORT0\n\
             health: {{path: /key, interval: 100ms}}\n{QUICK}\n\
             files: [{{path: page, text: {text}}}, {{path: key, secret: key}}]"
        )
    };
    let served = |path: &str| {
        let status = site.get("/v1/workloads/web");
        let address = status["instances"][0]["addresses"][0].as_str().unwrap();
        http::get(address.parse().unwrap(), path).text()
    };
    assert_has(&site.deploy(1, &web("one")), "secret 'key' does not exist");
    assert_has(
        &site.mesos(0, "secret set key --restart", "old"),
        "No service",
    );
    site.deploy(0, &web("one"));
    assert_has(
        &site.deploy(0, &web("two")),
        "web: changed\n  file page: changed\n",
    );
    assert_eq!([served("/page"), served("/key")], ["two", "old"]);
    assert_has(
        &site.mesos(0, "secret set key --restart", "new"),
        "Restarting web\n",
    );
    assert_eq!(served("/key"), "new");
    assert_has(&site.mesos(1, "secret remove key", ""), "is used by 'web'");

    let metrics = http::get(site.address, "/metrics").text();
    assert_has(&metrics, "service_instances_available{name=\"web\"} 1\n");
    assert_has(&metrics, "service_restarts_total{name=\"web\"} 0\n");
}

#[test]
fn folders_and_files_of_variables_come_along_or_are_refused_with_their_place() {
    let (site, folder) = (ServiceCluster::start(24_400), tempfile::tempdir().unwrap());
    let path = |name: &str| folder.path().join(name);
    let write = |name: &str, content: &str| fs::write(path(name), content).unwrap();
    let deploy = format!("deploy {}", path("job.yaml").display());
    fs::create_dir_all(path("app/inner")).unwrap();
    write("app/main.sh", "cat app/inner/text; echo $A $B $C\n");
    write("app/inner/text", "inner ");
    write("first.env", "A=first\r\nB=first\r\nC=first\r\n");
    write("second.env", "export B='second' # note\n");
    let job =
        "job: reader\ncommand: sh app/main.sh\nenv: {C: own}\nenv_file: [first.env, second.env]\n";
    write("job.yaml", job);
    assert_has(
        &site.mesos(0, &deploy, ""),
        "job.yaml:2: command names app/main.sh",
    );
    assert_has(&site.mesos(1, "trigger reader", ""), "failed");
    write("job.yaml", &format!("{job}files: app"));
    site.mesos(0, &deploy, "");
    site.mesos(0, "trigger reader", "");
    assert_has(&site.mesos(0, "logs reader", ""), "inner first second own");

    let shown = site.mesos(0, "show reader", "");
    fs::remove_file(path("first.env")).unwrap();
    write("second.env", "B=1\nC\n");
    std::os::unix::fs::symlink("../../job.yaml", path("app/inner/link")).unwrap();
    let refused = site.mesos(1, &deploy, "");
    for words in [
        "job.yaml:4: env_file(0) can't use ",
        "second.env: line 2: write NAME=VALUE",
        "job.yaml:5: files(0) can't use ",
        "inner/link' is no file inside of it",
    ] {
        assert_has(&refused, words);
    }
    // With so many files, the folder would be an upload.
    (0..100).for_each(|number| write(&format!("app/{number}"), ""));
    assert_has(
        &site.mesos(1, &deploy, ""),
        "inner/link: it is a link that is absolute or leads out",
    );
    assert_eq!(site.mesos(0, "show reader", ""), shown);
}
