//! Runs a plan: starts its machines, and applies its faults between the steps of the simulation.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::{Arc, Once};
use std::time::Duration;

use runtime::{Node, NodeConfig, Placement, World};
use turmoil::Sim;

use crate::client::{ASK_TIMEOUT, Client};
use crate::history::{History, Recorder, Run, now};
use crate::plan::{Fault, Kind, Loss, MAX_RETRANSMISSION_TIMEOUT, Machine, Plan, WORK_TIME};
use crate::server;

const PORT: u16 = 5050;
/// The port of the nodes on 127.0.0.1. Nothing has it on the machines of servers.
const LOOPBACK_PORT: u16 = 7000;
/// Time after the last fault and the last note within which every link must have noticed a loss.
const SETTLE_TIME: Duration = Duration::from_secs(80);
/// Number of writes that a connection takes before its reader holds it back.
const TCP_CAPACITY: usize = 64;

thread_local! {
    /// The panics of this thread's simulation. tokio would only end their tasks.
    static PANICS: RefCell<Vec<String>> = const { RefCell::new(Vec::new()) };
}

fn ip(machine: Machine) -> IpAddr {
    Ipv4Addr::new(10, 0, 0, 100 + u8::try_from(machine).unwrap()).into()
}

/// Returns the address at which a machine listens.
pub fn address(machine: Machine) -> SocketAddr {
    SocketAddr::new(ip(machine), PORT)
}

/// Runs a plan to its end.
pub fn simulate(plan: &Plan, prints_events: bool) -> History {
    record_panics();
    let run = Run::new(plan.clone(), prints_events);
    let mut sim = turmoil::Builder::new()
        .rng_seed(plan.seed)
        .tick_duration(plan.tick)
        .max_message_latency(plan.max_latency)
        .tcp_capacity(TCP_CAPACITY)
        .enable_random_order()
        .build();
    for machine in 0..plan.machines.len() {
        let run = Arc::clone(&run);
        sim.host(ip(machine), move || boot(Arc::clone(&run), machine));
    }
    let (mut active, mut unacknowledged) = (Vec::new(), Unacknowledged::new());
    while !is_over(&run, sim.elapsed()) {
        let time = sim.elapsed();
        for (fault, span) in &plan.faults {
            let is_due = |due: Duration| due <= time && time < due + plan.tick;
            if is_due(span.start) {
                run.history().print(time, format_args!("{fault:?}"));
                begin(&mut sim, &run, *fault, &active);
                active.push(*fault);
            } else if is_due(span.end) {
                run.history().print(time, format_args!("end of {fault:?}"));
                end(&mut sim, *fault);
                active.retain(|it| it != fault);
                unacknowledged.retain(|(ends, _), _| *ends != fault.ends());
            }
        }
        for fault in &active {
            pass_other_way(&sim, *fault, &mut unacknowledged);
        }
        sim.step().unwrap();
    }
    let end = sim.elapsed();
    for machine in 0..plan.machines.len() {
        sim.crash(ip(machine));
    }
    let mut history = std::mem::take(&mut *run.history());
    history.end = end;
    history.surprises.extend(PANICS.take());
    history
}

fn record_panics() {
    static HOOK: Once = Once::new();
    HOOK.call_once(|| {
        let print = std::panic::take_hook();
        std::panic::set_hook(Box::new(move |panic| {
            PANICS.with_borrow_mut(|it| it.push(panic.to_string()));
            print(panic);
        }));
    });
}

/// Returns whether all that has happened has had the time to take effect.
fn is_over(run: &Run, time: Duration) -> bool {
    if time < WORK_TIME + SETTLE_TIME {
        return false;
    }
    let history = run.history();
    let faults = run.plan.faults.iter().map(|(_, span)| span.end);
    let incidents = history.incidents.iter().map(|(_, span)| span.end);
    let last_note = history.notes.last().map(|it| it.sent.time);
    let mut ends = faults.chain(incidents).chain(last_note);
    if ends.any(|end| time < end + SETTLE_TIME) {
        return false;
    }
    let mut requests = history.requests.iter();
    !requests.any(|it| it.is_awaited(&history) && time <= it.sent.time + ASK_TIMEOUT + SETTLE_TIME)
}

