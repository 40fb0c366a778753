//! Settings of the allocator.

use std::collections::BTreeSet;
use std::time::Duration;

use model::Quantities;

use super::sorter::SorterKind;

/// Minimum sizes of an offer. An allocation must contain at least one of them. An empty list allows
/// every allocation.
pub type MinAllocatable = Vec<Quantities>;

/// The allocator's settings, from the master's flags.
#[derive(Debug, Clone)]
pub struct Config {
    /// Interval between two batch allocations, and the minimum duration of an offer filter.
    pub allocation_interval: Duration,
    /// `--min_allocatable_resources`. A framework can override it for a role.
    pub min_allocatable: MinAllocatable,
    /// `--role_sorter`.
    pub role_sorter: SorterKind,
    /// `--framework_sorter`.
    pub framework_sorter: SorterKind,
    /// `--fair_sharing_excluded_resource_names`: resources that do not count towards shares.
    pub fairness_excluded: BTreeSet<String>,
    /// `--filter_gpu_resources`: offer agents with GPUs only to frameworks that have the
    /// GPU_RESOURCES capability.
    pub filter_gpu: bool,
    /// The region of the master's own `--domain`. Agents in other regions are remote.
    pub region: Option<String>,
    /// The host names in `--whitelist`. If there is a list, other agents are not offered.
    pub whitelist: Option<BTreeSet<String>>,
}

impl Default for Config {
    /// Returns the defaults of the master's flags, except for `min_allocatable`, which is empty.
    fn default() -> Self {
        Self {
            allocation_interval: Duration::from_secs(1),
            min_allocatable: MinAllocatable::new(),
            role_sorter: SorterKind::Drf,
            framework_sorter: SorterKind::Drf,
            fairness_excluded: BTreeSet::new(),
            filter_gpu: true,
            region: None,
            whitelist: None,
        }
    }
}

impl Config {
    /// Returns whether the whitelist allows offers of the agents on a host.
    pub(super) fn allows_host(&self, hostname: &str) -> bool {
        let whitelist = self.whitelist.as_ref();
        whitelist.is_none_or(|hosts| hosts.contains(hostname))
    }
}

/// Parses `--min_allocatable_resources`, for example `cpus:0.01|mem:32`. `|` separates
/// alternatives, `;` separates resources that are required together.
pub fn parse_min_allocatable(text: &str) -> Result<MinAllocatable, model::ResourceError> {
    text.split('|')
        .map(str::trim)
        .filter(|alternative| !alternative.is_empty())
        .map(Quantities::parse)
        .collect()
}
