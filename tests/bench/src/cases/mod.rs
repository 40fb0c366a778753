//! Benchmark cases, one per file.

mod agent_launch;
mod agent_recover;
mod allocate;
mod claims;
mod closed;
mod cluster_busy;
mod detached;
mod failover;
mod failover_mttr;
mod group_network;
mod heal;
mod image_start;
mod instructions;
mod mem_master;
mod messages;
mod proxy_forward;
mod run_batch;
mod scheduler_deploy;
mod share;
mod state_read;
mod task_latency;
mod task_rate;
mod task_watched;

use std::collections::BTreeMap;

use crate::Result;
use crate::master::{Master, Side};
use crate::report::{Figures, exponent};

/// A benchmark case.
pub struct Case {
    pub name: &'static str,
    pub about: &'static str,
    /// Whether another master can be measured for comparison.
    pub has_reference: bool,
    pub run: fn(Side<'_>) -> Result<Figures>,
}

/// All cases.
pub const CASES: &[Case] = &[
    Case {
        name: "message.latency",
        about: "round trips between actors in two processes, one at a time, beside Erlang/OTP",
        has_reference: false,
        run: messages::run_latency,
    },
    Case {
        name: "message.rate",
        about: "the same with 1,000 on their way",
        has_reference: false,
        run: messages::run_rate,
    },
    Case {
        name: "request.latency",
        about: "requests and their responses, one at a time, beside Erlang's gen_server:call",
        has_reference: false,
        run: messages::run_request_latency,
    },
    Case {
        name: "request.rate",
        about: "the same with 1,000 on their way",
        has_reference: false,
        run: messages::run_request_rate,
    },
    Case {
        name: "task.rate",
        about: "tasks run to their ends on 200 simulated agents, per second",
        has_reference: true,
        run: task_rate::run,
    },
    Case {
        name: "task.watched",
        about: "task.rate alone, and while pages, `mesos top` and Prometheus watch the master",
        has_reference: false,
        run: task_watched::run,
    },
    Case {
        name: "task.latency",
        about: "ACCEPT to TASK_RUNNING on simulated agents: one task, and 100 at once",
        has_reference: true,
        run: task_latency::run,
    },
    Case {
        name: "allocate",
        about: "offers per second: 10,000 simulated agents, 500 frameworks, 50 roles with quota",
        has_reference: true,
        run: allocate::run,
    },
    Case {
        name: "run.batch",
        about: "2,000 short commands through `mesos run`, per second, beside HyperQueue",
        has_reference: false,
        run: run_batch::run,
    },
    Case {
        name: "run.batch.large",
        about: "the same with 100,000 commands",
        has_reference: false,
        run: run_batch::run_large,
    },
    Case {
        name: "run.batch.isolated",
        about: "run.batch on an agent with cgroups/cpu and cgroups/mem, which needs root",
        has_reference: false,
        run: run_batch::run_isolated,
    },
    Case {
        name: "run.detached",
        about: "run.batch with --detach, beside the attached batch and xargs, and a deployment meanwhile",
        has_reference: false,
        run: detached::run,
    },
    Case {
        name: "run.detached.large",
        about: "the same with 100,000 commands, without the deployment",
        has_reference: false,
        run: detached::run_large,
    },
    Case {
        name: "submit",
        about: "100 and 1,000 scripts through `mesos submit`: time, and the scheduler's memory",
        has_reference: false,
        run: detached::run_submit,
    },
    Case {
        name: "share",
        about: "services and jobs beside a batch that fills the cluster, and on two fixed halves",
        has_reference: false,
        run: share::run,
    },
    Case {
        name: "share.teams",
        about: "teams' shares, waits and killed work: with many batches, with a workflow, and with long and short commands",
        has_reference: false,
        run: share::run_teams,
    },
    Case {
        name: "claims",
        about: "task.rate and allocate with 1,000 open claims, and without",
        has_reference: false,
        run: claims::run,
    },
    Case {
        name: "closed",
        about: "a member's batch with an upload after `mesos init`, beside mesos-local and HyperQueue. Needs root",
        has_reference: false,
        run: closed::run,
    },
    Case {
        name: "task.rate.closed",
        about: "task.rate with the TLS, logins and rules of `mesos init`, and without",
        has_reference: false,
        run: closed::run_task_rate,
    },
    Case {
        name: "agent.launch",
        about: "processes run to their ends as tasks of one agent, beside the machine's own rate",
        has_reference: false,
        run: agent_launch::run,
    },
    Case {
        name: "agent.recover",
        about: "time until a restarted agent has found its containers again",
        has_reference: false,
        run: agent_recover::run,
    },
    Case {
        name: "image.start",
        about: "time from a request to the end of `true` in a stored image, beside `docker run`",
        has_reference: false,
        run: image_start::run,
    },
    Case {
        name: "failover.mttr",
        about: "time from the end of the leading master to the next offer, with ZooKeeper",
        has_reference: false,
        run: failover_mttr::run,
    },
    Case {
        name: "heal",
        about: "time from the death of a host until its instance answers elsewhere. Needs root and --package",
        has_reference: false,
        run: heal::run,
    },
    Case {
        name: "failover",
        about: "time until a new master has admitted all agents with their tasks",
        has_reference: true,
        run: failover::run,
    },
    Case {
        name: "scheduler.deploy",
        about: "time from a request to mesos-scheduler until all instances run: real, and simulated",
        has_reference: false,
        run: scheduler_deploy::run,
    },
    Case {
        name: "proxy.forward",
        about: "requests per second through a published port, beside HAProxy",
        has_reference: false,
        run: proxy_forward::run,
    },
    Case {
        name: "group.network",
        about: "traffic and starts in a group's network, beside a plain bridge and bare WireGuard. Needs root",
        has_reference: false,
        run: group_network::run,
    },
    Case {
        name: "instructions",
        about: "instructions of a task, a command, a request and an agent. Fails 10 % above the stored counts. Needs Valgrind",
        has_reference: false,
        run: instructions::run,
    },
    Case {
        name: "state.read",
        about: "time to read the whole state",
        has_reference: true,
        run: state_read::run,
    },
    Case {
        name: "mem.master",
        about: "memory that a master takes for its agents and their tasks",
        has_reference: true,
        run: mem_master::run,
    },
    Case {
        name: "cluster.busy",
        about: "launches and memory while all goes on at once in a large cluster, with a failover",
        has_reference: false,
        run: cluster_busy::run,
    },
];

/// Number of running tasks per agent in clusters of different sizes.
const TASKS_PER_AGENT: usize = 10;

/// Measures clusters of different sizes, and the growth of the cost. An exponent of 1 means linear
/// growth.
fn at_sizes(side: Side<'_>, measure: fn(&Master, usize) -> Result<Figures>) -> Result<Figures> {
    let sizes: &[usize] = match side.reference {
        None => &[1_000, 10_000, 50_000],
        // Apache Mesos needs a minute and 5 GB for the largest size.
        Some(_) => &[10_000],
    };
    let mut costs: BTreeMap<String, Vec<(f64, f64)>> = BTreeMap::new();
    for &size in sizes {
        for (name, cost) in measure(&Master::start(side)?, size)? {
            costs.entry(name).or_default().push((size as f64, cost));
        }
    }
    let mut figures = Figures::new();
    for (name, costs) in costs {
        for (size, cost) in &costs {
            figures.insert(format!("{name}, {size} agents"), *cost);
        }
        // Processor times are for one unit of work, and so don't grow.
        if costs.len() > 1 && !name.contains('µ') {
            figures.insert(format!("{name}, exponent"), exponent(&costs));
        }
    }
    Ok(figures)
}
