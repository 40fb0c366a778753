//! The keys that services and jobs share.

use std::collections::BTreeMap;

use scheduler_core::spec::units::megabytes as size;
use scheduler_core::spec::{
    Command, Constraint, Container, Engine, EnvValue, Fetch, ImageRules, Network, Operator, Port,
    Resources, Task, Volume, VolumeSource,
};

use super::{files, image_settings, volumes};
use crate::constraints;
use crate::field::{Field, number};
use crate::marathon::container::{ENGINES, download};

pub(super) fn read(field: &Field<'_>, is_service: bool) -> Task {
    let ports = super::ports::read(&field.get("ports").gives("ports"), is_service);
    let volumes = volumes::read(&field.get("volumes").gives("volumes"));
    let mut constraints = constraints::read(field);
    let spread = field.get("spread").one_or_more();
    constraints.extend(
        spread
            .iter()
            .filter_map(Field::text)
            .map(|field| Constraint {
                field,
                operator: Operator::GroupBy(None),
            }),
    );
    let network = network(field, &ports);
    let usual = Resources::default();
    let amount = |key| field.get(key).gives(&format!("resources/{key}"));
    field
        .get("env_file")
        .forbid("names a file on disk, which only `mesos deploy` reads: use 'env'");
    let command = command(field);
    check_script(field, &command, &network, &ports);
    Task {
        command,
        container: container(field, &volumes.all, &network),
        resources: Resources {
            cpus: amount("cpus").number().unwrap_or(usual.cpus),
            mem: megabytes(&amount("mem")).unwrap_or(usual.mem),
            disk: megabytes(&amount("disk")).unwrap_or(usual.disk),
            gpus: amount("gpus").whole().unwrap_or(usual.gpus),
        },
        limits: limits(&field.get("limits")),
        env: env(&field.get("env").gives("env")),
        labels: field.get("labels").text_map(),
        user: field.get("user").filled(),
        fetch: field
            .get("fetch")
            .gives("fetch")
            .one_or_more()
            .iter()
            .map(fetch)
            .collect(),
        files: files::read(&field.get("files").gives("files")),
        network,
        ports,
        volumes: volumes.all,
        disks: volumes.disks,
        external_volumes: volumes.external,
        constraints,
        accepted_roles: Vec::new(),
        kill_grace: field.get("kill_grace").duration(),
        image_settings: image_settings::read(field),
        ..Task::default()
    }
}

fn command(field: &Field<'_>) -> Command {
    let (command, entry) = (
        field.get("command").gives("command"),
        field.get("entrypoint"),
    );
    let (text, words) = match command.value.is_array() {
        true => (None, Some(command.texts())),
        false => (command.text(), None),
    };
    if !entry.is_set() {
        return (words.map(Command::Arguments).or(text.map(Command::Shell))).unwrap_or_default();
    }
    let mut arguments = Vec::from_iter(entry.one_or_more().iter().filter_map(Field::text));
    // As in Docker, an empty one only removes the image's.
    if arguments == [""] {
        arguments.clear();
    }
    if !field.has("image") {
        entry.refuse("needs an 'image'. Without one, 'command' names the program");
    } else if entry
        .value
        .as_str()
        .is_some_and(|it| it.contains(char::is_whitespace))
    {
        entry.refuse("must be one word, or a list such as [sh, -c]");
    } else if text.is_some() && !arguments.is_empty() {
        command.refuse("must be a list beside 'entrypoint', since a text runs in a shell instead");
    }
    arguments.extend(words.unwrap_or_default());
    match (text, arguments.first().cloned()) {
        (Some(text), _) => Command::Shell(text),
        (None, Some(program)) => Command::Program { program, arguments },
        (None, None) => {
            entry.refuse("is empty, so 'command' must name the program");
            Command::OfImage
        }
    }
}

/// Warns of a shell command that can't do in an image what was meant.
fn check_script(field: &Field<'_>, command: &Command, network: &Network, ports: &[Port]) {
    let (Command::Shell(text), true) = (command, field.has("image")) else {
        return;
    };
    let warn = |message: &str| field.get("command").warn(message);
    if text.trim_start().starts_with('-') {
        warn(
            "is a text, which runs in a shell without the image's entry point: write options for the entry \
             point as a list, such as [--port, '80']",
        );
    }
    let is_in_name = |it: char| it.is_ascii_alphanumeric() || it == '_';
    let names = text.split('$').skip(1).map(|it| it.trim_start_matches('{'));
    let names = names.filter_map(|it| it.split(|it| !is_in_name(it)).next());
    let is_private = field.get("private_network").is_on();
    let is_mapped = ports.first().is_some_and(|it| it.container != 0);
    for name in names.filter(|it| field.value.pointer(&format!("/env/{it}")).is_none()) {
        let of_agent = match name {
            "HOST" if is_private || *network != Network::Host => "MESOS_AGENT_HOST",
            "PORT" if is_mapped && !is_private => "PORT0",
            _ => continue,
        };
        warn(&format!(
            "uses ${name}, which only the image sets in a network of its own: write ${of_agent} for the agent's"
        ));
    }
}

