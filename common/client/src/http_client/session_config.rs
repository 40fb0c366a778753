//! The settings of a session.

use std::time::Duration;

use super::{Authorization, ContentType, Endpoint};

/// The settings of a session.
#[derive(Debug, Clone)]
pub struct SessionConfig {
    /// The address of the API.
    pub endpoint: Endpoint,
    /// The encoding of calls and events.
    pub content_type: ContentType,
    /// The client's credentials, if it has any.
    pub authorization: Option<Authorization>,
    /// Maximum time for a response to a call or to the subscription. After it the session ends,
    /// since TCP may not notice a broken connection. `None` for no limit.
    pub response_timeout: Option<Duration>,
    /// Whether to encrypt if the server asks for it, although the process's environment does not. Then nobody checks
    /// the server's certificate.
    pub encrypts_on_request: bool,
}
