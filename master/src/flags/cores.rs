//! Reads the configurations of the master's and the allocator's decision cores from the flags.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use daemon::flags::Flags;
use master_core::allocator::{self, MinAllocatable, SorterKind, parse_min_allocatable};
use messages::v1;
use model::Role;
use runtime_core::units::Bytes;

use super::{OptionError, unfit};

/// The resources that agents have without being told. Another name may be a typo.
const STANDARD_RESOURCES: [&str; 5] = ["cpus", "mem", "disk", "ports", "gpus"];

pub(super) fn master(
    flags: &Flags,
    warnings: &mut Vec<String>,
) -> Result<master_core::Config, OptionError> {
    let agent_ping_timeout: Duration = flags.get("agent_ping_timeout")?;
    if !(Duration::from_secs(1)..=Duration::from_secs(15 * 60)).contains(&agent_ping_timeout) {
        let value = runtime::units::DurationText(agent_ping_timeout).to_string();
        return unfit("agent_ping_timeout", value, "expected 1secs to 15mins");
    }
    let agent_reregister_timeout: Duration = flags.get("agent_reregister_timeout")?;
    if agent_reregister_timeout < Duration::from_secs(10 * 60) {
        let value = runtime::units::DurationText(agent_reregister_timeout).to_string();
        return unfit("agent_reregister_timeout", value, "expected 10mins or more");
    }
    let max_agent_ping_timeouts: u32 = flags.get("max_agent_ping_timeouts")?;
    if max_agent_ping_timeouts == 0 {
        return unfit(
            "max_agent_ping_timeouts",
            "0".to_owned(),
            "expected 1 or more",
        );
    }
    let mut offer_timeout: Option<Duration> = flags.get("offer_timeout")?;
    if offer_timeout.take_if(|timeout| timeout.is_zero()).is_some() {
        let text = "ignoring --offer_timeout=0secs, with which no framework could use an offer";
        warnings.push(text.to_owned());
    }
    let agent_recovery_factor: f64 = flags.get("allocator_agent_recovery_factor")?;
    if !(0.0..=1.0).contains(&agent_recovery_factor) {
        let value = agent_recovery_factor.to_string();
        return unfit("allocator_agent_recovery_factor", value, "expected 0 to 1");
    }
    let roles = roles(flags)?;
    Ok(master_core::Config {
        agent_recovery_factor,
        login_timeout: flags.get("authentication_v0_timeout")?,
        allocator_recovery_timeout: flags.get("allocator_recovery_timeout")?,
        agent_ping_timeout,
        max_agent_ping_timeouts,
        agent_reregister_timeout,
        agent_restart_timeout: flags.get("agent_restart_timeout")?,
        recovery_agent_removal_limit: fraction(flags)?,
        agent_removal_interval: removal_interval(flags)?,
        offer_timeout,
        idle_offer_timeout: flags
            .get::<Option<Duration>>("idle_offer_timeout")?
            .filter(|it| !it.is_zero()),
        preemption: flags.get("preemption")?,
        team_shares: flags.get("team_shares")?,
        fair_share_timeout: flags.get("fair_share_timeout")?,
        max_preemption_grace: flags.get("max_preemption_grace")?,
        team_frameworks: flags.get("team_frameworks")?,
        registry_gc_interval: flags.get("registry_gc_interval")?,
        registry_max_agent_age: flags.get("registry_max_agent_age")?,
        registry_max_agent_count: flags.get("registry_max_agent_count")?,
        max_agents: flags.get("max_agents")?,
        max_frameworks: flags.get("max_frameworks")?,
        max_framework_bytes: usize::try_from(flags.get::<Bytes>("max_framework_memory")?.get())
            .unwrap_or(usize::MAX),
        max_completed_frameworks: flags.get("max_completed_frameworks")?,
        max_completed_tasks_per_framework: flags.get("max_completed_tasks_per_framework")?,
        max_unreachable_tasks_per_framework: flags.get("max_unreachable_tasks_per_framework")?,
        max_operator_streams: flags.get("max_operator_event_stream_subscribers")?,
        require_agent_domain: flags.get("require_agent_domain")?,
        root_submissions: flags.get("root_submissions")?,
        publish_per_framework_metrics: flags.get("publish_per_framework_metrics")?,
        weights: weights(flags, roles.as_ref(), warnings)?,
        roles,
        // The daemon sets the ACLs and who must log in.
        ..master_core::Config::default()
    })
}

/// Parses a percentage: `100%` is 1.0.
fn fraction(flags: &Flags) -> Result<f64, OptionError> {
    let value: String = flags.get("recovery_agent_removal_limit")?;
    let percent = value
        .strip_suffix('%')
        .and_then(|number| number.trim().parse::<f64>().ok());
    match percent {
        Some(percent) if (0.0..=100.0).contains(&percent) => Ok(percent / 100.0),
        _ => unfit("recovery_agent_removal_limit", value, "expected 0% to 100%"),
    }
}

