//! Takes a task's resources from an offer, records the task, and adds its launch to the offer's operations.

use std::sync::Arc;

use extensions::images::FilesId;
use extensions::launches::{Attempt, Note, Writer};
use messages::v1::TaskState;

use super::volume_mounts;
use crate::placement::{
    Allotment, Room, TaskParts, Variables, member_variables, task_group, task_info, variable_name,
};
use crate::plan::Launch;
use crate::proxy::{PublishedPort, Reports};
use crate::scheduler::Turn;
use crate::scheduler::parts::{Agents, Descriptions, Ports, Recovery, Routers, Settings, Store};
use crate::spec::{PodContainer, Spec, variable_prefix};
use crate::state::{
    Agent, ContainerFiles, ContainerTask, Doubt, Health, Instance, Revision, Run, Shortage,
    VolumeName, Workload, authority, instance_prefix,
};
use crate::{Name, Timestamp, earlier_releases, proxy};

pub(crate) struct Launcher<'a> {
    pub(super) store: &'a mut Store,
    pub(super) settings: &'a Settings,
    proxies: &'a Reports,
    routers: &'a Routers,
    descriptions: &'a Descriptions,
    recovery: &'a Recovery,
    agents: &'a Agents,
}

pub(super) enum Relaunch {
    Launched,
    /// The volumes had to grow first. Mesos must offer them again before a task can use them.
    VolumesGrown,
}

