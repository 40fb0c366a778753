//! `mesos volumes create`.

use std::error::Error;

use clap::Args;
use client::cluster::Cluster;
use messages::v1::master::Call;
use messages::v1::master::call::{CreateVolumes, Type};
use messages::v1::resource::{SharedInfo, disk_info::Persistence};
use messages::v1::{self, volume::Mode};
use model::{Resource, Role, Scalar};
use webui::format::megabytes;

use super::parse_size;
use crate::commands::inventory::{Inventory, is_on_disk, principal, take};
use crate::commands::operator::call;
use crate::commands::reserve::parse_role;
use crate::output::hints::quote;
use crate::output::print_text;

#[derive(Debug, Args)]
pub(super) struct Create {
    /// Host name, IP address or ID of the agent.
    host: String,
    /// The role that has reserved the disk space.
    #[arg(value_parser = parse_role)]
    role: Role,
    /// The volume's ID, which is unique for the role on this agent.
    id: String,
    /// The size, such as 10GB. By default all of the role's unused space on the disk.
    #[arg(long, value_parser = parse_size)]
    size: Option<Scalar>,
    /// Name under which tasks see the volume in their sandbox.
    #[arg(long, value_name = "NAME", default_value = "data", value_parser = parse_path)]
    path: String,
    /// Uses the PATH or MOUNT disk with this root, not the root disk.
    #[arg(long, value_name = "ROOT")]
    disk: Option<String>,
    /// Lets several tasks use the volume at the same time.
    #[arg(long)]
    shared: bool,
}

impl Create {
    pub(super) async fn run(&self, cluster: &Cluster) -> Result<(), Box<dyn Error>> {
        let Self { host, role, id, .. } = self;
        let agent = Inventory::find(cluster, host).await?;
        let free = agent.free(Some(role)).filter(|it| it.name() == "disk");
        let disk = self.disk.as_deref();
        let on_disk = free.iter().filter(|it| is_on_disk(it, disk));
        let size = self.size.or(on_disk.filter_map(Resource::amount).max());
        let wanted = Resource::scalar("disk", size.unwrap_or(Scalar::whole(1)));
        let taken = take(&free, &wanted.into(), disk).map_err(|shortage| {
            format!(
                "Too little disk is reserved for '{role}' and unused on {host}. {shortage}\n\
                 Reserve more with `mesos reservations add {} {} disk:{}`.",
                quote(host),
                quote(role.as_str()),
                size.map_or("1024".to_owned(), |it| it.to_string())
            )
        })?;
        let mut volumes = taken.to_proto();
        for volume in &mut volumes {
            volume.shared = self.shared.then_some(SharedInfo {});
            let disk = volume.disk.get_or_insert_default();
            disk.persistence = Some(Persistence {
                id: id.clone(),
                principal: principal()?,
            });
            disk.volume = Some(v1::Volume {
                mode: Mode::Rw.into(),
                container_path: self.path.clone(),
                ..v1::Volume::default()
            });
        }
        let agent_id = agent.id.clone();
        let call = Call {
            create_volumes: Some(CreateVolumes { agent_id, volumes }),
            ..call(Type::CreateVolumes)
        };
        agent.apply(cluster, call).await?;
        let size = megabytes(taken.disk().to_f64());
        print_text(&format!(
            "Created the volume '{id}' on {host}, with {size} for '{role}'.\n"
        ))
    }
}

/// Parses the name of a volume in a sandbox. The master accepts more, but agents can't attach that.
fn parse_path(text: &str) -> Result<String, &'static str> {
    match text.contains('/') || matches!(text, "" | "." | ".." | "stdout" | "stderr") {
        true => Err("expected a name such as 'data', without '/', and not 'stdout' or 'stderr'"),
        false => Ok(text.to_owned()),
    }
}
