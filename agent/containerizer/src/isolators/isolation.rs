//! The flag `--isolation`, which selects isolators.

use std::collections::BTreeSet;
use std::str::FromStr;

use super::known::{FORMER_NAMES, KNOWN, Known, Support};
use crate::cgroups::{Controller, Wanted};

/// Lowest similarity, from 0 to 1, at which an unknown name is taken for a typo.
const MIN_SIMILARITY: f64 = 0.7;

/// The value of `--isolation`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Isolation {
    names: BTreeSet<&'static str>,
    /// The part of `names` that was only selected by another name, such as `cgroups/all`.
    implied: BTreeSet<&'static str>,
    /// Whether the agent provides images, which bring some isolators and a bridge with them.
    pub(crate) serves_images: bool,
    /// Former names that were used, with their replacements.
    pub deprecated: Vec<(&'static str, &'static str)>,
}

/// The reason why `--isolation` is invalid.
#[derive(Debug, thiserror::Error)]
pub enum IsolationError {
    /// A name occurs twice.
    #[error("Duplicate entries found in --isolation flag '{0}'")]
    Duplicate(String),
    /// Names are unknown. The text lists all of them.
    #[error(
        "unknown isolators in --isolation: {0}. Isolators of modules can't be loaded: remove them if \
         tasks may run without their protection. Supported are {names}",
        names = supported()
    )]
    Unsupported(String),
}

fn supported() -> String {
    let supported = KNOWN
        .iter()
        .filter(|known| !matches!(known.support, Support::Lacking(_)));
    let names: Vec<_> = supported.map(|known| known.name).collect();
    names.join(", ")
}

/// Quotes an unknown name, with the nearest known one if it looks like a typo.
fn describe_unknown(word: &str) -> String {
    let lower = word.to_lowercase();
    let similarity = |known: &Known| strsim::normalized_damerau_levenshtein(known.name, &lower);
    let nearest = KNOWN
        .iter()
        .max_by(|one, other| similarity(one).total_cmp(&similarity(other)));
    let word = word.escape_debug();
    match nearest.filter(|known| similarity(known) >= MIN_SIMILARITY) {
        Some(known) => format!("'{word}' (did you mean {}?)", known.name),
        None => format!("'{word}'"),
    }
}

impl FromStr for Isolation {
    type Err = IsolationError;

    /// As in Apache Mesos, names may overlap, such as `process` and `posix/cpu`, but none may be written twice.
    fn from_str(text: &str) -> Result<Self, IsolationError> {
        let words = text.split(|it: char| it == ',' || it.is_whitespace());
        let words: Vec<_> = words.filter(|word| !word.is_empty()).collect();
        let (mut names, mut implied) = (BTreeSet::new(), BTreeSet::new());
        let (mut deprecated, mut unknown) = (Vec::new(), Vec::new());
        for word in &words {
            let former = FORMER_NAMES.iter().find(|(former, _)| former == word);
            deprecated.extend(former);
            for word in former.map_or(*word, |(_, names)| names).split(',') {
                let Some(known) = KNOWN.iter().find(|known| known.name == word) else {
                    unknown.push(describe_unknown(word));
                    continue;
                };
                names.insert(known.name);
                if let Support::Others(others) = known.support {
                    implied.extend(others);
                }
            }
        }
        if !unknown.is_empty() {
            return Err(IsolationError::Unsupported(unknown.join(", ")));
        }
        if words.iter().collect::<BTreeSet<_>>().len() < words.len() {
            return Err(IsolationError::Duplicate(text.to_owned()));
        }
        Ok(Self {
            implied: &implied - &names,
            names: &names | &implied,
            serves_images: false,
            deprecated,
        })
    }
}

