//! Lets HTTP clients use the logins of tasks. The node rechecks the logins of open streams, so a stream closes when its task ends.

use std::sync::OnceLock;

use daemon::OtherLogins;
use master_core::LoginVerdict;
use runtime::http::Response;

use crate::actor::SharedSnapshot;

/// The master's state. It is set before the node serves requests.
#[derive(Debug, Default)]
pub(crate) struct TaskLogins(pub(crate) OnceLock<SharedSnapshot>);

impl OtherLogins for TaskLogins {
    fn are_valid(&self, principal: &str, secret: &str) -> Result<bool, Response> {
        match self
            .0
            .get()
            .map(|it| it.load().check_task_login(principal, secret))
        {
            Some(LoginVerdict::Valid) => Ok(true),
            Some(LoginVerdict::Invalid) => Ok(false),
            // Drivers take a 401 for final.
            Some(LoginVerdict::Unknown) | None => {
                let text =
                    "No known task has this login, but some agents are missing. Try again.\n";
                Err(Response::text(503, text).with("Retry-After", "1"))
            }
        }
    }
}
