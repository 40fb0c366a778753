//! Checks of the master's sums.

use messages::v1::TaskState;
use model::Resources;

use super::World;
use crate::amounts::amounts;
use crate::offers::offer_ids;

impl World {
    /// Asserts that the sum of the clients' shares matches the frameworks' records.
    fn check_shares(&self) {
        let frameworks = self.master.frameworks.view().registered();
        let mut bytes = 0;
        for framework in frameworks.values() {
            let tasks = framework
                .tasks()
                .values()
                .chain(framework.completed_tasks());
            let executors = framework.executors().values().map(|it| it.bytes());
            bytes += tasks.map(|it| it.bytes()).chain(executors).sum::<usize>();
            bytes += framework.description_bytes();
        }
        let total = self.master.frameworks.shares().total();
        assert_eq!((total.frameworks, total.bytes), (frameworks.len(), bytes));
    }

    /// Asserts that the sums of agents and frameworks match their tasks, executors and offers.
    pub(crate) fn check_books(&self) {
        let snapshot = self.master.snapshot();
        self.check_shares();
        let (agents, origins) = (&snapshot.agents, &self.master.agents.origins);
        let known = agents.registered().keys().chain(agents.recovered().keys());
        let known: Vec<_> = known.chain(agents.unreachable().keys()).collect();
        assert!(known.iter().all(|id| origins.contains(id)));
        assert!(origins.total() <= known.len() + self.held.len());
        let mut total = Resources::default();
        for agent in snapshot.agents.registered().values() {
            total += agent.total();
            let offered: Resources = snapshot
                .offers
                .all()
                .values()
                .filter(|offer| offer.agent() == agent.id())
                .map(|offer| offer.resources())
                .sum();
            assert_eq!(snapshot.offered_on(agent), offered);
            let indexed = offer_ids(self.master.offers.on_agent(agent.id()));
            assert_eq!(indexed, offer_ids(snapshot.offers.on_agent(agent.id())));
            let mut used = Resources::default();
            for (framework, task) in agent.tasks() {
                let task = snapshot
                    .frameworks
                    .get(framework)
                    .unwrap()
                    .task(task)
                    .unwrap();
                if task.is_live() {
                    used += task.resources();
                }
            }
            for (framework, executor) in agent.executors() {
                let framework = snapshot.frameworks.get(framework).unwrap();
                used += framework
                    .executor(agent.id(), executor)
                    .unwrap()
                    .resources();
            }
            assert_eq!(agent.total_used(), used);
        }
        assert_eq!(*snapshot.agents.total(), amounts(&total));
        for framework in snapshot.frameworks.registered().values() {
            let tasks = framework.tasks().values().filter(|task| task.is_live());
            let mut used: Resources = tasks.map(|task| task.resources()).sum();
            for executor in framework.executors().values() {
                used += executor.resources();
            }
            assert_eq!(*framework.used(), amounts(&used));
            assert_eq!(snapshot.used_by(framework), used);
            let indexed = offer_ids(self.master.offers.to_framework(framework.id()));
            assert_eq!(indexed, offer_ids(snapshot.offers_to(framework)));
            assert_eq!(indexed.len(), framework.offer_count());
            assert_eq!(
                *framework.offered(),
                amounts(&snapshot.offered_to(framework))
            );
            for (state, count) in TaskStates.map(|state| {
                let tasks = framework.tasks().values();
                (state, tasks.filter(|task| task.state() == state).count())
            }) {
                assert_eq!(framework.task_counts().get(state) as usize, count);
            }
        }
    }
}

/// All task states.
struct TaskStates;

impl TaskStates {
    fn map<T>(self, f: impl Fn(TaskState) -> T) -> impl Iterator<Item = T> {
        (0..14)
            .filter_map(|number| TaskState::try_from(number).ok())
            .map(f)
    }
}
