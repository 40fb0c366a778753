//! Conversion of resources to the limits of a container, with the minimums of Apache Mesos.

const SHARES_PER_CPU: f64 = 1024.0;
const MIN_SHARES: i64 = 2;
/// The kernel's default period, to which a quota refers.
const CPU_PERIOD_MICROS: f64 = 100_000.0;
const MIN_QUOTA_MICROS: i64 = 1000;
const MIN_MEMORY_BYTES: u64 = 32 << 20;
/// A limit that no machine reaches, and that can be doubled for swap.
const MAX_MEMORY_BYTES: u64 = 1 << 61;
/// The `oom_score_adj` of processes that the kernel kills first.
const MAX_OOM_SCORE: u64 = 1000;

/// Returns the weight of a container that has requested these processors.
pub fn cpu_shares(cpus: f64) -> i64 {
    ((cpus * SHARES_PER_CPU) as i64).max(MIN_SHARES)
}

/// Returns the microseconds per period for a container with at most these processors.
pub fn cpu_quota(cpus: f64) -> i64 {
    ((cpus * CPU_PERIOD_MICROS).round() as i64).max(MIN_QUOTA_MICROS)
}

/// Returns the memory limit or reservation for this number of bytes.
pub fn memory(bytes: u64) -> i64 {
    bytes.clamp(MIN_MEMORY_BYTES, MAX_MEMORY_BYTES) as i64
}

/// Returns the `oom_score_adj` of a container that may exceed its request. When the machine runs out of memory, the kernel
/// then kills such containers first, beginning with the one that is furthest above its request.
pub fn oom_score(request_bytes: u64) -> u64 {
    let machine = rustix::system::sysinfo();
    let total = u128::from(machine.totalram) * u128::from(machine.mem_unit);
    let part = u128::from(MAX_OOM_SCORE) * u128::from(request_bytes) / total.max(1);
    MAX_OOM_SCORE.saturating_sub(u64::try_from(part).unwrap_or(u64::MAX))
}