impl Isolation {
    /// Returns the selected isolators.
    pub const fn names(&self) -> &BTreeSet<&'static str> {
        &self.names
    }

    /// Returns whether an isolator enforces limits on processors.
    pub fn limits_cpus(&self) -> bool {
        self.contains("cgroups/cpu")
    }

    /// Returns whether an isolator enforces limits on memory.
    pub fn limits_mem(&self) -> bool {
        self.contains("cgroups/mem")
    }

    /// Returns whether an isolator assigns GPUs to containers.
    pub fn assigns_gpus(&self) -> bool {
        self.contains(super::gpu::NAME)
    }

    /// Returns a warning with the consequence for each selected isolator that this agent lacks.
    pub fn warnings(&self) -> Vec<String> {
        let warnings = self.selected().filter_map(|known| match known.support {
            Support::Lacking(consequence) => Some(format!(
                "{} in --isolation is not supported yet: {consequence}",
                known.name
            )),
            _ => None,
        });
        warnings.collect()
    }

    pub(super) fn contains(&self, name: &str) -> bool {
        self.names.contains(name)
    }

    pub(super) fn selected(&self) -> impl Iterator<Item = &'static Known> {
        KNOWN.iter().filter(|known| self.contains(known.name))
    }

    pub(crate) fn controllers(&self) -> Wanted {
        let mut wanted = Wanted::default();
        for known in self.selected() {
            match known.is_optional || self.implied.contains(known.name) {
                true => wanted.optional.extend(known.controllers()),
                false => wanted.required.extend(known.controllers()),
            }
        }
        wanted
    }

    /// Removes the isolators whose controllers the machine lacks. Warns about those that an operator would miss.
    pub(super) fn remove_unavailable(&mut self, is_available: impl Fn(Controller) -> bool) {
        for known in KNOWN {
            let name = known.name;
            if known.controllers().iter().all(|one| is_available(*one)) || !self.names.remove(name)
            {
                continue;
            }
            if !known.is_optional || !self.implied.contains(name) {
                tracing::warn!("{name} is off: its cgroup controller is not mounted or enabled");
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(text: &str) -> Isolation {
        text.parse().unwrap()
    }

    #[test]
    fn former_names_mean_the_present_ones_and_are_reported() {
        let isolation = parse("process, disk/du,,posix/cpu\r\n");
        assert_eq!(
            isolation.names,
            ["disk/du", "posix/cpu", "posix/mem"].into()
        );
        assert_eq!(isolation.deprecated, [("process", "posix/cpu,posix/mem")]);
        assert!(parse("cgroups").limits_cpus() && parse("cgroups").limits_mem());
        assert!(parse("posix/disk").contains("disk/du"));
    }

    #[test]
    fn every_isolator_of_apache_mesos_is_accepted_and_those_that_we_lack_warn() {
        let supported = "filesystem/posix filesystem/linux filesystem/shared posix/cpu posix/mem posix/rlimits \
            cgroups/all cgroups/blkio cgroups/cpu cgroups/cpuset cgroups/devices cgroups/hugetlb cgroups/mem \
            cgroups/net_prio cgroups/pids linux/devices linux/capabilities linux/nnp linux/seccomp \
            namespaces/ipc namespaces/pid volume/sandbox_path volume/host_path volume/secret disk/du \
            network/cni environment_secret docker/runtime volume/image docker/volume gpu/nvidia";
        assert_eq!(parse(supported).warnings(), [""; 0]);
        let lacking = "cgroups/net_cls cgroups/perf_event appc/runtime \
            volume/csi disk/xfs network/port_mapping network/ports";
        for name in lacking.split(' ') {
            let warnings = parse(name).warnings();
            assert!(
                matches!(&warnings[..], [one] if one.starts_with(name)),
                "{name}"
            );
        }
        assert_eq!(
            parse(&format!("{supported},{lacking},docker/confinement,filesystem/home,network/low_ports,volume/owner"))
                .names
                .len(),
            KNOWN.len()
        );
    }

    #[test]
    fn all_cgroups_are_those_of_the_machine_unless_they_are_named() {
        let mut isolation = parse("cgroups/all,cgroups/mem");
        assert_eq!(
            isolation.controllers().required,
            [Controller::Memory].into()
        );
        assert!(isolation.limits_cpus() && isolation.contains("cgroups/pids"));
        isolation.remove_unavailable(|controller| controller != Controller::Pids);
        assert!(isolation.limits_cpus() && !isolation.contains("cgroups/pids"));
    }

    #[test]
    fn errors_say_what_is_wrong_and_what_is_right() {
        let error = |text: &str| text.parse::<Isolation>().unwrap_err().to_string();
        assert_eq!(
            error("posix/cpu,posix/cpu"),
            "Duplicate entries found in --isolation flag 'posix/cpu,posix/cpu'"
        );
        let unknown = error("com_example_Firewall,posix/cpu,cgroups/memory,cgroup/cpu");
        let expected = "'com_example_Firewall', 'cgroups/memory' (did you mean cgroups/mem?), \
                        'cgroup/cpu' (did you mean cgroups/cpu?).";
        assert!(unknown.contains(expected), "{unknown}");
    }
}
