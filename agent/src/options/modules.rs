//! The modules of Apache Mesos that are built into the agent.

use containerizer::Logrotate;
use daemon::flags::{Flag, Flags};
use daemon::{Module, Modules};
use tracing::warn;

use super::OptionError;

pub(super) const FIXED_ESTIMATOR: &str = "org_apache_mesos_FixedResourceEstimator";
pub(super) const LOAD_CONTROLLER: &str = "org_apache_mesos_LoadQoSController";

pub(crate) const FLAGS: &[Flag] = &[Flag::text(
    "container_logger",
    "Module that handles the output of containers. org_apache_mesos_LogrotateContainerLogger\n\
     is built in, and takes its parameters from --modules.",
)];

/// Returns the settings of log rotation, if the flags select that module.
pub(super) fn logrotate(flags: &Flags) -> Result<Option<Logrotate>, OptionError> {
    let without = "the output of containers only goes to stdout and stderr in their sandboxes";
    let module = selected(flags, "container_logger", Logrotate::NAME, without)?;
    let settings = module.map(|module| Logrotate::new(module.parameters()));
    Ok(settings.transpose()?)
}

/// Returns the built-in module `name` if `flag` selects it. `without` is the consequence of selecting
/// another one.
pub(super) fn selected(
    flags: &Flags,
    flag: &str,
    name: &str,
    without: &str,
) -> Result<Option<Module>, OptionError> {
    let module = Modules::read(flags)?.take(name);
    match flags.get::<Option<String>>(flag)?.as_deref() {
        None | Some("") if module.is_some() => {
            warn!("the module {name} does nothing without --{flag}")
        }
        None | Some("") => {}
        Some(given) if given == name => return Ok(Some(module.unwrap_or_default())),
        Some(other) => warn!("ignoring --{flag}={other}, which is not built in: {without}"),
    }
    Ok(None)
}

/// Warns of the listed modules that are not built in.
pub(super) fn warn_of_others(flags: &Flags) -> Result<(), OptionError> {
    let mut modules = Modules::read(flags)?;
    for name in [Logrotate::NAME, FIXED_ESTIMATOR, LOAD_CONTROLLER] {
        modules.take(name);
    }
    modules.warn_of_others();
    Ok(())
}
