//! Settings of the master.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use model::Role;
use model::acls::Acls;

use crate::limits;

/// The flags of the daemon that influence the master's decisions. The defaults are those of Apache
/// Mesos.
#[derive(Debug, Clone)]
pub struct Config {
    /// `--agent_ping_timeout`: time for an agent to respond to a ping.
    pub agent_ping_timeout: Duration,
    /// `--max_agent_ping_timeouts`: number of missed pings after which an agent is unreachable.
    pub max_agent_ping_timeouts: u32,
    /// `--agent_reregister_timeout`: time for a known agent to reregister after a master failover
    /// or a broken connection.
    pub agent_reregister_timeout: Duration,
    /// `--agent_restart_timeout`: time for which an answer of an agent's host counts as an answer of the agent.
    pub agent_restart_timeout: Option<Duration>,
    /// `--recovery_agent_removal_limit`, as a fraction from 0 to 1.
    pub recovery_agent_removal_limit: f64,
    /// `--agent_removal_rate_limit`: minimum time between marking two agents unreachable, if
    /// limited.
    pub agent_removal_interval: Option<Duration>,
    /// `--offer_timeout`: time after which an unanswered offer is rescinded, if limited.
    pub offer_timeout: Option<Duration>,
    /// `--idle_offer_timeout`: time after which an unanswered offer goes to other frameworks, if limited.
    pub idle_offer_timeout: Option<Duration>,
    /// `--preemption`: whether preemptible tasks are killed for urgent claims.
    pub preemption: bool,
    /// `--max_preemption_grace`: the longest grace period of such a task, if limited.
    pub max_preemption_grace: Option<Duration>,
    /// `--team_shares`: whether teams have default limits, and get their fair shares by preemption.
    pub team_shares: bool,
    /// `--fair_share_timeout`: the time for which a team waits before it preempts for its fair share.
    pub fair_share_timeout: Duration,
    /// `--registry_gc_interval`.
    pub registry_gc_interval: Duration,
    /// `--registry_max_agent_age`, also for removed frameworks.
    pub registry_max_agent_age: Duration,
    /// `--registry_max_agent_count`, also for removed frameworks.
    pub registry_max_agent_count: usize,
    /// `--max_agents`: number of agents that are registered or may return.
    pub max_agents: usize,
    /// `--max_frameworks`: number of frameworks that are connected or may return.
    pub max_frameworks: usize,
    /// `--max_framework_memory`: memory of these frameworks, with their tasks and executors.
    pub max_framework_bytes: usize,
    /// `--max_completed_frameworks`.
    pub max_completed_frameworks: usize,
    /// `--max_completed_tasks_per_framework`.
    pub max_completed_tasks_per_framework: usize,
    /// `--max_unreachable_tasks_per_framework`.
    pub max_unreachable_tasks_per_framework: usize,
    /// `--max_operator_event_stream_subscribers`.
    pub max_operator_streams: usize,
    /// `--acls`: which principals may do what.
    pub acls: Arc<Acls>,
    /// `--team_frameworks`: whether members of teams and tasks with logins may run confined frameworks.
    pub team_frameworks: bool,
    /// `--roles`: the roles that frameworks may have, if limited.
    pub roles: Option<BTreeSet<Role>>,
    /// `--require_agent_domain`: whether only agents with a domain may register.
    pub require_agent_domain: bool,
    /// `--root_submissions`: whether frameworks may run as `root`.
    pub root_submissions: bool,
    /// `--publish_per_framework_metrics`: whether to publish metrics of each framework.
    pub publish_per_framework_metrics: bool,
    /// `--weights`: used if the registry contains none.
    pub weights: Vec<(Role, f64)>,
    /// `--allocator_agent_recovery_factor`: with quotas, the fraction of the known agents that must
    /// return after a failover before anything is offered.
    pub agent_recovery_factor: f64,
    /// `--allocator_recovery_timeout`: time after which offers are made with fewer agents.
    pub allocator_recovery_timeout: Duration,
    /// `--authenticate_agents`: whether agents must log in.
    pub authenticate_agents: bool,
    /// `--certificate_roles`: whether a certificate proves the address in each agent's pid. It replaces the login.
    pub certifies_agents: bool,
    /// `--authenticate_frameworks`: whether drivers must log in.
    pub authenticate_frameworks: bool,
    /// `--authentication_v0_timeout`: time to finish a login.
    pub login_timeout: Duration,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            agent_ping_timeout: Duration::from_secs(15),
            max_agent_ping_timeouts: 5,
            agent_reregister_timeout: Duration::from_secs(10 * 60),
            agent_restart_timeout: None,
            recovery_agent_removal_limit: 1.0,
            agent_removal_interval: None,
            offer_timeout: None,
            idle_offer_timeout: None,
            preemption: false,
            max_preemption_grace: None,
            team_shares: false,
            fair_share_timeout: Duration::from_secs(300),
            registry_gc_interval: Duration::from_secs(15 * 60),
            registry_max_agent_age: Duration::from_secs(14 * 24 * 60 * 60),
            registry_max_agent_count: 100 * 1024,
            max_agents: 250_000,
            max_frameworks: 10_000,
            max_framework_bytes: 4 << 30,
            max_completed_frameworks: 50,
            max_completed_tasks_per_framework: 1000,
            max_unreachable_tasks_per_framework: 1000,
            max_operator_streams: limits::MAX_OPERATOR_STREAMS,
            acls: Arc::default(),
            team_frameworks: false,
            roles: None,
            require_agent_domain: false,
            root_submissions: true,
            publish_per_framework_metrics: true,
            weights: Vec::new(),
            agent_recovery_factor: 0.8,
            allocator_recovery_timeout: Duration::from_secs(10 * 60),
            authenticate_agents: false,
            certifies_agents: false,
            authenticate_frameworks: false,
            login_timeout: Duration::from_secs(15),
        }
    }
}

impl Config {
    /// Returns the time without pings after which an agent must consider itself disconnected.
    pub fn total_ping_timeout(&self) -> Duration {
        self.agent_ping_timeout
            .saturating_mul(self.max_agent_ping_timeouts)
    }
}
