//! Tests frameworks with workers on `mesos-local`.

use std::fs;
use std::os::unix::process::ExitStatusExt as _;
use std::process::{self, Command};
use std::sync::mpsc;
use std::thread;

use actors::framework::{RunError, Runner, TaskSpec};
use actors::runtime::{self, Actor, Context, Declaration};
use actors::workers::{MapError, Workers, WorkersError, register};
use tempfile::TempDir;
use tests::process::{EVENT_TIMEOUT, Process, program};

use crate::loopback::scheduler_api::eventually;

/// A cluster with a scheduler, which stores uploads.
struct Local {
    process: Process,
    master: String,
    folder: TempDir,
}

impl Local {
    fn start() -> Self {
        let folder = tempfile::tempdir().unwrap();
        let mut local = Command::new(program("mesos-local"));
        local.env("XDG_STATE_HOME", folder.path());
        local.args(["--port=0", "--agent_port=0", "--resources=cpus:1;mem:1024"]);
        let process = Process::start(local.arg(format!("--work_dir={}", folder.path().display())));
        let ready = process.wait_for_line("Ready. Open http://");
        let master = ready.split('/').nth(2).unwrap().to_owned();
        Self {
            process,
            master,
            folder,
        }
    }

    fn command(&self, name: &str, arguments: &[&str]) -> Command {
        let mut command = Command::new(program(name));
        command.args(arguments).env_remove("MESOS_MASTER");
        // The programs find the cluster there, and no login beside it.
        command.envs(["XDG_STATE_HOME", "XDG_CONFIG_HOME"].map(|name| (name, self.folder.path())));
        command
    }

    #[track_caller]
    fn mesos(&self, arguments: &[&str]) -> String {
        let mut command = Process::start(&mut self.command("mesos", arguments));
        assert!(command.wait().success(), "{}", command.printed());
        command.printed()
    }

    fn runner(&self) -> Runner {
        let runner = Runner::new(&self.master, Default::default());
        runner.without_logging().without_signal_handlers()
    }
}

#[test]
fn the_example_claims_room_gives_way_to_a_service_and_is_shown() {
    let mut local = Local::start();
    let batch = ["run", "--cpus=0.5", "--array=1-2", "exec sleep 60{}"];
    let mut batch = Process::start(&mut local.command("mesos", &batch));
    eventually("the batch runs", || {
        let is_running = |it: &&str| it.starts_with("command-") && it.contains("running");
        local.mesos(&["ps"]).lines().filter(is_running).count() == 2
    });
    // Its input stays open.
    let (mut framework, _input) =
        Process::start_with_input(&mut local.command("example-workers", &[]));
    framework.wait_for_line("a worker waits: it takes its turn");
    batch.terminate();
    framework.wait_for_lines(3, &["a worker has joined"]);

    let file = local.folder.path().join("web.yaml");
    let service = "{service: web, command: exec sleep 600, cpus: 0.5, rollout: {min_uptime: 0}}";
    fs::write(&file, format!("---\n{service}")).unwrap();
    local.mesos(&["deploy", file.to_str().unwrap()]);
    let preempted = framework.wait_for_line("its resources were needed for another task");
    let preempted = preempted.split(' ').find(|it| it.starts_with("worker-"));
    local.mesos(&["remove", "web"]);
    framework.wait_for_lines(4, &["a worker has joined"]);
    let actors = local.mesos(&["actors", "word-count"]);
    for expected in ["coordinator", "mesos.map.Ready", "mapper", "worker-"] {
        assert!(actors.contains(expected), "{actors}");
    }
    assert!(!actors.contains(preempted.unwrap()), "{actors}");
    let worker = actors
        .split_whitespace()
        .rfind(|word| word.starts_with("worker-"));
    let worker = local.mesos(&["actors", worker.unwrap()]);
    assert!(
        worker.contains("mapper") && worker.contains("__worker__"),
        "{worker}"
    );

    assert!(!framework.terminate().success());
    framework.wait_for_line("the framework was interrupted");
    assert!(!local.mesos(&["frameworks"]).contains("word-count"));
    assert!(local.process.terminate().success());
}

