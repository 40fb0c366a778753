use serde_json::{Value, json};

use super::{Case, assert_has};

#[test]
fn a_plain_service_gets_a_small_request_and_no_limit() {
    let case = Case::web("");
    let expected = json!({
        "service": "team/shop/web", "image": "a", "private_network": true, "restart": "never",
        "keep_files": true, "rollout": {"revert": "unless-written"},
        "cpus": 0.05, "mem": 64, "limits": {"cpus": "unlimited", "mem": "unlimited"},
    });
    assert_eq!(case.definition("web"), expected);
    assert_eq!(case.warnings(), "");
}

#[test]
fn limits_keep_the_small_request_and_reservations_replace_it() {
    let amounts = |keys: &str| {
        let it = Case::web(keys).definition("web");
        json!([
            it["cpus"],
            it["mem"],
            it["limits"]["cpus"],
            it["limits"]["mem"],
            it["instances"]
        ])
    };
    assert_eq!(
        amounts("mem_limit: 1.5G, cpus: 2, scale: 0"),
        json!([0.05, 64, 2.0, 1536, 0])
    );
    assert_eq!(
        amounts("mem_limit: 8m, cpus: 0.01"),
        json!([0.01, 32, 0.01, 32, null])
    );
    let reserved = "deploy: {replicas: 3, resources: {reservations: {cpus: '0.5', memory: 200M}}}";
    assert_eq!(
        amounts(reserved),
        json!([0.5, 200, "unlimited", "unlimited", 3])
    );
}

#[test]
fn the_name_comes_from_the_flag_the_variable_the_file_or_the_folder() {
    assert_eq!(Case::web("").project().name(), "shop");
    let mut case = Case::new("name: My.${A:-App}\nservices: {web: {image: $COMPOSE_PROJECT_NAME}}");
    assert_eq!(case.definition("web")["image"], "myapp");
    case = case.with(".env", "COMPOSE_PROJECT_NAME=second");
    assert_eq!(case.project().name(), "second");
    case.options.project_name = Some("team/third".to_owned());
    assert_eq!(
        (case.project().parent(), case.project().name()),
        (Some("team"), "third")
    );
}

#[test]
fn a_folder_has_its_override_file_and_a_named_file_says_that_it_has_not() {
    let mut case = Case::web("user: a").with("compose.override.yaml", "services: {web: {user: b}}");
    assert_eq!(case.definition("web")["user"], "a");
    assert_has(&case.warnings(), "compose.override.yaml is not read");
    case.options.paths = vec![".".into()];
    assert_eq!(
        (case.definition("web")["user"].as_str(), &*case.warnings()),
        (Some("b"), "")
    );
}

#[test]
fn dependencies_order_and_set_up_services_are_jobs() {
    let case = Case::new(
        "services:
  db: {image: a, restart: always, healthcheck: {test: ok, interval: 5m}}
  cache: {image: a, restart: 'no'}
  migrate: {image: a, restart: 'on-failure:2'}
  seed: {image: a, restart: no}
  debug: {image: a, profiles: [debug]}
  web:
    image: a
    depends_on:
      db: {condition: service_healthy}
      cache: {condition: service_started}
      migrate: {condition: service_completed_successfully}
      debug: {condition: service_started, required: false}",
    );
    let after = json!([{"name": "/team/shop/cache", "until": "started"}, "/team/shop/db", "/team/shop/migrate"]);
    assert_eq!(case.definition("web")["after"], after);
    let jobs =
        ["cache", "db", "migrate", "seed"].map(|it| case.definition(it)["on_deploy"] == true);
    assert_eq!(jobs, [false, false, true, true]);
    assert_eq!(case.definition("migrate")["retries"], 2);
    let db = case.definition("db");
    let health = json!({"command": "ok", "interval": "300s", "timeout": "30s", "grace": "0s", "failures": 3, "kill": false});
    assert_eq!((&db["health"], &db["restart"]), (&health, &Value::Null));
    assert_eq!(
        db["rollout"],
        json!({"timeout": "1320s", "revert": "unless-written"})
    );
    assert_eq!(case.translation().definitions.len(), 5);
    assert_has(
        &case.warnings(),
        "services.seed.restart makes the service a job",
    );
}

#[test]
fn ports_stay_on_loopback_and_one_without_a_number_is_named() {
    let case = Case::web(
        "ports: ['127.0.0.1:5:6', '[::1]:5:6', '5-6:7-8/udp', '0.0.0.0:9:9', '[::]:9:9', '10']",
    );
    let expected = json!([
        {"name": "tcp-5", "publish": 5, "container": 6, "loopback": true},
        {"name": "udp-5", "publish": 5, "container": 7, "protocol": "udp"},
        {"name": "udp-6", "publish": 6, "container": 8, "protocol": "udp"},
        {"name": "tcp-9", "publish": 9, "container": 9},
    ]);
    assert_eq!(case.definition("web")["ports"], expected);
    assert_has(&case.warnings(), "services.web.ports[5] is not published");
    assert_has(
        &Case::web("ports: ['192.168.1.2:80:80']").mistakes(),
        "not supported with this address",
    );
}

