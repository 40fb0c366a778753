//! The revisions of launches, and the IDs of their tasks. No ID may be that of a task which a lost state has launched.

use extensions::launches::Note;
use model::TaskId;

use crate::scheduler::parts::Store;
use crate::state::{Run, State, Takeover};
use crate::{Name, Timestamp, Version};

#[derive(Debug, Clone, Default)]
pub(super) struct LaunchTimes {
    /// This leader's name in its notes. Unlike `elected`, it never changes.
    leader: u64,
    /// The revision of the state when this leader has read it.
    read: Timestamp,
    /// The time of this leader's election.
    pub(super) elected: Timestamp,
    /// The revision of the state that it has inherited.
    inherited: Timestamp,
    /// The latest version in that state.
    inherited_version: Version,
    /// The revisions of its first and its latest launch.
    own: Option<(Timestamp, Timestamp)>,
    /// The task ID of a run that was due before this time may be taken: by a lost state, or before the clock was set back.
    ids_used_until: Timestamp,
}

impl LaunchTimes {
    pub(super) fn new(state: &State, now: Timestamp) -> Self {
        Self {
            leader: now.0,
            read: state.revision,
            elected: now,
            inherited: state.revision,
            inherited_version: state.version,
            own: None,
            ids_used_until: now.max(Timestamp(state.launched.0 + 1)),
        }
    }

    /// Notes that the times up to `launched` may come again.
    pub(super) fn clock_stepped(&mut self, launched: Timestamp) {
        self.ids_used_until = self.ids_used_until.max(Timestamp(launched.0 + 1));
    }
}

impl Store {
    /// Records a launch, with the latest time that its task's ID may have. Returns the beginning of its note.
    ///
    /// Revisions keep up with the clock. So those of a restored state leave a gap for the lost state's, which a counter
    /// would use again.
    pub(crate) fn record_launch(&mut self, id_time: Timestamp, now: Timestamp) -> Note {
        let revision = now.max(Timestamp(self.revision.0 + 1));
        (self.state.launched, self.state.revision) = (self.launched.max(id_time), revision);
        let times = &mut self.launch_times;
        if times.own.is_none() {
            self.state.open_takeover.get_or_insert(Takeover {
                elected: times.elected,
                revision: times.inherited,
                version: times.inherited_version,
                first_launch: revision,
            });
        }
        let first = times.own.map_or(revision, |(first, _)| first);
        times.own = Some((first, revision));
        Note {
            revision: revision.0,
            leader: Some(times.leader),
            run: None,
            writer: None,
        }
    }

    /// Continues the open takeover as this leader's own, if a launch shows that the state was old at that takeover.
    pub(crate) fn check_open_takeover(&mut self, launch: Timestamp) {
        if let Some(open) = self.state.open_takeover
            && open.revision < launch
            && launch < open.first_launch
        {
            let times = &mut self.launch_times;
            let latest = times.own.map_or(times.inherited, |(_, latest)| latest);
            times.own = Some((open.first_launch, latest));
            times.elected = open.elected;
            times.inherited = open.revision;
            times.inherited_version = open.version;
        }
    }

    pub(crate) fn close_takeover(&mut self) {
        self.state.open_takeover = None;
    }

    pub(crate) fn has_launched(&self) -> bool {
        self.launch_times.own.is_some()
    }

    /// Returns the time of this leader's election, and the revision that it has inherited.
    pub(crate) fn takeover(&self) -> (Timestamp, Timestamp) {
        (self.launch_times.elected, self.launch_times.inherited)
    }

    /// Returns the latest version from before this leader. No lost state can have known a later one.
    pub(crate) fn inherited_version(&self) -> Version {
        self.launch_times.inherited_version
    }

    /// Returns whether this leader has made a launch, or an earlier one whose takeover it continues.
    pub(crate) fn is_own_launch(&self, note: &Note) -> bool {
        let times = &self.launch_times;
        let revision = Timestamp(note.revision);
        match note.leader {
            Some(leader) if revision > times.read => leader == times.leader,
            _ => (times.own).is_some_and(|(first, latest)| (first..=latest).contains(&revision)),
        }
    }

    /// Makes sure that later revisions are higher than one that an agent has seen.
    pub(crate) fn raise_revision(&mut self, seen: Timestamp) {
        self.state.revision = self.revision.max(seen);
    }

    /// Returns the ID of the task for a run's latest launch, in Chronos' form. It has the run's due time, unless that
    /// ID may be taken.
    pub(crate) fn attempt_id(&self, name: &Name, run: &Run, now: Timestamp) -> TaskId {
        let time = match run.due {
            // The clock of a lost state may have been ahead by any amount.
            due if due >= self.launch_times.ids_used_until && self.restored.is_none() => due.0,
            due if due == now => due.0 + 1,
            _ => now.0,
        };
        // With `_`, the jobs `a/b` and `a_b` would get the same ID.
        let name = name.as_str().replace('/', ":");
        format!("ct:{time}:{}:{name}:{}", run.launches - 1, run.number).into()
    }
}
