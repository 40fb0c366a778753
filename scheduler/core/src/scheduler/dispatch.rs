//! Passes each input to its handlers, with the parts of the state that they need. Nothing is decided here.

use messages::v1::master::response::get_agents::Agent;

use super::handle::{
    Deployer, DescriptionHandler, Launcher, NetworkHandler, VolumeHandler, VolumeMover, adoption,
    claims, drains, migrations, offers, probes, rebalancing, recall, reconciliation, reports,
    restore, rollouts, runs, secrets, stops, subscription, updates, volume_requests,
};
use super::parts::DrainCause;
use super::update::Update;
use super::{Effect, Input, Scheduler, Timer, Turn};
use crate::plan::StopReason;
use crate::request::{Accepted, Answer, Request};

impl Scheduler {
    pub(super) fn dispatch(&mut self, input: Input, turn: &mut Turn<'_, '_>) {
        let (store, session, agents) = (&mut self.store, &mut self.session, &mut self.agents);
        match input {
            Input::Request(number, request) => {
                let answer = self.dispatch_request(request, turn);
                turn.effects.push(Effect::Answer(number, answer));
            }
            Input::ClientRequest(number, request, client) => {
                let allowed = client.rights.authorize(&request, store, &self.settings);
                turn.author = Some(client.author);
                let answer = allowed.and_then(|()| self.dispatch_request(request, turn));
                turn.effects.push(Effect::Answer(number, answer));
            }
            Input::Subscribed(id) => subscription::subscribed(store, session, id, turn),
            Input::Disconnected => subscription::disconnected(store, session),
            Input::FrameworkRemoved => {
                subscription::framework_removed(store, session, turn);
                recall::framework_removed(store);
                self.routers.doubt_all();
            }
            Input::Offers(offers) => {
                let mut rooms = offers::read(agents, &self.settings, &offers, turn);
                for known in rooms.iter().filter_map(|room| agents.get(&room.agent.id)) {
                    self.recovery.ask(&known.agent);
                }
                let mut descriptions = self.description_handler();
                descriptions.offered(&rooms);
                descriptions.take_own_copies(turn);
                // Each step needs plans that include the changes of the one before.
                self.plan_changed(turn);
                self.volume_handler().offered(&mut rooms, turn);
                self.volume_mover().offered(&mut rooms, turn);
                self.plan_changed(turn);
                let offering = rooms.iter().map(|it| it.agent.id.clone());
                self.network_handler().ask(offering, turn.now);
                let mut launcher = Launcher::new(
                    &mut self.store,
                    &self.settings,
                    &self.ports,
                    &self.routers,
                    (&self.descriptions, &self.recovery, &self.agents),
                );
                let queue = &mut self.launch_queue;
                offers::place(
                    &mut launcher,
                    queue,
                    &self.agents,
                    &self.failures,
                    rooms,
                    turn,
                );
            }
            Input::InverseOffers(offers) => drains::inverse_offered(store, agents, offers, turn),
            Input::Update(status) => {
                let update = Update::parse(&status);
                reports::note_marker(session, &update, turn);
                if let Some(mut update) = recall::correct(store, &mut self.recovery, &update) {
                    updates::received(store, session, &mut self.failures, &mut update, turn);
                }
                updates::note_lost_agent(agents, &update);
                if update.uuid.is_some() {
                    turn.effects.push(Effect::Acknowledge(status));
                }
            }
            Input::Acknowledged(task) => updates::acknowledged(store, task, turn.now),
            Input::Agents(None) => agents.record_unanswered(turn.now),
            Input::Agents(list @ Some(_)) => self.dispatch_agent_list(list, turn),
            Input::AgentsRefused => self.dispatch_agent_list(None, turn),
            Input::Described(agent, described) => {
                self.description_handler().described(agent, described, turn);
                self.agents
                    .set_lost_folders(self.descriptions.lost_folders());
            }
            Input::ImageResolved(agent, answer) => self.images.record(agent, answer),
            Input::FilesReleased(agent, ids) => self.images.record_release(agent, &ids),
            Input::Recalled(agent, answer) => {
                recall::answered(store, session, &mut self.recovery, agent, answer, turn)
            }
            Input::MissingAgents(missing) => {
                recall::review_unheard(
                    store,
                    (session, agents, &mut self.recovery),
                    &missing,
                    turn,
                );
            }
            Input::LostLaunch(task) => {
                restore::notice(store, session, format!("task {task}"), turn)
            }
            Input::Tasks(tasks) => {
                self.unknown_tasks.record(store, &tasks);
                self.unknown_tasks
                    .adopt(store, (session, agents, &self.ports), turn);
            }
            Input::ClaimsReported(report) => claims::reported(store, &self.claims, report),
            Input::Quotas(quotas) => agents.set_quotas(quotas, self.settings.roles()),
            Input::Probed(check, result) => probes::answered(store, session, check, result, turn),
            Input::NotReached(check, reason) => {
                probes::not_reached(store, session, check, reason, turn)
            }
            Input::ProxyReported(task, report) => {
                if let Some((_, proxy)) = store.find_task(&task) {
                    self.ports.record_report(&proxy, report, turn.now);
                }
            }
            Input::NetworksReported(address, report) => {
                // This agent can be asked, even if the master doesn't reach it.
                if let Some((agent, _)) = self.routers.support(address) {
                    self.recovery.await_machine(agent);
                }
                self.network_handler().reported(address, report, turn)
            }
            Input::Groups(groups) => {
                self.settings.set_groups(groups, store);
                // The known agents and quotas were filtered by the former roles.
                agents.expire_list(turn.now);
            }
            Input::Teams(teams) => self.settings.set_teams(teams),
            Input::EvictedUploads(uploads) => self.settings.set_evicted_uploads(uploads),
            Input::Tick => {
                while let Some(timer) = turn.timers.pop_due(turn.now) {
                    self.dispatch_timer(timer, turn);
                }
                self.end_batch(turn);
            }
        }
    }

