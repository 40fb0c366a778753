//! Marathon's pods, through its API and through the commands.

use serde_json::{Value, json};
use tests::http;

use super::require_web_server;
use crate::loopback::scheduler_api::{ServiceCluster, assert_has};

/// Returns a pod whose first container writes a page and finishes, and whose second one serves it.
fn pod(version: u8) -> Value {
    let small = json!({"cpus": 0.1, "mem": 32});
    json!({
        "id": "/shop/web",
        "environment": {"VERSION": version.to_string()},
        "volumes": [{"name": "site"}],
        "containers": [
            {
                "name": "build", "resources": small,
                "exec": {"command": {"shell": "echo $VERSION > out/index.html; echo built"}},
                "volumeMounts": [{"name": "site", "mountPath": "out"}],
            },
            {
                "name": "serve", "resources": small,
                "exec": {"command": {"shell": "echo serving; exec busybox httpd -f -h www -p $ENDPOINT_WEB"}},
                "volumeMounts": [{"name": "site", "mountPath": "www"}],
                "endpoints": [{"name": "web", "hostPort": 0, "protocol": ["http"]}],
                "healthCheck": {"http": {"endpoint": "web", "path": "/"}, "delaySeconds": 0, "intervalSeconds": 1},
            },
        ],
    })
}

/// Returns the page of the pod's only instance, and that instance's status.
fn page(site: &ServiceCluster) -> (String, Value) {
    let mut status = site.get("/v2/pods/shop/web::status");
    assert_eq!(status["status"], "STABLE", "{status:#}");
    let instance = status["instances"][0].take();
    let port = &instance["containers"][1]["endpoints"][0]["allocatedHostPort"];
    let address = format!("127.0.0.1:{port}").parse().unwrap();
    (http::get(address, "/").text(), instance)
}

#[test]
fn a_pod_is_created_updated_killed_and_deleted() {
    require_web_server();
    let site = ServiceCluster::start(30_500);
    let created = site.call("POST", "/v2/pods", &pod(1));
    assert_eq!(created.status, 201, "{}", created.text());
    assert_eq!(site.call("POST", "/v2/pods", &pod(1)).status, 409);
    assert_has(
        &site.deploy(0, &pod(1).to_string()),
        "shop/web 1/1, healthy",
    );
    assert_eq!(page(&site).0, "1\n");
    assert_eq!(site.get("/v2/apps")["apps"], json!([]));

    let logs = site.mesos(0, "logs shop/web", "");
    assert_has(&logs, "/build | built\n");
    assert_has(&logs, "/serve | serving\n");
    assert_has(&site.mesos(0, "status shop/web", ""), "/serve ");
    assert_has(&http::get(site.address, "/ui/shop/web").text(), ".build.1");
    assert_has(
        &site.deploy(0, &site.get("/v2/groups").to_string()),
        "shop/web: unchanged",
    );

    assert_eq!(site.call("PUT", "/v2/pods/other", &pod(2)).status, 400);
    let updated = site.call("PUT", "/v2/pods/shop/web", &pod(2));
    assert!(updated.header("marathon-deployment-id").is_some());
    assert_eq!(
        site.get("/v2/deployments")[0]["affectedPods"],
        json!(["/shop/web"])
    );
    site.wait_for_deployments();
    let (text, instance) = page(&site);
    assert_eq!(text, "2\n");
    let first = site.get("/v2/pods/shop/web::versions")[1].take();
    let first = site.get(&format!(
        "/v2/pods/shop/web::versions/{}",
        first.as_str().unwrap()
    ));
    assert_eq!(first, created.json());

    let path = format!(
        "/v2/pods/shop/web::instances/{}",
        instance["id"].as_str().unwrap()
    );
    assert_eq!(
        site.call("DELETE", &path, &json!(null)).json()["id"],
        instance["id"]
    );
    assert_eq!(
        site.call("DELETE", "/v2/pods/shop/web", &json!(null))
            .status,
        202
    );
    site.wait_for_deployments();
    assert_eq!(http::get(site.address, "/v2/pods/shop/web").status, 404);
    assert_eq!(site.cluster.metric("master/tasks_running"), 0.0);
}
