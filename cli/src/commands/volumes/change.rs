//! `mesos volumes resize` and `mesos volumes destroy`.

use std::cmp::Ordering;
use std::error::Error;
use std::io::{self, IsTerminal as _};

use client::cluster::Cluster;
use messages::v1::master::Call;
use messages::v1::master::call::{DestroyVolumes, GrowVolume, ShrinkVolume, Type};
use messages::v1::value;
use model::Scalar;
use scheduler_formats::status::VolumeStatus;
use webui::format::megabytes;

use super::name::FoundVolume;
use super::role_of;
use crate::commands::inventory::describe;
use crate::commands::operator::call;
use crate::output::{note, print_text, some_of};
use crate::scheduler::volumes::ServiceVolumes;

impl FoundVolume {
    pub(super) async fn resize(
        self,
        cluster: &Cluster,
        size: Scalar,
    ) -> Result<(), Box<dyn Error>> {
        let Self {
            agent,
            resource,
            title,
            ..
        } = self;
        let former = resource.amount().unwrap_or_default();
        let (agent_id, volume) = (Some(agent.id.clone()), resource.to_proto());
        let space = resource.without_volume();
        let call = match size.cmp(&former) {
            Ordering::Equal => return print_text("The volume has this size already.\n"),
            _ if space.is_exclusive() => {
                return Err(format!("Can't resize {title}: it is a whole MOUNT disk").into());
            }
            Ordering::Less => {
                let value = (former - size).to_f64();
                let subtract = value::Scalar { value };
                Call {
                    shrink_volume: Some(ShrinkVolume {
                        agent_id,
                        volume,
                        subtract,
                    }),
                    ..call(Type::ShrinkVolume)
                }
            }
            Ordering::Greater => {
                let addition = space.with_amount(size - former);
                if !agent.free(space.reservation_role()).contains_one(&addition) {
                    return Err(format!(
                        "To grow, {title} needs another {} of the same reservation. See `mesos reservations`",
                        describe(&addition.into())
                    )
                    .into());
                }
                let addition = addition.to_proto();
                Call {
                    grow_volume: Some(GrowVolume {
                        agent_id,
                        volume,
                        addition,
                    }),
                    ..call(Type::GrowVolume)
                }
            }
        };
        agent.apply(cluster, call).await?;
        print_text(&format!(
            "Resized {title} to {}.\n",
            megabytes(size.to_f64())
        ))
    }

    pub(super) async fn destroy(
        self,
        cluster: &Cluster,
        is_confirmed: bool,
    ) -> Result<(), Box<dyn Error>> {
        let (title, role) = (&self.title, role_of(&self.resource));
        if !is_confirmed {
            confirm(
                title,
                "its ID",
                self.resource.persistence_id().unwrap_or_default(),
            )?;
        }
        let destroy_volumes = Some(DestroyVolumes {
            agent_id: self.agent.id.clone(),
            volumes: vec![self.resource.to_proto()],
        });
        let call = Call {
            destroy_volumes,
            ..call(Type::DestroyVolumes)
        };
        self.agent.apply(cluster, call).await?;
        print_text(&format!(
            "Destroyed {title}. Its space stays reserved for '{role}'.\n"
        ))
    }
}

/// Destroys a service's volume. Its scheduler also returns the reservations.
pub(super) async fn destroy_by_scheduler(
    all: &ServiceVolumes<'_>,
    volume: &VolumeStatus,
    typed: &str,
    is_confirmed: bool,
) -> Result<(), Box<dyn Error>> {
    let is_sibling = |it: &&VolumeStatus| {
        (it.owner(), &it.agent_id, &it.state, it.generation)
            == (
                volume.owner(),
                &volume.agent_id,
                &volume.state,
                volume.generation,
            )
    };
    let paths = Vec::from_iter(all.iter().filter(is_sibling).map(|it| it.path.clone()));
    let (paths, service, host) = (some_of(&paths), &volume.service, &volume.host);
    let title = match volume.consumers {
        Some(_) if volume.is_old_copy => format!("the old copy of {service} on {host}"),
        Some(_) => format!("the volume {service} on {host}"),
        None => format!("'{paths}' of {service} on {host}"),
    };
    if volume.is_newest && all.has_other_copies(volume) {
        note("This is the newest copy. The others have older data.");
    }
    if volume.state == "abandoned" {
        note("This copy was given up with its machine. It may have writes that no other copy has.");
    }
    if !is_confirmed {
        let kind = match typed == volume.id.as_str() {
            true => "its ID",
            false if volume.consumers.is_some() => "its name",
            false => "the instance's name",
        };
        confirm(&title, kind, typed)?;
    }
    all.destroy(volume.id.as_str()).await?;
    print_text(&format!("The scheduler destroys {title}.\n"))
}

/// Asks the user to type `id` again, which is a volume's ID or another `kind` of name.
fn confirm(title: &str, kind: &str, id: &str) -> Result<(), Box<dyn Error>> {
    let warning = format!("This deletes all data of {title} for good.");
    if !io::stdin().is_terminal() {
        return Err(format!("{warning} Add --yes to confirm.").into());
    }
    note(&format!("{warning} Type {kind} to confirm:"));
    let mut answer = String::new();
    io::stdin().read_line(&mut answer)?;
    match answer.trim() == id {
        true => Ok(()),
        false => Err(format!("That is not {kind}. Nothing was deleted.").into()),
    }
}
