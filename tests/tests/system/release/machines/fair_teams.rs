//! One team takes all that ordinary commands let it take. The other works as on an empty cluster of its share.

use std::fs;

use tests::images::TestImage;
use tests::machines::Machine;

use crate::machines::{assert_refused, await_agent, machines};

/// Makes a project whose service fills its volume while the file `write` is in it.
const PROJECT: &str = r#"
mkdir -p $PROJECT; cd $PROJECT
cat > compose.yaml <<'END'
services:
  db:
    image: busybox
    command: sh -c 'while sleep 1; do [ ! -e /data/write ] || head -c 5000000 /dev/zero >> /data/log; done'
    stop_grace_period: 1s
    volumes: [data:/data]
  web:
    image: busybox
    command: httpd -f -p 8080
    stop_grace_period: 1s
volumes:
  data:
END
mesos deploy compose.yaml"#;

/// A member of a team at the laptop.
#[derive(Clone, Copy)]
struct Member<'a>(&'a Machine, &'static str);

impl Member<'_> {
    fn script(self, command: &str) -> String {
        format!("export XDG_CONFIG_HOME=/root/{}\n{command}", self.1)
    }

    #[track_caller]
    fn run(self, command: &str) -> String {
        let printed = self.0.run(&self.script(command));
        println!("{}$ {command}\n{printed}", self.1);
        printed
    }

    #[track_caller]
    fn wait_until(self, command: &str) {
        println!("{}", self.0.wait_until(&self.script(command)));
    }

    #[track_caller]
    fn is_refused(self, command: &str, reason: &str) {
        assert_refused(self.0, &self.script(command), reason);
    }
}

#[test]
fn a_greedy_team_leaves_the_other_its_share() {
    let machines = machines(2);
    let (server, laptop) = (&machines[1], &machines[2]);
    fs::create_dir_all(server.path("/images")).unwrap();
    TestImage::busybox().save(&server.path("/images"), "busybox");
    laptop.run("apt install ./mesos_*.deb");
    server.run(
        "apt install ./mesos_*.deb; cd /etc/mesos-agent
         echo /images > docker_registry; echo 'cpus:8;mem:8192;disk:200' > resources
         echo 10secs > /etc/mesos-master/fair_share_timeout
         mesos init --servers 10.0.0.1",
    );
    await_agent(server, 1);
    let [hog, shop] = ["hog", "shop"].map(|team| {
        let token = server.run(&format!(
            r"mesos teams add {team} 2>&1 | grep -o 'mesos1-\S*'"
        ));
        Member(laptop, team).run(&format!("mesos login {token}"));
        server.wait_until(&format!("id team-{team}"));
        Member(laptop, team)
    });

    take_the_networks(hog, server);
    take_the_processors(hog);
    shop.run(&format!("PROJECT=store{PROJECT}"));
    shop.run("mesos run --detach --name=report --array=1-3 --cpus=1 'sleep 1000{}'");
    shop.wait_until("mesos status report | grep '3 running'");
    hog.wait_until("for n in 1 2 3 4; do mesos status long-$n; done | grep 'fair share'");

    take_the_disk(hog);
    shop.run("head -c 20M /dev/urandom > input; mesos run --cpus=0.1 --file=input 'test -s input'");
    assert!(!shop.run("mesos teams").contains("hog"));
    assert!(
        server
            .run("mesos teams; mesos doctor || true")
            .contains("Team 'hog' uses")
    );
    let page =
        server.run("curl -sfk -u admin:$(mesos logins show admin) https://10.0.0.1:5054/teams/hog");
    assert!(
        page.contains("of 100 MB") && !page.contains("shop"),
        "{page}"
    );
    clean_up(hog);
}

fn take_the_networks(hog: Member<'_>, server: &Machine) {
    assert_refused(
        server,
        "mesos teams add hog --limit=ports:1",
        "published_ports",
    );
    server.run("mesos teams add hog --limit=networks:2");
    let replaced = server.run("mesos teams add hog --quota= 2>&1");
    assert!(
        replaced.contains("removes the limits of networks"),
        "{replaced}"
    );
    server.run("mesos teams add hog --limit=networks:1");
    hog.run(&format!("PROJECT=first{PROJECT}"));
    hog.is_refused(
        &format!("PROJECT=second{PROJECT}"),
        "uses 1 of 1 private networks",
    );
    assert!(!hog.run("mesos status").contains("second"));
}

fn take_the_processors(hog: Member<'_>) {
    hog.is_refused(
        r#"echo '{"service": "hog/all", "command": "sleep 1000", "cpus": 7}' | mesos deploy -"#,
        "--limit=unpreemptible_cpus:",
    );
    hog.run("mesos run --detach --name=fixed --no-preemptible --array=1-8 --cpus=1 'sleep 1000{}'");
    hog.wait_until("mesos status fixed | grep \"of 4 CPUs for work that can't be preempted\"");
    hog.run("for n in 1 2 3 4; do mesos run --detach --name=long-$n --array=1-8 --cpus=1 'sleep 1000{}'; done");
    hog.wait_until(r"mesos teams | grep -E '^hog +7\.'");
}

fn take_the_disk(hog: Member<'_>) {
    let upload = "head -c 110M /dev/urandom > large; mesos run --cpus=0.1 --file=large true";
    hog.is_refused(upload, "of 100 MB disk space");
    hog.run("mesos exec hog/first/db -- touch /data/write");
    hog.wait_until("mesos status 2>&1 | grep 'It gets no further volumes'");
    hog.is_refused(
        "mesos run --detach --name=more true",
        "of 100 MB disk space",
    );
    hog.wait_until("mesos status | grep -E 'hog/first/db.* stopped by the team'");
    assert!(hog.run("mesos why hog/first/db").contains("kept growing"));
}

/// Its data is still there, and the team needs nobody's help.
fn clean_up(hog: Member<'_>) {
    hog.run("mesos exec --new hog/first/db -- rm /data/log /data/write");
    hog.wait_until("! mesos teams 2>&1 | grep \"Team 'hog' uses\"");
    hog.run("mesos start hog/first/db");
}
