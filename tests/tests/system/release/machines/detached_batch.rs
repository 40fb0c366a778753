//! A member sends a script to three servers, loses her laptop and machines, and collects the results on another.

use tests::machines::{Machine, Machines};

use crate::machines::{assert_refused, await_agent, machines};

const COMMANDS: usize = 1000;
const LAPTOP: u8 = 4;
const AGENT: u8 = 5;

/// Command 500 waits for a file, so the batch can't end before the test's faults.
const SUBMIT: &str = r#"
install /dev/stdin square.sh <<'END'
#!/bin/sh
echo $1 >> /srv/batch/runs
[ $1 != 500 ] || until [ -e /srv/batch/go ]; do sleep 0.2; done
echo $1 $(id -un) $WORD${MESOS_LOGIN:-}
echo $(($1 * $1)) > result
END
mesos run --detach --name=squares --array=1-1000 --at_most=1 --env=WORD=hello --file=square.sh --collect=result './square.sh {}'"#;

#[test]
fn a_batch_outlives_its_laptop_its_machine_and_the_leader() {
    let (mut machines, tokens) = three_servers(4);
    log_in(&machines[LAPTOP], &tokens[0]);
    machines[LAPTOP].run(SUBMIT);
    assert_refused(
        &machines[LAPTOP],
        "mesos run --detach --name=root --user=root true",
        "not as 'root'",
    );
    machines[LAPTOP].cut_power();
    // The batch doesn't depend on her login.
    machines[1].run("mesos teams remove shop ann");
    machines.install(LAPTOP);
    log_in(&machines[LAPTOP], &tokens[1]);
    machines[LAPTOP]
        .wait_until("mesos status squares | grep '499 done, 1 running, 500 waiting, 0 failed'");
    let mut collector = machines[LAPTOP].spawn_as(
        "root",
        "mesos logs squares --output=out --keep-order --follow",
    );
    machines[LAPTOP].wait_until("test -e out/squares-0499.stderr");

    let number = |command: &str| -> u8 {
        machines[LAPTOP]
            .run(&format!(r"{command} | grep -Po '10\.0\.0\.\K\d'"))
            .parse()
            .unwrap()
    };
    let mut rebooted = vec![
        number("mesos masters | grep leads"),
        number("mesos ps 2> /dev/null | grep squares-500"),
    ];
    rebooted.dedup();
    for server in rebooted {
        machines[server].reboot();
        machines[server].wait_until("[ $(mesos masters | grep -c waits) = 2 ]");
        await_agent(&machines[LAPTOP], server);
    }
    (1..=3).for_each(|server| _ = machines[server].run("touch /srv/batch/go"));
    let laptop = &machines[LAPTOP];
    for done in [500, 750, COMMANDS] {
        laptop.wait_until(&format!("test -e out/squares-{done:04}.stderr"));
    }
    assert!(collector.wait().success(), "{}", collector.printed());
    assert!(
        collector
            .printed()
            .ends_with("1000 done, 0 running, 0 waiting, 0 failed")
    );

    let lines = |line: fn(usize) -> String| (1..=COMMANDS).map(line).collect::<Vec<_>>().join("\n");
    assert_eq!(
        laptop.run("cat out/*.stdout"),
        lines(|it| format!("{it} team-shop hello"))
    );
    assert_eq!(
        laptop.run("cat out/*.files/result"),
        lines(|it| (it * it).to_string())
    );
    // Only the command that a reboot may have cut off can have run again.
    let runs =
        [1, 2, 3].map(|server| machines[server].run("grep -svx 500 /srv/batch/runs || true"));
    assert_eq!(runs.iter().flat_map(|it| it.lines()).count(), COMMANDS - 1);
    // Its sandbox is from before the reboots.
    assert_eq!(laptop.run("mesos logs squares-1"), "1 team-shop hello");

    laptop.run("mesos remove squares");
    assert!(
        !laptop
            .run("mesos status; mesos secret list")
            .contains("squares")
    );
}

