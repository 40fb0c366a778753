//! Execution of the core's effects.

use actors::executor_driver::notes::Note;
use agent_core::{Answer, CallId, Effect, Input, Load};
use files::sandboxes::SandboxOwner;
use messages::v1::executor::Event;
use runtime::Context;
use runtime::http::{Response, StreamHead};
use tracing::{error, info, warn};

use crate::actor::{Agent, Waiting};
use crate::daemon::Ended;
use crate::launch_trace;

/// The executors' event streams.
pub(crate) type Streams = daemon::v1_api::Streams<StreamNumber>;

/// The id of a stream, which is that of the call that opened it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct StreamNumber(pub(crate) CallId);

impl std::fmt::Display for StreamNumber {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.0.0.fmt(f)
    }
}

impl Agent {
    pub(crate) fn carry_out(&mut self, effect: Effect, context: &mut Context<'_, Self>) {
        self.launch_trace.effect(&effect, &context.trace());
        match effect {
            Effect::Link(pid) => context.link_node(&pid),
            Effect::Relink(pid) => context.relink_node_afresh(&pid),
            Effect::Master { to, message } => self.send_to_master(to, *message, context),
            Effect::Driver { to, message } => context.send_any(&to, *message),
            Effect::Recalled(scheduler, answer) => context.send(&scheduler, answer),
            Effect::Answer { call_id, answer } => self.answer(call_id, answer, context),
            Effect::SendEvent { stream, mut event } => {
                if self.inspections.takes_notes(stream) {
                    launch_trace::invite(&mut event, &context.trace());
                }
                self.send_event(stream, &event, context);
            }
            Effect::CloseStream(stream) => self.close_stream(stream, context),
            Effect::SetTimer { timer, after } => {
                self.cancel_timer(&timer, context);
                let name = timer.clone();
                let set = context.after_as(timer.name(), after, move |agent, context| {
                    agent.timers.remove(&name);
                    agent.input(Input::Timer(name), context);
                });
                self.timers.insert(timer, set);
            }
            Effect::CancelTimer(timer) => self.cancel_timer(&timer, context),
            Effect::DetectMaster => self.detect(None, context),
            Effect::RecoverContainers(known) => self.recover_containers(known, context),
            Effect::LaunchContainer(launch) => self.launch_container(*launch, context),
            Effect::UpdateContainer {
                container_id,
                sequence,
                resources,
                limits,
            } => {
                self.update_container(container_id, sequence, &resources, &limits, context);
            }
            Effect::DestroyContainer(id) => self.destroy_container(&id, context),
            Effect::AnswerContainerCall { call_id, decision } => {
                if let Some(decided) = self.container_calls.take(call_id.0) {
                    // The receiver waits for as long as the node runs.
                    let _ = decided.send(decision);
                }
            }
            Effect::AttachFile {
                path,
                virtual_path,
                user,
                role,
            } => self.files.attach_in_role(path, &virtual_path, user, role),
            Effect::StoreOwner {
                sandbox,
                user,
                role,
            } => {
                self.store_owner(sandbox, SandboxOwner { user, role }, context);
            }
            Effect::StoreEndedTasks { sandbox, tasks } => {
                if let Some(storing) = self.ports.disk.store_ended_tasks(sandbox, tasks) {
                    context.run_as("store ended tasks", storing, |_, result, _| {
                        if let Err(error) = result {
                            warn!("after a restart, a task's output may not be found: {error}");
                        }
                    });
                }
            }
            Effect::DetachFile { virtual_path } => self.files.detach(&virtual_path),
            Effect::CheckDisk => {
                let usage = self.ports.disk.usage(&self.work_dir);
                context.run_as("measure disk", usage, |agent, usage, context| {
                    agent.input(Input::DiskUsage(usage), context);
                });
            }
            Effect::CheckSpace { ballast_bytes } => self.check_space(ballast_bytes, context),
            Effect::MeasureContainers(ids) => self.measure_containers(&ids, context),
            Effect::MeasureResults(sandboxes) => self.measure_results(sandboxes, context),
            Effect::DiscardFiles(id) => self.discard_files(&id),
            Effect::PruneImages => self.prune_images(context),
            Effect::FindFormerAgents => {
                let finding = self
                    .ports
                    .disk
                    .former(agent_core::paths::agents(&self.work_dir));
                context.run_as(
                    "find former agents",
                    finding,
                    |agent, found, context| match found {
                        Ok(found) => agent.input(Input::FormerAgents(found), context),
                        Err(error) => error!("cannot look for folders of former agents: {error}"),
                    },
                );
            }
            Effect::FindSandboxes(id) => {
                let folder = agent_core::paths::agent(&self.work_dir, &id);
                let finding = self.ports.disk.sandboxes(folder);
                context.run_as(
                    "find sandboxes",
                    finding,
                    |agent, found, context| match found {
                        Ok(found) => agent.input(Input::Sandboxes(found), context),
                        Err(error) => error!("cannot look for old sandboxes: {error}"),
                    },
                );
            }
            Effect::FindFormerSandboxes(id) => {
                let folder = agent_core::paths::agent(&self.work_dir, &id);
                let finding = self.ports.disk.sandboxes(folder);
                context.run_as(
                    "find sandboxes",
                    finding,
                    |agent, found, context| match found {
                        Ok(found) => agent.input(Input::FormerSandboxes(id, found), context),
                        Err(error) => error!("cannot look for old sandboxes: {error}"),
                    },
                );
            }
            Effect::SyncResults => {
                let syncing = self.ports.disk.sync();
                context.run_as("sync results", syncing, |agent, result, context| {
                    agent.input(Input::ResultsSynced(result), context);
                });
            }
            Effect::TouchSandboxes(paths) => {
                let touching = self.ports.disk.touch(paths);
                context.run_as("touch sandboxes", touching, |_, result, _| {
                    if let Err(error) = result {
                        warn!("a restart may remove a sandbox too early: {error}");
                    }
                });
            }
            Effect::RemovePath(path) => {
                let removing = self.ports.disk.remove(path.clone());
                context.run_as("remove folder", removing, move |agent, result, context| {
                    agent.input(Input::PathRemoved { path, result }, context);
                });
            }
            Effect::CreateVolumes(folders) => {
                let creating = self.ports.disk.create_volumes(folders);
                context.run_as("create volumes", creating, |agent, result, context| {
                    agent.input(Input::VolumesChanged(result), context);
                });
            }
            Effect::EraseVolumes(folders) => {
                let erasing = self.ports.disk.erase_volumes(folders);
                context.run_as("erase volumes", erasing, |agent, result, context| {
                    agent.input(Input::VolumesErased(result), context);
                });
            }
            Effect::CheckLoad => self.input(Input::Load(load()), context),
            Effect::MeasureMemory(ids) => self.measure_memory(&ids, context),
            Effect::AgentRegistered(id) => {
                let folder = agent_core::paths::agent(&self.work_dir, &id);
                let creating = self.ports.disk.create(folder.clone());
                context.run_as("create folder", creating, move |_, result, _| {
                    if let Err(error) = result {
                        error!("cannot create '{}': {error}", folder.display());
                    }
                });
            }
            Effect::Stop { reason, exit_code } => self.stop(Ended { reason, exit_code }, context),
        }
    }