    fn dispatch_request(&mut self, request: Request, turn: &mut Turn<'_, '_>) -> Answer {
        let (store, agents) = (&mut self.store, &mut self.agents);
        match request {
            Request::Deploy {
                changes,
                force,
                dry_run,
            } => return self.deployer().deploy(changes, force, dry_run, turn),
            Request::CancelDeployment { id, revert } => {
                return self.deployer().cancel(&id, revert, turn);
            }
            Request::Kill { ids, then, force } => {
                return stops::kill(self.deployer(), &ids, then, force, turn);
            }
            Request::Promote(name) => return rollouts::promote(store, &name, turn.now),
            Request::ResetDelay(name) => store.edit_service(&name)?.delay = None,
            Request::Evacuate(agent) => drains::evacuate(store, agents, &agent, turn),
            Request::EndEvacuation(agent) => agents.end_drain(&agent, DrainCause::Request),
            Request::Adopt(name, adoption) => {
                adoption::check_described(store, &self.descriptions, agents, &adoption)?;
                adoption::adopt(
                    store,
                    agents,
                    &self.ports,
                    &name,
                    adoption,
                    adoption::Initiator::User,
                    turn,
                )?
            }
            Request::Abandon(name) => {
                let role = self.settings.role_of(store, &name);
                stops::unblock(store, agents, &role, &name, turn)?
            }
            Request::AbandonOnly(name, named) => {
                stops::check_named(store, agents, &name, &named)?;
                return self.dispatch_request(Request::Abandon(name), turn);
            }
            Request::PreviewAbandon(name) => {
                let copies = stops::copies_at_stake(store, agents, &name);
                return Ok(Accepted {
                    copies,
                    ..Accepted::new(store.version, None)
                });
            }
            Request::Import(import) => {
                let import = Some(self.volume_mover().import(import, turn)?);
                return Ok(Accepted {
                    import,
                    ..Accepted::new(self.store.version, None)
                });
            }
            Request::Rebalance(name) => rebalancing::begin(store, agents, &name, turn.now)?,
            Request::DestroyVolume(id) => volume_requests::destroy(store, &id, turn)?,
            Request::MoveVolumes(id, step) => self.volume_mover().step(&id, step, turn)?,
            Request::Trigger {
                name,
                arguments,
                env,
            } => {
                runs::check_team(store, &self.settings, &name)?;
                return runs::trigger(store, &name, arguments, env, turn.now);
            }
            Request::MarkSuccess(name) => runs::mark_success(store, &name, turn)?,
            Request::KillRuns(name) => runs::kill_all(store, &name, &StopReason::RunKilled, turn)?,
            Request::PutSecret(name, value) => {
                secrets::put(store, &self.settings, name, value, turn.now)?
            }
            Request::RemoveSecret(name) => secrets::remove(store, name)?,
        }
        Ok(Accepted::new(self.store.version, None))
    }

