//! The pages for clients without a login, and the rules for an agent's own page.

use std::fs;
use std::process::Command;

use tests::cluster::{Cluster, write_credentials};
use tests::http;
use tests::process::{Process, program};

#[test]
fn shells_need_a_login_and_the_page_of_an_agent_obeys_its_rules() {
    let folder = tempfile::tempdir().unwrap();
    let [credentials, acls] = ["credentials", "acls"].map(|name| folder.path().join(name));
    write_credentials(&credentials, "ops", "secret");
    fs::write(&acls, "{}").unwrap();
    let mut cluster = Cluster::master(&[
        "--authenticate_frameworks",
        "--authenticate_http_frameworks",
        "--http_framework_authenticators=basic",
        &format!("--credentials={}", credentials.display()),
    ]);
    let agent = cluster.add_agent(&[&format!("--acls=file://{}", acls.display())]);
    let execute = Process::start(
        Command::new(program("mesos-execute"))
            .arg(format!("--master={}", cluster.address))
            .args(["--principal=ops", "--secret=secret"])
            .args(["--name=payroll", "--command=sleep 600"]),
    );
    execute.wait_for_line("TASK_RUNNING");

    let state = cluster.get("/state");
    let framework = state["frameworks"][0]["id"].as_str().unwrap();
    for path in ["shell?", "shell/input?shell_id=x&"] {
        let path = format!("/master/{path}framework_id={framework}&task_id=payroll");
        let refusal = http::call(cluster.address, "POST", &path, &[], b"");
        assert_eq!(refusal.status, 403, "{path}");
        assert!(refusal.text().contains("needs a login"), "{path}");
    }

    let shown = || {
        let page = http::get(agent, "/");
        ["payroll", "hide it from you"].map(|part| page.text().contains(part))
    };
    assert_eq!(shown(), [true, false]);
    let rules = r#"{"view_tasks": [{"principals": {"type": "NONE"}, "users": {"type": "ANY"}}],
        "get_endpoints": [{"principals": {"type": "NONE"}, "paths": {"type": "ANY"}}]}"#;
    fs::write(&acls, rules).unwrap();
    cluster.agents[0].0.wait_for_line("the ACLs have changed");
    assert_eq!(shown(), [false, true]);
}
