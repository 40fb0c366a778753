//! Most programs are names of `mesos`. Users must not notice.

use std::fs;
use std::os::unix::fs::symlink;
use std::os::unix::process::CommandExt as _;
use std::process::Command;

use tests::cluster::Cluster;
use tests::process::program;

fn help(command: &mut Command) -> String {
    let output = command.arg("--help").output().unwrap();
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).unwrap()
}

#[test]
fn a_process_has_the_name_by_which_it_was_started() {
    let cluster = Cluster::master(&[]);
    let read = |file| fs::read_to_string(format!("/proc/{}/{file}", cluster.master.id())).unwrap();
    assert_eq!(read("comm"), "mesos-master\n");
    let start = format!("{}\0--ip=127.0.0.1\0", program("mesos-master").display());
    assert!(read("cmdline").starts_with(&start), "{}", read("cmdline"));
}

#[test]
fn users_can_give_a_program_another_name() {
    let expected = help(&mut Command::new(program("mesos-master")));
    assert!(expected.contains("mesos-master"), "{expected}");
    let folder = tempfile::tempdir().unwrap();
    let packaged = folder.path().join("mesos-master");
    symlink(program("mesos"), &packaged).unwrap();
    for (name, master) in [("thin", program("mesos-master")), ("linked", packaged)] {
        let link = folder.path().join(name);
        symlink(&master, &link).unwrap();
        assert_eq!(help(&mut Command::new(link)), expected, "{name}");
        assert_eq!(
            help(Command::new(master).arg0("leader")),
            expected,
            "{name}"
        );
    }
}

#[test]
fn a_thin_program_says_that_it_needs_mesos() {
    let folder = tempfile::tempdir().unwrap();
    let output = Command::new("sh")
        .args(["-c", r#"cp "$0" . && ./mesos-agent"#])
        .arg(program("mesos-agent"))
        .current_dir(folder.path())
        .output()
        .unwrap();
    assert_eq!(output.status.code(), Some(127));
    let error = String::from_utf8_lossy(&output.stderr);
    assert!(error.contains("`mesos` in the same folder"), "{error}");
}