fn read_or_crash(file: String) -> String {
    // A blocking client starts a runtime of its own.
    let own = tokio::runtime::Builder::new_current_thread().build();
    let file = own.unwrap().block_on(async { file });
    fs::read_to_string(file).unwrap_or_else(|_| {
        eprintln!("my last words");
        process::exit(3)
    })
}

/// The workers are copies of the test program, which run only this test.
#[test]
fn an_input_that_crashes_its_workers_fails_with_their_last_output() {
    let function = register(read_or_crash);
    let mut local = Local::start();
    let test = thread::current().name().unwrap().to_owned();
    let task = TaskSpec::new("cpus:0.1;mem:64".parse().unwrap());
    let task = task.command(&format!("exec ./worker --no-capture --exact {test}"));
    let workers = Workers::from_spec(3, task).retries(1);
    let file = local.folder.path().join("greeting");
    fs::write(&file, "hello").unwrap();
    let inputs = ["absent", "greeting"].map(str::to_owned);
    let mut outcomes: Vec<_> = (local.runner().upload(file).map(workers, function, inputs))
        .map(|outcome| match outcome {
            Ok(done) => done,
            Err(MapError::Input {
                input,
                attempts: 2,
                reason,
                ..
            }) => (input, reason),
            Err(error) => panic!("{error}"),
        })
        .collect();
    outcomes.sort();
    let [(_, crash), (_, greeting)] = &outcomes[..] else {
        panic!("{outcomes:?}");
    };
    assert!(
        crash.contains("status 3") && crash.contains("my last words"),
        "{crash}"
    );
    assert_eq!(greeting, "hello");
    assert!(local.process.terminate().success());
}

/// Tells that it has started, and then stays in that handler until the test lets it go.
struct Stuck(mpsc::Sender<()>, mpsc::Receiver<()>);

impl Actor for Stuck {
    const KIND: &'static str = "stuck";

    fn declare(_: &mut Declaration<Self>) {}

    fn initialize(&mut self, _: &mut Context<'_, Self>) {
        self.0.send(()).unwrap();
        let _ = self.1.recv();
    }
}

#[test]
fn an_interruption_does_not_wait_for_the_coordinators_handler() {
    let mut local = Local::start();
    let ((begin, begun), (_release, released)) = (mpsc::channel(), mpsc::channel());
    let (runner, (end, ended)) = (local.runner(), mpsc::channel());
    let (stopper, workers) = (runner.stopper(), Workers::new(0, "cpus:1".parse().unwrap()));
    thread::spawn(move || {
        end.send(runtime::run(
            runner.run_workers(workers, Stuck(begin, released)),
        ))
    });
    begun.recv_timeout(EVENT_TIMEOUT).unwrap();
    stopper.stop();
    let outcome = ended.recv_timeout(EVENT_TIMEOUT).unwrap();
    assert!(
        matches!(outcome, Err(WorkersError::Run(RunError::Interrupted))),
        "{outcome:?}"
    );
    assert!(local.process.terminate().success());
}

#[test]
fn a_signal_ends_a_program_that_goes_on_after_its_map() {
    const IS_PROGRAM: &str = "IS_PROGRAM";
    if std::env::var_os(IS_PROGRAM).is_some() {
        for (count, expected) in [(0, "at least one worker"), (1, "127.0.0.1:1")] {
            let workers = Workers::new(count, "cpus:1".parse().unwrap());
            let runner = Runner::new("127.0.0.1:1", Default::default());
            let mut outcomes = runner.map(workers, register(|it: u8| it), [1]);
            let error = actors::runtime::run(outcomes.next_async())
                .unwrap()
                .unwrap_err();
            assert!(error.to_string().contains(expected), "{error}");
        }
        println!("the maps have ended");
        loop {
            std::thread::park();
        }
    }
    let mut program = Command::new(std::env::current_exe().unwrap());
    program.args(["a_signal_ends_a_program_that_goes_on", "--nocapture"]);
    let mut program = Process::start(program.env(IS_PROGRAM, ""));
    program.wait_for_line("the maps have ended");
    assert_eq!(program.terminate().signal(), Some(15));
}
