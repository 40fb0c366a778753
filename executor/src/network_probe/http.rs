//! The requests of HTTP probes. Apache Mesos runs `curl -L -k`, and tasks rely on the way in which that judges.

use std::io::{self, Read, Write};

use super::response::{self, Outcome};
use super::socket::{Socket, host_addresses};
use super::tls;
use super::url::Url;

/// Maximum number of redirects to follow, as in curl.
const MAX_REDIRECTS: usize = 50;

/// Requests a URL through a connection to its host, and follows redirects. Returns the last status code.
pub(super) fn get(mut url: Url, mut socket: Socket) -> io::Result<u16> {
    let (deadline, mut redirects) = (socket.deadline, 0);
    loop {
        let outcome = match url.is_encrypted {
            true => exchange(tls::encrypt(socket, &url.host)?, &url),
            false => exchange(socket, &url),
        };
        let location = match outcome? {
            Outcome::Status(code) => return Ok(code),
            Outcome::Redirect(location) => location,
        };
        redirects += 1;
        if redirects > MAX_REDIRECTS {
            let words = format!("the task redirects more than {MAX_REDIRECTS} times");
            return Err(io::Error::other(words));
        }
        let failed = |error| io::Error::other(format!("cannot follow a redirect: {error}"));
        url = url.join(&location).map_err(failed)?;
        socket = host_addresses(&url.host, url.port)
            .and_then(|addresses| Socket::connect(addresses, deadline))
            .map_err(failed)?;
    }
}

fn exchange(mut stream: impl Read + Write, url: &Url) -> io::Result<Outcome> {
    let (target, host) = (url.target(), url.authority());
    let mut request = format!("GET {target} HTTP/1.1\r\nHost: {host}\r\n");
    if let Some(credentials) = &url.credentials {
        request += &format!("Authorization: Basic {credentials}\r\n");
    }
    request += "User-Agent: mesos\r\nAccept: */*\r\n\r\n";
    stream.write_all(request.as_bytes())?;
    stream.flush()?;
    response::read(stream)
}
