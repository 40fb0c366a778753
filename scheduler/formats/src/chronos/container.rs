//! Reads and writes the `container` of a job.

use std::collections::BTreeMap;

use scheduler_core::spec::{Engine, NamedNetwork, Network, Task, Volume, VolumeSource};
use serde_json::{Value, json};

use crate::field::Field;
use crate::marathon::write_app::{self, extended};
use crate::marathon::{container, network};

/// Returns a task that has the container with its network, ports and volumes.
pub(super) fn read(field: &Field<'_>) -> Task {
    let engine = field.get("type").echo_text().choice(container::ENGINES);
    let engine = engine.unwrap_or(Engine::Docker);
    if field.is_blank() || engine == Engine::Docker && !field.has("image") {
        field.skip_all();
        field.ignore("it has no image");
        field.echo(Some(field.value).filter(|it| it.is_object()));
        return Task::default();
    }
    let (mut image, mut task) = (container::image(field, engine), networks(field, engine));
    let ports = field.get("portMappings").gives("ports").items();
    task.ports = ports
        .map(|it| network::mapping(&it, &task.network))
        .collect();

    let list = field.get("volumes").gives("volumes");
    let mut shown = Vec::new();
    for item in list.items() {
        let has_source = ["hostPath", "external"].iter().any(|key| item.has(key));
        if has_source || engine != Engine::Docker {
            let volume = read_volume(&item);
            shown.extend(volume.as_ref().map(write_volume));
            task.volumes.extend(volume);
            continue;
        }
        // Docker creates an empty volume for a path that stands alone.
        let (path, mode) = (
            item.get("containerPath").required().text(),
            item.get("mode").text(),
        );
        field.get("parameters").echo_value_or(json!([]));
        shown.push(extended(
            json!({}),
            json!({"containerPath": path, "mode": mode}),
        ));
        image
            .parameters
            .extend(path.map(|it| ("volume".to_owned(), it)));
    }
    list.echo(Some(shown));
    Task {
        container: Some(image),
        ..task
    }
}

fn networks(field: &Field<'_>, engine: Engine) -> Task {
    let (mode, name) = (
        field.get("network").gives("network"),
        field.get("networkName"),
    );
    let infos = field.get("networkInfos");
    let read = |it: Field<'_>| {
        it.get("protocol").ignore("the network chooses it");
        it.get("portMappings").ignore("Chronos doesn't map them");
        NamedNetwork {
            name: it.get("name").required().text().unwrap_or_default(),
            labels: container::pairs(&it.get("labels")).into_iter().collect(),
        }
    };
    let mut named = Vec::from_iter(infos.items().map(read));
    if let Some(name) = name
        .filled()
        .filter(|it| named.iter().all(|other| other.name != *it))
    {
        let labels = BTreeMap::new();
        named.insert(0, NamedNetwork { name, labels });
    }
    name.echo_value_or(Value::Null);
    infos.echo_value_or(json!([]));
    // The mode is Docker's. Chronos writes HOST for a container of Mesos, whatever its networks are.
    let chosen = mode.clone().echo_text().choice(network::DOCKER_MODES);
    if engine == Engine::Docker && matches!(chosen, Some(Network::Host | Network::Bridge)) {
        infos.ignore("Docker needs the network USER for it");
        named.clear();
    }
    network::with_named(chosen.unwrap_or_default(), named)
}

fn read_volume(field: &Field<'_>) -> Option<Volume> {
    let external = field.get("external");
    let options = external.get("options");
    // Marathon's form has an object of options, and the driver among them.
    if external.is_blank() || options.value.is_object() {
        return container::volume(field, &BTreeMap::new(), &mut BTreeMap::new());
    }
    field.get("hostPath").ignore("the volume is external");
    let (name, driver) = (external.get("name"), external.get("provider"));
    let (name, driver) = (name.required().text(), driver.required().text());
    options.echo_value_or(json!([]));
    let options = container::pairs(&options).into_iter().collect();
    let source = name
        .zip(driver)
        .map(|(name, driver)| VolumeSource::External {
            name,
            driver,
            options,
        });
    container::mounted(field, source)
}

/// Writes the container of a task, if it has one. Chronos has no form for a volume with a secret.
pub(super) fn write(task: &Task) -> Option<Value> {
    task.container.as_ref()?;
    let (mode, name) = match &task.network {
        Network::Host => ("HOST", None),
        Network::Bridge => ("BRIDGE", None),
        Network::Named(name) => ("USER", Some(name)),
    };
    let is_simple = task.more_networks.is_empty() && task.network_labels.is_empty();
    let infos = task.named_networks().filter(|_| !is_simple);
    let infos = infos.map(|(name, labels)| json!({"name": name, "labels": write_pairs(labels)}));
    let volumes = task.volumes.iter();
    let volumes = volumes.filter(|it| {
        !matches!(
            it.source,
            VolumeSource::Secret(_) | VolumeSource::Persistent { .. } | VolumeSource::Group { .. }
        )
    });
    let settings = json!({
        "type": write_app::engine(task),
        "network": mode,
        "networkName": name.filter(|_| is_simple),
        "networkInfos": infos.collect::<Value>(),
        "portMappings": write_app::mappings(task),
        "volumes": volumes.map(write_volume).collect::<Value>(),
    });
    let mut image = write_app::image(task).unwrap_or(json!({}));
    image.as_object_mut()?.remove("pullConfig");
    Some(extended(image, settings))
}

fn write_volume(volume: &Volume) -> Value {
    let source = match &volume.source {
        VolumeSource::Host(path) => json!({"hostPath": path}),
        VolumeSource::External {
            name,
            driver,
            options,
        } => {
            json!({"external": {"name": name, "provider": driver, "options": write_pairs(options)}})
        }
        VolumeSource::Persistent { .. } | VolumeSource::Group { .. } => json!({}),
        VolumeSource::Secret(_) => json!({}),
    };
    extended(source, write_app::place(volume))
}

fn write_pairs(pairs: &BTreeMap<String, String>) -> Value {
    let write = |(key, value)| json!({"key": key, "value": value});
    pairs.iter().map(write).collect()
}
