//! Each verb takes each kind of work, or says why not.

use std::io::Write as _;
use std::process::{Command, Stdio};

use serde_json::{Value, json};

use super::{ServiceCluster, assert_has, mesos_at};

const SERVICES: &str =
    "service: shop/web\ncommand: exec sleep 600\nports: []\nrollout: {min_uptime: 0}
---\njob: shop/report\ncommand: 'true'";

/// Returns the standard output, which must be nothing but JSON.
fn json_of(site: &ServiceCluster, arguments: &str, input: &str) -> Value {
    let mut mesos = mesos_at(site.cluster.address);
    let mesos = mesos
        .args(arguments.split(' '))
        .stdin(Stdio::piped())
        .stdout(Stdio::piped());
    let mut child = mesos.spawn().unwrap();
    child
        .stdin
        .take()
        .unwrap()
        .write_all(input.as_bytes())
        .unwrap();
    serde_json::from_slice(&child.wait_with_output().unwrap().stdout).unwrap()
}

#[test]
fn verbs_print_json_take_several_names_and_name_the_right_verb() {
    let site = ServiceCluster::start(25_400);
    let deployed = json_of(&site, "deploy --json -", SERVICES);
    assert_eq!(deployed["error"], Value::Null);
    assert_eq!(deployed["changes"][0], "shop/web: new service");
    assert_eq!(deployed["workloads"].as_array().unwrap().len(), 2);
    let why = json_of(&site, "why shop/web --json", "");
    assert_eq!(why["status"]["name"], "shop/web");
    assert_eq!(why["explanation"], site.mesos(0, "why shop/web", ""));

    site.mesos(0, "run --detach --name=sim --array=1-2 true {}", "");
    site.mesos(0, "wait sim", "");
    assert_eq!(
        json_of(&site, "why sim:2 --json", "")["status"]["number"],
        2
    );
    for command in ["stop sim", "scale sim 2", "restart sim", "history sim"] {
        assert_has(&site.mesos(1, command, ""), "which is a detached batch");
    }
    assert_has(
        &site.mesos(1, "wait shop/web", ""),
        "It is a service, job or group",
    );

    let completed = |line: &str| {
        let mesos = mesos_at(site.cluster.address);
        let script = format!(
            "PATH=${{0%/*}}:$PATH; . <(mesos completions bash); COMP_WORDS=({line}); COMP_CWORD=2
            _mesos_with_names mesos \"${{COMP_WORDS[2]}}\" \"${{COMP_WORDS[1]}}\"; echo \"${{COMPREPLY[@]}}\""
        );
        let variables = mesos
            .get_envs()
            .filter_map(|(name, value)| Some((name, value?)));
        let mut bash = Command::new("bash");
        let output = bash
            .args(["-c", &script])
            .arg(mesos.get_program())
            .envs(variables)
            .output();
        String::from_utf8(output.unwrap().stdout).unwrap()
    };
    assert_eq!(completed("mesos logs s"), "shop shop/report shop/web sim\n");
    let host = json_of(&site, "status shop/web --json", "")["instances"][0]["machine"].take();
    assert_has(&completed("mesos drain ''"), host.as_str().unwrap());

    let removed = site.mesos(1, "remove --yes shop/web none sim shop/report", "");
    assert_has(&removed, "1 of 4 could not be removed");
    assert_eq!(json_of(&site, "status --json", ""), json!([]));
}
