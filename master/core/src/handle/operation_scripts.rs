//! Property tests: after any sequence of operations, operators' changes, lost messages and failovers,
//! master, allocator and agent agree on the agent's resources.

use std::collections::VecDeque;
use std::time::Duration;

use messages::protocol::{AgentToMaster, MasterToAgent};
use messages::v1::offer::Operation;
use messages::v1::scheduler::call::Type;
use messages::v1::{self, OperationState};
use model::Resources;
use model::ids::{AgentId, FrameworkId};
use model::operation::Conversion;
use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use rand::SeedableRng as _;
use rand::rngs::StdRng;

use super::scripts::nth;
use crate::allocator::messages::Offers;
use crate::allocator::{Allocator, Config as AllocatorConfig};
use crate::effect::Effect;
use crate::input::{Change, Input};
use crate::testing::*;

#[derive(Debug, Clone)]
enum Step {
    /// The allocator chooses offers, which are then on their way to the master.
    Allocate,
    Offer,
    /// The framework accepts an offer with some of [`operation`], and asks for feedback or not.
    Accept(Vec<usize>, bool),
    /// An operator asks for one of [`operation`].
    Operate(usize),
    /// An operator asks for one of [`Cluster::change`].
    Change(usize),
    /// This many messages reach the agent.
    ToAgent(usize),
    ToMaster(usize),
    /// The agent reregisters, as it does when it has no answer in time.
    Reregister,
    /// The connection breaks, and the messages on it are lost.
    Disconnect,
    FailOver,
}

fn operation(number: usize) -> Operation {
    match number {
        0..=2 => reserve(reserved("disk", 20)),
        3 => unreserve(reserved("disk", 20)),
        4 => create(volume("v", 10)),
        5 => grow(volume("v", 10), 5),
        6 => shrink(volume("v", 15), 5),
        7 => destroy(volume("v", 10)),
        8 => create(shared(volume("s", 10))),
        _ => destroy(shared(volume("s", 10))),
    }
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let operations = prop::collection::vec(0..10_usize, 0..4);
    let step = prop_oneof![
        6 => Just(Step::Allocate),
        6 => Just(Step::Offer),
        6 => (operations, any::<bool>()).prop_map(|(it, feedback)| Step::Accept(it, feedback)),
        4 => (0..10_usize).prop_map(Step::Operate),
        2 => (0..7_usize).prop_map(Step::Change),
        5 => (1..6_usize).prop_map(Step::ToAgent),
        5 => (1..6_usize).prop_map(Step::ToMaster),
        2 => Just(Step::Reregister),
        1 => Just(Step::Disconnect),
        1 => Just(Step::FailOver),
    ];
    prop::collection::vec(step, 1..80)
}

/// A test master with a real allocator, one framework, and a model of an agent.
struct Cluster {
    world: World,
    allocator: Allocator,
    agent: AgentId,
    framework: FrameworkId,
    /// The agent's own view of its resources.
    total: Resources,
    /// The agent's unacknowledged operations.
    operations: Vec<v1::Operation>,
    to_agent: VecDeque<MasterToAgent>,
    to_master: VecDeque<AgentToMaster>,
    offers: VecDeque<Offers>,
    next_id: u32,
}

impl Cluster {
    fn new() -> Self {
        let mut world = World::new();
        let (agent, mut effects) = world.register_current(AGENT_RESOURCES);
        effects.extend(world.subscribe_with(database_info()).1);
        let framework = world
            .master
            .snapshot()
            .all_frameworks()
            .next()
            .unwrap()
            .id()
            .clone();
        let mut cluster = Self {
            world,
            allocator: Allocator::new(AllocatorConfig::default()),
            agent,
            framework,
            total: resources_of(AGENT_RESOURCES),
            operations: Vec::new(),
            to_agent: VecDeque::new(),
            to_master: VecDeque::new(),
            offers: VecDeque::new(),
            next_id: 0,
        };
        cluster.carry_out(&effects);
        cluster
    }

    fn carry_out(&mut self, effects: &[Effect]) {
        for input in to_allocator(effects) {
            let answer = self.allocator.handle(input.clone(), self.world.now);
            assert_eq!(answer, Ok(()), "{input:?}");
        }
        self.to_agent
            .extend(to_agents(effects).into_iter().cloned());
        self.world.check_books();
        for status in operation_statuses(effects)
            .into_iter()
            .filter(|it| it.uuid.is_some())
        {
            let effects = self.world.call(&self.framework, acknowledgement(status));
            self.carry_out(&effects);
        }
    }

    fn step(&mut self, step: Step) {
        let effects = match step {
            Step::Allocate => {
                self.world.now += Duration::from_secs(10);
                let offers = self
                    .allocator
                    .run_all(self.world.now, &mut StdRng::seed_from_u64(1));
                return self.offers.push_back(Offers { offers });
            }
            Step::Offer => match self.offers.pop_front() {
                Some(offers) => self.world.handle(Input::Offers(offers)),
                None => return,
            },
            Step::Accept(numbers, feedback) => self.accept(&numbers, feedback),
            Step::Operate(number) => self.world.convert(&self.agent, operation(number)),
            Step::Change(number) => self.world.change(self.change(number)),
            Step::ToAgent(count) => return (0..count).for_each(|_| self.deliver_to_agent()),
            Step::ToMaster(count) => return (0..count).for_each(|_| self.deliver_to_master()),
            Step::Reregister => return self.reregister(),
            Step::Disconnect => {
                self.break_connection();
                self.world.handle(Input::Exited(agent_pid(1)))
            }
            Step::FailOver => {
                self.break_connection();
                self.offers.clear();
                self.allocator = Allocator::new(AllocatorConfig::default());
                let mut effects = self.world.fail_over_from_storage();
                let info = with_id(database_info(), &self.framework);
                effects.extend(self.world.subscribe_with(info).1);
                effects
            }
        };
        self.carry_out(&effects);
    }