#[test]
fn one_retry_makes_the_results_of_lost_machines_again() {
    let (mut machines, tokens) = three_servers(5);
    let agent = machines[1].run(r"mesos token agent | grep -o 'mesos1-agent-\S*'");
    machines[AGENT].run(&format!(
        "apt install ./mesos_*.deb; install -d -m 777 /srv/batch; mesos join {agent}"
    ));
    await_agent(&machines[1], AGENT);
    machines[AGENT].wait_until("id team-shop");
    log_in(&machines[LAPTOP], &tokens[0]);
    let leads = |it: &u8| {
        machines[*it]
            .run("journalctl -u mesos-scheduler")
            .contains("this scheduler leads")
    };
    let leader = (1..=3).find(leads).unwrap();
    let survivors: Vec<_> = (1..=3).filter(|it| *it != leader).collect();

    // The first half runs only on the two machines that are then lost.
    let switch = |verb: &str| {
        (survivors.iter())
            .map(|it| format!("mesos {verb} 10.0.0.{it}\n"))
            .collect::<String>()
    };
    machines[1].run(&switch("deactivate"));
    machines[LAPTOP].run(
        "mesos run --detach --name=night --array=1-40 --at_most=2 --unreachable_timeout=5s --collect=result \
         'echo {} >> /srv/batch/runs; until [ {} -le 20 -o -e /srv/batch/go ]; do sleep 0.2; done; echo {} > result'",
    );
    machines[LAPTOP].wait_until("mesos status night | grep '20 done, 2 running'");
    machines[1].run(&switch("reactivate"));
    [leader, AGENT]
        .into_iter()
        .for_each(|it| machines[it].cut_power());
    survivors
        .iter()
        .for_each(|it| _ = machines[*it].run("touch /srv/batch/go"));

    let laptop = &machines[LAPTOP];
    laptop
        .wait_until("mesos status night | grep '20 done, 0 running, 0 waiting, 0 failed, 20 lost'");
    machines[survivors[0]].wait_until(&format!("mesos machines remove 10.0.0.{AGENT}"));
    assert_refused(
        laptop,
        "mesos logs night --output=out --keep-order",
        "mesos trigger",
    );
    laptop.run("mesos trigger night; mesos logs night --output=out --keep-order");
    let all = laptop.run("seq 40");
    assert_eq!(laptop.run("cat out/*.files/result"), all);
    let runs = survivors
        .iter()
        .map(|it| machines[*it].run("cat /srv/batch/runs 2> /dev/null || true"));
    let mut runs: Vec<u8> = runs
        .collect::<Vec<_>>()
        .join("\n")
        .split_whitespace()
        .map(|it| it.parse().unwrap())
        .collect();
    runs.sort_unstable();
    assert_eq!(runs, (1..=40).collect::<Vec<_>>());
}

/// Starts a cluster on the first three machines, and returns the tokens of two members of `shop`.
fn three_servers(count: u8) -> (Machines, [String; 2]) {
    let machines = machines(count);
    for server in 1..=3 {
        machines[server].run("apt install ./mesos_*.deb zookeeper; install -d -m 777 /srv/batch");
    }
    let token = machines[1].run(
        r"mesos init --servers 10.0.0.1,10.0.0.2,10.0.0.3 | grep -o 'mesos1-server-\S*' | tail -1",
    );
    (2..=3).for_each(|server| _ = machines[server].run(&format!("mesos join {token}")));
    (1..=3).for_each(|server| await_agent(&machines[1], server));
    let tokens = ["ann", "bob"].map(|name| {
        machines[1].run(&format!(
            r"mesos teams add shop {name} --quota='cpus:2;mem:1024' 2>&1 | grep -o 'mesos1-\S*'"
        ))
    });
    (1..=3).for_each(|server| _ = machines[server].wait_until("id team-shop"));
    (machines, tokens)
}

fn log_in(laptop: &Machine, token: &str) {
    laptop.run(&format!("apt install ./mesos_*.deb; mesos login {token}"));
    laptop.wait_until("mesos status && mesos run true");
}
