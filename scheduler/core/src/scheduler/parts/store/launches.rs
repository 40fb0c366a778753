//! The numbers of launches, and the IDs of their tasks. No ID may be that of a task which a lost state has launched.

use extensions::launches::{LeaderId, Note};
use model::TaskId;

use crate::scheduler::Turn;
use crate::scheduler::parts::Store;
use crate::state::{Doubt, Run, State};
use crate::{Name, Timestamp};

/// This scheduler's time as the leader.
#[derive(Debug, Clone, Default)]
pub(crate) struct Term {
    /// Drawn at the first launch.
    pub(crate) leader: Option<LeaderId>,
    /// The doubt with which a restore begins, if the inherited state turns out to be old.
    pub(crate) doubt: Doubt,
    pub(crate) has_begun_restore: bool,
    /// The task ID of a run that was due before this time may be taken: by a lost state, or before the clock was set back.
    pub(super) ids_used_until: Timestamp,
}

impl Term {
    pub(super) fn new(state: &State, now: Timestamp) -> Self {
        let doubt = Doubt {
            launched: state.launched,
            version: state.version,
            began: now,
            ..Doubt::default()
        };
        Self {
            doubt,
            ids_used_until: now.max(Timestamp(state.launched.0 + 1)),
            ..Self::default()
        }
    }
}

impl Store {
    /// Records a launch, with the latest time that its task's ID may have. Returns the beginning of its note.
    pub(crate) fn record_launch(&mut self, id_time: Timestamp, turn: &mut Turn<'_, '_>) -> Note {
        let draw = || LeaderId(turn.env.uuid().as_u64_pair().1);
        let leader = *self.term.leader.get_or_insert_with(draw);
        let note = Note::new(leader, self.lineage.latest().saturating_add(1));
        self.state.lineage.add(leader, note.number);
        self.state.launched = self.launched.max(id_time);
        note
    }

    /// Returns the ID of the task for a run's latest launch, in Chronos' form. It has the run's due time, unless that
    /// ID may be taken.
    pub(crate) fn attempt_id(&self, name: &Name, run: &Run, now: Timestamp) -> TaskId {
        let time = match run.due {
            // The clock of a lost state may have been ahead by any amount.
            due if due >= self.term.ids_used_until && self.restored.is_none() => due.0,
            due if due == now => due.0 + 1,
            _ => now.0,
        };
        // With `_`, the jobs `a/b` and `a_b` would get the same ID.
        let name = name.as_str().replace('/', ":");
        format!("ct:{time}:{}:{name}:{}", run.launches - 1, run.number).into()
    }
}
