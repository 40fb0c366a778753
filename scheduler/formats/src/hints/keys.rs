//! Advice for keys that the short form doesn't have, or has in another place.

use std::collections::BTreeSet;

use super::syntax::NO_BREAK_SPACE;

/// Our keys, and the names that other tools have for them, in lower case and without `_` and `-`. A row
/// applies to the objects that have its key.
const SYNONYMS: &[(&str, &str)] = &[
    ("instances", "replicas count scale"),
    ("env", "environment envs variables environmentvariables"),
    ("command", "cmd args arguments run script exec test"),
    ("env_file", "envfile envfiles dotenv"),
    ("cpus", "cpu cores"),
    ("mem", "memory ram memreservation"),
    ("limits", "memlimit memorymax"),
    ("uses", "dependson links"),
    ("after", "dependencies parents needs"),
    (
        "health",
        "healthcheck healthchecks check checks livenessprobe",
    ),
    ("ready", "readiness readinessprobe readinesschecks"),
    ("ports", "expose portmappings portdefinitions containerport"),
    ("working_dir", "workingdir workdir"),
    ("volumes", "mounts volumemounts"),
    ("files", "configs templates"),
    ("fetch", "uris artifact artifacts"),
    ("constraints", "nodeselector affinity placement"),
    ("labels", "annotations meta tags"),
    ("network", "networkmode"),
    (
        "private_network",
        "private internal groupnetwork privatenetworks",
    ),
    ("force_pull", "pullpolicy imagepullpolicy"),
    ("pull_secret", "imagepullsecrets"),
    (
        "kill_grace",
        "stopgraceperiod terminationgraceperiodseconds killtimeout",
    ),
    ("rollout", "strategy update updateconfig upgradestrategy"),
    ("restart", "restartpolicy"),
    ("until", "condition"),
    ("schedule", "cron every periodic"),
    ("timezone", "tz"),
    ("retries", "backofflimit attempts"),
    ("time_limit", "timeout activedeadlineseconds"),
    ("disabled", "suspend"),
    ("concurrent", "concurrencypolicy"),
    ("max_over", "maxsurge maximumovercapacity"),
    ("min_healthy", "minimumhealthcapacity"),
    ("revert", "autorevert rollback"),
    ("failures", "retries failurethreshold"),
    ("grace", "startperiod initialdelayseconds"),
    ("interval", "period periodseconds"),
    ("container", "containerport target targetport to port"),
    ("host", "hostport hostpath static published source"),
    ("path", "mountpath containerpath target destination httpget"),
    ("uri", "url source"),
    ("text", "content data"),
];

/// Keys that need more than another name: a key of the objects to which the row applies, the keys as in
/// [`SYNONYMS`], and the advice.
const ADVICE: &[(&str, &str, &str)] = &[
    ("service", "job", "write either 'service' or 'job'"),
    (
        "service",
        "schedule cron timezone retries retrydelay timelimit maxlateness concurrent resume disabled ondeploy",
        "only a job has it. Write `job: NAME` for a task that ends",
    ),
    (
        "job",
        "instances replicas singleton health ready rollout backoff",
        "only a service has it. Write `service: NAME` for a task that keeps running",
    ),
    (
        "rollout",
        "minhealthy maxover minuptime handover maxfailures revert canary",
        "indent it below 'rollout'",
    ),
    (
        "health",
        "path interval grace failures",
        "indent it below 'health'",
    ),
    ("retries", "restart restartpolicy", "use 'retries'"),
    (
        "cpus",
        "resources requests",
        "write 'cpus' and 'mem' beside 'command', and upper bounds in 'limits'",
    ),
    (
        "rollout",
        "deploy",
        "write 'instances', 'cpus', 'mem' and 'rollout' beside 'command'",
    ),
    (
        "image",
        "name id containername",
        "the name follows 'service' or 'job'",
    ),
    (
        "image",
        "build",
        "build and push the image first, and name it in 'image'",
    ),
    (
        "env",
        "secret secrets",
        "write {secret: NAME} as a value in 'env', or {path: FILE, secret: NAME} in 'files'",
    ),
    (
        "min_healthy",
        "maxunavailable",
        "use 'min_healthy', the fraction that stays available",
    ),
];

/// Returns the advice for an unknown key of an object that has the `known` ones.
pub(crate) fn advice(key: &str, known: &BTreeSet<&str>) -> Option<String> {
    if key.contains('\u{a0}') {
        return Some(format!("it {NO_BREAK_SPACE}"));
    }
    let plain = key.to_lowercase().replace(['_', '-'], "");
    let applies =
        |own: &str, keys: &str| known.contains(own) && keys.split(' ').any(|it| it == plain);
    if let Some((own, _)) = SYNONYMS.iter().find(|it| applies(it.0, it.1)) {
        return Some(format!("use '{own}'"));
    }
    if let Some((.., advice)) = ADVICE.iter().find(|it| applies(it.0, it.1)) {
        return Some((*advice).to_owned());
    }
    if key.strip_prefix('-').is_some_and(|it| known.contains(it)) {
        return Some("write a space after the '-'".to_owned());
    }
    let (start, _) = key.split_once([':', '='])?;
    known
        .contains(start)
        .then(|| format!("write a colon and a space after '{start}'"))
}
