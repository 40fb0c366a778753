//! Fuzzes the addresses of masters and ZooKeeper.

use daemon::flags::{MasterLocator, ZkUrl, hide_credentials};

/// Asserts that a displayed URL doesn't contain its password.
pub(crate) fn run(data: &[u8]) {
    let text = String::from_utf8_lossy(data);
    let _ = text.parse::<MasterLocator>();
    if let Ok(url) = text.parse::<ZkUrl>() {
        assert!(!url.servers.is_empty());
        let shown = url.to_string();
        if let Some((_, password)) = url.credentials.as_deref().and_then(|c| c.split_once(':'))
            && password.len() > 8
            && password.bytes().all(|byte| byte.is_ascii_alphanumeric())
            && !format!("{}{}", url.servers.join(","), url.path).contains(password)
        {
            assert!(!shown.contains(password), "{shown}");
            assert!(!hide_credentials(text.trim()).contains(password));
        }
    }
}

pub(crate) fn seeds() -> Vec<Vec<u8>> {
    crate::owned(&[
        b"127.0.0.1:5050",
        b"master@host:5050",
        b"zk://user:password1@a:1,b:2/mesos",
        b"zk://a:1/",
    ])
}
