//! Reads the counters of the whole machine.

use std::fs;
use std::path::Path;

use runtime::World;

use super::series::Reading;

/// Reads the processor time, the memory, and the file system of `work_dir`. Blocks.
pub(super) fn read(work_dir: &Path) -> Reading {
    let text = |path| fs::read_to_string(path).unwrap_or_default();
    let ticks_per_second = rustix::param::clock_ticks_per_second() as f64;
    let disk = rustix::fs::statvfs(work_dir).ok();
    let used_blocks = |it: &rustix::fs::StatVfs| it.f_blocks.saturating_sub(it.f_bfree);
    Reading {
        time: World::Real.wall_time().as_secs_f64(),
        cpu_seconds: busy_ticks(&text("/proc/stat")).map(|it| it as f64 / ticks_per_second),
        mem_bytes: used_memory(&text("/proc/meminfo")),
        disk_bytes: disk.map(|it| used_blocks(&it).saturating_mul(it.f_frsize)),
        ..Reading::default()
    }
}

fn busy_ticks(stat: &str) -> Option<u64> {
    let line = stat.lines().find_map(|line| line.strip_prefix("cpu "))?;
    let ticks: Vec<u64> = line.split_whitespace().flat_map(str::parse).collect();
    // The time of guests is part of `user` and `nice`.
    let [user, nice, system, _idle, _iowait, irq, softirq, ..] = ticks.as_slice() else {
        return None;
    };
    Some(user + nice + system + irq + softirq)
}

fn used_memory(meminfo: &str) -> Option<u64> {
    let kilobytes = |key: &str| {
        let line = meminfo.lines().find_map(|line| line.strip_prefix(key))?;
        line.split_whitespace().next()?.parse::<u64>().ok()
    };
    let used = kilobytes("MemTotal:")?.saturating_sub(kilobytes("MemAvailable:")?);
    used.checked_mul(1024)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn idle_time_and_caches_do_not_count() {
        let stat = "cpu  100 20 3 9000 500 4 5 70 60 0\ncpu0 1 1 1 1 1 1 1 1 1 1\n";
        assert_eq!(busy_ticks(stat), Some(132));
        let meminfo = "MemTotal:  1000 kB\nMemFree:  100 kB\nMemAvailable:  600 kB\n";
        assert_eq!(used_memory(meminfo), Some(400 << 10));
        assert_eq!((busy_ticks(""), used_memory("")), (None, None));
    }
}
