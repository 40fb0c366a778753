//! The steps from the helper's start to the execution of the command, in their order.

mod first_process;
mod mounts;
mod root;
mod volumes;

use std::io;
use std::path::Path;

use nix::sched::CloneFlags;
use nix::unistd::Pid;

use self::first_process::Side;
use crate::info::{Input, LaunchInfo, Root};
use crate::system::System;

const SHELL: &str = "/bin/sh";

/// A step that failed.
#[derive(Debug, thiserror::Error)]
#[error("Failed to {step}: {reason}")]
pub(crate) struct StepError {
    step: String,
    reason: io::Error,
}

/// Names the step in which an error occurred.
fn failed(step: impl Into<String>) -> impl FnOnce(io::Error) -> StepError {
    move |reason| StepError {
        step: step.into(),
        reason,
    }
}

/// Separates this process from the agent's cgroups, session and namespaces.
///
/// A PID namespace only applies to children. So with one, this process stays outside, and its child goes on.
/// Returns the child's ID then.
pub(crate) fn separate(
    system: &mut impl System,
    info: &LaunchInfo,
) -> Result<Option<Pid>, StepError> {
    // First, since the container whose namespaces are entered may have a `/proc` of its own making.
    if info.input != Input::Empty {
        let opened = system.open_input(info.input);
        opened.map_err(failed("open the standard input"))?;
    }
    for file in &info.cgroups {
        let step = format!("enter a cgroup through '{}'", file.display());
        system.enter_cgroup(file).map_err(failed(step))?;
    }
    if info.cgroup_namespace {
        let created = system.unshare(CloneFlags::CLONE_NEWCGROUP);
        created.map_err(failed("create a cgroup namespace"))?;
    }
    system.setsid().map_err(failed("create a session"))?;
    // The container that is joined may not see this file.
    let network = info.network_namespace.as_ref();
    let network = network.map(|path| system.open_namespace(path)).transpose();
    let network = network.map_err(failed("open the network namespace"))?;
    let needs_fork = enter_namespaces(system, info)?;
    if let Some(network) = network {
        let joined = system.join_network(&network);
        joined.map_err(failed("enter the network namespace"))?;
    }
    if let Some(name) = &info.hostname {
        let created = system.unshare(CloneFlags::CLONE_NEWUTS);
        let named = created.and_then(|()| system.set_hostname(name));
        named.map_err(failed(format!("set the host name '{name}'")))?;
    }
    if !needs_fork {
        return Ok(None);
    }
    let child = system.fork();
    let child = child.map_err(failed("start the first process of the namespace"))?;
    if child.is_none() {
        let created = system.setsid();
        created.map_err(failed("create a session in the namespace"))?;
    }
    Ok(child)
}

/// Enters new namespaces, and the remaining ones of another container. Returns whether one is for processes.
fn enter_namespaces(system: &mut impl System, info: &LaunchInfo) -> Result<bool, StepError> {
    let mut own = CloneFlags::empty();
    own.set(CloneFlags::CLONE_NEWIPC, info.namespaces.ipc);
    own.set(CloneFlags::CLONE_NEWPID, info.namespaces.pid);
    let mut has_other_pids = info.namespaces.pid;
    if let Some(pid) = info.joins {
        let mut skipped = own;
        let skips_mounts = info.root.as_ref().is_some_and(|it| it.is_in_other_image);
        skipped.set(CloneFlags::CLONE_NEWNS, skips_mounts);
        let joined = system.join_namespaces(pid, info.joined_start, skipped);
        has_other_pids |= joined.map_err(failed("enter the container"))?;
    }
    if !own.is_empty() {
        system.unshare(own).map_err(failed("create namespaces"))?;
    }
    Ok(has_other_pids)
}

/// Confines this process and replaces it by the command. Only returns if a step fails.
pub(crate) fn execute(system: &mut impl System, info: &LaunchInfo) -> StepError {
    match confine(system, info) {
        Ok(arguments) => execute_program(system, info, arguments),
        Err(error) => error,
    }
}

