//! Sorts the services of a deployment into steps, in time that is proportional to their dependencies.

use std::collections::{BTreeMap, BTreeSet};
use std::iter;

use super::invalid;
use crate::Name;
use crate::request::Refusal;

/// The services and groups that each service of a deployment waits for.
pub(super) type Dependencies<'a> = BTreeMap<&'a Name, Vec<Name>>;

/// A service or group that others wait for.
#[derive(Default)]
struct Awaited<'a> {
    /// Number of its services that are in no step yet.
    open: usize,
    /// The services that wait for it and are among those. They don't wait for themselves.
    inside: Vec<&'a Name>,
    outside: Vec<&'a Name>,
}

impl<'a> Awaited<'a> {
    /// Removes and returns the services that need not wait any longer.
    fn release(&mut self) -> Vec<&'a Name> {
        let mut released = Vec::new();
        if self.open <= 1 {
            released.append(&mut self.inside);
        }
        if self.open == 0 {
            released.append(&mut self.outside);
        }
        released
    }
}

/// Returns the steps. Each service is in the first step after those of its dependencies.
pub(super) fn sort<'a>(all: &Dependencies<'a>) -> Result<Vec<BTreeSet<&'a Name>>, Refusal> {
    let mut awaited = BTreeMap::<&Name, Awaited<'a>>::new();
    for (&name, dependencies) in all {
        for other in dependencies {
            let entry = awaited.entry(other).or_default();
            if name.is_within(other) {
                entry.inside.push(name)
            } else {
                entry.outside.push(name)
            }
        }
    }
    for name in all.keys().flat_map(|it| it.with_groups()) {
        if let Some(entry) = awaited.get_mut(&name) {
            entry.open += 1;
        }
    }
    // Each count starts one too high, and the first pass lowers it. So services without dependencies need no special case.
    let mut waits = BTreeMap::from_iter(all.iter().map(|(name, it)| (*name, it.len() + 1)));
    let mut released = Vec::from_iter(all.keys().copied());
    released.extend(awaited.values_mut().flat_map(Awaited::release));
    let mut steps = Vec::new();
    loop {
        let mut step = BTreeSet::new();
        for name in released.drain(..) {
            let count = waits.entry(name).or_insert(1);
            *count -= 1;
            if *count == 0 {
                waits.remove(name);
                step.insert(name);
            }
        }
        if step.is_empty() {
            return match waits.keys().next() {
                Some(first) => Err(circle(first, &waits, all)),
                None => Ok(steps),
            };
        }
        for name in step.iter().flat_map(|it| it.with_groups()) {
            if let Some(entry) = awaited.get_mut(&name) {
                entry.open -= 1;
                released.extend(entry.release());
            }
        }
        steps.push(step);
    }
}

/// Describes the circle that `first` leads to, among the services that still wait.
fn circle(first: &Name, waits: &BTreeMap<&Name, usize>, all: &Dependencies<'_>) -> Refusal {
    let next = |name: &Name| {
        all.get(name)?.iter().find_map(|on| {
            let from = waits.range::<&Name, _>(on..).map(|(other, _)| *other);
            let mut near = from.take_while(|other| other.as_str().starts_with(on.as_str()));
            near.find(|other| *other != name && other.is_within(on))
        })
    };
    let mut seen = BTreeSet::new();
    let path = iter::successors(Some(first), |&it| next(it).filter(|_| seen.insert(it)));
    let names = Vec::from_iter(path.map(Name::as_str)).join(" -> ");
    let message = format!("leads to a circle, {names}: they would wait for each other");
    invalid(first, "dependencies", message)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Sorts services that are written as `NAME DEPENDENCY…`.
    fn sorted(services: &[&str]) -> Result<Vec<String>, Refusal> {
        let parse =
            |line: &&str| Vec::from_iter(line.split(' ').map(|it| it.parse::<Name>().unwrap()));
        let lines = Vec::from_iter(services.iter().map(parse));
        let all = Dependencies::from_iter(lines.iter().map(|it| (&it[0], it[1..].to_vec())));
        let join =
            |step: BTreeSet<&Name>| Vec::from_iter(step.into_iter().map(Name::as_str)).join(" ");
        Ok(sort(&all)?.into_iter().map(join).collect())
    }

    #[test]
    fn a_service_follows_all_members_of_a_group_but_itself() {
        let services = [
            "a g g",
            "g/x g",
            "g/y",
            "g/z g/y elsewhere",
            "gg",
            "self self",
        ];
        assert_eq!(
            sorted(&services).unwrap(),
            ["g/y gg self", "g/z", "g/x", "a"]
        );
        let refusal = sorted(&["a g", "g/x g", "g/y g"]).unwrap_err().to_string();
        assert!(refusal.contains("a -> g/x -> g/y -> g/x:"), "{refusal}");
    }
}
