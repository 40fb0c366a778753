//! The agent's own executors: one that it generates for each task with a command but without an executor, one
//! that such tasks can share, and one for task groups.

use std::path::PathBuf;
use std::time::Duration;

use extensions::results::{BATCH_LABEL, Mark, has_result, mark_command};
use messages::v1;
use model::Role;
use model::ids::FrameworkId;
use model::image_rules::ImageRules;
use model::resources::{Resource, Resources, Scalar};
use model::sandbox::SHARED_UPLOADS;
use model::secrets;

use crate::config::Config;
use crate::docker_executor::is_docker;
use crate::limits::{COMMAND_EXECUTOR_MILLICPUS, COMMAND_EXECUTOR_MILLIMEM, MAX_REAP_INTERVAL};

/// File name of the command executor.
pub const PROGRAM: &str = "mesos-executor";

/// The argument with which the command executor runs many tasks.
pub(crate) const SHARED_FLAG: &str = "--shared";

/// File name of the executor for task groups.
const DEFAULT_PROGRAM: &str = "mesos-default-executor";

/// Time that `docker stop` gives a container.
const DOCKER_STOP_GRACE: Duration = Duration::from_secs(10);

/// Maximum length of a command in an executor's name, in bytes. Longer commands are shortened.
const MAX_SHOWN_COMMAND: usize = 15;

/// Length of a shortened command, in bytes.
const SHOWN_COMMAND_SHORTENED: usize = 12;

/// Returns the executor for a command task.
pub(crate) fn executor_info(
    config: &Config,
    framework_id: &FrameworkId,
    task: &v1::TaskInfo,
) -> v1::ExecutorInfo {
    let id = &task.task_id.value;
    let empty = v1::CommandInfo::default();
    let command = task.command.as_ref().unwrap_or(&empty);
    v1::ExecutorInfo {
        executor_id: v1::ExecutorId { value: id.clone() },
        framework_id: Some(framework_id.to_proto()),
        container: task.container.clone(),
        name: Some(format!(
            "Command Executor (Task: {id}) (Command: {})",
            shown(command)
        )),
        source: Some(id.clone()),
        command: Some(executor_command(config, task, command)),
        labels: task.labels.clone(),
        discovery: task.discovery.clone(),
        shutdown_grace_period: shutdown_grace_period(task).or_else(|| grace_of_image(config, task)),
        resources: overhead(task).to_proto(),
        ..v1::ExecutorInfo::default()
    }
}

/// Returns an executor for many command tasks, without its ID. Tasks can share one if this is equal for them.
pub(crate) fn shared(config: &Config, task: &v1::TaskInfo) -> v1::ExecutorInfo {
    let (program, command) = (config.command_executor.as_ref().ok(), task.command.as_ref());
    let mut arguments = arguments(config);
    arguments.push(SHARED_FLAG.to_owned());
    let mut uris = command.map(|it| it.uris.clone()).unwrap_or_default();
    for uri in &mut uris {
        let mut place = PathBuf::from(SHARED_UPLOADS);
        place.extend(&uri.output_file);
        uri.output_file = Some(place.display().to_string());
    }
    v1::ExecutorInfo {
        name: Some("Shared Command Executor".to_owned()),
        labels: batch_labels(task.labels.as_ref()),
        command: Some(v1::CommandInfo {
            shell: Some(false),
            value: program.map(|path| path.display().to_string()),
            arguments,
            uris,
            user: command.and_then(|it| it.user.clone()),
            environment: None,
        }),
        // All resources of an executor must be allocated to one role.
        resources: overhead(task).to_proto(),
        ..v1::ExecutorInfo::default()
    }
}

/// Returns the labels of a shared executor for a batch. A detached batch's sandbox is kept and released as a whole.
fn batch_labels(of_task: Option<&v1::Labels>) -> Option<v1::Labels> {
    let mut labels = Mark::of(of_task).map(|mark| v1::Labels {
        labels: vec![v1::Label {
            key: BATCH_LABEL.to_owned(),
            value: Some(mark.batch.to_string()),
        }],
    });
    if has_result(of_task) {
        mark_command(&mut labels);
    }
    labels
}

/// Formats a command for the executor's name.
fn shown(command: &v1::CommandInfo) -> String {
    match (command.shell(), &command.value) {
        (true, None) => "NO COMMAND".into(),
        (true, Some(value)) => format!("sh -c '{}'", shortened(value)),
        (false, None) => "NO EXECUTABLE".into(),
        (false, Some(value)) => {
            let words = format!("{value}, {}", command.arguments.join(", "));
            format!("[{}]", shortened(&words))
        }
    }
}

