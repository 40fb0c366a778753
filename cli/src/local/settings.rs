//! The flags of the daemons: the user's, and as many of those of `mesos init` as work here.

use std::collections::BTreeMap;
use std::path::Path;

use client::local_cluster::sudo_user;
use daemon::LocalUsers;
use membership::recommended::{self, CONFINEMENT, DISK_RESERVE, ISOLATORS};
use runtime::units::Bytes;
use rustix::process::geteuid;

use super::{Problem, no_environment, say};

/// Isolators that only measure, each for the case that the second one is missing.
const MEASURING_ISOLATORS: [(&str, &str); 2] =
    [("posix/cpu", "cgroups/cpu"), ("posix/mem", "cgroups/mem")];

/// The flags whose values the user can only extend, so that adding an item doesn't remove a protection.
const LISTS: [&str; 2] = ["isolation", "local_users"];

/// Values of flags by their names.
type Defaults = BTreeMap<&'static str, String>;

/// Adds the defaults to the user's flags. Prints each protection that this machine can't give.
pub(super) fn complete(mut given: Vec<String>, work_dir: &Path) -> Result<Vec<String>, Problem> {
    let settings = recommended::settings(|_| true).into_iter();
    let mut defaults: Defaults = settings
        .map(|setting| (setting.flag, setting.value))
        .collect();
    defaults.insert("registration_backoff_factor", "10ms".to_owned());
    // Tasks end with the cluster, so none needs the flags of the last start.
    defaults.insert("reconfiguration_policy", "any".to_owned());
    admit_owners(&mut defaults);
    keep_supported_isolators(&mut defaults, &given, work_dir)?;
    // A container that starts tasks would escape its confinement.
    if defaults.contains_key("image_providers") {
        defaults.insert("local_users_in_containers", "false".to_owned());
    }
    drop_impossible_reserve(&mut defaults, work_dir)?;

    for (name, default) in defaults {
        let Some(own) = given.iter_mut().find(|flag| name_of(flag) == name) else {
            given.push(format!("--{name}={default}"));
            continue;
        };
        if let Some((_, items)) = own.split_once('=').filter(|_| LISTS.contains(&name)) {
            *own = format!("--{name}={}", union(&default, items));
        }
    }
    Ok(given)
}

/// Returns the name in an argument such as `--no-some-flag` or `--some_flag=value`.
fn name_of(flag: &str) -> String {
    let flag = flag.trim_start_matches("--").trim_start_matches("no-");
    let name = flag.split_once('=').map_or(flag, |(name, _)| name);
    name.replace('-', "_")
}

/// Joins two comma-separated lists, without duplicates.
fn union(first: &str, second: &str) -> String {
    let mut items: Vec<&str> = (first.split(',').chain(second.split(',')))
        .map(str::trim)
        .filter(|item| !item.is_empty())
        .collect();
    items.sort_unstable();
    items.dedup();
    items.join(",")
}

/// Closes the ports to all but the cluster's user, root, the user behind `sudo`, and the cluster's tasks.
fn admit_owners(defaults: &mut Defaults) {
    if let Err(error) = LocalUsers::check_support() {
        return say(&format!(
            "Every user of this system can use the cluster, since it doesn't tell who connects: {error}"
        ));
    }
    let owner = sudo_user().map_or(geteuid().as_raw(), |user| user.as_raw());
    defaults.insert("local_users", union("0", &owner.to_string()));
    // Only root's tasks can have other users.
    if geteuid().is_root() {
        defaults.insert("local_users_parent", std::process::id().to_string());
    }
}

/// Removes the isolators that don't work here, and the settings that need them.
fn keep_supported_isolators(
    defaults: &mut Defaults,
    given: &[String],
    work_dir: &Path,
) -> Result<(), Problem> {
    let for_agent = given.iter().filter(|flag| agent::PROGRAM.takes(flag));
    let required = [
        "--master=127.0.0.1:5050".to_owned(),
        format!("--work_dir={}", work_dir.display()),
    ];
    let loaded = agent::PROGRAM.load_all(for_agent.cloned().chain(required), no_environment())?;
    let options = agent::read_isolator_options(&super::flags_to_run(loaded)?)?;

    let mut used = Vec::new();
    let mut missing: BTreeMap<_, Vec<&str>> = BTreeMap::new();
    for (name, effect) in ISOLATORS {
        match options.check_support(name) {
            Ok(()) => used.push(name),
            Err(reason) => missing.entry(reason).or_default().extend(effect),
        }
    }
    missing.retain(|_, effects| !effects.is_empty());
    for (reason, effects) in missing {
        say(&format!("Not available {reason}: {}.", effects.join(", ")));
    }
    if !geteuid().is_root() {
        say("For those, and for images, use `sudo mesos-local`.");
    }
    if !used.contains(&"cgroups/mem") {
        defaults.remove("cgroups_limit_swap");
    }
    if !used.contains(&"cgroups/pids") {
        defaults.remove("cgroups_pids_limit");
    }
    if !used.contains(&CONFINEMENT) {
        defaults.remove("image_providers");
        if geteuid().is_root() && !given.iter().any(|flag| name_of(flag) == "image_providers") {
            say(
                "Images are off, since their root would be root of this system. --image_providers=docker allows that.",
            );
        }
    }
    for (measuring, limiting) in MEASURING_ISOLATORS {
        if !used.contains(&limiting) {
            used.push(measuring);
        }
    }
    defaults.insert("isolation", used.join(","));
    Ok(())
}

/// Removes the reserve if the disk is so full that it would leave too little for tasks.
fn drop_impossible_reserve(defaults: &mut Defaults, work_dir: &Path) -> Result<(), Problem> {
    let disk = rustix::fs::statvfs(work_dir)?;
    let free_bytes = disk.f_bavail.saturating_mul(disk.f_frsize);
    if free_bytes < 2 * DISK_RESERVE.parse::<Bytes>()?.get() {
        defaults.remove("disk_reserve");
        say(&format!(
            "Tasks can fill the disk, since it is too full to keep {DISK_RESERVE} free."
        ));
    }
    Ok(())
}
