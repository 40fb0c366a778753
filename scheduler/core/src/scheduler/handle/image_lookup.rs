//! Finds the image of one new version. It asks one agent after the other what the tag stands for, and then lets those
//! agents pull it on which an instance stops before its successor starts.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use extensions::images::{Login, Mode, Outcome};

use crate::Timestamp;
use crate::access::Identity;
use crate::placement::Constraints;
use crate::scheduler::Turn;
use crate::scheduler::admission::with_image;
use crate::scheduler::parts::{Agents, ImageRequests, ListState, Question, Reply, Settings, Store};
use crate::spec::{Engine, ResolvedImage};
use crate::state::{Agent, ImageGate, Workload, registry_login};

/// Maximum number of agents that are asked for one image, and of those whose answer is no image.
const MAX_ASKED: usize = 8;
const MAX_REFUSALS: usize = 3;

/// Time for which a deployment waits for a cluster's first agent.
const AGENT_TIMEOUT: Duration = Duration::from_secs(600);

/// Maximum time for which it waits for a new list of agents, before it takes one for too old.
const LIST_TIMEOUT: Duration = Duration::from_secs(30);

/// The state of the search for an image.
pub(super) enum Finding {
    /// It goes on. The text says how far it is.
    Waiting(String),
    Found(Box<ResolvedImage>),
    /// No agent can tell, so each start takes what the tag stands for then. The text says why, unless Docker runs it.
    Unresolved(Option<String>),
    Failed(String),
}

pub(super) struct Lookup<'a> {
    pub(super) store: &'a Store,
    pub(super) agents: &'a Agents,
    pub(super) settings: &'a Settings,
    pub(super) requests: &'a mut ImageRequests,
    pub(super) workload: &'a Workload,
}

impl<'a> Lookup<'a> {
    /// Takes the next step. `found` is the image that the same request has found for another member with this tag.
    pub(super) fn advance(
        &mut self,
        gate: ImageGate,
        found: Option<&ResolvedImage>,
        turn: &mut Turn<'_, '_>,
    ) -> Finding {
        let of_group = self.workload.spec().task.resolved_image();
        let finding = match found.or(of_group.filter(|_| gate == ImageGate::Find)) {
            Some(_) if self.agents.list_state() == ListState::Pending => {
                Finding::Waiting("once the master answers".to_owned())
            }
            Some(image) => Finding::Found(Box::new(image.clone())),
            None => self.find(gate, turn),
        };
        match finding {
            Finding::Found(image) => match self.against_order(&image) {
                Some(reason) => Finding::Failed(reason),
                None => self.pull(image, turn),
            },
            // The new version would lose the volumes that the image has given the old one.
            Finding::Unresolved(Some(reason)) if self.serves_resolved_image() => {
                Finding::Failed(format!("its image can't be looked up: {reason}"))
            }
            other => other,
        }
    }

    /// Returns why a service can't start first with this image.
    fn against_order(&self, image: &ResolvedImage) -> Option<String> {
        let spec = Some(self.workload.spec()).filter(|spec| spec.starts_first())?;
        let spec = with_image(self.store, self.settings, &self.workload.name, spec, image);
        let path = spec.task.resolved_image()?.added_volumes.first()?;
        Some(format!(
            "it can't start first, because its image's VOLUME {path} belongs to one instance: mount a volume with a name there"
        ))
    }

    fn serves_resolved_image(&self) -> bool {
        (self.workload.target()).is_some_and(|it| it.spec.task.resolved_image().is_some())
    }

    /// Returns whether the list of agents is older than the request, so that they may have been upgraded since.
    fn awaits_list(&self, now: Timestamp) -> bool {
        let asked = self.workload.current.version;
        self.agents.listed() < asked && (asked - LIST_TIMEOUT..asked + LIST_TIMEOUT).contains(&now)
    }

    /// Returns whether only an offer has told of an agent. Offers name no release.
    fn is_unlisted(&self, agent: &Agent) -> bool {
        let known = self.agents.get(&agent.id);
        agent.release.is_none() && known.is_some_and(|it| it.resources.is_none())
    }

