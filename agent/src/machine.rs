//! Detection of the machine's resources and of its boot.

use std::path::Path;

/// The detected resources of a machine. `None` if one could not be detected.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Machine {
    /// Number of online processors.
    pub cpus: Option<u64>,
    /// Size of the memory, in bytes.
    pub mem: Option<u64>,
    /// Size of the filesystem that holds the work directory, in bytes.
    pub disk: Option<u64>,
    /// The ID that the kernel chooses anew at each boot.
    pub boot_id: Option<String>,
}

impl Machine {
    /// Detects the resources of this machine.
    pub fn probe(work_dir: &Path) -> Self {
        let figures = runtime::system::statistics();
        let disk = rustix::fs::statvfs(work_dir).ok();
        Self {
            cpus: figures.cpus_total.filter(|count| *count > 0),
            mem: figures.mem_total_bytes,
            disk: disk.map(|found| found.f_frsize.saturating_mul(found.f_blocks)),
            boot_id: containerizer::boot_id().ok(),
        }
    }
}
