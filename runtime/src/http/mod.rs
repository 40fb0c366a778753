//! The HTTP server of a node: messages from other nodes, endpoints, and event streams on one port.

mod access;
mod actor;
mod allowed_hosts;
mod answers;
mod app;
mod body;
mod chunks;
mod cors;
mod endpoints;
mod gate;
mod node;
mod origin;
mod published;
mod readers;
mod request;
mod response;
mod settings;
mod site;
mod stream;
mod upload;

pub use access::Access;
pub(crate) use app::App;
pub use chunks::{BodyWriter, Chunks};
pub(crate) use endpoints::Endpoints;
pub(crate) use node::HttpState;
pub use published::{Help, Published};
pub use request::{Method, Request};
pub use response::{Body, Responder, Response};
pub use settings::{FLAGS, Settings};
pub use stream::{StreamError, StreamHead, StreamReader, StreamWriter};
pub use upload::Upload;
