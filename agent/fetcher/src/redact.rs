//! Hides credentials in messages.

/// Replaces the user, the password and the query of each URL in a line. Signed URLs have their token in the query.
pub(crate) fn without_credentials(line: &str) -> String {
    let line = without_logins(line);
    let words: Vec<String> = line.split(' ').map(without_query).collect();
    words.join(" ")
}

fn without_query(word: &str) -> String {
    match word.split_once('?') {
        Some((url, query)) if url.contains("://") => {
            // The punctuation of the message stays.
            let end = query
                .trim_end_matches(['\'', '"', ')', ':', ',', '.', '\n'])
                .len();
            format!("{url}?****{}", query.split_at(end).1)
        }
        _ => word.to_owned(),
    }
}

fn without_logins(line: &str) -> String {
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

    #[test]
    fn a_token_in_a_query_is_hidden() {
        assert_eq!(
            without_credentials("why? can't fetch 'https://u:p@host/a.tar?token=abc&x=1': 404"),
            "why? can't fetch 'https://****@host/a.tar?****': 404"
        );
    }
}