    fn find(&mut self, gate: ImageGate, turn: &mut Turn<'_, '_>) -> Finding {
        let unresolved = |reason: String| Finding::Unresolved(Some(reason));
        let (capable, old): (Vec<_>, Vec<_>) =
            (self.candidates().into_iter()).partition(|agent| agent.has_extensions() == Some(true));
        // An agent that has just joined has no known release.
        let old = (old.iter()).find(|it| it.release.is_some() || capable.is_empty());
        match (self.agents.list_state(), old) {
            (ListState::Pending, _) => {
                return Finding::Waiting("once the master answers".to_owned());
            }
            (ListState::Refused, _) => {
                return unresolved("the master doesn't list its agents".to_owned());
            }
            (_, Some(old)) if self.awaits_list(turn.now) || self.is_unlisted(old) => {
                return Finding::Waiting("once an agent is ready".to_owned());
            }
            // During an upgrade, it must still be able to run on all its agents.
            (_, Some(old)) if capable.is_empty() || !self.serves_resolved_image() => {
                return unresolved(old.too_old(extensions::FIRST_RELEASE));
            }
            _ if !capable.is_empty() => {}
            (ListState::Available, _)
                if turn.now > self.workload.current.version + AGENT_TIMEOUT =>
            {
                return Finding::Failed(
                    "the cluster has no agent that could pull its image".to_owned(),
                );
            }
            _ => return Finding::Waiting("once an agent is ready".to_owned()),
        }
        let name = self.workload.spec().task.image().unwrap_or_default();
        let (mut refusals, mut silent, mut has_hope) = (Vec::new(), None, false);
        for agent in capable.into_iter().take(MAX_ASKED) {
            let host = &agent.host;
            let (reply, registry_error) = match self.ask(agent, name, Mode::Refresh, turn) {
                Reply::Answered(Outcome::Failed(error)) if gate == ImageGate::Find => {
                    (self.ask(agent, name, Mode::Find, turn), Some(error))
                }
                reply => (reply, None),
            };
            match reply {
                Reply::Answered(Outcome::Found(image)) => {
                    return Finding::Found(Box::new(self.dated(ResolvedImage {
                        image,
                        registry_error,
                        ..ResolvedImage::default()
                    })));
                }
                Reply::Answered(Outcome::Pending(text)) => return waiting(host, &text),
                Reply::Answered(Outcome::Failed(reason)) => {
                    refusals.push(Some(format!("on {host}: {reason}")))
                }
                Reply::Answered(Outcome::NoDigest) => {
                    return unresolved(format!(
                        "the agent on {host} has it from an earlier release, without a digest (`mesos deploy --pull` takes the registry's)"
                    ));
                }
                Reply::Answered(Outcome::NoStore) => refusals.push(None),
                Reply::Silent => (silent, has_hope) = (Some(host), true),
                Reply::Hopeless => silent = Some(host),
            }
            if refusals.len() == MAX_REFUSALS {
                break;
            }
        }
        let silence =
            silent.map(|host| format!("the agent on {host} doesn't answer the scheduler"));
        match (refusals.iter().flatten().next(), silence) {
            (Some(reason), _) => Finding::Failed(reason.clone()),
            (None, Some(silence)) if refusals.is_empty() && has_hope => {
                Finding::Waiting(format!("although {silence}"))
            }
            (None, silence) => Finding::Unresolved(silence.filter(|_| refusals.is_empty())),
        }
    }

    /// Records since when the tag has stood for a found image.
    fn dated(&self, mut found: ResolvedImage) -> ResolvedImage {
        let tag = self.workload.spec().task.image().unwrap_or_default();
        found.since = match self.store.image_of_tag(&self.workload.name, tag) {
            Some(known) if known.is_same_image(&found) => known.since,
            _ => Some(self.workload.current.version),
        };
        found
    }

    /// Returns the agents that could run it. Those of its instances come first, since they have the image that runs.
    fn candidates(&self) -> Vec<&'a Agent> {
        let own = self.own_agents();
        let constraints = Constraints::of(&self.workload.spec().task);
        let active = || self.agents.all_active().map(|it| &*it.agent);
        let others = active().filter(|it| {
            constraints.allow(it) && it.daemon().is_none_or(|it| !own.contains_key(&it))
        });
        let suitable: Vec<_> = own.values().copied().chain(others).collect();
        // A suitable agent may join later.
        if suitable.is_empty() {
            active().collect()
        } else {
            suitable
        }
    }

    /// Returns the active agents of its instances.
    fn own_agents(&self) -> BTreeMap<SocketAddr, &'a Agent> {
        let instances = self.workload.instances.values();
        let known = instances.filter_map(|it| self.agents.active(&it.agent.id));
        known
            .filter_map(|it| Some((it.agent.daemon()?, &*it.agent)))
            .collect()
    }

    fn pull(&mut self, found: Box<ResolvedImage>, turn: &mut Turn<'_, '_>) -> Finding {
        let image = &found.image;
        let spec = self.workload.spec();
        let stops_first = spec.service().is_some_and(|it| {
            it.rollout.min_healthy < 1.0
                || it.keeps_files
                || spec.task.has_persistent_volumes()
                || !image.volumes.is_empty()
        });
        let mut open = None;
        for agent in self.own_agents().into_values().filter(|_| stops_first) {
            match self.ask(agent, &image.name, Mode::Pull, turn) {
                Reply::Answered(Outcome::Pending(text)) => {
                    _ = open.get_or_insert(waiting(&agent.host, &text))
                }
                Reply::Answered(Outcome::Failed(reason)) => {
                    return Finding::Failed(format!("on {}: {reason}", agent.host));
                }
                // An agent that is out of reach must not hold up the others.
                Reply::Answered(Outcome::Found(_) | Outcome::NoDigest | Outcome::NoStore)
                | Reply::Silent
                | Reply::Hopeless => {}
            }
        }
        open.unwrap_or(Finding::Found(found))
    }

    fn ask(&mut self, agent: &Agent, image: &str, mode: Mode, turn: &mut Turn<'_, '_>) -> Reply {
        let Some(address) = agent.daemon() else {
            return Reply::Hopeless;
        };
        let (name, task) = (&self.workload.name, &self.workload.spec().task);
        let question = Question {
            version: self.workload.current.version,
            image: image.to_owned(),
            mode,
            login: registry_login(&self.store.secrets, name, task).cloned(),
            may_use_docker: Identity::of(task, self.settings.group_user(name))
                .image_user
                .is_none()
                && task.engine() != Engine::Mesos,
        };
        let secret = question
            .login
            .as_ref()
            .and_then(|it| self.store.secrets.get(it));
        let login = secret.map(|it| Login(it.value.0.to_vec()));
        self.requests.ask(address, &question, login, turn)
    }
}

fn waiting(host: &str, progress: &str) -> Finding {
    Finding::Waiting(match progress {
        "" => format!("on {host}"),
        progress => format!("on {host}, {progress}"),
    })
}