pub(super) fn megabytes(field: &Field<'_>) -> Option<f64> {
    field.parse("megabytes, or a size such as 2GB", size)
}

fn limits(field: &Field<'_>) -> BTreeMap<String, Option<f64>> {
    let read = |key: &'static str, wanted: &str, parse: fn(&str) -> Option<f64>| {
        let limit = field.get(key).gives(&format!("limits/{key}"));
        let limit = limit.parse(wanted, |text| match text {
            "unlimited" => Some(None),
            text => number(text).or_else(|| parse(text)).map(Some),
        });
        Some((key.to_owned(), limit?))
    };
    let cpus = read("cpus", "a number or 'unlimited'", number);
    let mem = read("mem", "megabytes, a size such as 2GB, or 'unlimited'", size);
    cpus.into_iter().chain(mem).collect()
}

fn container(field: &Field<'_>, volumes: &[Volume], network: &Network) -> Option<Container> {
    let image = field.get("image").gives("container/image").text();
    let (engine, pull) = (
        field.get("containerizer").choice(ENGINES),
        field.get("force_pull"),
    );
    let login = field.get("pull_secret").gives("container/pull_config");
    if image.is_none() {
        pull.forbid("needs an 'image'");
        login.forbid("needs an 'image'");
    }
    let is_beyond_docker = |it: &Volume| {
        matches!(
            it.source,
            VolumeSource::Secret(_) | VolumeSource::Group { .. }
        )
    };
    let needs_mesos = login.is_set()
        || volumes.iter().any(is_beyond_docker)
        || files::any_is_kept(&field.get("files"));
    let usual = if image.is_some() && !needs_mesos {
        Engine::Any
    } else {
        Engine::Mesos
    };
    (image.is_some() || engine.is_some() || !volumes.is_empty() || *network != Network::Host).then(
        || Container {
            engine: engine.unwrap_or(usual),
            docker_defaults: image.is_some(),
            image,
            force_pull: pull.is_on(),
            pull_config: login.name(),
            rules: ImageRules::Docker,
            ..Container::default()
        },
    )
}

fn env(field: &Field<'_>) -> BTreeMap<String, EnvValue> {
    let read = |(key, it): (_, Field<'_>)| match it.value.is_object() {
        true if !it.get("secret").is_set() => {
            it.refuse("must be {secret: NAME} or a text: put JSON in single quotes");
            None
        }
        true => Some((
            key,
            EnvValue::Secret(it.get("secret").required().gives("secrets").name()?),
        )),
        false => Some((key, EnvValue::Text(it.text().unwrap_or_default()))),
    };
    field.entries().filter_map(read).collect()
}

fn fetch(field: &Field<'_>) -> Fetch {
    if !field.value.is_object() {
        return download(field.text().unwrap_or_default());
    }
    let usual = download(field.get("uri").required().text().unwrap_or_default());
    Fetch {
        extract: field.get("extract").flag().unwrap_or(usual.extract),
        executable: field.get("executable").is_on(),
        cache: field.get("cache").is_on(),
        destination: field.get("path").filled(),
        ..usual
    }
}

fn network(field: &Field<'_>, ports: &[Port]) -> Network {
    let (network, is_mapped) = (
        field.get("network"),
        ports.iter().any(|it| it.container != 0),
    );
    if network.is_set() {
        network.clone().gives("network");
    }
    match network.text().as_deref() {
        None if is_mapped => Network::Bridge,
        Some("host") if is_mapped => {
            network.refuse("can't be 'host' if a port has a 'container' number");
            Network::Host
        }
        None | Some("host") => Network::Host,
        Some("bridge") => Network::Bridge,
        Some(name) => {
            if name == "private" {
                network.warn("names a network of Docker or CNI: for the group's own, write `private_network: true`");
            }
            Network::Named(name.to_owned())
        }
    }
}