#[test]
fn each_further_name_leads_to_one_service() {
    let case = Case::new(
        "networks: {front: {}, back: {}}
services:
  DB: {image: a, container_name: Shop_DB, hostname: db, networks: {back: {aliases: [sql, web]}}}
  web: {image: a, hostname: db, links: ['DB:store'], networks: [front]}",
    );
    assert_eq!(
        case.definition("DB")["aliases"],
        json!(["shop_db", "sql", "store"])
    );
    assert_eq!(case.definition("web")["hostname"], Value::Null);
    assert_has(
        &case.warnings(),
        "aliases[1] has no effect: another service has this name. Likewise web.hostname",
    );
}

#[test]
fn values_stay_text_also_in_the_printed_form() {
    let case = Case::web("ports: ['80:80'], env_file: a.env, command: 'serve $${PORT0}'");
    let case = case.with("a.env", "A='${PORT} ${{ x }} $${PORT}'\nB=null\nC=1.10");
    let printed = scheduler_formats::service_file(case.translation().definitions);
    let document = scheduler_formats::Document::parse(printed.as_bytes()).unwrap();
    let mut variables = scheduler_formats::Variables::default();
    variables.add_defaults(&document.value).unwrap();
    let web = variables
        .expand(&document.value)
        .unwrap()
        .definitions
        .remove(0)
        .1;
    assert_eq!(
        web["env"],
        json!({"A": "${PORT} ${{ x }} $${PORT}", "B": "null", "C": "1.10"})
    );
    assert_eq!(
        (&web["command"], &web["expand"]),
        (&json!(["serve", "${PORT0}"]), &json!("false"))
    );
}

#[test]
fn a_secret_is_in_no_definition() {
    let mut case = Case::new(
        "secrets: {a: {file: a.txt}, b: {environment: B}, c: {external: true}, unused: {file: none}}
services: {web: {image: a, secrets: [a, {source: b, target: /b, mode: 0400}, c]}}",
    );
    case = case.with("a.txt", "one\n").with(".env", "B=two");
    case.destination
        .secrets
        .insert("a".to_owned(), "team/shop/a.v3".to_owned());
    let expected = json!([
        {"path": "/b", "secret": "team/shop/b", "mode": "400", "read_only": true},
        {"path": "/run/secrets/a", "secret": "team/shop/a.v3", "read_only": true},
        {"path": "/run/secrets/c", "secret": "team/shop/c", "read_only": true},
    ]);
    assert_eq!(case.definition("web")["files"], expected);
    assert_eq!(
        case.project().secrets(),
        [("a", &b"one\n"[..]), ("b", b"two")].into()
    );
}

#[test]
fn one_consequence_is_one_line() {
    let case = Case::new(
        "services:\n  a: {image: a, logging: {driver: none}, tty: false}\n  b: {image: a, logging: {driver: local}}",
    );
    let expected = "compose.yaml:2: services.a.logging has no effect: the output goes to files on the agent, which `mesos logs` shows. Likewise b.logging";
    assert_eq!(case.warnings(), expected);
}

#[test]
fn all_variables_without_a_value_are_one_line() {
    let case = Case::new(
        "x-a: &a {image: a$A}\nservices:\n  web: {<<: *a, user: b$B}\n  off: {image: $C, profiles: [p]}",
    );
    let expected = "compose.yaml:1: services.web.image uses a variable that is not set. Is .env missing? These become empty: A, B";
    assert_eq!(case.warnings(), expected);
}

#[test]
fn stop_first_lets_no_instances_overlap() {
    let web = Case::web("deploy: {update_config: {order: stop-first}}").definition("web");
    assert_eq!(
        web["rollout"],
        json!({"min_healthy": 0, "max_over": 0, "revert": "unless-written"})
    );
}

#[test]
fn start_first_is_passed_on_and_always_reverts() {
    let web = Case::web("deploy: {update_config: {order: start-first}}").definition("web");
    assert_eq!(web["rollout"], json!({"start_first": true}));
}

#[test]
fn a_check_without_a_test_adjusts_that_of_the_image() {
    let of = |keys| Case::web(keys).definition("web")["image_health"].clone();
    assert_eq!(of("healthcheck: {retries: 9}"), json!({"failures": 9}));
    assert_eq!(of("healthcheck: {disable: true}"), false);
    assert_eq!(of("healthcheck: {test: [NONE]}"), false);
}

#[test]
fn what_would_surprise_later_causes_a_warning() {
    let case = Case::web("ports: ['80:80', '127.0.0.1:80:80']");
    assert_has(&case.warnings(), "leaves the port open on all addresses");
    let case =
        Case::new("services: {web: {image: a, volumes: ['a:/a']}}\nvolumes: {a: {name: common}}");
    assert_has(&case.warnings(), "names the volume only in this project");
    let case = Case::web("").with(".env", "COMPOSE_PATH_SEPARATOR=,");
    assert_has(
        &case.warnings(),
        "COMPOSE_PATH_SEPARATOR is set, and has no effect",
    );
}
