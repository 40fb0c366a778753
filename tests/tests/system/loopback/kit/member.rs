//! Tests that `run` and `serve` work with the login of a team's member.

use std::process::Command;
use std::{env, fs, thread};

use actors::connection::Login;
use actors::framework::{Runner, TaskSpec, channel};
use actors::messages::v1::{FrameworkId, FrameworkInfo, Offer, TaskState, TaskStatus};
use actors::runtime::http::{Help, Response};
use actors::runtime::{Actor, Context, Declaration};
use actors::scheduler_driver::{SchedulerActor, SchedulerDriver};
use base64::Engine as _;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use serde_json::json;
use tests::encryption::{Certificates, curl, start_agent, start_master};
use tests::process::{Process, program};

use super::Prober;

const ANN: &str = "teams/shop/ann";

/// Tears itself down on request, and stops at once.
struct Quitter(SchedulerDriver);

impl Actor for Quitter {
    const KIND: &'static str = "quitter";

    fn declare(declaration: &mut Declaration<Self>) {
        declaration.endpoint("role", Help::new("", ""), |it, _, responder, _| {
            responder.answer(Response::text(200, it.0.role().to_string()));
        });
        declaration.endpoint("quit", Help::new("", ""), |it, _, _, context| {
            it.0.teardown().unwrap();
            context.stop();
        });
    }

    fn initialize(&mut self, context: &mut Context<'_, Self>) {
        self.0.start(context);
    }
}

impl SchedulerActor for Quitter {
    fn driver(&mut self) -> &mut SchedulerDriver {
        &mut self.0
    }

    fn subscribed(&mut self, _: &FrameworkId, context: &mut Context<'_, Self>) {
        println!("the actor is at {}", context.node().address());
    }

    fn offers(&mut self, _: Vec<Offer>, _: &mut Context<'_, Self>) {}

    fn update(&mut self, _: TaskStatus, _: &mut Context<'_, Self>) {}
}

fn act_as_member(master: &str) {
    // This selects the login, whose master would have the port 5050.
    let _ = Runner::from_settings(FrameworkInfo::default()).unwrap();
    let runner = || {
        let info = FrameworkInfo {
            name: "own".to_owned(),
            failover_timeout: Some(3600.0),
            ..FrameworkInfo::default()
        };
        Runner::new(master, info).login(Login::new(None, None).unwrap())
    };
    let (sender, inbox) = channel(1);
    let task = TaskSpec::new("cpus:0.1;mem:32".parse().unwrap());
    sender.try_send(task.command("true")).unwrap();
    let last = runner().run_with(Prober::default(), inbox).unwrap().last;
    assert_eq!(last.state(), TaskState::TaskFinished, "{last:?}");
    runner().serve(([127, 0, 0, 1], 0).into(), Quitter).unwrap();
}

/// A login is that of a whole process, so the test starts itself again with one.
#[test]
fn a_member_runs_and_serves_a_framework() {
    if let Ok(master) = env::var("MEMBERS_MASTER") {
        return act_as_member(&master);
    }
    let certificates = Certificates::create();
    let (settings, authority) = (certificates.settings(&[]), certificates.path("ca.pem"));
    let credentials = certificates.path("credentials");
    fs::write(&credentials, format!("{ANN} secret\n")).unwrap();
    let nobody =
        |objects: &str| json!([{"principals": {"type": "NONE"}, objects: {"type": "ANY"}}]);
    let acls = json!({"register_frameworks": nobody("roles"), "run_tasks": nobody("users")});
    let cluster = start_master(
        &settings,
        &[
            "--team_frameworks",
            "--authenticate_http_readonly",
            "--authenticate_http_frameworks",
            &format!("--credentials={}", credentials.display()),
            &format!("--acls={acls}"),
        ],
    );
    let settings = [&settings[..], &["MESOS_SWITCH_USER=false".to_owned()]].concat();
    let _agent = start_agent(
        &settings,
        cluster.address,
        &cluster.folder.path().join("agent"),
    );

    let login = json!({"cluster": {
        "servers": ["127.0.0.1"], "authority": fs::read_to_string(&authority).unwrap(),
        "principal": ANN, "secret": "secret", "user": "nobody",
    }});
    let login = BASE64_URL_SAFE_NO_PAD.encode(login.to_string());
    let mut member = Command::new(env::current_exe().unwrap());
    member.args(["--no-capture", "--exact", thread::current().name().unwrap()]);
    member.env("MESOS_LOGIN", format!("mesos1-login-{login}"));
    let mut member = Process::start(member.env("MEMBERS_MASTER", cluster.address.to_string()));
    let line = member.wait_for_line("the actor is at ");
    let get = |path: &str| {
        let url = format!(
            "https://{}/quitter/{path}",
            line.rsplit(' ').next().unwrap()
        );
        curl(&["--insecure", &url], &authority)
    };
    assert_eq!(get("role").unwrap(), "teams/shop");
    // The login names another port of the master.
    let mut actors = Command::new(program("mesos"));
    actors.args(["actors", "own", "--master", &cluster.address.to_string()]);
    actors.envs(
        settings
            .iter()
            .filter_map(|setting| setting.split_once('=')),
    );
    actors.envs([("MESOS_PRINCIPAL", ANN), ("MESOS_SECRET", "secret")]);
    actors.env("LIBPROCESS_SSL_VERIFY_SERVER_CERT", "true");
    Process::start(&mut actors).wait_for_line("quitter");
    // The actor stops without a response.
    let _ = get("quit");
    assert!(member.wait().success());
    cluster.master.wait_for_lines(2, &["removing a framework"]);
}

/// The variables are those of `mesos logins add-framework` without `--address`.
#[test]
fn a_framework_login_without_a_certificate_serves_its_endpoints() {
    if env::var_os("LIBPROCESS_SSL_CA_FILE").is_some() {
        let runner = Runner::new("127.0.0.1:1", FrameworkInfo::default());
        return runner.serve(([127, 0, 0, 1], 0).into(), Quitter).unwrap();
    }
    let certificates = Certificates::create();
    let authority = certificates.path("ca.pem");
    let mut framework = Command::new(env::current_exe().unwrap());
    framework.args(["--no-capture", "--exact", thread::current().name().unwrap()]);
    framework.env("LIBPROCESS_SSL_CA_FILE", &authority).envs([
        ("LIBPROCESS_SSL_ENABLED", "true"),
        ("LIBPROCESS_SSL_VERIFY_SERVER_CERT", "true"),
        ("MESOS_TRANSPORT", "http"),
    ]);
    let framework = Process::start(&mut framework);
    let line = framework.wait_for_line("listening at https://");
    let url = format!("{}/quitter/role", line.rsplit(' ').next().unwrap());
    assert_eq!(curl(&["--insecure", &url], &authority).unwrap(), "*");
}
