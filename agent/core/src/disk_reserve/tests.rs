use proptest::prelude::*;

use super::*;

const MB: u64 = 1 << 20;
const DISK: u64 = 40_000 * MB;
const RESERVE: u64 = 2000 * MB;
const INODES: u64 = 1_000_000;

/// A disk with containers, whose guard is asked as the agent asks it.
struct Machine {
    guard: DiskReserve,
    /// Bytes that belong to no running container.
    foreign: u64,
    occupants: BTreeMap<ContainerId, Occupant>,
    is_clean: bool,
    evicted: Vec<String>,
    measurements: usize,
}

impl Machine {
    fn new() -> Self {
        let mut machine = Self {
            guard: DiskReserve::new(RESERVE),
            foreign: 0,
            occupants: BTreeMap::new(),
            is_clean: true,
            evicted: Vec::new(),
            measurements: 0,
        };
        machine.check(1);
        machine
    }

    fn task(&mut self, name: &str) -> &mut Occupant {
        self.occupants.entry(name.into()).or_default()
    }

    fn space(&self) -> DiskSpace {
        let used = self.occupants.values().map(|it| it.used);
        let amounts = used.flat_map(|it| [it.sandbox, it.volumes]);
        let bytes: u64 = amounts.clone().map(|it| it.bytes).sum();
        DiskSpace {
            total: DiskAmount {
                bytes: DISK,
                inodes: INODES,
            },
            available: DiskAmount {
                bytes: DISK - bytes - self.foreign - self.guard.ballast(),
                inodes: INODES - amounts.map(|it| it.inodes).sum::<u64>(),
            },
        }
    }

    fn available(&self) -> u64 {
        self.space().available.bytes
    }

    /// Lets something else fill the disk until only these bytes are available.
    fn leave(&mut self, bytes: u64) {
        self.foreign += self.available().saturating_sub(bytes);
    }

    /// Lets a task write to its sandbox or its volume, as far as there is room, unless it was evicted.
    fn write(&mut self, name: &str, to_volume: bool, bytes: u64) {
        let bytes = bytes.min(self.available());
        match self.occupants.get_mut(&ContainerId::from(name)) {
            Some(task) if to_volume => task.used.volumes.bytes += bytes,
            Some(task) => task.used.sandbox.bytes += bytes,
            None => {}
        }
    }

    fn check(&mut self, times: usize) {
        for _ in 0..times {
            self.guard.observe(self.space());
            if !self.guard.needs_measurement(self.is_clean) {
                continue;
            }
            self.measurements += 1;
            let (space, occupants) = (self.space(), self.occupants.clone());
            if let Some((id, occupant)) = self.guard.judge(space, occupants, self.is_clean) {
                self.occupants.remove(&id);
                self.foreign += occupant.used.volumes.bytes;
                self.evicted.push(id.to_string());
            }
        }
    }
}

#[test]
fn the_largest_excess_counts_and_not_the_largest_size() {
    let mut machine = Machine::new();
    machine.task("honest").sandbox_bytes = 20_000 * MB;
    machine.write("honest", false, 20_000 * MB);
    machine.task("small").used.sandbox.bytes = 3000 * MB;
    machine.task("large").used.sandbox.bytes = 14_000 * MB;
    machine.check(3);
    assert_eq!(machine.guard.pressure(), Pressure::Low);
    assert_eq!(machine.measurements, 0);
    machine.write("small", false, 1000 * MB);
    machine.check(5);
    assert_eq!(machine.evicted, ["large"]);
}

#[test]
fn only_a_growing_task_is_evicted_before_the_cleanup_ends() {
    let mut machine = Machine::new();
    machine.task("large").used.sandbox.bytes = 10_000 * MB;
    machine.task("writer");
    machine.is_clean = false;
    machine.leave(1900 * MB);
    machine.check(3);
    assert!(machine.evicted.is_empty());
    machine.write("writer", false, 1000 * MB);
    machine.check(3);
    assert_eq!(machine.evicted, ["writer"]);
    machine.is_clean = true;
    machine.check(1);
    assert_eq!(machine.evicted, ["writer", "large"]);
}

#[test]
fn a_task_that_fills_a_large_volume_at_once_loses_the_ballast_to_the_state() {
    let mut machine = Machine::new();
    machine.task("db").volume_bytes = DISK;
    for _ in 0..10 {
        machine.write("db", true, DISK);
        machine.check(1);
    }
    assert_eq!(machine.evicted, ["db"]);
    assert_eq!(machine.available(), MAX_BALLAST_BYTES / BALLAST_STEPS);
    assert_eq!(machine.guard.pressure(), Pressure::High);

    machine.foreign = 0;
    machine.check(1);
    assert_eq!(machine.guard.ballast(), MAX_BALLAST_BYTES);
}

