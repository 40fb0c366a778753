//! `volume/secret`: secrets as files that are only in memory, and that only the container sees.

use launch::{LaunchInfo, Volume};
use messages::v1::secret::Type;

use super::volumes::{self, Origin};
use crate::containerizer::ContainerConfig;
use crate::isolator::{Isolator, IsolatorError};

#[derive(Debug)]
pub(super) struct Secrets;

impl Isolator for Secrets {
    fn prepare(
        &self,
        config: &ContainerConfig,
        launch: &mut LaunchInfo,
    ) -> Result<(), IsolatorError> {
        volumes::add(config, launch, |volume, origin| {
            let Origin::Secret(secret) = origin else {
                return Ok(None);
            };
            match (secret.r#type(), &secret.value, &secret.reference) {
                (_, _, Some(reference)) => Err(format!(
                    "secret.reference '{}' can't be resolved, since --secret_resolver is not supported; give \
                     the secret by value",
                    reference.name
                )),
                (Type::Value | Type::Unknown, Some(value), None) => {
                    let target = volume.container_path.clone().into();
                    Ok(Some(Volume::of_secret(value.data.to_vec(), target)))
                }
                _ => Err("its secret needs the type VALUE and a value".to_owned()),
            }
        })
    }
}
