//! Leads a browser from `http://` to `https://`. Programs get an error instead, so that their settings get corrected.

use tokio::io::AsyncWriteExt as _;
use tokio::net::TcpStream;

/// Number of bytes in which a request's headers are looked for.
const PEEK_BYTES: usize = 4 << 10;

/// Responds with a redirect if the bytes that have arrived ask for a page. Returns whether they do.
pub(super) async fn answer(stream: &mut TcpStream) -> bool {
    let mut head = vec![0; PEEK_BYTES];
    let length = stream.peek(&mut head).await.unwrap_or(0);
    head.truncate(length);
    let Some(url) = location(&String::from_utf8_lossy(&head)) else {
        return false;
    };
    // Unread bytes would make the end of the connection a reset.
    let _ = stream.try_read(&mut head);
    let response = format!(
        "HTTP/1.1 302 Found\r\nLocation: {url}\r\nContent-Length: 0\r\nConnection: close\r\n\r\n"
    );
    let _ = stream.write_all(response.as_bytes()).await;
    true
}

fn location(head: &str) -> Option<String> {
    let header = |name: &str| {
        let mut headers = head.lines().filter_map(|line| line.split_once(':'));
        headers
            .find(|it| it.0.eq_ignore_ascii_case(name))
            .map(|it| it.1.trim())
    };
    let target = head.strip_prefix("GET /")?.split(' ').next()?;
    let url = format!("https://{}/{target}", header("host")?);
    (header("accept")?.contains("text/html") && url.bytes().all(|it| it.is_ascii_graphic()))
        .then_some(url)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_plain_requests_for_pages_are_redirected() {
        let of = |line, accept| {
            location(&format!(
                "{line} HTTP/1.1\r\nHost: a:1\r\nAccept: {accept}\r\n\r\n"
            ))
        };
        assert_eq!(
            of("GET /b?c", "text/html").as_deref(),
            Some("https://a:1/b?c")
        );
        assert_eq!(of("GET /", "*/*"), None);
        assert_eq!(of("POST /", "text/html"), None);
        assert_eq!(of("GET /\rSet-Cookie:a", "text/html"), None);
    }
}
