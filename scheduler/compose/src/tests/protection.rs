use serde_json::json;

use super::{Case, assert_has};

#[test]
fn networks_become_segments_only_if_they_separate() {
    let case = Case::new(
        "networks: {front: , back: {internal: true}}
services:
  web: {image: a, networks: [front]}
  app: {image: a, networks: [front, back]}
  db: {image: a, networks: [back], ports: ['5432:5432']}
  offline: {image: a, network_mode: none}",
    );
    let separation = |name: &str| {
        let definition = case.definition(name);
        json!([definition["segments"], definition["internal"]])
    };
    assert_eq!(separation("web"), json!([["front"], null]));
    assert_eq!(separation("app"), json!([["back", "front"], null]));
    assert_eq!(separation("db"), json!([["back"], true]));
    assert_eq!(separation("offline"), json!([["none:offline"], true]));
    assert_eq!(case.definition("db").get("ports"), None);
    assert_has(&case.warnings(), "is not published, as in Compose");

    let together = Case::new(
        "networks: {a: , b: }\nservices: {web: {image: a, networks: [a, b]}, db: {image: a, networks: [b]}}",
    );
    assert_eq!(together.definition("db").get("segments"), None);
}

#[test]
fn the_keys_of_a_hardened_file_apply_without_a_warning() {
    let case = Case::web(
        "cap_drop: [ALL], pids_limit: 100, security_opt: ['no-new-privileges:true'], stop_signal: SIGQUIT, \
         extra_hosts: {db: 10.0.0.5, host: host-gateway}",
    );
    let web = case.definition("web");
    assert_eq!(
        json!([
            web["cap_drop"],
            web["pids_limit"],
            web["stop_signal"],
            web["extra_hosts"]
        ]),
        json!([
            ["ALL"],
            100,
            "SIGQUIT",
            ["db:10.0.0.5", "host:host-gateway"]
        ])
    );
    assert_eq!(case.warnings(), "");
    let web = Case::web("cap_drop: [all], cap_add: [CAP_CHOWN]").definition("web");
    let dropped = web["cap_drop"].to_string();
    assert!(dropped.contains("NET_RAW") && !dropped.contains("CHOWN") && !dropped.contains("ALL"));
}

#[test]
fn a_protection_or_a_change_that_cannot_apply_is_refused() {
    for keys in [
        "security_opt: ['seccomp=strict.json']",
        "runtime: runsc",
        "sysctls: {net.ipv4.ip_forward: 1}",
        "cpu_quota: 5000",
        "dns: 192.0.2.1",
        "group_add: [mail]",
        "post_start: [{command: a}]",
    ] {
        assert_has(&Case::web(keys).mistakes(), "is not supported");
    }
}

#[test]
fn data_that_is_elsewhere_must_be_imported_for_all_its_services() {
    let case = Case::new(
        "volumes: {old: {external: true}, new: {external: false}}
services:
  web: {image: a, volumes: ['old:/a', 'new:/b', '/srv/full:/c', '/srv/absent:/d']}
  backup: {image: a, volumes: ['/srv/full/missing:/c']}",
    )
    .with("/srv/full/rows", "1");
    let external = |name: &str| {
        let volumes = case.definition(name)["volumes"].clone();
        let volumes = volumes.as_array().unwrap().iter();
        volumes
            .map(|volume| volume["external"] == true)
            .collect::<Vec<_>>()
    };
    assert_eq!(external("web"), [true, false, true, false]);
    assert_eq!(external("backup"), [true]);
    assert_has(
        &case.warnings(),
        "wait for `mesos volumes import team/shop/srv-full-",
    );
}