impl<'a> Launcher<'a> {
    pub(crate) fn new(
        store: &'a mut Store,
        settings: &'a Settings,
        ports: &'a Ports,
        routers: &'a Routers,
        (descriptions, recovery, agents): (&'a Descriptions, &'a Recovery, &'a Agents),
    ) -> Self {
        Self {
            store,
            settings,
            proxies: ports.reports(),
            routers,
            descriptions,
            recovery,
            agents,
        }
    }

    /// Launches a new instance or an attempt of a run, if it fits.
    pub(super) fn launch_new(
        &mut self,
        name: &Name,
        revision: &Revision,
        launch: &Launch,
        room: &mut Room,
        turn: &mut Turn<'_, '_>,
    ) -> Result<(), Shortage> {
        self.check_reach(name, &revision.spec, &room.agent)?;
        self.check_copies(name, &revision.spec, None, &room.agent)?;
        let has_volumes = revision.spec.task.has_persistent_volumes();
        let displaced = has_volumes.then(|| volume_mounts::displaced_instance(self.store, name));
        let mut instance = displaced.flatten().unwrap_or_default();
        if let Launch::Run(number) = launch {
            instance.run = Some(*number);
        }
        // Any other instance is a single attempt, and takes the ID of its task.
        if instance.launches == 0 && (instance.run.is_none() || has_volumes) {
            instance.id = format!("{}{}", instance_prefix(name), turn.env.uuid()).into();
        }
        instance.created = turn.now;
        let allotment = self.take(name, &revision.spec, &instance, room, turn)?;
        self.launch(name, revision, &instance, allotment, room, turn);
        Ok(())
    }

    /// Launches an instance on its volumes.
    pub(super) fn relaunch(
        &mut self,
        name: &Name,
        revision: &Revision,
        instance: &Instance,
        room: &mut Room,
        turn: &mut Turn<'_, '_>,
    ) -> Result<Relaunch, Shortage> {
        self.check_reach(name, &revision.spec, &room.agent)?;
        self.check_copies(name, &revision.spec, Some(instance), &room.agent)?;
        if room.grow(&revision.spec.task, &instance.volumes)? {
            return Ok(Relaunch::VolumesGrown);
        }
        let allotment = self.take(name, &revision.spec, instance, room, turn)?;
        let mut runs = self
            .store
            .workload(name)
            .into_iter()
            .flat_map(|job| &job.runs.active);
        let oldest = runs.find(|run| !run.is_held(self.store.doubt()));
        let instance = Instance {
            run: oldest.map(|run| run.number),
            ..instance.clone()
        };
        self.launch(name, revision, &instance, allotment, room, turn);
        Ok(Relaunch::Launched)
    }

    fn take(
        &mut self,
        name: &Name,
        spec: &Spec,
        instance: &Instance,
        room: &mut Room,
        turn: &mut Turn<'_, '_>,
    ) -> Result<Allotment, Shortage> {
        let scheduler = &self.settings.config().name;
        volume_mounts::take(self.store, scheduler, (name, spec), instance, room, turn)
    }

    /// Launches the next task of the instance `before`, with resources that were taken from `room`.
    fn launch(
        &mut self,
        name: &Name,
        revision: &Revision,
        before: &Instance,
        allotment: Allotment,
        room: &mut Room,
        turn: &mut Turn<'_, '_>,
    ) {
        let following = self.store.following_group(name, revision);
        let revision = following.as_ref().unwrap_or(revision);
        let run = self.count_launch(name, before.run);
        let id_time = run.as_ref().map_or(turn.now, |run| run.due.max(turn.now));
        let launches = self.next_launch_number(name, before, &room.agent, turn.now);
        let task = &revision.spec.task;
        let note = Note {
            run: run.as_ref().map(|run| self.describe_attempt(name, run)),
            writer: task.has_persistent_volumes().then(|| Writer {
                workload: name.to_string(),
                config: revision.config.0,
                program: task.program_hash(),
                launches,
            }),
            ..self.store.record_launch(id_time, turn)
        };
        let container = |it: &PodContainer| ContainerTask {
            name: it.name.clone(),
            task_id: format!("{}.{}.{launches}", before.id, it.name).into(),
            since: turn.now,
            ..ContainerTask::default()
        };
        let containers: Vec<_> = revision
            .spec
            .task
            .containers()
            .iter()
            .map(container)
            .collect();
        let task_id = match (&run, containers.first()) {
            (Some(run), _) => self.store.attempt_id(name, run, turn.now),
            (None, Some(first)) => first.task_id.clone(),
            (None, None) => format!("{}._app.{launches}", before.id).into(),
        };
        let service = revision.spec.service();
        let instance = Instance {
            id: if before.id.as_str().is_empty() {
                task_id.as_str().into()
            } else {
                before.id.clone()
            },
            task_id,
            launches,
            version: revision.version,
            config: revision.config,
            agent: Arc::clone(&room.agent),
            ports: allotment.ports,
            volumes: allotment.volumes,
            group_volumes: allotment.group_volumes,
            reserved: allotment.reserved,
            // An earlier task may have run even if nobody has heard of it.
            has_data: before.launches > 0,
            awaits_start: before.launches > 0 && run.is_some(),
            created: before.created,
            staged: turn.now,
            health: vec![Health::default(); service.map_or(0, |it| it.health_checks.len())],
            ready: vec![false; service.map_or(0, |it| it.readiness_checks.len())],
            run: before.run,
            containers,
            ..Instance::default()
        };
        volume_mounts::task_launched(self.store, name, &instance, &allotment.disks, turn.now);
        if task.kept_files().next().is_some()
            && let Some(workload) = self.store.edit(name)
        {
            workload.uploaded = workload.uploaded.max(Some(revision.version));
        }
        let files = (revision.spec.task.keeps_files())
            .then(|| self.give_files(name, revision, &instance, turn));
        let parts = TaskParts {
            files: files.flatten(),
            name,
            revision,
            instance: &instance,
            variables: self.proxy_variables(name, &revision.spec, &instance.agent),
            used_ports: self
                .store
                .used_ports(revision.spec.proxied_uses(name))
                .collect(),
            run: run.as_ref(),
            secrets: &self.store.secrets,
            group_user: self.settings.group_user(name),
        };
        if revision.spec.is_pod() {
            let framework_id = self.store.framework_id.as_ref();
            let (own, containers) = (allotment.resources, allotment.containers);
            let mut group = task_group(&parts, framework_id, own, containers);
            if let Some(first) = group.task_group.tasks.first_mut() {
                note.add_to(first);
            }
            room.launch_group(group);
        } else {
            let mut task = task_info(&parts, allotment.resources);
            note.add_to(&mut task);
            room.launch(task);
        }
        for group in revision.spec.networks(name) {
            self.give_address(&group, &instance, turn.now);
        }
        self.store.drop_inherited_routes(&instance);
        let instance = self.store.add_task(name, instance, turn.now);
        turn.publish_task(name, instance, TaskState::TaskStaging, String::new());
    }

    /// Returns the number in the ID of an instance's next task. Unless this leader has seen the previous task, a lost state
    /// may have launched further ones, which have ended.
    fn next_launch_number(
        &self,
        name: &Name,
        instance: &Instance,
        agent: &Agent,
        now: Timestamp,
    ) -> u32 {
        if instance.launches == 0 || self.store.has_seen(&instance.id) {
            return instance.launches.saturating_add(1);
        }
        let is_certain =
            self.recovery.has_heard(agent) && self.store.doubt().is_none_or(Doubt::is_resolved);
        let skipped = if is_certain {
            0
        } else {
            earlier_releases::skipped_task_ids(
                now.since(instance.staged),
                self.store.restored.is_some(),
            )
        };
        let remembered = self.recovery.launches_of(name.as_str());
        remembered
            .max(instance.launches.saturating_add(skipped))
            .saturating_add(1)
    }

    fn describe_attempt(&self, job: &Name, run: &Run) -> Attempt {
        Attempt {
            job: job.to_string(),
            number: run.number,
            due: run.due.0,
            cause: run.cause.clone(),
            launches: run.launches,
            failures: run.failures,
            remaining: self.store.workload(job).and_then(|job| job.runs.remaining),
        }
    }

    fn check_reach(&self, name: &Name, spec: &Spec, agent: &Agent) -> Result<(), Shortage> {
        // An offer doesn't tell the release.
        let known = self.agents.get(&agent.id);
        if known.is_some_and(|known| known.agent.lacks_extensions_for(&spec.task)) {
            return Err(Shortage::Extensions);
        }
        // A run would replace the agent's memory of a lost state's run.
        if spec.job().is_some()
            && (self.recovery).owes_answer(known.map_or(agent, |known| &known.agent))
        {
            return Err(Shortage::Answer);
        }
        check_reach(self.store, (self.proxies, self.routers), name, spec, agent)
    }

    /// Checks that no later copy can exist of the volumes that a task would get or create, and that their agent has told
    /// which version has used them last.
    fn check_copies(
        &self,
        name: &Name,
        spec: &Spec,
        instance: Option<&Instance>,
        agent: &Agent,
    ) -> Result<(), Shortage> {
        if spec.task.has_persistent_volumes() && self.recovery.awaits(agent) {
            return Err(Shortage::Volume);
        }
        let own = spec.task.own_volumes().map(|(volume, _)| {
            instance.map(|it| VolumeName::of_instance(name, &it.id, &volume.path))
        });
        let shared = (spec.task.group_volumes()).map(|it| VolumeName::in_group_of(name, it.name));
        let is_allowed =
            |name: Option<VolumeName>| match name.and_then(|it| self.store.volumes.get(&it)) {
                Some(volume) => self.descriptions.allows(volume, self.store, self.agents),
                None => self.descriptions.has_surveyed(),
            };
        own.chain(shared)
            .all(is_allowed)
            .then_some(())
            .ok_or(Shortage::Volume)
    }

    /// Gives a task the files that an earlier one has left on its agent, or else new ones.
    fn give_files(
        &mut self,
        name: &Name,
        revision: &Revision,
        instance: &Instance,
        turn: &mut Turn<'_, '_>,
    ) -> Option<FilesId> {
        let workload = self.store.edit(name)?;
        // Files and volumes stay together.
        let is_own = |it: &ContainerFiles| {
            it.instance == instance.id || !workload.instances.contains_key(&it.instance)
        };
        let left = (workload.vacant_files(revision))
            .filter(|(_, it)| it.agent == instance.agent.id && is_own(it))
            .max_by_key(|(_, it)| (!it.is_blank, it.instance == instance.id));
        let is_blank = left.is_none_or(|(_, it)| it.is_blank);
        // The launch may not arrive before the machine is off.
        let shutdown = left.and_then(|(_, files)| files.shutdown.clone());
        let id = left.map_or_else(
            || FilesId::new(turn.env.uuid().as_u128()),
            |it| it.0.clone(),
        );
        let files = ContainerFiles {
            agent: instance.agent.id.clone(),
            address: instance.agent.daemon(),
            instance: instance.id.clone(),
            task_id: instance.task_id.clone(),
            version: revision.version,
            is_blank,
            shutdown,
        };
        workload.container_files.insert(id.clone(), files);
        Some(id)
    }

    /// Adds a task to the list of a group's network. Its container waits on the agent until that list arrives.
    fn give_address(&mut self, group: &Name, instance: &Instance, now: Timestamp) -> Option<()> {
        let network = self.store.networks_mut().get_mut(group)?;
        let (machine, key) = (self.routers.check_launch(Some(network), &instance.agent)).ok()?;
        network.add_member(&instance.task_id, machine, key, now);
        Some(())
    }

    /// Counts a launch for the job's run with this number, and returns the run.
    fn count_launch(&mut self, name: &Name, number: Option<u64>) -> Option<Run> {
        let mut runs = self.store.edit(name)?.runs.active.iter_mut();
        let run = runs.find(|run| Some(run.number) == number)?;
        (run.launches, run.doubt) = (run.launches + 1, None);
        Some(run.clone())
    }

    /// Returns the variables by which a task on `agent` finds the services that it uses, and Mesos' programs.
    fn proxy_variables(&self, name: &Name, spec: &Spec, agent: &Agent) -> Variables {
        let host = self.proxies.host(agent, &spec.task.network);
        let (mut variables, host) = (
            member_variables(name, spec, self.store),
            &host.unwrap_or_default(),
        );
        let path = self.settings.config().proxy.search_path.clone();
        if self.store.workload(name).is_some_and(Workload::is_proxy) {
            variables.extend(path.map(|path| ("PATH".to_owned(), path)));
            variables.insert(proxy::IP_VARIABLE.to_owned(), host.to_owned());
        } else if spec.job().is_some() && spec.task.image().is_none() {
            variables.extend(path.map(|path| ("MESOS_PROGRAM_PATH".to_owned(), path)));
        }
        for service in spec
            .proxied_uses(name)
            .filter_map(|it| self.store.workload(it))
        {
            let prefix = variable_prefix(&service.name);
            let mut set = |name: &str, value| variables.insert(format!("{prefix}_{name}"), value);
            set("HOST", host.to_owned());
            let ports = service.serving_spec().task.tcp_ports();
            let ports = ports.filter_map(|(_, key, _)| service.used_ports.get_key_value(&key));
            for (index, (key, number)) in ports.enumerate() {
                set(&format!("PORT_{}", variable_name(key)), number.to_string());
                if index == 0 {
                    set("PORT", number.to_string());
                    set("ADDRESS", authority(host, *number));
                }
            }
        }
        variables
    }
}

/// Checks that an agent can put a task into its private networks, and that its proxy listens on all ports of the other
/// services that the task uses.
pub(super) fn check_reach(
    store: &Store,
    (proxies, routers): (&Reports, &Routers),
    name: &Name,
    spec: &Spec,
    agent: &Agent,
) -> Result<(), Shortage> {
    for group in spec.networks(name) {
        routers.check_launch(store.networks.get(&group), agent)?;
    }
    for used in spec.proxied_uses(name) {
        let ports = &store.workload(used).ok_or(Shortage::Proxy)?.used_ports;
        let is_reachable = proxies.host(agent, &spec.task.network).is_some();
        let is_open = |port: &u16| proxies.is_listening(agent, PublishedPort::tcp(*port));
        if ports.is_empty() || !is_reachable || !ports.values().all(is_open) {
            return Err(Shortage::Proxy);
        }
    }
    Ok(())
}
