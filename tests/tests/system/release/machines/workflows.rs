//! Snakemake and Dask run their jobs as a team's member, with the settings in the manual.

use std::fs;
use std::process::Command;

use tests::machines::Machine;

use crate::loopback::packages::repository;
use crate::machines::{assert_refused, await_agent, machines};

const PYTHON: &str = "/opt/workflows/bin/python";

/// The third job fails until a file exists.
const SNAKEFILE: &str = r#"
rule all:
    input: expand("{number}.square", number=[1, 2, 3])
    output: "sum"
    shell: "cat {input} > {output}"

rule square:
    output: "{number}.square"
    shell: "[ {wildcards.number} != 3 -o -e fixed ]; echo $(({wildcards.number} ** 2)) $(id -un) > {output}"
"#;

/// Its job needs a program in the user's `PATH`, and ends only if it is cancelled.
const SLOW_SNAKEFILE: &str = r#"
rule slow:
    output: "never"
    shell: "nap infinity"
"#;

const DASK_PROGRAM: &str = r#"
if __name__ == "__main__":
    from dask.distributed import Client
    with MesosCluster(cores=1, memory="500MiB", scheduler_options={"host": "10.0.0.1"}) as cluster, Client(cluster) as client:
        cluster.scale(jobs=2)
        client.wait_for_workers(2)
        print("the sum is", sum(client.gather(client.map(abs, range(100)))), "by", set(client.run(getpass.getuser).values()))
"#;

/// Returns the block of the manual that is in this language.
fn manual_block(language: &str) -> String {
    let page = fs::read_to_string(repository().join("docs/run/batches.md")).unwrap();
    let (_, rest) = page.split_once(&format!("```{language}\n")).unwrap();
    rest.split_once("```").unwrap().0.to_owned()
}

/// Runs a script as Ann in her folder, checks whether it succeeds, and returns what it prints.
#[track_caller]
fn as_ann(server: &Machine, script: &str, succeeds: bool) -> String {
    let outcome = server.try_as(
        "asmith",
        &format!("export USER=asmith; cd /srv/work\n{script}"),
    );
    assert_eq!(
        outcome.status.success(),
        succeeds,
        "{script}\n{}",
        outcome.printed
    );
    outcome.printed
}

#[test]
fn snakemake_and_dask_run_in_a_members_own_folder() {
    let machines = machines(1);
    let server = &machines[1];
    server.run("apt install ./mesos_*.deb; mesos init --servers 10.0.0.1");
    await_agent(server, 1);
    let mut copy = Command::new("cp");
    copy.arg("-aH")
        .arg(repository().join("target/workflows"))
        .arg(server.path("/opt/workflows"));
    assert!(copy.status().unwrap().success());
    server.run("useradd -m asmith; install -d -o asmith -m 700 /srv/work /srv/work/profile");
    let token = server
        .run(r"mesos teams add lab ann --quota='cpus:2;mem:1500' 2>&1 | grep -o 'mesos1-\S*'");
    server.wait_until("id team-lab");
    as_ann(server, &format!("mesos login {token}"), true);
    server.wait_until("runuser -l asmith -c 'mesos status && mesos run true'");
    let refusal = as_ann(server, "echo true | mesos submit --user=asmith -", false);
    assert!(
        refusal.contains("mesos logins unix-user teams/lab/ann asmith"),
        "{refusal}"
    );
    assert_refused(server, "mesos logins unix-user teams/lab/ann root", "root");
    server.run("mesos logins unix-user teams/lab/ann asmith");
    server.wait_until(
        "runuser -l asmith -c 'mesos wait $(echo true | mesos submit --user=asmith -)'",
    );

    let write = |path: &str, text: &str| {
        fs::write(server.path(&format!("/srv/work/{path}")), text).unwrap()
    };
    write("Snakefile", SNAKEFILE);
    write("profile/config.yaml", &manual_block("yaml"));
    let snakemake = format!(
        "{PYTHON} -m snakemake --profile profile --keep-going --seconds-between-status-checks 1"
    );
    let printed = as_ann(server, &snakemake, false);
    assert!(printed.contains("Error in rule square"), "{printed}");
    assert_eq!(server.run("ls /srv/work/*.square | wc -l"), "2");
    as_ann(server, &format!("touch fixed; {snakemake}"), true);
    assert_eq!(
        server.run("cat /srv/work/sum"),
        "1 asmith\n4 asmith\n9 asmith"
    );

    write("Snakefile", SLOW_SNAKEFILE);
    let script = format!(
        "mkdir bin; cp /bin/sleep bin/nap; export PATH=$PWD/bin:$PATH; set -m
        {PYTHON} -m snakemake --profile profile --seconds-between-status-checks 600 > printed 2>&1 &
        until pgrep -x nap && grep 'external jobid' printed; do sleep 0.2; done
        kill -INT %1
        while pgrep -x nap; do sleep 0.2; done
        # Snakemake itself would end only at its next status check.
        kill -KILL %1"
    );
    as_ann(server, &script, true);

    write("sum.py", &(manual_block("python") + DASK_PROGRAM));
    let printed = as_ann(server, &format!("{PYTHON} sum.py"), true);
    assert!(
        printed.contains("the sum is 4950 by {'asmith'}"),
        "{printed}"
    );
    server.wait_until("! pgrep -f 'distributed.cli.dask_[w]orker'");
}
