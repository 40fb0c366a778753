//! One table of stories runs on `docker compose up` and on a cluster. Each difference must be a row of the manual.

use std::fs;
use std::process::Command;
use std::thread;
use std::time::{Duration, Instant};

use serde_json::json;
use tests::Part;
use tests::docker::Engine;
use tests::hosts::Network;
use tests::images::{Layer, Registry, TestImage};
use tests::machines::Machines;
use tests::process::EVENT_TIMEOUT;

use self::Step::{Push, Reboot, Run};
use crate::loopback::packages::repository;
use crate::machines::{await_agent, machines};

/// The program of the image. It counts its starts in a file of its container, and crashes on request.
const PROGRAM: &str = "echo >> /starts; trap 'exit 0' TERM
until rm /tmp/crash 2> /dev/null; do sleep 0.1; done; exit 1";

/// The commands of the stories. Each place defines further ones.
const COMMANDS: &str = r#"
up() { if deploy "$@" >&2; then echo ok; else echo failed; fi > result; }
begin() { up; inside app sh -c 'echo kept > /data/note'; }
crash() { inside app touch /tmp/crash; }
edit() { sed -i "$1" compose.yaml; }
fetch() { [ $# = 1 ] && inside peer timeout 8 sh -c "until wget -qO /dev/null http://$1:9000/hosts; do sleep 0.2; done" && inside app sh -c 'echo reached > /data/peer'; }
state() {
  echo -n "$(cat result): "
  inside app sh -c 'echo $BUILD $WORD, start $(wc -l < /starts), data $(cat /data/*)' 2> /dev/null || echo down
}
"#;

const WITH_DOCKER: &str = r#"
deploy() { docker-compose up --detach ${1:+--pull=always}; }
inside() { docker-compose exec -T "$@"; }
back_up() { project stop; project start; }
built() { docker-compose pull; }
output() { docker-compose logs "$1"; }
project() { docker-compose "${@/remove/down}" ${REMOVE:+--volumes}; }
down() { project remove; }
rename() { docker-compose rm --stop --force "$1"; edit "s/ $1:/ $2:/"; }
import() { project stop; docker-compose run --rm -T -v "$PWD/$1:/new" app sh -c 'rm /data/*; cp /new/* /data'; project start; }
"#;

const WITH_MESOS: &str = r#"
deploy() { mesos deploy . ${1:+--pull}; }
inside() { mesos exec "$NAME/$1" -- "${@:2}"; }
built() { :; }
output() { mesos logs "$NAME/$1"; }
back_up() { mesos volumes export "$NAME" "../$NAME.backup"; }
project() { mesos "$1" "$NAME" ${REMOVE:+--destroy-volumes}; }
down() { mesos remove "$NAME" --keep-volumes; }
rename() { mesos remove "$NAME/$1" --keep-volumes; edit "s/ $1:/ $2:/"; }
import() { project stop; mesos volumes import "$NAME/data" "$1" --replace; project start; }
"#;

enum Step {
    Run(&'static str),
    /// Somebody pushes a second build to the tag.
    Push,
    Reboot,
}

struct Story {
    name: &'static str,
    /// The keys of the service `app` beside its image and its variable, and then further services.
    keys: &'static str,
    steps: &'static [Step],
    /// The output of `state` with Compose.
    end: &'static str,
    /// That on a cluster, if it differs.
    own_end: Option<&'static str>,
}

const ALWAYS: &str = "    restart: always";

const SERVER_AND_PEER: &str = "    command: [sh, -c, 'httpd -h /etc -p 9000; exec sh /program']
  peer: {image: '${REGISTRY}checked:1', healthcheck: {disable: true}}";

const NAMED_VOLUME: &str = "    restart: always\n    volumes: ['data:/data']\nvolumes: {data: }";

const USUAL: Story = Story {
    name: "",
    keys: ALWAYS,
    steps: &[Run("up")],
    end: "",
    own_end: None,
};

const STORIES: &[Story] = &[
    Story {
        name: "a crash",
        steps: &[Run("begin; crash")],
        end: "ok: first one, start 2, data kept",
        ..USUAL
    },
    Story {
        name: "a service with a port and without `restart` crashes",
        keys: "    ports: ['8100:80']",
        steps: &[Run("begin; crash")],
        end: "ok: down",
        own_end: Some("ok: first one, start 2, data kept"),
    },
    Story {
        name: "a reboot",
        steps: &[Run("begin"), Reboot],
        end: "ok: first one, start 2, data kept",
        ..USUAL
    },
    Story {
        name: "a restart",
        steps: &[Run("begin; project restart")],
        end: "ok: first one, start 2, data kept",
        ..USUAL
    },
    Story {
        name: "a changed variable",
        steps: &[Run("begin; edit s/one/two/; up")],
        end: "ok: first two, start 1, data kept",
        ..USUAL
    },
    Story {
        name: "a pushed tag",
        steps: &[Run("begin"), Push, Run("up")],
        end: "ok: first one, start 1, data kept",
        ..USUAL
    },
    Story {
        name: "a pushed tag that is pulled",
        steps: &[Run("begin"), Push, Run("up pull")],
        end: "ok: second one, start 1, data kept",
        ..USUAL
    },
    Story {
        name: "a pushed tag with a policy",
        keys: "    pull_policy: always",
        steps: &[Run("begin"), Push, Run("up")],
        end: "ok: second one, start 1, data kept",
        ..USUAL
    },
    Story {
        name: "a new build",
        keys: "    build: .",
        steps: &[Run("built; begin"), Push, Run("built; up")],
        end: "ok: second one, start 1, data kept",
        ..USUAL
    },
    Story {
        name: "a new version with `start-first` fails on a volume",
        keys: "    command: [sh, /program]
    deploy: {update_config: {order: start-first}}
    volumes: ['data:/data']
volumes: {data: }",
        steps: &[Run("begin; edit s/program/missing/; up")],
        end: "ok: down",
        own_end: Some("failed: first one, start 1, data kept"),
    },
    Story {
        name: "an added file breaks a service",
        keys: "    command: [sh, -c, '[ ! -e /data/bad ] && exec sh /program']\n    volumes: ['./data:/data']",
        steps: &[Run(
            "mkdir data; echo a > data/a; up; echo bad > data/bad; edit s/one/two/; up",
        )],
        end: "ok: down",
        own_end: Some("failed: first one, start 2, data a"),
    },
    Story {
        name: "the next deployment comes during a migration",
        keys: "    depends_on: {migrate: {condition: service_completed_successfully}}
    volumes: ['data:/data']
  migrate:
    image: ${REGISTRY}checked:1
    init: true
    volumes: ['data:/data']
    command: [sh, -c, 'echo begun | tee -a /data/log; sleep 20; echo ended >> /data/log']
volumes: {data: }",
        steps: &[Run(
            "deploy > /dev/null 2>&1 & until output migrate 2>&1 | grep begun; do sleep 0.2; done
            edit 's/sleep 20/sleep 0/'; up; wait",
        )],
        end: "ok: first one, start 1, data begun begun ended",
        own_end: Some("ok: first one, start 1, data begun ended begun ended"),
    },
    Story {
        name: "a wrong tag",
        steps: &[Run("begin; edit s/:1/:wrong/; up")],
        end: "failed: first one, start 1, data kept",
        ..USUAL
    },
    Story {
        name: "a slow start, under the image's check",
        keys: "    depends_on: {db: {condition: service_healthy}}
    volumes: ['shared:/shared']
    entrypoint: [sh, -c, 'cp /shared/ready /data; exec sh /program']
  db:
    image: ${REGISTRY}checked:1
    volumes: ['shared:/shared']
    command: [sh, -c, 'sleep 5; echo ready > /shared/ready; exec sh /program']
volumes: {shared: }",
        end: "ok: first one, start 1, data ready",
        ..USUAL
    },
    Story {
        name: "a new container never gets healthy",
        keys: "    healthcheck: {test: 'false', interval: 1s}",
        end: "ok: first one, start 1, data",
        own_end: Some("failed: first one, start 1, data"),
        ..USUAL
    },
    Story {
        name: "a set-up script fails",
        keys: "    depends_on: {script: {condition: service_completed_successfully}}
  script: {image: '${REGISTRY}checked:1', command: 'false'}",
        end: "failed: down",
        ..USUAL
    },
    Story {
        name: "a set-up script without dependants fails",
        keys: "    volumes: ['shared:/data']
  script:
    image: ${REGISTRY}checked:1
    volumes: ['shared:/data']
    command: [sh, -c, 'echo once >> /data/runs; exit 1']
volumes: {shared: }",
        end: "ok: first one, start 1, data once",
        own_end: Some("failed: first one, start 1, data once"),
        ..USUAL
    },
    Story {
        name: "a new version without a volume fails",
        keys: "    tmpfs: [/data]\n    command: [sh, /program]",
        steps: &[Run("up; edit s/program/missing/; up")],
        end: "ok: down",
        own_end: Some("failed: first one, start 1, data"),
    },
    Story {
        name: "you delete a file in a mounted folder",
        keys: "    volumes: ['./data:/data']",
        steps: &[Run(
            "mkdir data; echo a > data/a; echo b > data/b; up; rm data/a; echo b2 > data/b; edit s/one/two/; up",
        )],
        end: "ok: first two, start 1, data b2",
        own_end: Some("ok: first two, start 1, data a b2"),
    },
    Story {
        name: "a changed setting fails on a volume",
        keys: "    command: [sh, -c, '[ $$WORD != two ] && exec sh /program']",
        steps: &[Run("begin; edit s/one/two/; up")],
        end: "ok: down",
        own_end: Some("failed: first one, start 2, data kept"),
    },
    Story {
        name: "you copy other files over those that a service has changed",
        keys: "    volumes: ['./data:/data']",
        steps: &[Run(
            "mkdir data; echo a1 > data/a; up; inside app sh -c 'echo own | tee /data/a /data/b'
            echo a2 > data/a; echo c2 > data/c; edit s/one/two/; up",
        )],
        end: "ok: first two, start 1, data a2 own c2",
        own_end: Some("failed: first two, start 1, data own own"),
    },
    Story {
        name: "existing data replaces that of a trial",
        keys: NAMED_VOLUME,
        steps: &[Run("begin; mkdir old; echo final > old/db; import old")],
        end: "ok: first one, start 2, data final",
        ..USUAL
    },
    Story {
        name: "a service is renamed after a pull",
        keys: NAMED_VOLUME,
        steps: &[
            Run("begin; rename app old; up"),
            Push,
            Run("up pull; rename old app; up"),
        ],
        end: "ok: second one, start 1, data kept",
        ..USUAL
    },
    Story {
        name: "down without volumes",
        keys: NAMED_VOLUME,
        steps: &[Run("begin; down; up")],
        end: "ok: first one, start 1, data kept",
        ..USUAL
    },
    Story {
        name: "a service listens on its own name",
        keys: r#"    command: [sh, -c, 'httpd -h /etc -p $$(nslookup -type=a app. | sed -n "s/^Address: //p"):9000; exec sh /program']
  peer: {image: '${REGISTRY}checked:1', healthcheck: {disable: true}}"#,
        steps: &[Run("up; fetch app")],
        end: "ok: first one, start 1, data reached",
        ..USUAL
    },
    Story {
        name: "a service announces the address of eth0 and of its default route",
        keys: SERVER_AND_PEER,
        steps: &[Run(r"up; inside app ip route | grep '^default .* dev eth0'
            fetch $(inside app sh -c 'ip -4 address | grep -v 127.0.0.1; ip route get 198.51.100.1' | grep -Po '(inet|src) \K[\d.]+' | uniq)")],
        end: "ok: first one, start 1, data reached",
        ..USUAL
    },
    Story {
        name: "a service looks up `tasks.NAME`",
        keys: SERVER_AND_PEER,
        steps: &[Run(
            "up; fetch app; inside app rm /data/peer; fetch tasks.app || true",
        )],
        end: "ok: first one, start 1, data",
        own_end: Some("ok: first one, start 1, data reached"),
    },
    Story {
        name: "stop",
        steps: &[Run("begin; project stop")],
        end: "ok: down",
        ..USUAL
    },
    Story {
        name: "stop and start",
        steps: &[Run("begin; project stop; project start")],
        end: "ok: first one, start 2, data kept",
        ..USUAL
    },
    Story {
        name: "stop and up",
        steps: &[Run("begin; project stop; up")],
        end: "ok: first one, start 2, data kept",
        ..USUAL
    },
    Story {
        name: "a backup",
        steps: &[Run("begin; back_up")],
        end: "ok: first one, start 2, data kept",
        ..USUAL
    },
    Story {
        name: "down with volumes",
        steps: &[Run("begin; REMOVE=all project remove; up")],
        end: "ok: first one, start 1, data",
        ..USUAL
    },
];

/// Something that runs Compose files.
trait Place {
    fn registry(&self) -> &Registry;

    /// Runs a script that must succeed, with this place's commands. Returns its output.
    fn run(&self, script: &str) -> String;

    fn reboot(&mut self);
}

struct Docker {
    engine: Engine,
    registry: Registry,
    network: Network,
}

struct Cluster {
    registry: Registry,
    /// The server, and the machine of the registry.
    machines: Machines,
}

impl Place for Docker {
    fn registry(&self) -> &Registry {
        &self.registry
    }

    fn run(&self, script: &str) -> String {
        let programs = repository().join("target/compose/bin");
        let script = format!("PATH={}:$PATH\n{WITH_DOCKER}{script}", programs.display());
        let output = Command::new("bash")
            .args(["-euc", &script])
            .env("DOCKER_HOST", format!("unix://{}", self.engine.socket()))
            .env("REGISTRY", format!("{}/", self.registry.address))
            .current_dir(self.engine.folder.path())
            .output()
            .unwrap();
        assert!(output.status.success(), "{script}\n{output:?}");
        String::from_utf8_lossy(&[output.stderr, output.stdout].concat()).into_owned()
    }

    fn reboot(&mut self) {
        self.engine.restart(&self.network);
    }
}

impl Place for Cluster {
    fn registry(&self) -> &Registry {
        &self.registry
    }

    fn run(&self, script: &str) -> String {
        self.machines[1].run(&format!("export REGISTRY=\n{WITH_MESOS}{script}"))
    }

    fn reboot(&mut self) {
        self.machines[1].reboot();
    }
}

fn image(build: &str, check: Option<&str>) -> TestImage {
    let second = Duration::from_secs(1).as_nanos() as u64;
    let check =
        check.map(|it| json!({"Test": ["CMD-SHELL", it], "Interval": second, "Retries": 60}));
    let program = Layer::new().file("program", PROGRAM);
    TestImage::busybox().layer(program).config(json!({
        "Cmd": ["sh", "/program"],
        "Env": ["PATH=/bin", format!("BUILD={build}")],
        "Volumes": {"/data": {}},
        "Healthcheck": check,
    }))
}

/// Tells all stories, and returns those with another end than the expected one.
fn surprises(place: &mut impl Place, end_of: impl Fn(&Story) -> &str) -> Vec<String> {
    let checked = image("first", Some("test -e /shared/ready"));
    place.registry().push("checked:1", &checked);
    let mut surprises = Vec::new();
    for (number, story) in STORIES.iter().enumerate() {
        let (name, keys) = (format!("story{number}"), story.keys);
        let script = |it: &str| format!("{COMMANDS}NAME={name}; mkdir -p $NAME; cd $NAME\n{it}");
        let tag = format!("{name}:1");
        place.registry().push(&tag, &image("first", None));
        let app = format!("    image: ${{REGISTRY}}{tag}\n    environment: {{WORD: one}}\n{keys}");
        place.run(&script(&format!(
            "cat > compose.yaml <<'END'\nservices:\n  app:\n{app}\nEND"
        )));
        for step in story.steps {
            match step {
                Run(commands) => println!("{}:\n{}", story.name, place.run(&script(commands))),
                Push => _ = place.registry().push(&tag, &image("second", None)),
                Reboot => place.reboot(),
            }
        }
        let deadline = Instant::now() + EVENT_TIMEOUT;
        loop {
            let state = place.run(&script("state"));
            if state.trim() == end_of(story) {
                break;
            }
            if Instant::now() > deadline {
                surprises.push(format!("{}: {state}", story.name));
                break;
            }
            thread::sleep(Duration::from_millis(200));
        }
        place.run(&script("REMOVE=all project remove"));
    }
    surprises
}

#[test]
fn the_stories_end_so_with_docker_compose() {
    Part::Containers.require_file("dockerd");
    Part::Clients.require_file(repository().join("target/compose/bin/docker-compose"));
    let network = Network::create(1);
    let mut docker = Docker {
        engine: Engine::start(&network),
        registry: Registry::start_in(&network.hosts[0]),
        network,
    };
    assert_eq!(surprises(&mut docker, |it| it.end), [""; 0]);
}

#[test]
fn they_end_alike_on_a_cluster_unless_the_manual_says_why() {
    let manual = fs::read_to_string(repository().join("docs/run/compose.md")).unwrap();
    for story in STORIES.iter().filter(|it| it.own_end.is_some()) {
        assert!(
            manual.contains(&format!("| {}", story.name)),
            "{}",
            story.name
        );
    }
    let machines = machines(2);
    let registry = Registry::start_on(&machines[2]);
    machines[1].run(&format!(
        "apt install ./mesos_*.deb; echo {} > /etc/mesos-agent/docker_registry; mesos init --servers 10.0.0.1",
        registry.url()
    ));
    await_agent(&machines[1], 1);
    machines[1].wait_until("mesos status");
    let mut cluster = Cluster { registry, machines };
    assert_eq!(
        surprises(&mut cluster, |it| it.own_end.unwrap_or(it.end)),
        [""; 0]
    );
}