#[test]
fn empty_files_fill_a_disk_too() {
    let mut machine = Machine::new();
    machine.task("bytes").used.sandbox.bytes = 10_000 * MB;
    machine.task("files").used.sandbox.inodes = INODES - 100;
    machine.check(3);
    assert_eq!(machine.evicted, ["files"]);
}

#[test]
fn a_disk_that_stays_full_is_measured_once() {
    let mut machine = Machine::new();
    machine.leave(500 * MB);
    machine.check(100);
    assert_eq!(machine.measurements, 1);
    assert_eq!(machine.guard.check_interval(), MIN_SPACE_CHECK_INTERVAL);
}

#[test]
fn a_small_disk_has_a_small_reserve_and_one_without_a_size_has_none() {
    let mut guard = DiskReserve::new(RESERVE);
    guard.observe(DiskSpace::default());
    assert_eq!(guard.pressure(), Pressure::None);
    let bytes = |bytes| DiskAmount { bytes, inodes: 0 };
    guard.observe(DiskSpace {
        total: bytes(400 * MB),
        available: bytes(90 * MB),
    });
    assert_eq!((guard.bytes(), guard.ballast()), (40 * MB, 10 * MB));
    assert_eq!(guard.pressure(), Pressure::None);
}

proptest! {
    #[test]
    fn no_quiet_task_is_evicted_for_what_others_write(
        sizes in prop::collection::vec(0..1500 * MB, 1..10),
        steps in prop::collection::vec(0..3000 * MB, 100),
    ) {
        let mut machine = Machine::new();
        for (number, size) in sizes.iter().enumerate() {
            machine.task(&number.to_string()).used.sandbox.bytes = *size;
        }
        for step in steps {
            machine.write("0", false, 10_000);
            machine.leave(machine.available().saturating_sub(step));
            machine.check(1);
        }
        prop_assert!(machine.evicted.is_empty());
    }

    #[test]
    fn writers_of_any_speed_are_evicted_and_leave_room(
        room in 0..DISK,
        writers in prop::collection::vec((24_u32..36, any::<bool>(), 0..DISK), 1..4),
    ) {
        let mut machine = Machine::new();
        machine.task("quiet").used.sandbox.bytes = 100 * MB;
        machine.leave(room);
        for (number, (_, _, volume_bytes)) in writers.iter().enumerate() {
            machine.task(&number.to_string()).volume_bytes = *volume_bytes;
        }
        for _ in 0..3000 {
            for (number, (speed, to_volume, _)) in writers.iter().enumerate() {
                machine.write(&number.to_string(), *to_volume, 1 << speed);
            }
            machine.check(1);
        }
        machine.evicted.sort();
        let names: Vec<_> = (0..writers.len()).map(|it| it.to_string()).collect();
        prop_assert_eq!(&machine.evicted, &names);
        prop_assert!(machine.available() >= machine.guard.min_room());
    }
}

#[test]
fn a_volume_without_a_size_is_blamed_only_for_its_growth() {
    let mut machine = Machine::new();
    machine.task("database").used.without_size.bytes = 30_000 * MB;
    machine.write("database", true, 30_000 * MB);
    machine.task("logger");
    machine.write("logger", false, 8500 * MB);
    machine.check(3);
    assert_eq!(machine.evicted, ["logger"]);

    machine.leave(1900 * MB);
    machine.check(3);
    assert_eq!(machine.evicted, ["logger"]);
    machine.write("database", true, 1000 * MB);
    machine.task("database").used.without_size.bytes += 1000 * MB;
    machine.check(3);
    assert_eq!(machine.evicted, ["logger", "database"]);
}

#[test]
fn a_volume_without_a_size_does_not_excuse_the_tasks_other_volumes() {
    let mut machine = Machine::new();
    machine.task("database").used.without_size.bytes = 30_000 * MB;
    machine.write("database", true, 38_500 * MB);
    machine.check(3);
    assert_eq!(machine.evicted, ["database"]);
}

#[test]
fn the_growth_of_a_shared_volume_counts_once() {
    let mut machine = Machine::new();
    machine.task("first");
    machine.task("second");
    machine.leave(1900 * MB);
    machine.check(3);
    // Something else takes more than the volume does.
    machine.write("first", true, 400 * MB);
    machine.leave(900 * MB);
    let (grown, space) = (machine.task("first").used.volumes, machine.space());
    let second = &mut machine.task("second").used;
    (second.volumes, second.repeated) = (grown, grown);
    assert!(
        machine
            .guard
            .judge(space, machine.occupants, true)
            .is_none()
    );
}
