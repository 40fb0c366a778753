//! Identification of frameworks that make calls by HTTP.

use messages::v1::scheduler::Call;
use model::ids::FrameworkId;

use super::FrameworksView;
use crate::connection::{Connection, Outcome};
use crate::limits::MAX_STREAM_ID_LENGTH;

impl FrameworksView {
    /// Returns the framework that makes a call by HTTP.
    ///
    /// # Errors
    ///
    /// The outcome of the call if the framework is not subscribed, or the principal or stream ID does
    /// not match.
    pub fn caller(
        &self,
        stream: Option<&str>,
        principal: Option<&str>,
        call: &Call,
    ) -> Result<FrameworkId, Outcome> {
        let id = call.framework_id.as_ref();
        let framework = id
            .and_then(|id| self.registered().get(id.value.as_str()))
            .ok_or_else(|| Outcome::BadRequest("Framework cannot be found".to_owned()))?;
        let own = framework.info().principal();
        if let Some(principal) = principal
            && principal != own
        {
            return Err(Outcome::BadRequest(format!(
                "Authenticated principal '{principal}' does not match principal '{own}' set \
                 in `FrameworkInfo`"
            )));
        }
        if !framework.is_connected() {
            return Err(Outcome::Forbidden("Framework is not subscribed".to_owned()));
        }
        let Some(Connection::Http(own)) = framework.connection() else {
            return Err(Outcome::Forbidden(
                "Framework is not connected via HTTP".to_owned(),
            ));
        };
        let Some(stream) = stream else {
            let why = "All non-subscribe calls should include the 'Mesos-Stream-Id' header";
            return Err(Outcome::BadRequest(why.to_owned()));
        };
        if stream.len() > MAX_STREAM_ID_LENGTH {
            return Err(Outcome::BadRequest(format!(
                "The stream ID included in this request is longer than \
                 {MAX_STREAM_ID_LENGTH} bytes"
            )));
        }
        if !own.is_text(stream) {
            return Err(Outcome::BadRequest(format!(
                "The stream ID '{stream}' included in this request didn't match the stream \
                 ID currently associated with framework ID {}",
                framework.id()
            )));
        }
        Ok(framework.id().clone())
    }
}
