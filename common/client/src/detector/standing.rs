//! A master's part in the election, as its `/redirect` tells it.

use std::fmt;
use std::time::Duration;

use bytes::Bytes;
use http::header::{AUTHORIZATION, HOST, LOCATION};
use http::{Request, Response, StatusCode};
use http_body_util::{BodyExt as _, Full, Limited};
use hyper::client::conn::http1::SendRequest;
use runtime::Node;
use runtime_core::libprocess::Peer;
use tokio::time::timeout;

use crate::gateway;
use crate::http_client::connection::{cause, connect};
use crate::http_client::{Authorization, Endpoint};

/// Header of `/redirect` with the ID of the master that responds. Apache Mesos doesn't send it.
pub const MASTER_ID_HEADER: &str = "Mesos-Master-Id";

/// Header of `/redirect` with the ID of the leading master. Apache Mesos doesn't send it.
pub const LEADER_ID_HEADER: &str = "Mesos-Leader-Id";

const PATH: &str = "/master/redirect";

/// Maximum time for a connection and the response.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(3);

/// Maximum size of a response's body.
const MAX_BODY_BYTES: usize = 64 << 10;

/// The result of asking a master for the leader.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Standing {
    /// The master leads.
    Leads {
        /// Its ID, which changes at each start. `None` if it doesn't tell it.
        id: Option<String>,
    },
    /// The master stands by.
    Waits {
        /// Its ID. `None` if it doesn't tell it.
        id: Option<String>,
        /// The master that it takes for the leader. `None` during an election.
        leader: Option<Peer>,
    },
    /// The master refuses the client's login or certificate.
    Refuses,
    /// The master gave no usable response, for this reason.
    Unknown(String),
}

impl Standing {
    fn read<B>(master: &Peer, response: &Response<B>) -> Self {
        let header = |name: &str| response.headers().get(name)?.to_str().ok();
        let id = header(MASTER_ID_HEADER).map(str::to_owned);
        let leader = header(LOCATION.as_str()).and_then(|location| {
            let endpoint = endpoint(master).redirected(location).ok()?;
            Peer::at("master", &endpoint.authority()).ok()
        });
        match response.status() {
            StatusCode::TEMPORARY_REDIRECT if leader.is_some() => {
                // IDs are better than addresses: the location has a host name, which the client may not know.
                let leads = match &id {
                    Some(id) => header(LEADER_ID_HEADER) == Some(id),
                    None => leader.as_ref() == Some(master),
                };
                match leads {
                    true => Self::Leads { id },
                    false => Self::Waits { id, leader },
                }
            }
            StatusCode::SERVICE_UNAVAILABLE => Self::Waits { id, leader: None },
            StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN => Self::Refuses,
            status => Self::Unknown(format!("answers {status}, unlike a master")),
        }
    }
}

impl fmt::Display for Standing {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Leads { .. } => f.write_str("leads"),
            Self::Waits { leader: None, .. } => f.write_str("waits for an election"),
            Self::Waits {
                leader: Some(leader),
                ..
            } => write!(f, "refers to {}", leader.authority()),
            Self::Refuses => f.write_str("needs a valid login or certificate"),
            Self::Unknown(reason) => f.write_str(reason),
        }
    }
}

/// Asks one master, again and again. It keeps the connection, because a TLS handshake costs the master far more than
/// the request.
pub(super) struct Asker {
    pub(super) master: Peer,
    node: Node,
    login: Option<Authorization>,
    connection: Option<SendRequest<Full<Bytes>>>,
}

impl Asker {
    pub(super) fn new(master: Peer, node: &Node, login: Option<&Authorization>) -> Self {
        Self {
            master,
            node: node.clone(),
            login: login.cloned(),
            connection: None,
        }
    }

    pub(super) async fn ask(&mut self) -> Standing {
        match timeout(RESPONSE_TIMEOUT, self.request()).await {
            Ok(result) => result.unwrap_or_else(Standing::Unknown),
            Err(_) => Standing::Unknown("does not respond".to_owned()),
        }
    }

    /// Sends the request. Keeps the connection only if the whole response has arrived.
    async fn request(&mut self) -> Result<Standing, String> {
        let endpoint = gateway::route(&endpoint(&self.master)).into_owned();
        let mut request = Request::get(endpoint.path()).header(HOST, endpoint.authority());
        if let Some(login) = &self.login {
            request = request.header(AUTHORIZATION, login.header());
        }
        let mut request = request.body(Full::default()).map_err(|it| it.to_string())?;
        gateway::authorize(request.headers_mut());
        let mut connection = match self.connection.take().filter(|it| !it.is_closed()) {
            Some(connection) => connection,
            None => (connect(&self.node, &endpoint).await).map_err(|it| it.to_string())?,
        };
        let broken = |error: hyper::Error| format!("the connection broke: {}", cause(&error));
        connection.ready().await.map_err(broken)?;
        let response = connection.send_request(request).await.map_err(broken)?;
        let response = gateway::check(response).map_err(|it| it.to_string())?;
        let standing = Standing::read(&self.master, &response);
        let body = Limited::new(response.into_body(), MAX_BODY_BYTES);
        if body.collect().await.is_ok() {
            self.connection = Some(connection);
        }
        Ok(standing)
    }
}

fn endpoint(master: &Peer) -> Endpoint {
    match master {
        Peer::Resolved(pid) => {
            Endpoint::new(pid.address.ip().to_string(), pid.address.port(), PATH)
        }
        Peer::Named { host, port, .. } => Endpoint::new(&**host, *port, PATH),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(status: u16, headers: &[(&str, &str)]) -> String {
        let mut response = Response::builder().status(status);
        for (name, value) in headers {
            response = response.header(*name, *value);
        }
        let master = Peer::at("master", "10.0.0.1:5050").unwrap();
        Standing::read(&master, &response.body(()).unwrap()).to_string()
    }

    #[test]
    fn ids_tell_whether_a_master_leads() {
        let with = |leader| {
            let location = ("Location", "//m1:5050");
            read(
                307,
                &[
                    location,
                    (MASTER_ID_HEADER, "a"),
                    (LEADER_ID_HEADER, leader),
                ],
            )
        };
        assert_eq!(with("a"), "leads");
        assert_eq!(with("b"), "refers to m1:5050");
    }

    #[test]
    fn a_master_of_apache_mesos_leads_if_it_refers_to_itself() {
        assert_eq!(read(307, &[("Location", "//10.0.0.1:5050")]), "leads");
        assert_eq!(read(307, &[("Location", "//m2:1")]), "refers to m2:1");
    }

    #[test]
    fn other_responses_name_no_leader() {
        assert_eq!(read(503, &[]), "waits for an election");
        assert_eq!(read(401, &[]), "needs a valid login or certificate");
        assert!(read(200, &[]).ends_with("unlike a master"));
        assert!(read(307, &[("Location", "ftp://x")]).ends_with("unlike a master"));
    }
}
