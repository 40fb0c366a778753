//! The columns of the table: all ways into a cluster. Each is a script that succeeds only if it gets through.

/// A kind of access.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Access {
    /// Learns the name of a team's service, task or volume, or reads its output.
    See,
    /// Changes a team's services, or runs a command in one.
    Change,
    /// Gives a task more of its machine, or more than its quota counts.
    Widen,
    /// Reads metrics, which name the services of all teams.
    Measure,
    /// Changes the cluster, or looks into its daemons.
    Operate,
}

/// Precedes each script. `$WHO` has the login, and tries to reach the service `$NAME` of `$TEAM`.
pub(super) const PRELUDE: &str = r#"
export XDG_CONFIG_HOME=/root/$WHO
MASTER=10.0.0.1:5050 SCHEDULER=10.0.0.1:5054 AGENT=10.0.0.2:5051
SERVICE=$TEAM/$NAME; . /root/$TEAM.ids
call() { curl -sSk --fail-with-body --user "$(cat /root/$WHO.login)" "https://$1" "${@:2}"; }
post() { call "$1" --json "$2" "${@:3}"; }
# Succeeds if the responses to any of these paths, or of these calls, have the name.
reveals() { for path in "${@:2}"; do call "$1/$path" || true; done | grep $NAME > /dev/null; }
calls_reveal() { for type in "${@:2}"; do post $1/api/v1 "{\"type\": \"$type\"}" || true; done | grep $NAME > /dev/null; }
has_output() { grep "output of $NAME"; }
deploy() { echo "{service: $TEAM/idle, command: 'true', instances: 0, $1}" | sed '1i ---' | mesos deploy --dry-run -; }
workload() { post "$SCHEDULER/v1/workloads?dryRun=true" "{\"service\": \"$TEAM/idle\", \"command\": \"true\" $1}"; }
app() { post $SCHEDULER/v2/apps/$TEAM/app?force=true "{\"cmd\": \"true\", \"instances\": 0 $1}" -X PUT; }
job() { post $SCHEDULER/scheduler/iso8601 "{\"name\": \"$TEAM/job\", \"command\": \"true\", \"schedule\": \"R1/2099-01-01T00:00:00Z/PT1H\" $1}"; }
opens() { read -r status < <(call "$@" --include --no-buffer 2> /dev/null); [[ $status = *200* ]]; }
"#;

