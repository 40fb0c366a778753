//! `mesos addresses`.

use std::error::Error;

use clap::Args;
use extensions::task_names::TaskName;
use scheduler_formats::status::InstanceAddresses;

use super::subject::Subject;
use crate::output::print_text;
use crate::scheduler::Scheduler;

#[derive(Debug, Args)]
pub(crate) struct Addresses {
    /// The service, or one of its instances.
    #[arg(value_name = "NAME")]
    pub(super) subject: Subject,
    /// The name of the port. By default the first one.
    #[arg(long)]
    port: Option<String>,
    /// Also lists the instances that run but are not available.
    #[arg(long)]
    all: bool,
    /// Prints JSON, with all ports.
    #[arg(long, conflicts_with = "port")]
    json: bool,
}

impl Addresses {
    pub(super) async fn run(&self, scheduler: &Scheduler<'_>) -> Result<(), Box<dyn Error>> {
        let Subject { name, instance } = &self.subject;
        let path = format!("addresses/{name}");
        let mut instances: Vec<InstanceAddresses> = scheduler.get(&path).await?;
        if let Some(text) = instance {
            instances.retain(|it| {
                TaskName::in_workload(name.as_str(), it.task_id.as_str())
                    .is_some_and(|it| it.is_selected_by(text))
            });
            if instances.is_empty() {
                let hint = format!("`mesos status {name}` lists the instances.");
                return Err(format!("'{text}' does not run. {hint}").into());
            }
        }
        instances.retain(|it| it.is_available || self.all);
        if self.json {
            return print_text(&format!("{:#}\n", serde_json::json!(instances)));
        }
        let lines = instances.iter().filter_map(|instance| {
            let mut ports = instance.ports.iter();
            let port = ports.find(|it| self.port.is_none() || it.name == self.port)?;
            Some(format!("{}\n", port.address))
        });
        match String::from_iter(lines) {
            none if none.is_empty() && !instances.is_empty() => Err(format!(
                "'{name}' has no such port. `mesos show {name}` lists its ports. In a private network, only \
                 published ports have an address outside."
            )
            .into()),
            lines => print_text(&lines),
        }
    }
}
