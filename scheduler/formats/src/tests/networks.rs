//! The key `private_network`.

use super::*;

const DB: &str = "\
service: shop/db
image: postgres
private_network: true
ports: [{container: 5432}, {publish: 9187}]
health: {port: port0}
";

fn mistakes(text: &str) -> String {
    let found = read(&Document::parse(text.as_bytes()).unwrap().value);
    let all = found.unwrap_err().into_iter();
    all.map(|it| format!("{}: {}\n", it.path, it.message))
        .collect()
}

#[test]
fn only_published_ports_get_one_of_the_agent_also_after_an_update_in_marathons_form() {
    let db = workload(DB);
    let updated = marathon::read_update(&db, &json!({"instances": 2})).unwrap();
    for spec in [db.spec(), &updated.workloads[0].spec] {
        let task = &spec.task;
        let ports: Vec<_> = task
            .ports
            .iter()
            .map(|it| (it.container, it.host))
            .collect();
        assert_eq!(ports, [(5432, HostPort::None), (9187, HostPort::Any)]);
        assert_eq!(
            (&task.network, task.engine()),
            (&Network::Bridge, Engine::Mesos)
        );
        assert!(spec.is_member());
    }
    let plain = workload("service: shop/worker\ncommand: work\nprivate_network: true");
    assert_eq!(plain.spec().task.ports, []);
}

#[test]
fn the_key_is_written_back_and_replaces_the_instances() {
    let (private, open) = (workload(DB), workload(&DB.replace("true", "false")));
    assert!(difference::is_short_form(private.spec()));
    let lines = differences(open.spec(), private.spec());
    assert!(
        lines.contains(&"private_network: none -> true".to_owned()),
        "{lines:?}"
    );
    assert!(!private.spec().has_same_instances(open.spec()));
}

#[test]
fn settings_that_cannot_work_in_it_are_refused() {
    for (line, expected) in [
        ("containerizer: docker", "/private_network: needs the Mesos"),
        ("network: host", "/private_network: can't be combined"),
        ("ports: [http]", "/ports(0): needs a number"),
        (
            "ports: [{container: 80}]\nready: /up",
            "reaches only the published",
        ),
        (
            "ports: [{container: 80}]\nhealth: [/a, /b]",
            "/health(1): runs on the scheduler",
        ),
        ("private: true", "use 'private_network'"),
    ] {
        let found = mistakes(&format!(
            "service: a/b\nimage: c\nprivate_network: true\n{line}"
        ));
        assert!(found.contains(expected), "{found}");
    }
}

#[test]
fn a_neighbour_without_the_key_gets_a_warning() {
    let warnings = |neighbour: &str| {
        let found = definitions(&format!("{DB}---\ncommand: serve\n{neighbour}"));
        found.outside_networks(&Settings::default().state).len()
    };
    assert_eq!(warnings("service: shop/cache"), 1);
    assert_eq!(warnings("service: shop/cache\nprivate_network: false"), 0);
    assert_eq!(warnings("service: blog/cache"), 0);
}

#[test]
fn a_loopback_port_stays_off_the_agent_also_after_an_update_in_marathons_form() {
    let ports = "[{publish: 53, loopback: true}, {publish: 53, protocol: udp, loopback: true}]";
    let text = format!("service: shop/dns\nimage: dns\nports: {ports}\n");
    assert!(mistakes(&text).contains("needs `private_network: true`"));
    let dns = workload(&format!("{text}private_network: true"));
    assert!(difference::is_short_form(dns.spec()));
    let updated = marathon::read_update(&dns, &json!({"instances": 2})).unwrap();
    for spec in [dns.spec(), &updated.workloads[0].spec] {
        let published: Vec<_> = spec.published().map(|it| it.to_string()).collect();
        assert_eq!(published, ["127.0.0.1:53", "127.0.0.1:53/udp"]);
        assert!(spec.task.ports.iter().all(|it| it.host == HostPort::None));
    }
}