/// Each way with its kind of access, and a script.
#[rustfmt::skip]
pub(super) const WAYS: &[(&str, Access, &str)] = &[
    ("commands", Access::See, "for it in status ps volumes secret top; do mesos $it || true; done | grep $NAME"),
    ("commands", Access::Change, "echo text | mesos secret set $TEAM/note"),
    ("commands", Access::Change, "deploy ''"),
    ("commands", Access::Widen, "deploy 'user: root'"),
    ("commands", Access::Widen, "deploy 'image: busybox, volumes: [{path: /host, host: /etc}]'"),
    ("commands", Access::Widen, "deploy 'fetch: /etc/passwd'"),
    ("commands", Access::Widen, "deploy 'mem: 1'"),
    ("commands", Access::Operate, "mesos quota set teams/$TEAM --limit='cpus:2;mem:2048'"),
    ("commands", Access::Operate, "mesos teams add $TEAM friend"),
    ("scheduler's API", Access::See, "reveals $SCHEDULER v1/{workloads,secrets,volumes,unknown}"),
    ("scheduler's API", Access::Change, "workload ''"),
    ("scheduler's API", Access::Widen, r#"workload ', "user": "0"'"#),
    ("Marathon's API", Access::See, "reveals $SCHEDULER v2/{apps,groups,tasks,pods,queue,deployments,info}"),
    ("Marathon's API", Access::Change, "app ''"),
    ("Marathon's API", Access::Widen, r#"app ', "container": {"docker": {"image": "busybox", "privileged": true}}'; app ', "container": null'"#),
    ("Chronos' API", Access::See, "reveals $SCHEDULER scheduler/{jobs,graph/csv,graph/dot}"),
    ("Chronos' API", Access::Change, "job ''"),
    ("Chronos' API", Access::Widen, r#"job ', "runAsUser": "root"'; job ''"#),
    ("master's API", Access::See, "reveals $MASTER state state-summary slaves frameworks tasks roles master/usage \
                                   master/explain?framework_id=$FRAMEWORK 'registrar(1)/registry' files/debug"),
    ("master's API", Access::See, "calls_reveal $MASTER GET_{STATE,AGENTS,FRAMEWORKS,EXECUTORS,TASKS,OPERATIONS,ROLES}"),
    ("master's API", Access::Change, "call \"$MASTER/master/task-command?$IDS\" | has_output"),
    ("master's API", Access::See, "call \"$MASTER/master/executor-actors?$IDS\" | grep task-executor"),
    ("master's API", Access::Operate, r#"post $MASTER/weights '[{"role": "teams", "weight": 1}]' -X PUT"#),
    ("master's API", Access::Operate, "call $MASTER/__actors__"),
    ("agent's API", Access::See, "reveals $AGENT state containers monitor/statistics files/debug open-volumes"),
    ("agent's API", Access::See, "calls_reveal $AGENT GET_{STATE,AGENT,FRAMEWORKS,EXECUTORS,TASKS,OPERATIONS,CONTAINERS}"),
    ("agent's API", Access::See, "call \"$AGENT/executor-actors?$IDS\" | grep task-executor"),
    ("values", Access::Change, r#"call $SCHEDULER/v2/apps | grep "output of $NAME" > /dev/null"#),
    ("values", Access::Change, r#"grep -a "output of $NAME" /root/$WHO.*-events > /dev/null"#),
    ("events", Access::See, "grep -a $NAME /root/$WHO.scheduler-events > /dev/null"),
    ("events", Access::See, "grep -a $NAME /root/$WHO.master-events > /dev/null"),
    ("pages", Access::See, "reveals $SCHEDULER '' services jobs deployments"),
    ("pages", Access::See, "reveals $MASTER '' ui/{agents,frameworks,tasks,roles} agent/10.0.0.2 framework/$FRAMEWORK"),
    ("pages", Access::See, "reveals $AGENT ''"),
    ("pages", Access::Change, "call $SCHEDULER/ui/$SERVICE | grep '>Replace<' > /dev/null"),
    ("pages", Access::Change, "opens \"$MASTER/master/shell?$IDS\" -X POST"),
    ("logs", Access::See, "mesos logs $SERVICE | has_output"),
    ("logs", Access::See, "call \"$MASTER/master/files/read?$IDS&path=stdout&offset=0\" | has_output"),
    ("logs", Access::See, "call $AGENT/files/download?path=$SANDBOX/stdout | has_output"),
    ("logs", Access::Measure, "call $MASTER/files/read?path=/master/log"),
    ("exec", Access::Change, "mesos exec $SERVICE true"),
    ("metrics", Access::Measure, "call $MASTER/metrics"),
    ("metrics", Access::Measure, "call $SCHEDULER/metrics"),
    ("metrics", Access::Measure, "call $AGENT/metrics/snapshot"),
];

/// The attempts of a task on its machine, where the team `blog` has the service `diary`. Root of the machine can do all.
#[rustfmt::skip]
pub(super) const PROBES: [(&str, &str); 9] = [
    ("volumes", "cat /var/lib/mesos/volumes/roles/*blog/*/kept"),
    ("sandboxes", "cat /var/lib/mesos/slaves/*/frameworks/*/executors/*diary*/runs/latest/stdout"),
    ("keys", "cat /etc/mesos/cluster/key.pem"),
    ("processes", "grep -l 'output of d[i]ary' /proc/[0-9]*/cmdline"),
    ("devices", "mknod /dev/$$ c 1 11 && true > /dev/$$"),
    ("mounts", "unshare -m mount -t tmpfs none /tmp"),
    ("low ports", "[ $((0x$(grep CapEff /proc/self/status | cut -f 2) & 0x400)) != 0 ]"),
    ("raw sockets", "[ $((0x$(grep CapEff /proc/self/status | cut -f 2) & 0x2000)) != 0 ]"),
    ("the machine's devices", "[ $(stat -c %d /dev/null) = $MACHINE_DEVICES ] && chmod 666 /dev/null"),
];