    fn store_owner(
        &self,
        sandbox: std::path::PathBuf,
        owner: SandboxOwner,
        context: &mut Context<'_, Self>,
    ) {
        if let Some(storing) = self.ports.disk.store_owner(sandbox, owner) {
            context.run_as("store owner", storing, |_, result, _| {
                if let Err(error) = result {
                    warn!("after a restart, a team may be refused its sandbox: {error}");
                }
            });
        }
    }

    fn cancel_timer(&mut self, timer: &agent_core::Timer, context: &mut Context<'_, Self>) {
        if let Some(set) = self.timers.remove(timer) {
            context.cancel(set);
        }
    }

    /// Responds to a call, unless that was done.
    pub(crate) fn answer(&mut self, call: CallId, answer: Answer, context: &mut Context<'_, Self>) {
        let Some(Waiting {
            responder,
            media,
            note,
        }) = self.calls.take(call.0)
        else {
            return;
        };
        let response = match answer {
            Answer::Stream => {
                let headers = vec![("Content-Type", media.name().to_owned())];
                let head = StreamHead {
                    status: 200,
                    headers,
                };
                let writer = context.stream(responder, head, move |agent, context| {
                    agent.close_stream(call, context);
                    agent.input(Input::StreamClosed(call), context);
                });
                if matches!(note, Some(Note::Hello)) {
                    self.inspections.open(call);
                }
                return self.streams.open(StreamNumber(call), writer, media);
            }
            Answer::Accepted => Response::empty(202),
            Answer::BadRequest(text) => Response::text(400, text),
            Answer::Forbidden(text) => Response::text(403, text),
            Answer::NotImplemented => Response::empty(501),
            Answer::Unavailable(text) => Response::text(503, text),
        };
        responder.answer(response);
    }

    fn close_stream(&mut self, stream: CallId, context: &mut Context<'_, Self>) {
        self.streams.close(StreamNumber(stream));
        self.inspections.close(stream, context);
    }

    pub(crate) fn send_event(
        &mut self,
        stream: CallId,
        event: &Event,
        context: &mut Context<'_, Self>,
    ) {
        context.count_sent(launch_trace::EXECUTORS);
        if !self.streams.send(StreamNumber(stream), event) {
            self.close_stream(stream, context);
            self.input(Input::StreamClosed(stream), context);
        }
    }

    pub(crate) fn stop(&mut self, ended: Ended, context: &mut Context<'_, Self>) {
        info!(reason = ended.reason, "the agent exits");
        if let Some(sender) = self.ended.take() {
            let _ = sender.send(ended);
        }
        context.stop();
    }
}

/// Returns the load of this machine. It is read from `/proc`, which doesn't block.
fn load() -> Option<Load> {
    let statistics = runtime::system::statistics();
    Some(Load {
        five_minutes: statistics.avg_load_5min?,
        fifteen_minutes: statistics.avg_load_15min?,
    })
}