    fn dispatch_agent_list(&mut self, list: Option<Vec<Agent>>, turn: &mut Turn<'_, '_>) {
        self.agents
            .record_list(list, self.settings.roles(), turn.now);
        self.recovery.agents_listed(&self.agents, turn.env.now);
        migrations::complete(&mut self.store, &mut self.agents);
        self.volume_handler().agents_listed(turn);
        self.volume_mover().agents_listed(turn.now);
        self.network_handler().agents_listed(turn.now);
        let (store, agents) = (&mut self.store, &self.agents);
        restore::agents_listed(store, agents, turn);
        restore::note_unknown_volumes(store, agents, &self.settings.config().name, turn.now);
        rebalancing::check(store, &self.settings, agents);
        let claim = claims::for_discarded(store, agents, &self.settings.config().role);
        self.claims.set_discarded(claim);
        self.volume_handler().discard_unknown_placeholders(turn.now);
        let mut descriptions = self.description_handler();
        descriptions.agents_listed(turn);
        descriptions.take_own_copies(turn);
        let (store, agents) = (&mut self.store, &self.agents);
        self.unknown_tasks
            .adopt(store, (&self.session, agents, &self.ports), turn);
        self.unknown_tasks.request(store, agents, turn);
    }

    fn dispatch_timer(&mut self, timer: Timer, turn: &mut Turn<'_, '_>) {
        match timer {
            Timer::Plan(name) => self.plan_queue.add([&name]),
            Timer::Probe(check) => probes::send(&self.store, &self.session, check, turn),
            Timer::EndDrain(agent, cause) => self.agents.end_drain(&agent, cause),
            Timer::EndMove(id) => self.volume_mover().expire(&id, turn.now),
            Timer::Revive(_) => self.launch_queue.revive(),
            Timer::ReconcileAll => {
                self.failures.expire(turn.now);
                reconciliation::ask_about_all(&self.store, turn);
            }
            Timer::RepeatReports => reports::repeat(&mut self.store, &self.session, turn),
            Timer::CheckSpread => {
                rebalancing::request_check(&self.store, &self.session, &mut self.agents, turn)
            }
            Timer::Router(agent) => self.network_handler().expire(agent, turn.env.now),
            Timer::Recall(agent) => self.recovery.expire(agent, turn.env.now),
            Timer::SearchCopies => self.descriptions.want_list(),
            Timer::ListAgents | Timer::ReportsDue | Timer::Describe(_) | Timer::ImageRequests => {}
        }
    }

    /// Tells the parts of a step of the wall clock, and of a pause of the process.
    pub(super) fn read_clock(&mut self, turn: &mut Turn<'_, '_>) {
        if let Some(step) = self.clock.read(turn.env.now, turn.now) {
            turn.timers.shift(step);
            self.store.shift(step);
            self.session.shift(step);
            self.agents.shift(step);
            self.failures.shift(step);
            self.ports.shift(step);
            self.routers.shift(step);
            self.launch_queue.shift(step);
        }
        if self.clock.was_paused(turn.timers.next_due(), turn.now) {
            self.session.resume_after_pause(turn.now);
        }
    }

    pub(super) fn deployer(&mut self) -> Deployer<'_> {
        Deployer {
            store: &mut self.store,
            settings: &self.settings,
            ports: &self.ports,
            agents: &self.agents,
        }
    }

    pub(super) fn review_images(&mut self, turn: &mut Turn<'_, '_>) {
        let mut deployer = Deployer {
            store: &mut self.store,
            settings: &self.settings,
            ports: &self.ports,
            agents: &self.agents,
        };
        deployer.review_images(&self.agents, &mut self.images, turn);
    }

    pub(super) fn network_handler(&mut self) -> NetworkHandler<'_> {
        NetworkHandler {
            store: &mut self.store,
            routers: &mut self.routers,
            agents: &mut self.agents,
            session: &self.session,
            subnet: self.settings.config().network_subnet,
        }
    }

    pub(super) fn description_handler(&mut self) -> DescriptionHandler<'_> {
        DescriptionHandler {
            store: &mut self.store,
            descriptions: &mut self.descriptions,
            session: &mut self.session,
            volumes: &mut self.volumes,
            agents: &self.agents,
        }
    }

    fn volume_mover(&mut self) -> VolumeMover<'_> {
        VolumeMover {
            store: &mut self.store,
            volumes: &mut self.volumes,
            agents: &mut self.agents,
            settings: &self.settings,
        }
    }

    fn volume_handler(&mut self) -> VolumeHandler<'_> {
        VolumeHandler {
            store: &mut self.store,
            volumes: &mut self.volumes,
            agents: &self.agents,
            settings: &self.settings,
        }
    }
}
