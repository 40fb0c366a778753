//! Parts that find each other through the proxies.

use std::io::{self, Read as _, Write as _};
use std::net::{SocketAddr, TcpListener, TcpStream};

use serde_json::json;
use tests::cluster::Cluster;
use tests::process::EVENT_TIMEOUT;

use super::WEB_SERVER;
use super::require_web_server;
use crate::loopback::scheduler_api::{
    QUICK, ServiceCluster, assert_has, eventually, start_scheduler, subscribed,
};

/// Returns the body of a successful response.
pub(crate) fn get(address: SocketAddr, path: &str) -> io::Result<String> {
    let (mut stream, mut response) = (TcpStream::connect(address)?, String::new());
    stream.set_read_timeout(Some(EVENT_TIMEOUT))?;
    stream.write_all(format!("GET {path} HTTP/1.0\r\n\r\n").as_bytes())?;
    stream.read_to_string(&mut response)?;
    match response.split_once("\r\n\r\n") {
        Some((head, body)) if head.contains(" 200 ") => Ok(body.trim().to_owned()),
        _ => Err(io::Error::other(response)),
    }
}

#[test]
fn two_agents_share_a_port_once_it_is_free_and_pods_and_marathons_apps_take_part() {
    require_web_server();
    let mut cluster = Cluster::master(&["--allocation_interval=50ms"]);
    for ports in ["29100-29149", "29150-29189"] {
        let resources = format!("--resources=cpus:8;mem:4096;disk:1000;ports:[{ports}]");
        cluster.add_agent(&[&resources, "--hostname=127.0.0.1"]);
    }
    let scheduler = start_scheduler(&cluster, "scheduler", &["--publish_service_ports"]);
    let site = ServiceCluster {
        address: subscribed(&scheduler),
        scheduler,
        cluster,
    };
    let local = |port: u16| SocketAddr::from(([127, 0, 0, 1], port));
    let squatter = TcpListener::bind(local(29_190)).unwrap();
    let web = format!(
        "service: web\ncommand: {WEB_SERVER}\nenv: {{VERSION: v1}}\nhealth: /\n\
         ports: [{{publish: 29190}}]\n{QUICK}"
    );
    site.mesos(0, "deploy --no-wait -", &web);
    let status = || site.mesos(0, "status web", "");
    let taken = "port 29190 is not published: on 127.0.0.1, another program listens on it";
    eventually("the status names the port", || status().contains(taken));
    drop(squatter);
    eventually("the port is opened", || !status().contains("not published"));
    site.wait_for_deployments();
    assert_eq!(get(local(29_190), "/").unwrap(), "v1");

    let update = site.call("PUT", "/v2/apps/web", &json!({"instances": 2}));
    assert_eq!(update.status, 200, "{}", update.text());
    assert_has(&site.mesos(0, "show web", ""), "publish: 29190");
    assert_eq!(site.get("/v2/apps")["apps"].as_array().unwrap().len(), 1);

    let other = "service: other\ncommand: sleep 600\n";
    let refusal = site.deploy(1, &format!("{other}ports: [{{publish: 29190}}]"));
    assert_has(&refusal, ":3:");
    assert_has(&refusal, "'web' has that port");
    assert_has(&site.deploy(1, &format!("{other}uses: [wbe]")), ":3:");

    let copy =
        "busybox wget -q http://$WEB_ADDRESS/index.html; exec busybox httpd -f -p $ENDPOINT_HTTP";
    let container = json!({
        "name": "copy",
        "resources": {"cpus": 0.1, "mem": 32},
        "exec": {"command": {"shell": copy}},
        "endpoints": [{"name": "http", "hostPort": 0}],
    });
    let pod = json!({"id": "pod", "uses": ["web"], "containers": [container]});
    let app = json!({"id": "app", "cmd": WEB_SERVER, "env": {"VERSION": "v2"}, "ports": [29_191]});
    site.deploy(0, &json!([pod, app]).to_string());
    assert_eq!(get(local(29_191), "/").unwrap(), "v2");
    let address = |name: &str| {
        let lines = site.mesos(0, &format!("addresses {name} --all"), "");
        Vec::from_iter(lines.lines().map(|it| it.parse::<SocketAddr>().unwrap()))
    };
    eventually("the pod has fetched the page", || {
        get(address("pod")[0], "/").is_ok_and(|it| it == "v1")
    });
    let metrics = |proxy| get(proxy, "/metrics").unwrap_or_default();
    let metrics = String::from_iter(address("mesos-proxy").into_iter().map(metrics));
    assert_has(&metrics, "\nmesos_proxy_connections_max 4096\n");
}
