//! Measures the cost of open claims. Each holds a little room, and is renewed every second.

use std::thread;

use messages::v1::scheduler::{Call, call};
use model::claims::{ADDRESS, Claim, Claims, MAX_CLAIMS};
use model::{AgentId, ExecutorId, Quantities, Role};

use super::{allocate, task_rate};
use crate::Result;
use crate::master::{Master, Side};
use crate::report::Figures;
use crate::scheduler::{open, read_event, subscription};

pub fn run(side: Side<'_>) -> Result<Figures> {
    let mut figures = task_rate::run(side)?;
    figures.extend(allocate::run(side)?);

    let master = Master::start(side)?;
    let scheduler = task_rate::subscribe(&master)?;
    keep_claiming(&master)?;
    let mut claimed = task_rate::run_tasks(&master, scheduler, task_rate::TASKS)?;
    drop(master);
    let master = allocate::prepare(side)?;
    keep_claiming(&master)?;
    claimed.extend(allocate::measure(&master)?);
    figures.extend(
        claimed
            .into_iter()
            .map(|(name, value)| (format!("with claims: {name}"), value)),
    );
    Ok(figures)
}

/// Makes as many claims as a framework may have, until the master ends.
fn keep_claiming(master: &Master) -> Result<()> {
    let mut claim = Claim::new(Role::any(), Quantities::parse("cpus:0.01;mem:1")?);
    (claim.urgent, claim.deferred) = (true, true);
    let claims = (0..MAX_CLAIMS).fold(Claims::default(), |all, it| {
        all.with(&it.to_string(), claim.clone())
    });
    let message = Some(call::Message {
        agent_id: AgentId::from(ADDRESS).to_proto(),
        executor_id: ExecutorId::from(ADDRESS).to_proto(),
        data: serde_json::to_vec(&claims)?.into(),
    });
    let call = Call {
        r#type: Some(call::Type::Message.into()),
        message,
        ..Call::default()
    };
    let subscribe = call::Subscribe {
        suppressed_roles: vec!["*".to_owned()],
        ..subscription("claims")
    };
    let (mut events, mut calls) = open(master.peer(), subscribe)?;
    thread::spawn(move || {
        while calls
            .call(call.clone())
            .and_then(|()| calls.flush())
            .is_ok()
        {
            while read_event(&mut events).is_ok_and(|it| it.message.is_none()) {}
        }
    });
    master.wait_for("master/claims", MAX_CLAIMS)
}
