//! Hides credentials in messages.

/// Replaces the user and password of each URL in a line.
pub(crate) fn without_credentials(line: &str) -> String {
    let mut parts = line.split("://");
    let mut shown = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let url = part.split(' ').next().unwrap_or_default();
        // A password may contain a slash by mistake, so don't rely on that to end the host.
        let is_credentials = |it: &str| it.contains(':') || !it.contains('/');
        match url
            .rfind('@')
            .filter(|end| is_credentials(url.split_at(*end).0))
        {
            Some(end) => shown.extend(["://****", part.split_at(end).1]),
            None => shown.extend(["://", part]),
        }
    }
    shown
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_credentials_are_hidden() {
        assert_eq!(
            without_credentials("'http://u:p@s/s@a/b' or 'https://c/@d'"),
            "'http://****@a/b' or 'https://c/@d'"
        );
    }
}
