//! Batches with files, results and a name, attached and detached.

use std::process::Command;

use tests::http;
use tests::process::{Process, program};

use super::{ServiceCluster, eventually};

/// Starts a script in the site's folder.
fn start(site: &ServiceCluster, script: &str) -> Process {
    let mut bash = Command::new("bash");
    bash.args([
        "-ec",
        &format!("mesos() {{ \"$0\" \"$@\"; }}; exec 2>&1\n{script}"),
    ])
    .arg(program("mesos"))
    .current_dir(site.cluster.folder.path())
    .env("MESOS_MASTER", site.cluster.address.to_string());
    Process::start(&mut bash)
}

/// Runs a script, and checks its exit status and that it prints each text.
#[track_caller]
fn check(site: &ServiceCluster, script: &str, status: i32, texts: &[&str]) {
    let mut process = start(site, script);
    let (code, printed) = (process.wait().code(), process.printed());
    let has_all = texts.iter().all(|it| printed.contains(it));
    assert!(
        code == Some(status) && has_all,
        "{script}\n{code:?}\n{printed}"
    );
}

fn await_text(site: &ServiceCluster, script: &str, text: &str) {
    eventually(text, || {
        let mut process = start(site, script);
        process.wait();
        process.printed().contains(text)
    });
}

#[test]
fn files_go_out_and_results_come_back() {
    let site = ServiceCluster::start(28100);
    let script = r#"mkdir bin; echo data > input
        echo 'mkdir -p plots/x; cat input > plots/x/$1.png; touch plots/x/other; ln -s /etc plots/x/link.png' > bin/plot
        chmod +x bin/plot
        mesos run --array=1-2 --file=bin --file=$PWD/input --output=out --collect='plots/*/*.png' --collect=none 'bin/plot {}'
        echo $(find out/command-2.files ! -type d) has $(cat out/command-2.files/plots/x/2.png)"#;
    let texts = [
        "\nout/command-2.files/plots/x/2.png has data",
        "warning: command-1: leaving out \"plots/x/link.png\"",
        "warning: command-2 has left no 'none'",
    ];
    check(&site, script, 0, &texts);
    let again =
        "cd bin; for _ in 1 2; do mesos run --file=. --output=out 'test -e plot -a ! -e out'; done";
    check(&site, again, 0, &[]);
    check(&site, "mesos run 'cat input'", 1, &["Give --file=input"]);
    for (flags, reason) in [
        ("--file=missing", "missing"),
        ("--file=large", "256 MB"),
        ("--file=input --workdir=.", "either"),
        ("--collect=a", "needs --output"),
        ("--collect=../a --output=out", "inside of"),
        ("--detach", "needs a --name"),
        ("--detach --name=a --output=out", "mesos logs NAME --output"),
        ("--detach --name=a --array=1-2", "has no {}"),
    ] {
        check(
            &site,
            &format!("truncate -s 257M large; mesos run {flags} \"touch $PWD/ran\""),
            1,
            &[reason],
        );
    }
    check(&site, "test ! -e ran; mesos status", 0, &["no services"]);
}

#[test]
fn an_attached_batch_is_one_thing_for_all_commands() {
    const COUNTS: &str = "1 done, 2 running, 196 waiting, 1 failed";
    let site = ServiceCluster::start(28200);
    let mut run = start(
        &site,
        "mesos run --name=many --array=1-200 --at_most=2 'echo is {}; case {} in 1);; 2) exit 3;; *) exec sleep 1000; esac'",
    );
    await_text(&site, "mesos status", COUNTS);
    check(&site, "mesos status many", 0, &[COUNTS, "many-2"]);
    check(&site, "mesos ps many", 0, &[COUNTS, "many-4"]);
    check(
        &site,
        "mesos why many",
        0,
        &[COUNTS, "status 3", "--at-most=2"],
    );
    check(&site, "mesos logs many", 0, &[COUNTS, "many-1 | is 1"]);
    let get = |path: &str| http::get(site.cluster.address, path);
    let frameworks = get("/frameworks").json();
    let own = frameworks["frameworks"]
        .as_array()
        .unwrap()
        .iter()
        .find(|it| it["name"] == "many")
        .unwrap();
    for page in [
        "ui/frameworks",
        &format!("framework/{}", own["id"].as_str().unwrap()),
    ] {
        assert!(get(&format!("/{page}")).text().contains(COUNTS), "{page}");
    }
    check(&site, "mesos kill many", 0, &["Cancelled many"]);
    assert_eq!(run.wait().code(), Some(1));
    check(&site, "mesos status many", 0, &["0 running", "stopped"]);
}

