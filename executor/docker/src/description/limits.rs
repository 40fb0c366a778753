//! Limits on a container's processors, memory and processes.

use docker::limits;
use docker::settings::ExecutorSettings;
use messages::v1::TaskInfo;
use model::resources::Resources;

use super::{Description, Parameters, Setting, given};

const MEGABYTE: f64 = (1_u64 << 20) as f64;

impl Description {
    pub(super) fn add_limits(
        &mut self,
        task: &TaskInfo,
        setting: &Setting,
        agent: &ExecutorSettings,
        parameters: &Parameters<'_>,
    ) {
        let resources = Resources::from_proto_lossy(&task.resources);
        let limit = |name: &str| task.limits.get(name).map(|limit| limit.value);
        let cpus = resources.cpus().to_f64();
        self.add("cpu-shares", limits::cpu_shares(cpus));
        let max_cpus = limit("cpus").or(setting.limits_cpus.then_some(cpus));
        // The engine refuses a quota beside the parameter `cpus`.
        if let Some(max) = max_cpus.filter(|max| max.is_finite() && *max > 0.0)
            && given(parameters, &["cpus"]).is_none()
        {
            self.add("cpu-quota", limits::cpu_quota(max));
        }
        self.add_memory(resources.mem().to_f64(), limit("mem"));
        let memory = given(parameters, &["memory"]).or(self.get("memory"));
        if let Some(memory) = memory.filter(|_| agent.limits_swap).map(str::to_owned) {
            // The option is the sum of memory and swap.
            self.add("memory-swap", memory);
        }
        if let Some(limit) = agent.pids_limit {
            self.add("pids-limit", limit);
        }
    }

    /// Adds a request and a limit, both in megabytes.
    fn add_memory(&mut self, request: f64, limit: Option<f64>) {
        let bytes = |megabytes: f64| (megabytes * MEGABYTE) as u64;
        let max = limit.unwrap_or(request);
        if max.is_finite() && max > 0.0 {
            self.add("memory", limits::memory(bytes(max)));
        }
        if limit.is_some() && request > 0.0 {
            self.add("memory-reservation", limits::memory(bytes(request)));
            if request < max {
                self.add("oom-score-adj", limits::oom_score(bytes(request)));
            }
        }
    }
}
