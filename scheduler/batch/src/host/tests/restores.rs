//! A scheduler that starts from an older state than the agents have seen.

use super::*;

/// Restores a backup in which the only command is done. Since then its result was lost, and a retry has made it again.
/// Also returns the agent's answer to the survey, which the scheduler has not got yet.
fn restored_from_before_a_retry(knows_loss: bool) -> (Site, Found) {
    let mut site = Site::with(&[(1, 1)]);
    let first = site.offer(1);
    site.end(&first, TaskState::TaskFinished);
    site.list(Some(0));
    let backup = site.records.clone();
    site.review(&first);
    site.change(0, RETRY);
    let second = site.offer(1);
    site.end(&second, TaskState::TaskFinished);
    assert_eq!(site.status(0).state, State::Done);

    let mut restored = Site::start(backup);
    restored.now = site.now;
    restored.host = with_env(site.now, |env| {
        Host::new(Config::default(), &restored.records, true, env)
    });
    restored.subscribe();
    restored.list(Some(0));
    if knows_loss {
        restored.review(&first);
        assert_eq!(restored.status(0).state, State::Lost);
    } else {
        restored.review(&[]);
    }
    let id = second[0].task_id.value.as_str();
    let finished = TaskStatus {
        state: TaskState::TaskFinished.into(),
        ..Default::default()
    };
    let tasks = vec![FoundTask {
        batch: BatchId(0),
        launch: 2,
        task: id.into(),
        framework: "f".into(),
        agent: "a".into(),
        executor: id.into(),
        started: Duration::ZERO,
        end: Some(End::of(&finished)),
    }];
    (restored, Found { tasks })
}

// Seed 57000049 of `batches` has not learnt of the loss yet.
#[test]
fn a_restored_batch_takes_a_later_result_in_place_of_a_lost_one() {
    for knows_loss in [true, false] {
        let (mut site, found) = restored_from_before_a_retry(knows_loss);
        let later = found.tasks[0].task.to_string();
        site.input(Input::Found(AGENT.parse().unwrap(), found));
        let (_, sandbox) = site.host.batches[&BatchId(0)].sandbox_of(0).unwrap();
        assert_eq!(sandbox.as_str(), later, "the later result must count");
        assert_eq!(site.status(0).state, State::Done);
    }
}

#[test]
fn a_retry_after_a_restore_waits_until_the_agents_have_told_what_has_run() {
    let (mut site, _) = restored_from_before_a_retry(true);
    site.change(0, RETRY);
    assert_eq!(
        names(&site.offer(1)),
        "",
        "nothing may start before the agent has answered"
    );
}

// Seed 56000172 of `batches`.
#[test]
fn no_task_gets_a_lost_id_while_the_clock_is_behind_the_batchs_creation() {
    let mut site = Site::start(Records::new());
    site.wait(Duration::from_hours(1));
    let submit = Request::Submit(Box::new(submission(0, 1, 1)));
    site.ask(submit).unwrap();
    let backup = site.records;

    let first_id = |seconds| {
        let mut site = Site::start(backup.clone());
        site.now = Duration::from_secs(seconds);
        site.host = with_env(site.now, |env| {
            Host::new(Config::default(), &site.records, false, env)
        });
        site.subscribe();
        site.wait(Duration::from_mins(1));
        site.offer(1).remove(0).task_id
    };
    assert_ne!(first_id(10), first_id(100));
}