/// Returns the arguments with which this process executes the program.
fn confine<'a>(system: &mut impl System, info: &'a LaunchInfo) -> Result<&'a [String], StepError> {
    if info.input == Input::Terminal {
        let taken = system.take_terminal();
        taken.map_err(failed("take the terminal"))?;
    }
    mounts::mount_all(system, info)?;
    // The folder above the sandbox may be closed to the task's user, so enter the sandbox first.
    let entered = match (&info.root, info.joins) {
        (Some(root), _) => return confine_in_image(system, info, root),
        (None, None) => system.chdir(&info.directory),
        // It is in the parent's sandbox, whose user can put links on the way.
        (None, Some(_)) => system.chdir_without_links(&info.directory),
    };
    let directory = info.directory.display();
    entered.map_err(failed(format!("enter the sandbox '{directory}'")))?;
    drop_privileges(system, info)?;
    if !info.folder.as_os_str().is_empty() {
        let step = format!("enter '{}'", info.folder.display());
        system.chdir(&info.folder).map_err(failed(step))?;
    }
    Ok(&info.arguments)
}

/// Takes the steps of [`confine`] that follow the change of the root folder.
fn confine_in_image<'a>(
    system: &mut impl System,
    info: &'a LaunchInfo,
    root: &'a Root,
) -> Result<&'a [String], StepError> {
    let (mut arguments, mut side) = (&info.arguments, None);
    if let Some(of_first) = &root.first_process {
        let reserved = first_process::reserve(system).map_err(failed("start process 1"))?;
        if matches!(reserved, Side::FirstProcess(_)) {
            arguments = of_first;
        }
        side = Some(reserved);
    }
    root::enter_folder(system, &root.sandbox.join(&info.folder))?;
    drop_privileges(system, info)?;
    if let Some(Side::FirstProcess(socket)) = &side {
        let sent = system.send_ready(socket);
        sent.map_err(failed("tell the executor that process 1 is ready"))?;
    }
    // So far the standard input is the host's `/dev/null`, which `chmod /dev/stdin` would change.
    let replaced = match side {
        Some(Side::Parent(socket) | Side::FirstProcess(socket)) => system.set_input(&socket),
        None => system.open_input(Input::Empty),
    };
    replaced.map_err(failed("open the standard input in the image"))?;
    Ok(arguments)
}

/// Gives up what the command must not have.
fn drop_privileges(system: &mut impl System, info: &LaunchInfo) -> Result<(), StepError> {
    let effective = info.capabilities.and_then(|sets| sets.effective);
    if let Some(sets) = info.capabilities {
        // Needs the present capabilities.
        let limited = system.limit_bounding_capabilities(sets.bounding);
        limited.map_err(failed("limit future capabilities"))?;
    }
    if effective.is_some() {
        // Otherwise the switch to another user would remove all.
        let kept = system.keep_capabilities();
        kept.map_err(failed("keep capabilities"))?;
    }
    if let Some(user) = &info.user {
        let switched = system.switch_user(user);
        switched.map_err(failed("switch to the task's user"))?;
    }
    if let Some(effective) = effective {
        let set = system.set_capabilities(effective);
        set.map_err(failed("set the capabilities"))?;
    }
    if info.no_new_privileges {
        let forbidden = system.forbid_new_privileges();
        forbidden.map_err(failed("forbid new privileges"))?;
    }
    // Last, since a filter may refuse the calls above.
    for filter in &info.system_calls {
        let limited = system.filter_system_calls(filter);
        limited.map_err(failed("limit the system calls"))?;
    }
    Ok(())
}

/// Executes the first program that exists, like execvp(3). Only returns if that fails.
fn execute_program(system: &mut impl System, info: &LaunchInfo, arguments: &[String]) -> StepError {
    let name = arguments.first().map_or("the command", String::as_str);
    let mut reason = io::Error::from_raw_os_error(libc::ENOENT);
    for program in &info.programs {
        let error = system.exec(program, arguments, &info.environment);
        match error.raw_os_error() {
            Some(libc::ENOENT | libc::ENOTDIR | libc::ESTALE | libc::ENODEV | libc::ETIMEDOUT) => {}
            // A script without `#!` is one of the shell.
            Some(libc::ENOEXEC) => {
                let mut words = vec![SHELL.to_owned(), program.display().to_string()];
                words.extend(arguments.iter().skip(1).cloned());
                reason = system.exec(Path::new(SHELL), &words, &info.environment);
                break;
            }
            // A later folder may have a file that can be executed.
            Some(libc::EACCES) => reason = error,
            _ => {
                reason = error;
                break;
            }
        }
    }
    failed(format!("execute '{name}'"))(reason)
}

#[cfg(test)]
mod tests;