#[test]
fn a_detached_batch_is_cancelled_continued_and_retried() {
    let site = ServiceCluster::start(28300);
    let submit = r#"printf 'good\nbad\nslow\n' | mesos run --detach --name=work --each_line=- --env=DIR=$PWD --no-preemptible \
        'echo {} | tee -a $DIR/runs; [ -e $DIR/fixed ] || case {} in bad) exit 3;; slow) exec sleep 1000; esac'"#;
    check(&site, submit, 0, &["The batch work is stored"]);
    check(&site, submit, 1, &["exists already"]);
    await_text(
        &site,
        "mesos status work",
        "1 done, 1 running, 0 waiting, 1 failed",
    );
    await_text(&site, "cat runs", "slow");
    check(&site, "mesos why work", 0, &["work-2", "status 3"]);
    check(&site, "mesos kill work", 0, &["Cancelled work"]);
    await_text(&site, "mesos status work", "`mesos trigger work`");
    check(&site, "mesos logs work -f --output=out", 1, &["not done"]);
    await_text(&site, "mesos ps | grep -q work || echo none", "none");
    await_text(&site, "mesos logs work", "slow");

    check(
        &site,
        "touch fixed; mesos trigger work; echo $(sort runs)",
        0,
        &["bad bad good slow slow"],
    );
    check(
        &site,
        "mesos logs work",
        0,
        &["work-1 | good\nwork-2 | bad\nwork-3 | slow\nwork 3 done"],
    );
    check(
        &site,
        "mesos remove work; ! mesos secret list | grep work",
        0,
        &[],
    );
    let in_group = "mesos run --detach --name=work/other true; mesos remove other";
    check(&site, in_group, 1, &["'work/other', give its whole name"]);
    // A new batch with that name shows nothing of the old one, or of the group.
    check(
        &site,
        "mesos run --detach --name=work -- echo 'a  b'; mesos logs -f work",
        0,
        &["\na  b\nwork 1 done"],
    );
}

