//! The resources and attributes that the agent offers. Resources that the operator doesn't specify are
//! detected.

use std::collections::BTreeSet;

use messages::json;
use model::resources::{ResourceError, Resources, advice};
use model::{Role, attributes, text};
use serde_json::Value;
use tracing::warn;

use crate::machine::Machine;

const MEGABYTE: u64 = 1 << 20;
const GIGABYTE: u64 = 1 << 30;

/// Amounts to offer if the machine's can't be detected.
const DEFAULT_CPUS: u64 = 1;
const DEFAULT_MEM: u64 = GIGABYTE;
const DEFAULT_DISK: u64 = 10 * GIGABYTE;
/// Ports to offer to tasks.
const DEFAULT_PORTS: &str = "ports:[31000-32000]";

/// The resources that frameworks ask for.
const STANDARD: [&str; 5] = ["cpus", "mem", "disk", "ports", "gpus"];

/// Memory to leave to the system, on machines with at least twice as much.
const SYSTEM_MEM_BYTES: u64 = GIGABYTE;
/// Disk space to leave to the system, on disks with at least twice as much.
const SYSTEM_DISK_BYTES: u64 = 5 * GIGABYTE;

/// Returns the agent's resources: those in `given` (`--resources`), and the machine's `cpus`,
/// `mem`, `disk` and `ports` unless `given` contains them.
///
/// # Errors
///
/// Fails if `given` can't be parsed.
pub(crate) fn resources(
    given: Option<&str>,
    default_role: &Role,
    machine: &Machine,
) -> Result<Resources, ResourceError> {
    let given = given.unwrap_or_default();
    let mut resources = Resources::parse(given, default_role)?;
    let named = names(given);
    for warning in doubts(given) {
        warn!("--resources: {warning}");
    }
    let mut add = |name: &str, amount: u64| -> Result<(), ResourceError> {
        if !named.contains(name) {
            let detected = format!("{name}:{amount}");
            resources += &Resources::parse(&detected, default_role)?;
        }
        Ok(())
    };
    add("cpus", found("cpus", machine.cpus, DEFAULT_CPUS))?;
    let mem = found(
        "mem",
        machine.mem.map(|all| share(all, SYSTEM_MEM_BYTES)),
        DEFAULT_MEM,
    );
    add("mem", mem / MEGABYTE)?;
    let disk = found(
        "disk",
        machine.disk.map(|all| share(all, SYSTEM_DISK_BYTES)),
        DEFAULT_DISK,
    );
    add("disk", disk / MEGABYTE)?;
    if !named.contains("ports") {
        resources += &Resources::parse(DEFAULT_PORTS, default_role)?;
    }
    Ok(resources)
}

/// Returns the number of GPUs in `given` (`--resources`), if it names them.
pub(crate) fn given_gpus(given: &str) -> Result<Option<usize>, ResourceError> {
    let gpus = Resources::parse(given, &Role::any())?.gpus();
    Ok(names(given)
        .contains("gpus")
        .then(|| gpus.to_f64() as usize))
}

/// Adds the GPUs that were found to resources that have none.
pub(crate) fn add_gpus(
    resources: &mut Resources,
    found: usize,
    default_role: &Role,
) -> Result<(), ResourceError> {
    if found > 0 && resources.gpus().is_zero() {
        *resources += &Resources::parse(&format!("gpus:{found}"), default_role)?;
    }
    Ok(())
}

/// Checks the text of `--resources`.
pub(crate) fn check(given: &str) -> Result<(), String> {
    if given.starts_with('[') {
        // Otherwise it would be taken for the other form, and refused for its colons.
        json::parse(given.as_bytes()).map_err(|error| error.to_string())?;
    }
    let parsed = Resources::parse(given, &Role::any()).map(drop);
    parsed.map_err(|error| advice(given).unwrap_or_else(|| error.to_string()))
}

/// Checks the text of `--attributes`.
pub(crate) fn check_attributes(given: &str) -> Result<(), String> {
    let parsed = attributes::parse(given).map(drop);
    parsed.map_err(|error| error.to_string())
}

/// Returns a warning about a name that no framework would ask for, because it has caught a part of a file's syntax.
fn odd_name(name: &str) -> Option<String> {
    let is_odd = name.contains(['"', '\'', '\u{feff}', '\n']) || name.starts_with('#');
    is_odd.then(|| format!("the name {name:?} has a quote, a comment or an invisible character"))
}

/// Returns warnings about names that are repeated, or look like misspelled standard ones.
fn doubts(given: &str) -> Vec<String> {
    let doubt = |name: &String| {
        let lower = name.to_lowercase();
        let advice = match STANDARD.contains(&lower.as_str()) && lower != *name {
            true => format!("There is no resource '{name}': did you mean '{lower}'?"),
            false => advice(&format!("{name}:1"))?,
        };
        Some(format!("{advice} It is offered as a custom resource"))
    };
    let mut doubts: Vec<_> = names(given).iter().filter_map(doubt).collect();
    doubts.extend(names(given).iter().filter_map(|name| odd_name(name)));
    if !given.starts_with('[') {
        doubts.extend(
            repeated(given).map(|name| format!("'{name}' is there twice, so both are offered")),
        );
    }
    doubts
}

