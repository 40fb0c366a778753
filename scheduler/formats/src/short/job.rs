//! The keys of a job.

use scheduler_core::Name;
use scheduler_core::spec::{Job, Trigger};

use crate::chronos;
use crate::field::Field;
use crate::scope::Scope;

pub(super) fn read(job: &Field<'_>, name: Option<&Name>, scope: &Scope<'_>) -> Job {
    let (schedule, after) = (job.get("schedule").gives("trigger"), job.get("after"));
    let zone = job.get("timezone");
    let on_deploy = job.get("on_deploy");
    let trigger = match schedule.text() {
        Some(_) if on_deploy.is_on() => {
            on_deploy.refuse("can't be combined with 'schedule'");
            Trigger::Manual
        }
        None if on_deploy.is_on() => Trigger::Deploy(super::after::read(job, name, scope)),
        Some(expression) => {
            after.forbid("can't be combined with 'schedule'");
            let utc = chronos::schedule(&expression, None);
            // If the expression is valid by itself, any problem is the zone's.
            if zone.is_set() && utc.times(Default::default()).is_ok() {
                zone.clone().gives("trigger");
            }
            Trigger::Schedule(chronos::schedule(&expression, zone.filled()))
        }
        None if after.is_blank() => Trigger::Manual,
        None => {
            let parents = after.gives("trigger").one_or_more();
            let is_job = |it: &Name| scope.is_job(it);
            let find = |it: &Field<'_>| {
                let (parent, until_started) = super::after::item(it);
                if until_started {
                    it.refuse(
                        "needs `on_deploy: true`: other jobs only wait for the success of jobs",
                    );
                }
                Scope::nearest(name, &parent, is_job)
            };
            Trigger::Parents(parents.iter().filter_map(find).collect())
        }
    };
    if !schedule.is_set() {
        zone.forbid("needs a 'schedule'");
    }
    let usual = Job::default();
    Job {
        trigger,
        retries: job
            .get("retries")
            .gives("retries")
            .whole()
            .unwrap_or(usual.retries),
        retry_delay: job
            .get("retry_delay")
            .duration()
            .unwrap_or(usual.retry_delay),
        time_limit: job.get("time_limit").gives("time_limit").duration(),
        max_lateness: job.get("max_lateness").duration(),
        concurrent: job.get("concurrent").is_on(),
        resume: job.get("resume").is_on(),
        disabled: job.get("disabled").gives("disabled").is_on(),
        ..usual
    }
}