fn shortened(text: &str) -> String {
    if text.len() <= MAX_SHOWN_COMMAND {
        return text.to_owned();
    }
    let end = (0..=SHOWN_COMMAND_SHORTENED)
        .rev()
        .find(|end| text.is_char_boundary(*end));
    format!("{}...", text.get(..end.unwrap_or(0)).unwrap_or_default())
}

/// Returns the executor's flag with a command that has no program. The containerizer completes it from the image.
fn incomplete_command(command: &v1::CommandInfo) -> Option<String> {
    let incomplete = serde_json::json!({"shell": false, "arguments": command.arguments});
    let lacks_program = !command.shell() && command.value().is_empty();
    lacks_program.then(|| format!("--task_command={incomplete}"))
}

fn executor_command(
    config: &Config,
    task: &v1::TaskInfo,
    command: &v1::CommandInfo,
) -> v1::CommandInfo {
    let (shell, value, mut arguments) = match &config.command_executor {
        Ok(path) => (false, path.display().to_string(), arguments(config)),
        Err(error) => (true, format!("echo '{error}'; exit 1"), Vec::new()),
    };
    if !is_docker(task.container.as_ref()) {
        arguments.extend(incomplete_command(command));
    }
    // Endpoints show this command. The task gets its secrets from its own.
    let mut environment = command.environment.clone();
    if let Some(v1::Environment { variables }) = &mut environment {
        variables.retain(|it| it.r#type() != v1::environment::variable::Type::Secret);
    }
    v1::CommandInfo {
        uris: command.uris.clone(),
        environment,
        shell: Some(shell),
        value: Some(value),
        arguments,
        user: command.user.clone(),
    }
}

/// Adds a task's secret variables to the command that starts its own executor, since `mesos exec` inherits the
/// variables of that process. The containerizer takes only texts.
pub(crate) fn add_secrets(command: &mut v1::CommandInfo, task: &v1::TaskInfo) {
    let environment = task.command.iter().flat_map(|it| &it.environment);
    let is_text = |value: &[u8]| str::from_utf8(value).is_ok() && !value.contains(&0);
    for variable in environment.flat_map(|it| &it.variables) {
        if variable.r#type() == v1::environment::variable::Type::Secret
            && secrets::value_of(variable).is_ok_and(is_text)
        {
            let environment = command.environment.get_or_insert_default();
            environment.variables.push(variable.clone());
        }
    }
}

/// Returns the command of an executor for task groups.
pub(crate) fn default_executor(config: &Config) -> v1::CommandInfo {
    let launcher_dir = config.launcher_dir.display();
    v1::CommandInfo {
        shell: Some(false),
        value: Some(format!("{launcher_dir}/{DEFAULT_PROGRAM}")),
        arguments: vec![
            DEFAULT_PROGRAM.to_owned(),
            format!("--launcher_dir={launcher_dir}"),
            format!("--switch_user={}", config.switch_user),
        ],
        ..v1::CommandInfo::default()
    }
}

/// Returns the arguments of every command executor, including `argv[0]`.
fn arguments(config: &Config) -> Vec<String> {
    vec![
        PROGRAM.to_owned(),
        format!("--launcher_dir={}", config.launcher_dir.display()),
    ]
}

/// Returns the executor's shutdown grace period, which must exceed that of its task: it adds the
/// time until the end of the task is noticed, and one second.
fn shutdown_grace_period(task: &v1::TaskInfo) -> Option<v1::DurationInfo> {
    let grace = task
        .kill_policy
        .as_ref()?
        .grace_period
        .as_ref()?
        .nanoseconds;
    let extra = MAX_REAP_INTERVAL + Duration::from_secs(1);
    let extra = i64::try_from(extra.as_nanos()).unwrap_or(i64::MAX);
    Some(v1::DurationInfo {
        nanoseconds: grace.saturating_add(extra),
    })
}

/// Returns Docker's time to stop for an image with Docker's rules, unless the agent gives more.
fn grace_of_image(config: &Config, task: &v1::TaskInfo) -> Option<v1::DurationInfo> {
    let container = task.container.as_ref()?;
    let has_image =
        is_docker(Some(container)) || container.mesos.iter().any(|it| it.image.is_some());
    let applies = has_image
        && ImageRules::of(task.labels.as_ref()) == ImageRules::Docker
        && config.executor_shutdown_grace_period < DOCKER_STOP_GRACE;
    applies.then(|| v1::DurationInfo {
        nanoseconds: i64::try_from(DOCKER_STOP_GRACE.as_nanos()).unwrap_or(i64::MAX),
    })
}

/// Returns the command executor's own resources, allocated to the task's role.
pub(crate) fn overhead(task: &v1::TaskInfo) -> Resources {
    let mut overhead: Resources = [
        Resource::scalar("cpus", Scalar::from_thousandths(COMMAND_EXECUTOR_MILLICPUS)),
        Resource::scalar("mem", Scalar::from_thousandths(COMMAND_EXECUTOR_MILLIMEM)),
    ]
    .into_iter()
    .collect();
    let role = task
        .resources
        .iter()
        .find_map(|resource| resource.allocation_info.as_ref()?.role.as_deref())
        .and_then(|role| Role::parse(role).ok());
    if let Some(role) = role {
        overhead.allocate(&role);
    }
    overhead
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{command_task, config, framework_id, resources};

    fn executor(config: &Config, task: &v1::TaskInfo) -> v1::ExecutorInfo {
        executor_info(config, &framework_id(), task)
    }

    #[test]
    fn it_is_named_after_task_and_command() {
        let info = executor(&config(), &command_task("t", "echo hello"));
        assert_eq!(
            info.name(),
            "Command Executor (Task: t) (Command: sh -c 'echo hello')"
        );
        assert_eq!(info.source(), "t");
        assert_eq!(info.executor_id.value, "t");

        let long = executor(&config(), &command_task("t", "env | sort; sleep 1"));
        assert_eq!(
            long.name(),
            "Command Executor (Task: t) (Command: sh -c 'env | sort; ...')"
        );
    }

    #[test]
    fn a_command_without_shell_shows_its_arguments() {
        let mut task = command_task("t", "ls");
        let command = task.command.as_mut().unwrap();
        command.shell = Some(false);
        command.arguments = vec!["ls".into(), "-l".into()];
        let name = executor(&config(), &task).name().to_owned();
        assert!(name.ends_with("(Command: [ls, ls, -l])"), "{name}");
        task.command.as_mut().unwrap().value = None;
        let name = executor(&config(), &task).name().to_owned();
        assert!(name.ends_with("(Command: NO EXECUTABLE)"), "{name}");
    }

    #[test]
    fn shortening_does_not_split_characters() {
        assert_eq!(shortened("01234567890ü45678"), "01234567890...");
    }

    #[test]
    fn it_runs_the_helper_beside_the_agent() {
        let mut task = command_task("t", "true");
        task.command.as_mut().unwrap().user = Some("alice".into());
        let info = executor(&config(), &task);
        let command = info.command.unwrap();
        assert_eq!(command.value(), "/l/mesos-executor");
        assert!(!command.shell());
        assert_eq!(command.arguments, ["mesos-executor", "--launcher_dir=/l"]);
        assert_eq!(command.user(), "alice");
    }

    #[test]
    fn a_missing_helper_is_reported_in_the_sandbox() {
        let config = Config {
            command_executor: Err("No such file or directory".into()),
            ..config()
        };
        let command = executor(&config, &command_task("t", "true"))
            .command
            .unwrap();
        assert!(command.shell());
        assert_eq!(command.value(), "echo 'No such file or directory'; exit 1");
    }

    #[test]
    fn its_overhead_is_allocated_to_the_tasks_role() {
        let mut task = command_task("t", "true");
        let role = Role::parse("web").unwrap();
        let mut wanted = resources("cpus:1;mem:64");
        wanted.allocate(&role);
        task.resources = wanted.to_proto();
        let mut overhead = resources("cpus:0.1;mem:32");
        overhead.allocate(&role);
        let info = executor(&config(), &task);
        assert_eq!(Resources::from_proto(&info.resources).unwrap(), overhead);
    }

    #[test]
    fn an_image_with_dockers_rules_has_dockers_time_to_stop_unless_the_agent_gives_more() {
        let mut task = command_task("t", "true");
        let container = task.container.insert(v1::ContainerInfo::default());
        container.set_type(v1::container_info::Type::Docker);
        let seconds = |task: &v1::TaskInfo, of_agent| {
            let config = Config {
                executor_shutdown_grace_period: Duration::from_secs(of_agent),
                ..config()
            };
            crate::environment::shutdown_grace_period(&config, &executor(&config, task)).as_secs()
        };
        assert_eq!(seconds(&task, 5), 5);
        ImageRules::Docker.mark(&mut task);
        assert_eq!([seconds(&task, 5), seconds(&task, 60)], [10, 60]);
    }

    #[test]
    fn its_grace_period_exceeds_that_of_the_task() {
        let mut task = command_task("t", "true");
        task.kill_policy = Some(v1::KillPolicy {
            grace_period: Some(v1::DurationInfo {
                nanoseconds: 10_000_000_000,
            }),
        });
        let grace = executor(&config(), &task).shutdown_grace_period.unwrap();
        assert_eq!(grace.nanoseconds, 12_000_000_000);
    }
}