#[test]
fn a_program_submits_scripts_and_asks_for_them_by_their_ids() {
    let site = ServiceCluster::start(28400);
    let script = r#"printf '#!/bin/sh\n#SBATCH --mem=1G\necho "got $1"\n[ $2 != long ] || exec sleep 1000\nexit $2\n' > job.sh
        for end in 0 7 long long; do mesos submit job.sh "a'b c" $end >> ids; done; rm job.sh
        set -- $(cat ids); [ $# = 4 ]
        mesos wait $1; mesos logs $1; mesos wait $2 || echo "status $?"
        echo $(mesos status --word $@); $0-kill $2 $3 $4; echo $(mesos status --word $@)
        mesos status $2 --json | tr -d ' \n'"#;
    let texts = [
        "#SBATCH lines have no effect",
        "got a'b c",
        "status 7",
        "success failed running running",
        "success failed failed failed",
        r#""exit_code":7"#,
    ];
    check(&site, script, 0, &texts);
    check(&site, "mesos status --word nothing", 1, &["unknown"]);
    check(
        &site,
        "mesos status --unknown-as-failed --word nothing",
        0,
        &["failed"],
    );
    check(
        &site,
        "echo 'echo $SLURM_ARRAY_TASK_ID' | mesos submit -",
        1,
        &["$MESOS_COMMAND_INPUT"],
    );
    check(&site, "mesos submit missing.sh", 1, &["missing.sh"]);
    check(
        &site,
        "mesos run --detach --name=a --array=1-600000 'echo {}'",
        1,
        &["split it"],
    );
    check(
        &site,
        "truncate -s 2G list; mesos run --detach --name=a --commands=list",
        1,
        &["Split it"],
    );
}

#[test]
fn a_batch_has_a_page_a_table_of_inputs_and_a_name_of_its_own() {
    let site = ServiceCluster::start(28500);
    let submit = "mesos run --detach --name=sim --array=0-2 --collect=r 'echo \"<b>{}\" | tee r; [ {} != 1 ]'
        mesos run --detach --name=sim-2 --mem=5000 'echo large'; mesos wait sim";
    check(&site, submit, 1, &[]);
    check(
        &site,
        "mesos logs sim --output=out || cat out/commands.tsv",
        0,
        &["2\tsim-2\t1\tfailed\t1"],
    );
    let get = |path: &str| http::get(site.address, path).text();
    let page = get("/batches/sim");
    for text in [
        "echo &#34;&#60;b&#62;{}",
        "2 done, 0 running, 0 waiting, 1 failed",
        ">Retry<",
        "Output of sim-2",
    ] {
        assert!(page.contains(text), "{text}\n{page}");
    }
    assert!(get("/output/sim?command=2&file=stdout").contains("<b>1"));
    assert!(get("/").contains("batches/sim-2"));

    await_text(&site, "mesos status sim-2", "waiting for room");
    await_text(&site, "mesos why sim-2", "No agent has that much");
    check(
        &site,
        "mesos logs sim:2; mesos kill sim-2",
        0,
        &["<b>1", "Cancelled sim-2"],
    );
    check(
        &site,
        "mesos trigger sim-2 --mem=64; mesos logs sim-2",
        0,
        &["large"],
    );
}

#[test]
fn results_are_not_given_up_or_replaced_unawares() {
    let site = ServiceCluster::start(28700);
    let night = |numbers: &str| {
        format!(
            "mesos run --detach --name=night --array={numbers} --collect=result 'echo {{}} > result'
            mesos wait night"
        )
    };
    check(&site, &night("1-2"), 0, &[]);
    let drain = "mesos drain --gone 127.0.0.1";
    check(&site, drain, 1, &["Uncollected results of night", "--yes"]);
    let script = format!(
        "mesos logs night --output=out; mesos remove night; {}
        mesos run --detach --name=day true; mesos logs day --output=out --follow; mesos logs night --output=out
        echo now $(cat out/*.files/result) before $(cat out/earlier-*/*.files/result) of $(cut -f2 out/commands.tsv)",
        night("7")
    );
    let texts = ["now 7 before 1 2 of name day-1 night-1"];
    check(&site, &script, 0, &texts);

    let typo = "mesos logs day --output=typo --collect=rsult";
    for _ in 0..2 {
        check(&site, typo, 1, &["has found nothing of day-1"]);
    }
    let keep = "mesos run --detach --name=a --keep=30 true";
    check(&site, keep, 1, &["as in 30d"]);
}

#[test]
fn the_output_of_a_batch_is_never_rotated() {
    let site = ServiceCluster::with_agent_flags(28800, &["--max_container_log_size=1KB"]);
    let script = r#"command='seq 10000; touch $DIR/printed-{}; until [ -e $DIR/gate ]; do sleep 0.1; done'
        mesos run --env=DIR=$PWD --array=1-2 --share-executors --output=out "$command" & attached=$!
        mesos run --env=DIR=$PWD --array=3 --detach --name=long "$command"
        until [ $(ls | grep -c printed) = 3 ]; do sleep 0.1; done
        printf '%s\n' 'job: later' "command: seq 10000; until [ -e stdout.1 ]; do sleep 0.1; done; touch $PWD/gate" | mesos deploy -
        mesos trigger later; wait $attached; mesos logs long --follow --output=out
        echo $(cat out/*.stdout | wc -l) lines"#;
    check(&site, script, 0, &["30000 lines"]);
}

#[test]
fn a_failure_has_the_exit_code_that_a_shell_would_report() {
    let site = ServiceCluster::start(28900);
    // With a limit on its files, the executor can't write the output, as on a full disk.
    let script = r#"printf '%s\n' 'kill -SEGV $$' true 'prlimit --pid=$PPID --fsize=1000; exec yes' > list
        mesos run --detach --name=ends --commands=list
        for number in 1 2 3; do mesos wait ends:$number || echo "$number gives $?"; done
        mesos logs ends --output=out || cut -f 1,4,5 out/commands.tsv"#;
    let texts = [
        "1 gives 139",
        "3 gives 1\n",
        "could not write its output: File too large",
        "1\tfailed\t139\n2\tdone\t0\n3\tfailed\t-",
    ];
    check(&site, script, 0, &texts);
}

#[test]
fn a_missing_result_is_lost_and_any_command_can_be_repeated() {
    let site = ServiceCluster::start(29000);
    let script = r#"mesos run --detach --name=work --array=1-2 --env=DIR=$PWD 'echo {} | tee -a $DIR/runs; echo $PWD > $DIR/sandbox-{}'
        mesos wait work; rm $(cat sandbox-1)/stdout
        ! mesos logs work --output=out; mesos status work; mesos trigger work; mesos logs work --output=out
        mesos trigger work; mesos trigger work:2
        echo ran $(sort runs) and printed $(cat out/*.stdout)"#;
    let texts = [
        "0 failed, 1 lost",
        "`mesos trigger work:NUMBER`",
        "ran 1 1 2 2 and printed 1 2",
    ];
    check(&site, script, 0, &texts);
}

#[test]
fn a_deployment_tells_what_its_failing_check_gets() {
    let site = ServiceCluster::start(28600);
    let script = r#"printf '%s\n' 'service: web' 'command: exec python3 -m http.server $PORT0' 'health: /missing' 'ports: [{}]' > web.yaml
        "$0" deploy web.yaml > printed 2>&1 &
        until grep 'so far.*404' printed; do sleep 0.1; done; kill $!"#;
    check(&site, script, 0, &["web fails its health check so far"]);
}