/// Logs warnings about attributes that Apache Mesos accepts, but that are probably mistakes.
pub(crate) fn warn_of_attributes(given: &str) {
    for name in repeated(given) {
        warn!("--attributes: '{name}' is there twice; offers have both, and /state shows the last");
    }
    let all = attributes::parse(given).unwrap_or_default();
    for warning in all.iter().filter_map(|it| odd_name(&it.name)) {
        warn!("--attributes: {warning}");
    }
    if given.contains('"') {
        warn!("--attributes: quotes within a value are part of it, so constraints need them, too");
    }
}

/// Returns the names that occur again in `name:value;…`.
fn repeated(given: &str) -> impl Iterator<Item = &str> {
    let mut seen = BTreeSet::new();
    let names = given
        .split(';')
        .filter_map(|pair| Some(pair.split_once(':')?.0.trim()));
    names.filter(move |name| !seen.insert(*name))
}

fn found(name: &str, value: Option<u64>, default: u64) -> u64 {
    value.unwrap_or_else(|| {
        warn!("cannot find out how much {name} this machine has; offering {default}");
        default
    })
}

/// Returns the amount to offer: `all` without the system's part `left`, or half of it on small
/// machines.
const fn share(all: u64, left: u64) -> u64 {
    if all >= 2 * left { all - left } else { all / 2 }
}

/// Returns the names of the resources in `given`, including those with an amount of zero.
fn names(given: &str) -> BTreeSet<String> {
    match json::parse(given.as_bytes()) {
        Ok(Value::Array(resources)) => resources
            .iter()
            .filter_map(|resource| Some(resource.get("name")?.as_str()?.to_owned()))
            .collect(),
        _ => text::tokens(given, ";")
            .filter_map(|token| token.split([':', '(']).next())
            .map(|name| name.trim().to_owned())
            .collect(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MACHINE: Machine = Machine {
        cpus: Some(8),
        mem: Some(16 * GIGABYTE),
        disk: Some(100 * GIGABYTE),
        boot_id: None,
    };

    fn of(given: &str, machine: &Machine) -> String {
        let given = (!given.is_empty()).then_some(given);
        resources(given, &Role::any(), machine).unwrap().to_string()
    }

    #[test]
    fn all_but_the_systems_part_is_offered() {
        assert_eq!(
            of("", &MACHINE),
            "cpus:8; mem:15360; disk:97280; ports:[31000-32000]"
        );
    }

    #[test]
    fn half_of_a_small_machine_is_offered() {
        let small = Machine {
            cpus: Some(1),
            mem: Some(GIGABYTE),
            disk: Some(8 * GIGABYTE),
            boot_id: None,
        };
        assert_eq!(
            of("", &small),
            "cpus:1; mem:512; disk:4096; ports:[31000-32000]"
        );
    }

    #[test]
    fn specified_resources_are_not_detected() {
        assert_eq!(
            of("cpus:2;mem:64;ports:[1-2];gold:7", &MACHINE),
            "cpus:2; mem:64; disk:97280; ports:[1-2]; gold:7"
        );
        let json = r#"[{"name":"disk","type":"SCALAR","scalar":{"value":5}},
                       {"name":"cpus","type":"SCALAR","scalar":{"value":1}}]"#;
        let all = resources(Some(json), &Role::any(), &MACHINE).unwrap();
        assert_eq!((all.disk().to_f64(), all.cpus().to_f64()), (5.0, 1.0));
        assert_eq!(all.mem().to_f64(), 15360.0);
    }

    #[test]
    fn a_resource_can_be_set_to_zero() {
        let all = resources(Some("cpus:0;disk(web):0"), &Role::any(), &MACHINE).unwrap();
        assert_eq!((all.cpus().to_f64(), all.disk().to_f64()), (0.0, 0.0));
    }

    #[test]
    fn detected_resources_belong_to_the_default_role() {
        let web = Role::parse("web").unwrap();
        let all = resources(Some("cpus(*):2"), &web, &MACHINE).unwrap();
        assert_eq!(all.reserved()[&web].mem().to_f64(), 15360.0);
        assert_eq!(all.unreserved().cpus().to_f64(), 2.0);
    }

    #[test]
    fn defaults_are_offered_if_detection_fails() {
        assert_eq!(
            of("", &Machine::default()),
            "cpus:1; mem:1024; disk:10240; ports:[31000-32000]"
        );
    }

    #[test]
    fn mistakes_are_explained() {
        for (given, words) in [
            ("mem:2GB", "mem:2048"),
            (r#"[{"name": "cpus"},]"#, "line 1 column 19"),
        ] {
            let error = check(given).unwrap_err();
            assert!(error.contains(words), "{error}");
        }
        assert_eq!(check_attributes("'rack:r1'"), Ok(()));
        for given in ["\"cpus:1;mem:2", "\u{feff}cpus:1"] {
            assert_eq!(check(given), Ok(()));
            assert!(doubts(given).concat().contains("has a quote"), "{given}");
        }
        assert_eq!(
            doubts("CPUS:1;memory:512;disk:1;gold:1;disk(a):1;gold:2").len(),
            3
        );
    }

    #[test]
    fn invalid_resources_are_refused() {
        assert!(resources(Some("cpus"), &Role::any(), &MACHINE).is_err());
    }
}
