//! The real Docker Compose judges how Compose files are read.

use std::path::Path;
use std::process::Command;

use scheduler_formats::{Document, Variables};
use serde_json::Value;
use tests::Part;

use crate::loopback::scheduler_api::compose_files::{each, output};
use crate::loopback::scheduler_api::{ServiceCluster, mesos_at, run};

/// Returns the definitions in a service file. All their scalars are texts.
fn definitions(file: &str) -> Vec<Value> {
    let (document, mut variables) = (
        Document::parse(file.as_bytes()).unwrap(),
        Variables::default(),
    );
    variables.add_defaults(&document.value).unwrap();
    let expanded = variables.expand(&document.value).unwrap();
    expanded.definitions.into_iter().map(|it| it.1).collect()
}

#[test]
fn files_are_read_as_the_real_compose_reads_them() {
    let repository = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let judge = repository.join("target/compose/bin/docker-compose");
    Part::Clients.require_file(&judge);
    let site = ServiceCluster::start(26_700);
    for project in ["values", "merged"] {
        let folder = repository.join("tests/compose").join(project);
        let config = output(
            Command::new(&judge).args(["config", "--format=json"]),
            &folder,
        );
        let print = |file: &Path| {
            let mut mesos = mesos_at(site.cluster.address);
            output(mesos.args(["deploy", "--print"]).arg(file), &folder)
        };
        let ours = definitions(&print(Path::new(".")));

        let theirs: Value = serde_json::from_str(&config.replace("$$", "$")).unwrap();
        let services = theirs["services"].as_object().unwrap();
        assert_eq!(ours.len(), services.len());
        for (ours, (name, service)) in ours.iter().zip(services) {
            assert_eq!(
                ours["service"],
                format!("{}/{name}", theirs["name"].as_str().unwrap())
            );
            for key in [
                "image",
                "command",
                "entrypoint",
                "user",
                "working_dir",
                "labels",
            ] {
                assert_eq!(ours[key], service[key], "{key} of {name}");
            }
            let mut variables = service["environment"].clone();
            variables
                .as_object_mut()
                .into_iter()
                .for_each(|it| it.retain(|_, it| !it.is_null()));
            assert_eq!(ours["env"], variables, "{name}");
            assert_eq!(
                each(&ours["ports"], |it| format!(
                    "{}:{}",
                    it["publish"], it["container"]
                )),
                each(&service["ports"], |it| format!(
                    "{}:{}",
                    it["published"], it["target"]
                )),
            );
        }

        // Compose's result has only long forms, and no variable, anchor or second file. So it checks all other keys.
        let mut plain = mesos_at(site.cluster.address);
        let plain = plain.current_dir(&folder).env("COMPOSE_PROFILES", "*");
        let printed = run(plain, 0, "deploy --print -", &config);
        assert!(
            printed.starts_with(&print(Path::new("."))),
            "{project}:\n{printed}"
        );
    }
}
