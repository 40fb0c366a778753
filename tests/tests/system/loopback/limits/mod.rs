//! Tests the limits that protect daemons from other programs. Exceeding one must cause a clear
//! response, and the daemon's memory must stay flat.

mod answers;
mod bodies;
mod connections;
mod decoding;
mod fairness;
mod messages;
mod streams;

const KILOBYTE: u64 = 1 << 10;
const MEGABYTE: usize = 1 << 20;
/// Growth in megabytes that counts as flat. The allocator keeps some of the freed memory, but each
/// attack would take more than this if its data were buffered.
const FLAT: u64 = 80;

/// Measures the peak memory of a process since the creation of this value.
struct Peak {
    process: u32,
    /// Initial resident memory in kilobytes.
    before: u64,
}

impl Peak {
    fn of(process: u32) -> Self {
        // Reset the recorded peak.
        std::fs::write(format!("/proc/{process}/clear_refs"), "5").unwrap();
        let before = status(process, "VmRSS:");
        Self { process, before }
    }

    /// Returns the maximum growth in megabytes. Also prints it, which is visible with
    /// `--nocapture`.
    fn grown(&self, what: &str) -> u64 {
        let kilobytes = status(self.process, "VmHWM:").saturating_sub(self.before);
        println!("{what}: grew by {kilobytes} kB at most");
        kilobytes / KILOBYTE
    }
}

fn status(process: u32, key: &str) -> u64 {
    let text = std::fs::read_to_string(format!("/proc/{process}/status")).unwrap();
    let line = text.lines().find_map(|line| line.strip_prefix(key));
    let number = line.and_then(|line| line.split_whitespace().next());
    number.unwrap().parse().unwrap()
}
