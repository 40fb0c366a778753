//! Planted bugs, which prove that the rules find what they are for.

use std::any::Any;
use std::sync::Arc;
use std::time::Duration;

use runtime::{Mail, Message as _, MessageFilter, NodeConfig, Pid};

use crate::messages::{Note, Response};
use crate::plan::{Kind, Machine, Plan, VICTIM};
use crate::rules::Rule;
use crate::simulation::address;

/// One in this many notes or responses is affected.
const INTERVAL: usize = 20;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Bug {
    RepeatsNotes,
    LosesNotesOfClients,
    LosesNotesOfServers,
    NoticesSilenceLate,
    NoticesSilenceEarly,
    OverfillsQueues,
    LosesResponses,
    DelaysResponses,
    BelievesImpostors,
}

/// Each bug, and the rule that must find it.
pub const BUGS: [(Bug, Rule); 9] = [
    (Bug::RepeatsNotes, Rule::Order),
    (Bug::LosesNotesOfClients, Rule::NoGapFromLinker),
    (Bug::LosesNotesOfServers, Rule::NoGapToLinker),
    (Bug::NoticesSilenceLate, Rule::LinkEnds),
    (Bug::NoticesSilenceEarly, Rule::LinkSurvives),
    (Bug::OverfillsQueues, Rule::LinkStands),
    (Bug::LosesResponses, Rule::RequestEnds),
    (Bug::DelaysResponses, Rule::ResponseOrder),
    (Bug::BelievesImpostors, Rule::NoImpostor),
];

impl Bug {
    pub fn plant(self, plan: &Plan, config: &mut NodeConfig) {
        match self {
            Self::NoticesSilenceLate => config.limits.peer_silence *= 2,
            Self::NoticesSilenceEarly => config.limits.peer_silence /= 8,
            _ => {}
        }
        let impostor = plan.machines.iter().position(|it| *it == Kind::Impostor);
        config.filter = Some(Arc::new(Filter {
            bug: self,
            impostor,
        }));
    }
}

#[derive(Debug)]
struct Filter {
    bug: Bug,
    impostor: Option<Machine>,
}

impl MessageFilter for Filter {
    fn passes(&self, mail: &Mail<'_>, message: &mut dyn Any) -> bool {
        let Mail { node, from, to, .. } = *mail;
        if let Some(response) = message.downcast_ref::<Response>() {
            return self.bug != Bug::LosesResponses || response.number % INTERVAL != 0;
        }
        let note = message.downcast_mut::<Note>();
        let Some(note) = note.filter(|it| it.number % INTERVAL == 0) else {
            return true;
        };
        match (self.bug, self.impostor) {
            (Bug::RepeatsNotes, _) => node.send_unfiltered(from, to, note.clone()),
            (Bug::LosesNotesOfClients, _) => return from.id.as_str() == "server",
            (Bug::LosesNotesOfServers, _) => return from.id.as_str() != "server",
            (Bug::OverfillsQueues, _) => note.padding = "x".repeat(node.limits().peer),
            (Bug::BelievesImpostors, Some(impostor)) if to.address == address(VICTIM) => {
                let to = Pid::new(to.id.clone(), address(impostor));
                node.send_unfiltered(from, &to, note.clone());
                return false;
            }
            _ => {}
        }
        true
    }

    fn delay(&self, mail: &Mail<'_>) -> Duration {
        let is_delayed = self.bug == Bug::DelaysResponses && mail.name == Response::NAME;
        Duration::from_millis(is_delayed.into())
    }
}
