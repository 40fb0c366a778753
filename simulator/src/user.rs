//! HTTP requests to the framework, from a host of their own.

use std::cell::Cell;
use std::rc::Rc;

use bytes::Bytes;
use client::http_client::{Client, Endpoint};
use http::Method;
use runtime::Node;
use thiserror::Error;
use tokio::sync::mpsc;

use crate::cluster::Cluster;
use crate::framework::FRAMEWORK_HOST;
use crate::parts::NODE_PORT;

/// The reason why an HTTP request has failed.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum HttpError {
    /// The response has this status, which is no success, and this body.
    #[error("status {0}: {1}")]
    Status(u16, String),
    /// There is no response, for example during a restart. The request may have been handled.
    #[error("no response: {0}")]
    NoResponse(String),
}

/// The test's end of the host that sends requests.
pub(crate) struct User {
    requests: mpsc::UnboundedSender<(Method, Endpoint, Bytes)>,
    response: Rc<Cell<Option<Result<String, HttpError>>>>,
}

impl Cluster {
    /// Sends a GET request to the framework, waits, and returns the body of the response.
    ///
    /// # Errors
    ///
    /// If there is no successful response within 30 seconds.
    pub fn get(&mut self, path: &str) -> Result<String, HttpError> {
        self.request(Method::GET, path, "")
    }

    /// Sends a POST request to the framework, waits, and returns the body of the response.
    ///
    /// # Errors
    ///
    /// If there is no successful response within 30 seconds.
    pub fn post(&mut self, path: &str, body: &str) -> Result<String, HttpError> {
        self.request(Method::POST, path, body)
    }

    fn request(&mut self, method: Method, path: &str, body: &str) -> Result<String, HttpError> {
        assert!(
            self.framework.is_some(),
            "start the framework before a request to it"
        );
        let user = self.user.take().unwrap_or_else(|| self.add_user());
        let endpoint = Endpoint::new(self.sim.lookup(FRAMEWORK_HOST).to_string(), NODE_PORT, path);
        // The host runs as long as the simulation.
        let _ = user
            .requests
            .send((method, endpoint, body.to_owned().into()));
        let response = self.wait_for("a response", |_| user.response.take());
        self.user = Some(user);
        response
    }

    fn add_user(&mut self) -> User {
        let (requests, mut waiting) = mpsc::unbounded_channel::<(Method, Endpoint, Bytes)>();
        let response = Rc::new(Cell::new(None));
        let (responses, lives) = (Rc::clone(&response), self.lives.clone());
        self.sim.client("user", async move {
            let client = Client::new(Node::offline(lives.world()), None);
            while let Some((method, endpoint, body)) = waiting.recv().await {
                responses.set(Some(match client.request(method, &endpoint, body).await {
                    Ok(response) => text_of(&response),
                    Err(error) => Err(HttpError::NoResponse(error.to_string())),
                }));
            }
            Ok(())
        });
        // Lets a framework that was just started open its port.
        self.advance(std::time::Duration::from_millis(1));
        User { requests, response }
    }
}

fn text_of(response: &http::Response<Bytes>) -> Result<String, HttpError> {
    let text = String::from_utf8_lossy(response.body()).into_owned();
    match response.status() {
        status if status.is_success() => Ok(text),
        status => Err(HttpError::Status(status.as_u16(), text)),
    }
}
