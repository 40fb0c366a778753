//! Protects against requests that web pages of other origins make (CSRF), and DNS rebinding.
//!
//! A page of any origin can send forms to this node and load scripts (JSONP) from it. On a node
//! that listens on loopback it reaches what no other machine can. And if the page's own name is
//! changed to 127.0.0.1 (DNS rebinding), the browser lets it read every response.

use std::net::{IpAddr, SocketAddr};

use crate::http::allowed_hosts::{AllowedHosts, Authority};
use crate::http::request::{Method, Request};
use crate::http::response::Response;
use crate::http::settings::Settings;

/// The refusal of a request that a page of another origin makes.
const READ_ONLY: &str = "Requests from web pages of other origins may only read, without JSONP.";
const NO_JSONP: &str = "This daemon serves no JSONP. Leave 'jsonp' out.\n";

/// Returns the refusal if a request comes from a web page of an unlisted origin and would write or
/// load a script, or if it reaches a loopback address by a foreign name.
pub(super) fn refusal(
    request: &Request,
    hostname: Option<&str>,
    settings: &Settings,
) -> Option<Response> {
    if !settings.serves_jsonp && request.query("jsonp").is_some() {
        return Some(Response::text(403, NO_JSONP));
    }
    let allowed = &settings.allowed_hosts;
    let is_listed = settings.allowed_origins.origin_of(request).is_some();
    let forgery = forgery(request, allowed).filter(|_| !is_listed);
    let text = forgery.or_else(|| {
        let host = Authority::parse(request.header("host")?).host;
        let is_refused = is_loopback(request.peer())
            && !allowed.contains_host(&host)
            && is_foreign(&host, hostname);
        is_refused.then(|| {
            format!(
                "'{host}' is not a name of this machine. Use its address, or add the name to \
                 --allowed_hosts."
            )
        })
    })?;
    Some(Response::text(403, text))
}

/// Returns the reason for a refusal if a browser says that a page of another origin makes the
/// request, and the request does more than read. Other clients say nothing about it.
fn forgery(request: &Request, allowed: &AllowedHosts) -> Option<String> {
    let writes = !matches!(request.method(), Method::Get | Method::Head);
    // Browsers send this header to loopback addresses and with TLS.
    let is_forged = match request.header("sec-fetch-site") {
        Some("same-origin" | "none") => false,
        // Pages of Apache Mesos' master load scripts from agents on the same machine.
        Some("same-site") => writes,
        Some(_) => writes || request.query("jsonp").is_some(),
        // They send `Origin` with each request that writes.
        None => {
            let origin = request.header("origin").filter(|_| writes)?;
            return (!is_own(origin, request, allowed)).then(|| {
                format!(
                    "{READ_ONLY} If '{origin}' is a reverse proxy for this daemon, add its host \
                     name to --allowed_hosts."
                )
            });
        }
    };
    is_forged.then(|| READ_ONLY.to_owned())
}

/// Returns whether the page at `origin` came from this node, perhaps through a proxy.
fn is_own(origin: &str, request: &Request, allowed: &AllowedHosts) -> bool {
    let (default_port, address) = match origin.split_once("://") {
        Some(("http", address)) => (80, address),
        Some(("https", address)) => (443, address),
        _ => return false,
    };
    let parse = |address: &str| {
        let Authority { host, port } = Authority::parse(address);
        (host, port.unwrap_or(default_port))
    };
    let origin = parse(address);
    // A page can't send `X-Forwarded-Host` to another origin: the browser would ask first, and get
    // no permission. The first of several proxies is the one that the browser addressed.
    let addressed = ["host", "x-forwarded-host"]
        .into_iter()
        .filter_map(|name| request.header(name)?.split(',').next());
    allowed.contains_origin(&origin.0, origin.1) || addressed.map(parse).any(|it| it == origin)
}

fn is_loopback(peer: Option<SocketAddr>) -> bool {
    peer.is_some_and(|peer| peer.ip().to_canonical().is_loopback())
}

