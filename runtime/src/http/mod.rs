//! The HTTP server of a node: messages from other nodes, endpoints, and event streams on one port.

mod access;
mod allowed_hosts;
mod answers;
mod app;
mod body;
mod chunks;
mod connection;
mod cors;
mod delivery;
mod domain_socket;
mod gate;
mod held;
mod origin;
mod readers;
mod request;
mod response;
mod server;
mod settings;
mod site;
mod stream;
mod upload;

pub use access::Access;
pub(crate) use answers::Answers;
pub use chunks::{BodyWriter, Chunks};
pub(crate) use gate::SlowClients;
pub(crate) use held::Bodies;
pub(crate) use readers::Readers;
pub use request::{Method, Request};
pub use response::{Body, Responder, Response};
pub(crate) use server::{connection_limit, serve};
pub use settings::{FLAGS, Settings};
pub(crate) use site::Site;
pub use site::{Help, Published};
pub(crate) use stream::Streams;
pub use stream::{StreamError, StreamHead, StreamReader, StreamWriter};
pub use upload::Upload;
