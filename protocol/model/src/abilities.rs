//! The kinds of containers that an agent may be unable to run, and the way by which a framework learns of that.
//!
//! An agent lists what it lacks among its capabilities, under numbers that Apache Mesos doesn't use and ignores. The
//! master adds the list to the offers of frameworks that ask for it, as an attribute. So an agent or master that knows
//! nothing of this seems to lack nothing.

use messages::v1;

/// The label with which a framework, by the value `true`, asks for [`ATTRIBUTE`] in its offers.
pub const LABEL: &str = "missing_abilities";

/// The attribute with the comma-separated names of the abilities that an agent lacks.
pub const ATTRIBUTE: &str = "@lacks";

/// The way to give an agent [`Ability::Bridge`].
pub const BRIDGE_ADVICE: &str = "Install the packages containernetworking-plugins and iptables, and restart mesos-agent. Without \
                                 such a package, unpack a release of the CNI project's plugins into /opt/cni/bin.";

/// An ability of an agent. Its number is that of the capability which says that the agent lacks it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Ability {
    /// Containers of the type `DOCKER`.
    Docker = 27,
    /// Images in the Mesos containerizer, with their volumes.
    Images = 28,
    /// Paths of the host or the sandbox as volumes of a container without an image.
    Mounts = 29,
    /// Secrets as files in a container without an image.
    SecretFiles = 30,
    /// The network `mesos-bridge`.
    Bridge = 31,
}

impl Ability {
    /// All abilities.
    pub const ALL: [Self; 5] = [
        Self::Docker,
        Self::Images,
        Self::Mounts,
        Self::SecretFiles,
        Self::Bridge,
    ];

    const fn name(self) -> &'static str {
        match self {
            Self::Docker => "docker",
            Self::Images => "images",
            Self::Mounts => "mounts",
            Self::SecretFiles => "secret-files",
            Self::Bridge => "bridge",
        }
    }

    /// Returns the ability in words, with what an agent needs for it.
    pub const fn description(self) -> &'static str {
        match self {
            Self::Docker => "Docker (--containerizers=docker,mesos)",
            Self::Images => "images (--image_providers=docker, as root)",
            Self::Mounts => "mounted volumes (--image_providers=docker, as root)",
            Self::SecretFiles => "secrets as files (--image_providers=docker, as root)",
            Self::Bridge => "a bridge (--image_providers=docker, CNI plugins and iptables)",
        }
    }

    /// Returns the capability by which an agent says that it lacks this ability.
    pub fn missing(self) -> v1::agent_info::Capability {
        v1::agent_info::Capability {
            r#type: Some(self as i32),
        }
    }

    /// Returns whether a value of [`ATTRIBUTE`] names this ability.
    pub fn is_in(self, value: &str) -> bool {
        value.split(',').any(|name| name == self.name())
    }
}

/// Returns the attribute for a framework's offers of an agent that lacks these abilities. Returns `None` if there are
/// none, or if the framework doesn't ask for them.
pub fn attribute(
    framework: &v1::FrameworkInfo,
    missing: impl Iterator<Item = Ability>,
) -> Option<v1::Attribute> {
    let mut labels = framework.labels.iter().flat_map(|it| &it.labels);
    labels.find(|it| it.key == LABEL && it.value() == "true")?;
    let value = Vec::from_iter(missing.map(Ability::name)).join(",");
    (!value.is_empty()).then(|| v1::Attribute {
        name: ATTRIBUTE.to_owned(),
        r#type: v1::value::Type::Text.into(),
        text: Some(v1::value::Text { value }),
        ..v1::Attribute::default()
    })
}