/// Runs a machine's process.
async fn boot(run: Arc<Run>, machine: Machine) -> turmoil::Result {
    let (plan, kind) = (&run.plan, run.plan.machines[machine]);
    let mut config = NodeConfig::new((Ipv4Addr::UNSPECIFIED, PORT).into());
    // Each boot draws other random numbers.
    let seed = (plan.seed << 16) + u64::try_from(run.history().lives.len())?;
    config.world = World::simulated(seed, Duration::from_secs(1_795_000_000) + now());
    config.limits = plan.limits.clone();
    if kind == Kind::Loopback {
        config.listen = (Ipv4Addr::LOCALHOST, LOOPBACK_PORT).into();
    } else {
        config.advertise = Some(address(plan.owner_of_address(machine)));
    }
    if let Some(bug) = plan.bug {
        bug.plant(plan, &mut config);
    }
    let recorders = (0..plan.clients).map(|it| format!("client-{it}"));
    let recorders: Vec<_> = recorders
        .map(|name| (Recorder::new(&run, machine, &name), name))
        .collect();
    let node = match kind {
        Kind::NoPort => Node::without_port(config),
        _ => Node::start(config).await?,
    };
    if kind == Kind::OneWay {
        node.use_one_way_connections();
    }
    // Machines have the same names for their actors, so that a message to the wrong one is handled and seen.
    for (recorder, name) in recorders {
        node.spawn(name.as_str(), Client::new(recorder), Placement::Here)?;
    }
    server::serve(&node, &run, machine).await
}

fn begin(sim: &mut Sim<'_>, run: &Run, fault: Fault, active: &[Fault]) {
    match fault {
        Fault::Cut {
            from,
            to,
            is_one_way,
            loss,
            ..
        } => match (loss, is_one_way) {
            (Loss::Delayed, _) => sim.hold(ip(from), ip(to)),
            (Loss::Dropped, true) => sim.partition_oneway(ip(from), ip(to)),
            (Loss::Dropped, false) => sim.partition(ip(from), ip(to)),
        },
        Fault::Crash(machine) => crash(sim, run, machine),
        Fault::PowerCut(machine) => {
            // The partitions drop the segments that close its connections.
            let others = (0..run.plan.machines.len()).filter(|it| *it != machine);
            for other in others.clone() {
                sim.partition(ip(machine), ip(other));
            }
            crash(sim, run, machine);
            for other in others {
                sim.repair(ip(machine), ip(other));
            }
            // The repairs have also ended the cuts of this machine.
            for cut in active.iter().filter(|it| it.ends().contains(&machine)) {
                begin(sim, run, *cut, &[]);
            }
        }
    }
}

fn crash(sim: &mut Sim<'_>, run: &Run, machine: Machine) {
    sim.crash(ip(machine));
    for life in &mut run.history().lives {
        if life.machine == machine {
            life.end.get_or_insert(sim.elapsed());
        }
    }
}

fn end(sim: &mut Sim<'_>, fault: Fault) {
    match fault {
        Fault::Cut { from, to, .. } => sim.release(ip(from), ip(to)),
        Fault::Crash(machine) | Fault::PowerCut(machine) => sim.bounce(ip(machine)),
    }
}

/// The time of the first segment that a one-way cut has left unacknowledged, by the cut's ends and the connection.
type Unacknowledged = BTreeMap<([Machine; 2], (SocketAddr, SocketAddr)), Duration>;

/// Delivers the segments that go against a delay in one direction, until their sender misses an acknowledgement.
fn pass_other_way(sim: &Sim<'_>, fault: Fault, unacknowledged: &mut Unacknowledged) {
    if let Fault::Cut {
        from,
        to,
        is_one_way: true,
        loss: Loss::Delayed,
        ..
    } = fault
    {
        let now = sim.elapsed();
        sim.links(|links| {
            for segment in links.flatten() {
                let (source, destination) = segment.pair();
                if (source.ip(), destination.ip()) == (ip(to), ip(from)) {
                    let since = unacknowledged
                        .entry((fault.ends(), segment.pair()))
                        .or_insert(now);
                    if now <= *since + MAX_RETRANSMISSION_TIMEOUT {
                        segment.deliver();
                    }
                }
            }
        });
    }
}
