//! The call `PRUNE_IMAGES`.

use containerizer::{Containerizer, ImageError};
use messages::v1::agent::Call;
use runtime::http::Response;

/// Removes the images that no container uses, and responds when their space is free.
pub(super) async fn prune(call: Call, containerizer: &dyn Containerizer) -> Response {
    let Some(provisioner) = containerizer.provisioner() else {
        return Response::empty(200);
    };
    let excluded = call.prune_images.unwrap_or_default().excluded_images;
    let Err(error) = provisioner.prune(&excluded).await else {
        return Response::empty(200);
    };
    let status = match error {
        ImageError::Appc | ImageError::Invalid(_) | ImageError::Store(images::Error::Name(_)) => {
            400
        }
        ImageError::Recovering => 503,
        _ => 500,
    };
    Response::text(status, error.to_string())
}
