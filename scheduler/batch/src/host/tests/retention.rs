//! The only ways in which results are deleted: a removal, and expiry in the time of leaders.

use super::*;

const DAY: Duration = Duration::from_hours(24);

fn finished(collect: &[&str]) -> Site {
    let mut site = Site::start(Records::new());
    let mut batch = submission(0, 1, 1);
    batch.settings.collect = collect.iter().map(ToString::to_string).collect();
    site.ask(Request::Submit(Box::new(batch))).unwrap();
    site.subscribe();
    let tasks = site.offer(1);
    site.end(&tasks, TaskState::TaskFinished);
    site.list(Some(0));
    site
}

/// Starts another leader, whose clock shows `now`.
fn fail_over(site: &Site, now: Duration) -> Site {
    let mut next = Site::start(site.records.clone());
    next.now = now;
    next.host = with_env(now, |env| {
        Host::new(Config::default(), &next.records, false, env)
    });
    next.subscribe();
    next.list(Some(0));
    next
}

fn exists(site: &Site) -> bool {
    site.host.batches.contains_key(&BatchId(0))
}

#[test]
fn the_results_of_a_batch_that_the_state_lacks_are_kept() {
    let mut site = Site::start(Records::new());
    let other = Request::Submit(Box::new(submission(1, 1, 1)));
    site.ask(other).unwrap();
    site.subscribe();
    site.list(Some(0));
    site.wait(DEFAULT_KEEP * 2);
    assert_eq!(site.review(&[]), Review::default());
}

#[test]
fn a_removal_releases_the_results_after_a_failover() {
    let mut site = Site::with(&[(1, 1), (1, 1)]);
    let tasks = site.offer(2);
    site.end(&tasks, TaskState::TaskFinished);
    let removal = Request::Batch(BatchId(0), BatchRequest::Remove);
    site.ask(removal).unwrap();
    let review = fail_over(&site, DAY * 400).review(&[]);
    assert_eq!(review.released, [BatchId(0)].into());
}

#[test]
fn only_the_time_of_leaders_counts_for_expiry() {
    let mut site = finished(&[]);
    site.wait(DAY * 3);
    let mut ahead = fail_over(&site, DAY * 20);
    ahead.wait(DAY * 3);
    assert!(exists(&ahead));
    let mut behind = fail_over(&ahead, DAY);
    behind.wait(DAY / 2);
    assert!(exists(&behind));
    behind.wait(DAY);
    assert!(!exists(&behind));
}

#[test]
fn named_files_expire_only_after_their_collection() {
    let mut site = finished(&["result"]);
    site.wait(DEFAULT_KEEP * 2);
    assert_eq!(site.status(0).expires, None);
    let report = Collected {
        is_complete: true,
        ..Collected::default()
    };
    site.change(0, BatchRequest::Collected(report));
    site.wait(DEFAULT_KEEP - DAY);
    assert!(exists(&site));
    site.wait(DAY);
    assert!(!exists(&site));
}
