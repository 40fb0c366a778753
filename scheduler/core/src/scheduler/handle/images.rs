//! The first gate of a deployment. Its new versions wait until the images of all are found, and fail together if one isn't.
//! So a wrong tag stops nothing. A job that no deployment runs has this gate, too, and its runs wait for it.

use std::collections::BTreeMap;
use std::sync::Arc;

use model::TaskId;

use super::Deployer;
use super::image_lookup::{Finding, Lookup};
use crate::scheduler::Turn;
use crate::scheduler::admission::{version_with_same_instances, with_image};
use crate::scheduler::parts::{Agents, ImageRequests, Settings, Store};
use crate::state::{ContainerFiles, Gates, ImageGate, Revision, Stage, Workload};
use crate::{DeploymentId, Name};

impl Deployer<'_> {
    /// Asks for the images that deployments wait for, and lets those go on or fail whose answers are complete.
    pub(crate) fn review_images(
        &mut self,
        agents: &Agents,
        requests: &mut ImageRequests,
        turn: &mut Turn<'_, '_>,
    ) {
        let mut by_deployment = BTreeMap::<Option<DeploymentId>, Vec<Arc<Workload>>>::new();
        for workload in self.store.awaiting_images() {
            let waiting = by_deployment.entry(workload.deployment.clone());
            waiting.or_default().push(Arc::clone(workload));
        }
        let jobs = by_deployment.remove(&None).into_iter().flatten();
        let mut progress = BTreeMap::new();
        // The members of a group that one request has given the same tag get the same image.
        let mut found = BTreeMap::new();
        for workloads in by_deployment.into_values().chain(jobs.map(|job| vec![job])) {
            let mut findings = Vec::new();
            for workload in &workloads {
                let mut lookup = Lookup {
                    store: self.store,
                    agents,
                    settings: self.settings,
                    requests,
                    workload,
                };
                let group = workload.name.group().unwrap_or(workload.name.clone());
                let tag = workload.spec().task.image().map(str::to_owned);
                let gate = workload.gates.image;
                let key = (
                    workload.current.version,
                    group,
                    tag,
                    gate == Some(ImageGate::Find),
                );
                let gate = gate.filter(|gate| *gate != ImageGate::Others);
                let finding = gate.map(|gate| lookup.advance(gate, found.get(&key), turn));
                if let Some(Finding::Found(image)) = &finding {
                    found.insert(key, (**image).clone());
                }
                findings.push((&**workload, finding));
            }
            self.conclude(&findings, &mut progress, turn);
        }
        requests.end_round(progress);
    }

    /// Acts on the findings of one deployment. A workload without one only waits for the others.
    fn conclude(
        &mut self,
        findings: &[(&Workload, Option<Finding>)],
        progress: &mut BTreeMap<Name, String>,
        turn: &mut Turn<'_, '_>,
    ) {
        let failure = findings.iter().find_map(|(it, finding)| match finding {
            Some(Finding::Failed(reason)) if it.deployment.is_some() => Some((&it.name, reason)),
            _ => None,
        });
        if let Some((name, reason)) = failure {
            let others = findings
                .iter()
                .map(|it| &it.0.name)
                .filter(|it| *it != name);
            let others = others.map(|it| {
                (
                    it.clone(),
                    format!("the image of {name} could not be pulled"),
                )
            });
            let own = (name.clone(), format!("{reason}. Nothing was stopped"));
            return self.fail_with_dependents([own].into_iter().chain(others).collect(), turn);
        }
        let before = progress.len();
        for (workload, finding) in findings {
            if let Some(Finding::Waiting(text)) = finding {
                progress.insert(workload.name.clone(), text.clone());
            }
        }
        if progress.len() == before {
            for (workload, finding) in findings {
                pass(self.store, self.settings, workload, finding.as_ref());
            }
        }
    }
}

/// Completes a version with its image, and opens the gate.
fn pass(store: &mut Store, settings: &Settings, old: &Workload, finding: Option<&Finding>) {
    let (mut workload, mut revision) = (old.clone(), Revision::clone(&old.current));
    let known = revision.spec.task.resolved_image().cloned();
    match (finding, known) {
        (Some(Finding::Found(image)), _) => {
            revision.spec = with_image(store, settings, &old.name, &revision.spec, image);
        }
        // Only a job gets here after a failure. Its runs go on with what there is.
        (Some(Finding::Failed(reason)), Some(mut known)) => {
            known.registry_error = Some(reason.clone());
            revision.spec.task.take_image(&known);
        }
        (Some(Finding::Failed(reason)), None) => revision.unresolved = Some(reason.clone()),
        (Some(Finding::Unresolved(reason)), _) => {
            revision.spec = revision.spec.as_written().into_owned();
            revision.unresolved.clone_from(reason);
        }
        (Some(Finding::Waiting(_)) | None, _) => {}
    }
    let may_keep_instances = workload.gates.image.take() == Some(ImageGate::Refresh);
    if may_keep_instances && revision.spec.service().is_some() {
        workload.revisions.remove(&revision.version);
        let same = version_with_same_instances(&workload, &revision.spec);
        revision.config = same.map_or(revision.config, |it| it.config);
    }
    let serving = old
        .target()
        .filter(|it| it.spec.service().is_some() && it.config == revision.config);
    if serving.is_some() {
        workload.gates = Gates::default();
    }
    let unchanged = if revision.spec.is_deployed() {
        serving.filter(|serving| old.stable == Some(serving.version))
    } else {
        old.revisions.values().nth_back(1)
    };
    match unchanged.filter(|former| former.spec == revision.spec) {
        // There is no newer image. Repeated deployments must not push the versions for a rollback out of the history.
        Some(unchanged) => {
            workload.revisions.remove(&revision.version);
            (workload.current, workload.stage) = (Arc::clone(unchanged), Stage::Done)
        }
        None => {
            workload.current = Arc::new(revision);
            (workload.revisions).insert(workload.current.version, Arc::clone(&workload.current));
        }
    }
    store.define(workload);
}

/// Records that a task may have written to its container's files.
pub(crate) fn task_started(store: &mut Store, workload: &Workload, task: &TaskId) {
    let mut all = workload.container_files.iter();
    let is_news = |files: &ContainerFiles| files.is_blank || files.shutdown.is_some();
    if let Some((id, _)) = all.find(|(_, files)| files.task_id == *task && is_news(files))
        && let Some(workload) = store.edit(&workload.name)
        && let Some(files) = workload.container_files.get_mut(id)
    {
        files.is_blank = false;
        files.shutdown = None;
    }
}

/// Lets the agents remove the files of a workload's containers that no task will get again.
pub(crate) fn release_files(store: &mut Store, requests: &mut ImageRequests, name: &Name) {
    let workload = store
        .workloads
        .get(name)
        .filter(|it| !it.container_files.is_empty());
    for id in workload.map(|it| it.surplus_files()).unwrap_or_default() {
        let files = store
            .edit(name)
            .and_then(|it| it.container_files.remove(&id));
        if let Some(agent) = files.and_then(|it| it.address) {
            requests.release(agent, id);
        }
    }
}