/// Returns whether a name could belong to a web page's server. Nobody can register a name without a
/// dot.
fn is_foreign(host: &str, hostname: Option<&str>) -> bool {
    let is_known = |known: &str| known.trim_end_matches('.').eq_ignore_ascii_case(host);
    host.contains('.')
        && host.parse::<IpAddr>().is_err()
        && !host.ends_with(".localhost")
        && !hostname.is_some_and(is_known)
        && !rustix::system::uname()
            .nodename()
            .to_str()
            .is_ok_and(is_known)
}

#[cfg(test)]
mod tests {
    use actix_web::http::header::{HeaderName, HeaderValue};

    use super::*;

    fn request(method: &str, target: &str, headers: &[(&'static str, &str)]) -> Request {
        let headers = headers.iter().map(|(name, value)| {
            let value = HeaderValue::from_str(value).unwrap();
            (HeaderName::from_static(name), value)
        });
        let peer = Some(([127, 0, 0, 1], 9).into());
        Request {
            headers: headers.collect(),
            ..Request::new(Method::parse(method), target, peer)
        }
    }

    fn is_refused(method: &str, target: &str, headers: &[(&'static str, &str)]) -> bool {
        let settings = Settings {
            allowed_hosts: AllowedHosts::parse("proxy.example, gate.example:8080").unwrap(),
            ..Settings::default()
        };
        let request = request(method, target, headers);
        refusal(&request, Some("node.example"), &settings).is_some()
    }

    #[test]
    fn pages_behind_a_proxy_may_write() {
        for (host, origin, refused) in [
            ("127.0.0.1:5050", "http://proxy.example", false),
            ("127.0.0.1:5050", "https://PROXY.example:8443", false),
            ("gate.example", "http://gate.example:8080", false),
            ("node.example:80", "http://node.example", false),
            ("gate.example", "http://gate.example:31000", true),
            ("node.example", "http://node.example:31000", true),
            ("proxy.example", "http://proxy.example.evil.example", true),
        ] {
            let headers = [("host", host), ("origin", origin)];
            assert_eq!(is_refused("POST", "/", &headers), refused, "{origin}");
        }
        let host = ("host", "127.0.0.1:5050");
        let forwarded = ("x-forwarded-host", "outer.example:81, inner.example");
        let origin = |origin| [host, forwarded, ("origin", origin)];
        assert!(!is_refused("POST", "/", &origin("http://outer.example:81")));
        assert!(is_refused("POST", "/", &origin("http://evil.example:81")));
        let cross = ("sec-fetch-site", "cross-site");
        let listed = ("origin", "http://proxy.example");
        assert!(is_refused("POST", "/", &[host, cross, listed]));
    }

    #[test]
    fn pages_of_other_origins_may_only_read() {
        let cross = ("sec-fetch-site", "cross-site");
        assert!(is_refused("POST", "/teardown", &[cross]));
        assert!(is_refused("GET", "/state?jsonp=f", &[cross]));
        assert!(!is_refused("GET", "/state", &[cross]));
        let same_site = ("sec-fetch-site", "same-site");
        assert!(is_refused("POST", "/teardown", &[same_site]));
        assert!(!is_refused("GET", "/state?jsonp=f", &[same_site]));
        let same_origin = ("sec-fetch-site", "same-origin");
        assert!(!is_refused("POST", "/teardown", &[same_origin]));
        let host = ("host", "10.0.0.1:5050");
        assert!(is_refused(
            "POST",
            "/",
            &[host, ("origin", "http://evil.example")]
        ));
        assert!(is_refused("POST", "/", &[host, ("origin", "null")]));
        assert!(!is_refused(
            "POST",
            "/",
            &[host, ("origin", "http://10.0.0.1:5050")]
        ));
        assert!(!is_refused("POST", "/?jsonp=f", &[host]), "a program");
    }

    #[test]
    fn loopback_is_reached_by_its_own_names() {
        for (host, refused) in [
            ("127.0.0.1:5050", false),
            ("[::1]:5050", false),
            ("localhost:5050", false),
            ("mesos.localhost", false),
            ("master", false),
            ("node.example:5050", false),
            ("Proxy.Example:8080", false),
            ("gate.example", false),
            ("sub.proxy.example", true),
            ("evil.example:5050", true),
            ("evil.example.", true),
            ("evil.example", true),
        ] {
            assert_eq!(
                is_refused("GET", "/state", &[("host", host)]),
                refused,
                "{host}"
            );
        }
    }
}
