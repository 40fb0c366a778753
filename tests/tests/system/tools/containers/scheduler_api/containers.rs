//! A service in Docker.

use std::net::SocketAddr;
use std::process::Command;

use tests::docker::DockerCluster;
use tests::http;
use tests::process::{Process, program};

use crate::loopback::scheduler_api::{assert_has, mesos_at, run, subscribed};

#[test]
fn a_docker_image_runs_as_a_service() {
    let cluster = DockerCluster::start(&["--no-hostname_lookup"]);
    let (ip, work_dir) = (cluster.ip(), cluster.engine.folder.path().join("scheduler"));
    let master = tests::cluster::address(&cluster.master);
    cluster.on_host(|| {
        let scheduler = Process::start(
            Command::new(program("mesos-scheduler"))
                .args([format!("--ip={ip}"), format!("--hostname={ip}")])
                .args(["--port=0", &format!("--master={master}")])
                .arg(format!("--work_dir={}", work_dir.display())),
        );
        let address = subscribed(&scheduler);
        let web = "service: web\nimage: busybox\nenv: {VERSION: 1}\nports: [{container: 80}]\n\
                   command: echo $FROM_IMAGE $VERSION > index.html; exec httpd -f -p 80\n\
                   health: {path: /, interval: 100ms}\nrollout: {handover: 0}\nkill_grace: 100ms";
        let deployed = run(&mut mesos_at(master), 0, "deploy --timeout=60 -", web);
        assert_has(&deployed, "web 1/1, healthy");

        let status = http::get(address, "/v1/workloads/web").json();
        let instance = status["instances"][0]["addresses"][0].as_str().unwrap();
        let instance: SocketAddr = instance.parse().unwrap();
        assert_eq!(http::get(instance, "/").text(), "image 1\n");

        let ask = "job: ask\nimage: busybox\nnetwork: bridge\nuses: [web]\nretries: 0\n\
                   command: wget -O- http://$WEB_ADDRESS";
        run(&mut mesos_at(master), 0, "deploy -", ask);
        run(&mut mesos_at(master), 0, "trigger ask", "");
        run(&mut mesos_at(master), 0, "remove ask", "");
        run(&mut mesos_at(master), 0, "remove web", "");
        cluster.engine.wait_for_containers(0, &[]);
    });
}