/// Parses a rate such as `1/10mins`, and returns the time between two removals.
fn removal_interval(flags: &Flags) -> Result<Option<Duration>, OptionError> {
    let Some(value) = flags.get::<Option<String>>("agent_removal_rate_limit")? else {
        return Ok(None);
    };
    let parts = value.split_once('/').and_then(|(count, time)| {
        let count = count.trim().parse::<u32>().ok()?;
        let time = runtime::units::parse_duration(time.trim()).ok()?;
        time.checked_div(count)
    });
    match parts {
        Some(interval) => Ok(Some(interval)),
        None => unfit(
            "agent_removal_rate_limit",
            value,
            "expected a number of agents for a time, such as 1/10mins",
        ),
    }
}

fn roles(flags: &Flags) -> Result<Option<BTreeSet<Role>>, OptionError> {
    let Some(value) = flags.get::<Option<String>>("roles")? else {
        return Ok(None);
    };
    let mut roles: BTreeSet<Role> = [Role::any()].into();
    for name in value
        .split(',')
        .map(str::trim)
        .filter(|name| !name.is_empty())
    {
        match Role::parse(name) {
            Ok(role) => roles.insert(role),
            Err(_) => return unfit("roles", value, "expected names of roles, parted by commas"),
        };
    }
    Ok(Some(roles))
}

/// Parses `--weights`. `allowed` is the value of `--roles`.
fn weights(
    flags: &Flags,
    allowed: Option<&BTreeSet<Role>>,
    warnings: &mut Vec<String>,
) -> Result<Vec<(Role, f64)>, OptionError> {
    let Some(value) = flags.get::<Option<String>>("weights")? else {
        return Ok(Vec::new());
    };
    let weight = |pair: &str| {
        let (role, weight) = pair.split_once('=')?;
        let weight = weight
            .trim()
            .parse::<f64>()
            .ok()
            .filter(|w| w.is_finite() && *w > 0.0)?;
        Some((Role::parse(role.trim()).ok()?, weight))
    };
    let pairs: Option<Vec<_>> = value
        .split(',')
        .filter(|pair| !pair.trim().is_empty())
        .map(weight)
        .collect();
    let Some(pairs) = pairs else {
        let expected = "expected role=weight,… with positive weights";
        return unfit("weights", value, expected);
    };
    let mut weights = BTreeMap::new();
    for (role, weight) in pairs {
        if allowed.is_some_and(|allowed| !allowed.contains(&role)) {
            warnings.push(format!("--weights names '{role}', which is not in --roles"));
        }
        if weights.insert(role.clone(), weight).is_some() {
            warnings.push(format!("--weights names '{role}' twice; using {weight}"));
        }
    }
    Ok(weights.into_iter().collect())
}

fn min_allocatable(
    flags: &Flags,
    warnings: &mut Vec<String>,
) -> Result<MinAllocatable, OptionError> {
    let flag = "min_allocatable_resources";
    let minimum = parse_min_allocatable(&flags.get::<String>(flag)?)
        .map_err(|error| OptionError::Resources { flag, error })?;
    for (name, _) in minimum.iter().flat_map(|quantities| quantities.iter()) {
        if !STANDARD_RESOURCES.contains(&name) {
            warnings.push(format!(
                "--{flag} names '{name}', which is not a standard resource. Check its spelling"
            ));
        }
    }
    Ok(minimum)
}

pub(super) fn allocator(
    flags: &Flags,
    domain: Option<&v1::DomainInfo>,
    warnings: &mut Vec<String>,
) -> Result<allocator::Config, OptionError> {
    let name: String = flags.get("allocator")?;
    if !["hierarchical", "HierarchicalDRF"].contains(&name.as_str()) {
        warnings.push(format!(
            "ignoring --allocator={name}: modules can't be loaded, so the built-in hierarchical \
             allocator makes the offers"
        ));
    }
    let excluded: Option<String> = flags.get("fair_sharing_excluded_resource_names")?;
    let domain = domain.and_then(|domain| domain.fault_domain.as_ref());
    Ok(allocator::Config {
        allocation_interval: flags.get("allocation_interval")?,
        min_allocatable: min_allocatable(flags, warnings)?,
        role_sorter: sorter("role_sorter", flags)?,
        framework_sorter: sorter("framework_sorter", flags)?,
        fairness_excluded: excluded
            .iter()
            .flat_map(|names| names.split(','))
            .map(|name| name.trim().to_owned())
            .filter(|name| !name.is_empty())
            .collect(),
        filter_gpu: flags.get("filter_gpu_resources")?,
        region: domain.map(|domain| domain.region.name.clone()),
        whitelist: None,
    })
}

fn sorter(flag: &'static str, flags: &Flags) -> Result<SorterKind, OptionError> {
    let value: String = flags.get(flag)?;
    match value.as_str() {
        "drf" => Ok(SorterKind::Drf),
        "random" => Ok(SorterKind::Random),
        _ => unfit(flag, value, "expected drf or random"),
    }
}
