//! The flags for revocable resources, and the parameters of the two modules that they select.

use agent_core::{Load, Oversubscription};
use daemon::Module;
use daemon::flags::{Flag, Flags};
use model::{Resources, Role};

use super::modules::{FIXED_ESTIMATOR, LOAD_CONTROLLER};
use super::{OptionError, modules};

pub(crate) const FLAGS: &[Flag] = &[
    Flag::duration(
        "oversubscribed_resources_interval",
        "Interval between checks whether the revocable resources have changed, at least 1secs.",
    )
    .default("15secs"),
    Flag::text(
        "qos_controller",
        "Module that kills tasks with revocable resources. org_apache_mesos_LoadQoSController is\n\
         built in, and takes load_threshold_5min and load_threshold_15min from --modules.",
    ),
    Flag::duration(
        "qos_correction_interval_min",
        "Interval between checks of the load by --qos_controller. Shorter ones count as 1secs.",
    )
    .default("0ns"),
    Flag::text(
        "resource_estimator",
        "Module that offers revocable resources. org_apache_mesos_FixedResourceEstimator is built in,\n\
         and takes their amount from its parameter resources in --modules.",
    ),
];

/// Returns the settings for revocable resources.
pub(super) fn read(flags: &Flags) -> Result<Oversubscription, OptionError> {
    let without = "the agent offers no revocable resources";
    let estimator = modules::selected(flags, "resource_estimator", FIXED_ESTIMATOR, without)?;
    let without = "tasks with revocable resources are never preempted";
    let controller = modules::selected(flags, "qos_controller", LOAD_CONTROLLER, without)?;
    let resources = estimator.as_ref().map(revocable).transpose()?;
    Ok(Oversubscription {
        resources: resources.unwrap_or_default(),
        update_interval: flags.get("oversubscribed_resources_interval")?,
        max_load: controller.as_ref().map(max_load).transpose()?,
        correction_interval: flags.get("qos_correction_interval_min")?,
    })
}

fn revocable(estimator: &Module) -> Result<Resources, OptionError> {
    let invalid = |problem| OptionError::Parameter {
        module: FIXED_ESTIMATOR,
        problem,
    };
    let [text] = parameters(estimator, FIXED_ESTIMATOR, ["resources"]);
    let text =
        text.ok_or_else(|| invalid("needs the parameter resources, such as cpus:14".to_owned()))?;
    let resources = Resources::parse(text, &Role::any());
    let resources =
        resources.map_err(|error| invalid(format!("has invalid resources: {error}")))?;
    Ok(resources.map(|resource| resource.set_revocable(true)))
}

fn max_load(controller: &Module) -> Result<Load, OptionError> {
    let invalid = |problem| OptionError::Parameter {
        module: LOAD_CONTROLLER,
        problem,
    };
    let keys = ["load_threshold_5min", "load_threshold_15min"];
    let [five, fifteen] = parameters(controller, LOAD_CONTROLLER, keys);
    if five.is_none() && fifteen.is_none() {
        return Err(invalid(format!(
            "needs the parameter {}",
            keys.join(" or ")
        )));
    }
    let threshold = |text: Option<&str>| {
        let Some(text) = text else {
            return Ok(f64::INFINITY);
        };
        let number = text.trim().parse().ok().filter(|it: &f64| !it.is_nan());
        number.ok_or_else(|| invalid(format!("has the threshold '{text}'; expected a number")))
    };
    Ok(Load {
        five_minutes: threshold(five)?,
        fifteen_minutes: threshold(fifteen)?,
    })
}

/// Returns the last value of each of `keys`, and warns of other parameters.
fn parameters<'a, const N: usize>(
    module: &'a Module,
    name: &str,
    keys: [&str; N],
) -> [Option<&'a str>; N] {
    for (key, _) in module.parameters().filter(|(key, _)| !keys.contains(key)) {
        tracing::warn!(
            "ignoring the parameter '{key}' of {name}, which only has {}",
            keys.join(" and ")
        );
    }
    keys.map(|wanted| {
        let found = module.parameters().filter(|(key, _)| *key == wanted);
        found.last().map(|(_, value)| value)
    })
}
