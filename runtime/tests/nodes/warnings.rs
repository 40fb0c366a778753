//! Test of the warnings of a program that has set up no logging.

use std::env;
use std::process::Command;

use runtime::{Actor, Declaration, Node, Placement, World};

struct Idle;

impl Actor for Idle {
    const KIND: &'static str = "idle";

    fn declare(_: &mut Declaration<Self>) {}
}

/// Runs itself in a process of its own, to read what that prints.
#[test]
fn warnings_are_printed_until_the_program_sets_up_logging() {
    const NAME: &str = "warnings::warnings_are_printed_until_the_program_sets_up_logging";
    if env::var_os("IS_CHILD").is_some() {
        return runtime::run(async {
            let node = Node::offline(World::Real);
            let crash = async |id: &str| {
                let actor = node.spawn(id, Idle, Placement::Here).unwrap();
                actor.call(|_, _| panic!("as planned"));
                actor.ended().await;
            };
            crash("first").await;
            crash("repeated").await;
            daemon_logging::to_stderr(tracing::Level::WARN).unwrap();
            crash("logged").await;
        });
    }
    let mut child = Command::new(env::current_exe().unwrap());
    let child = child
        .args(["--exact", NAME, "--nocapture"])
        .env("IS_CHILD", "1");
    let output = child.output().unwrap();
    let text = String::from_utf8(output.stderr).unwrap();
    let lines: Vec<_> = text
        .lines()
        .filter(|line| line.contains("an actor has"))
        .collect();
    assert!(output.status.success() && lines.len() == 2, "{text}");
    assert_eq!(
        lines[0],
        "ERROR an actor has panicked: as planned actor=first"
    );
    assert!(
        lines[1].starts_with('E') && lines[1].ends_with("actor=logged"),
        "{text}"
    );
}
