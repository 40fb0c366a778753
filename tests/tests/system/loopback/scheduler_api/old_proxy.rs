//! A proxy of release 1.12 that still runs after an upgrade.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;

use tests::cluster::Cluster;

use super::{QUICK, ServiceCluster, assert_has, eventually, start_scheduler, subscribed};

/// Speaks as that proxy does: it knows only numbers as ports, and closes the connection on any other key.
const PROXY: &str = r#"#!/usr/bin/python3
import json, os, socketserver
class Control(socketserver.StreamRequestHandler):
    def handle(self):
        if self.rfile.readline() != b"mesos-proxy/1\n":
            while self.rfile.readline().strip():
                pass
            return self.wfile.write(b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n")
        self.wfile.write(b"challenge\n")
        ports = {}
        for line in self.rfile:
            if body := line.partition(b" ")[2].strip():
                ports = {int(it): None for it in json.loads(body)}
            self.wfile.write(json.dumps({"ports": ports}).encode() + b"\n")
socketserver.ThreadingTCPServer.allow_reuse_address = True
socketserver.ThreadingTCPServer(("127.0.0.1", int(os.environ["PORT0"])), Control).serve_forever()
"#;

#[test]
fn it_keeps_getting_tcp_ports_and_the_status_names_those_that_it_lacks() {
    let mut cluster = Cluster::master(&["--allocation_interval=50ms"]);
    let resources = "--resources=cpus:8;mem:4096;disk:1000;ports:[26850-26889]";
    cluster.add_agent(&[resources, "--hostname=127.0.0.1"]);
    let programs = tempfile::tempdir().unwrap();
    let program = programs.path().join("mesos");
    fs::write(&program, PROXY).unwrap();
    for path in [programs.path(), &program] {
        fs::set_permissions(path, fs::Permissions::from_mode(0o755)).unwrap();
    }
    let flag = format!("--proxy_search_path={}", programs.path().display());
    let scheduler = start_scheduler(&cluster, "scheduler", &[&flag]);
    let site = ServiceCluster {
        address: subscribed(&scheduler),
        scheduler,
        cluster,
    };
    let service = |protocol| {
        let ports = format!("ports: [{{publish: 26890, protocol: {protocol}}}]");
        format!("service: {protocol}\ncommand: sleep 600\n{ports}\n{QUICK}")
    };
    site.mesos(0, "deploy --no-wait -", &service("udp"));
    let status = || site.mesos(0, "status udp", "");
    let fault = "port 26890/udp is not published: the proxy on 127.0.0.1 is of release 1.12";
    eventually("the status names the proxy", || status().contains(fault));
    assert_has(&status(), "mesos restart mesos-proxy");
    site.deploy(0, &service("tcp"));
    assert!(site.get("/v1/workloads/tcp")["port_fault"].is_null());
}