    fn accept(&mut self, numbers: &[usize], feedback: bool) -> Vec<Effect> {
        let Some(id) = nth(self.world.master.offers.all().keys(), numbers.len()) else {
            return Vec::new();
        };
        let offer = v1::Offer {
            id: id.to_proto(),
            ..Default::default()
        };
        let operations = numbers.iter().map(|number| {
            self.next_id += 1;
            match feedback {
                true => with_feedback(&self.next_id.to_string(), operation(*number)),
                false => operation(*number),
            }
        });
        let operations = operations.collect();
        self.world.accept(&self.framework, &[&offer], operations)
    }

    fn change(&self, number: usize) -> Change {
        match number {
            0 => drain(&self.agent, false),
            1 => Change::DeactivateAgent(self.agent.clone()),
            2 => schedule(&[1], 0),
            3 => schedule(&[], 0),
            4 => cpu_quota("db", Some(1), Some(4)),
            _ => Change::ReactivateAgent(self.agent.clone()),
        }
    }

    fn break_connection(&mut self) {
        self.to_agent.clear();
        self.to_master.clear();
        self.reregister();
    }

    fn reregister(&mut self) {
        let report = current_report(&self.agent, &self.total);
        self.to_master.push_back(AgentToMaster::Reregister(report));
    }

    fn deliver_to_master(&mut self) {
        if let Some(message) = self.to_master.pop_front() {
            let effects = self.world.agent_says(1, message);
            self.carry_out(&effects);
        }
    }

    fn deliver_to_agent(&mut self) {
        match self.to_agent.pop_front() {
            Some(MasterToAgent::ApplyOperation(message)) => {
                let conversion = Conversion::of(&message.operation_info).unwrap();
                let state = match conversion.unallocated().apply(&self.total) {
                    // A second copy of a shared volume would be the same volume twice.
                    Ok(total) if total.iter().all(|it| it.copies() <= 1) => {
                        self.total = total;
                        OperationState::OperationFinished
                    }
                    _ => OperationState::OperationFailed,
                };
                let operation = ended(&message, state);
                self.to_master.push_back(status_of(&self.agent, &operation));
                self.operations.push(operation);
            }
            Some(MasterToAgent::AcknowledgeOperation(message)) => {
                self.operations
                    .retain(|it| it.uuid != message.operation_uuid);
            }
            Some(MasterToAgent::ReconcileOperations(message)) => {
                let asked = message
                    .operations
                    .into_iter()
                    .filter_map(|it| it.operation_uuid);
                for uuid in asked.filter(|uuid| self.operations.iter().all(|it| it.uuid != *uuid)) {
                    let mut dropped = v1::Operation {
                        uuid,
                        ..Default::default()
                    };
                    dropped
                        .latest_status
                        .set_state(OperationState::OperationDropped);
                    self.to_master.push_back(status_of(&self.agent, &dropped));
                }
            }
            Some(MasterToAgent::Reregistered(_)) => {
                self.to_master
                    .push_back(listing(&self.agent, self.operations.clone()));
                let updates = self.operations.iter().map(|it| status_of(&self.agent, it));
                self.to_master.extend(updates);
            }
            Some(MasterToAgent::Ping(ping)) if !ping.connected => self.reregister(),
            _ => {}
        }
    }

    /// Delivers all messages, lifts what keeps the agent from being offered, and returns the offers.
    fn settle(&mut self) -> Resources {
        for _ in 0..1000 {
            self.deliver_to_agent();
            self.deliver_to_master();
        }
        assert!(self.to_agent.is_empty() && self.to_master.is_empty());
        self.step(Step::Change(5));
        while !self.offers.is_empty() {
            self.step(Step::Offer);
        }
        while !self.world.master.offers.all().is_empty() {
            self.step(Step::Accept(Vec::new(), false));
        }
        let effects = self.world.call(&self.framework, call(Type::Revive));
        self.carry_out(&effects);
        self.step(Step::Allocate);
        self.step(Step::Offer);
        let offers = self.world.master.offers.on_agent(&self.agent);
        offers.map(|it| it.resources().unallocated()).sum()
    }
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: 200,
        rng_seed: RngSeed::Fixed(30),
        failure_persistence: None,
        ..ProptestConfig::default()
    })]

    #[test]
    fn all_agree_on_the_resources_of_an_agent_in_the_end(steps in steps()) {
        let mut cluster = Cluster::new();
        for step in steps {
            cluster.step(step);
        }
        let offered = cluster.settle();
        prop_assert_eq!(&cluster.world.total(&cluster.agent), &cluster.total);
        prop_assert_eq!(&offered, &cluster.total);
        prop_assert_eq!(&cluster.operations, &[]);
        prop_assert_eq!(cluster.world.metric("outstanding_operations"), 0.0);
        prop_assert_eq!(cluster.world.metric("operations/pending"), 0.0);
    }
}
