//! Requests of a web page that is served from somewhere else.

use serde_json::json;
use tests::cluster::{Cluster, write_credentials};
use tests::http;

const PAGE: &str = "https://ui.example";
/// The header for `ops` and `dev`, whose secret is `secret`.
const OPS: (&str, &str) = ("Authorization", "Basic b3BzOnNlY3JldA==");
const DEV: (&str, &str) = ("Authorization", "Basic ZGV2OnNlY3JldA==");

#[test]
fn listed_pages_read_the_log_and_metrics_within_the_acls() {
    let folder = tempfile::tempdir().unwrap();
    let credentials = folder.path().join("credentials");
    write_credentials(&credentials, "ops secret\ndev", "secret");
    let not_dev = |object: &str| {
        json!([{"principals": {"values": ["ops"]}, object: {"type": "ANY"}},
            {"principals": {"type": "NONE"}, object: {"type": "ANY"}}])
    };
    let acls = json!({"access_mesos_logs": not_dev("logs"), "get_endpoints": not_dev("paths")});
    let cors = format!("--http_cors_allowed_origins=http://other.example:81,{PAGE}");
    let mut cluster = Cluster::master(&[
        &cors,
        "--authenticate_http_readonly",
        "--authenticate_http_readwrite",
        &format!("--credentials={}", credentials.display()),
        &format!("--acls={acls}"),
        &format!("--log_dir={}", folder.path().display()),
    ]);
    let (master, agent) = (cluster.address, cluster.add_agent(&[&cors]));

    for daemon in [master, agent] {
        let preflight = |origin| {
            let asks = ("Access-Control-Request-Method", "POST");
            http::call(
                daemon,
                "OPTIONS",
                "/api/v1",
                &[("Origin", origin), asks],
                b"",
            )
        };
        let allowed = preflight(PAGE);
        assert_eq!(allowed.status, 200);
        assert_eq!(allowed.header("access-control-allow-origin"), Some(PAGE));
        let headers = allowed.header("access-control-allow-headers").unwrap();
        assert!(headers.contains("Authorization, Content-Type"), "{headers}");
        let refused = preflight("https://ui.example:8443");
        assert_eq!(refused.status, 403);
        assert_eq!(refused.header("access-control-allow-origin"), None);
    }

    let read_log = |origin, login, range| {
        let headers = [
            ("Origin", origin),
            ("Sec-Fetch-Site", "cross-site"),
            ("Content-Type", "application/json"),
            login,
        ];
        let call = json!({"type": "READ_LOG", "read_log": range}).to_string();
        http::call(master, "POST", "/api/v1", &headers, call.as_bytes())
    };
    let answer = read_log(PAGE, OPS, json!({"offset": 1, "length": 3}));
    assert_eq!(
        answer.header("access-control-allow-credentials"),
        Some("true")
    );
    assert_eq!(answer.header("vary"), Some("Origin"));
    let log = answer.json();
    assert_eq!(log["type"], "READ_LOG");
    assert!(log["read_log"]["size"].as_u64().unwrap() > 100, "{log}");
    assert_eq!(log["read_log"]["data"].as_str().unwrap().len(), 4, "Base64");
    let beyond = read_log(PAGE, OPS, json!({"offset": 1_u64 << 40})).json();
    assert_eq!(beyond["read_log"]["data"], "");
    assert_eq!(
        read_log("https://unlisted.example", OPS, json!({})).status,
        403
    );
    let forbidden = read_log(PAGE, DEV, json!({}));
    assert_eq!(forbidden.status, 403);
    assert_eq!(forbidden.header("access-control-allow-origin"), Some(PAGE));

    let status = |path, headers: &[_]| http::call(master, "GET", path, headers, b"").status;
    assert_eq!(status("/metrics", &[]), 401);
    assert_eq!(status("/metrics", &[DEV]), 403);
    assert_eq!(status("/metrics", &[OPS]), 200);
    assert_eq!(status("/missing-agents", &[]), 401);
}
