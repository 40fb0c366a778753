//! A proxy that takes its lists as the real one does, and tells them to the rules in place of serving clients.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::rc::Rc;
use std::time::Duration;

use messages::v1::TaskInfo;
use model::ids::TaskId;
use scheduler::proxy::{Control, Lists, Table};
use scheduler_core::proxy::{
    IP_VARIABLE, KEY_VARIABLE, PublishedPort, Report, is_for_machine, split_address,
};
use tokio::io::BufReader;
use tokio::task::JoinSet;
use turmoil::net::TcpListener;

use super::facts::{self, Address, Fact};
use crate::events::Event;
use crate::faults;
use crate::observer::Observer;

struct Ports {
    task: TaskId,
    machine: String,
    lists: RefCell<Lists>,
    observer: Observer,
}

impl Table for Ports {
    fn lists(&self) -> Lists {
        self.lists.borrow().clone()
    }

    fn replace(&self, mut lists: Lists) {
        for list in lists.values_mut() {
            list.retain(|it| is_for_machine(it, &self.machine));
        }
        let parse = |(port, all): (&PublishedPort, &Vec<String>)| {
            (*port, all.iter().map(|it| address(it)).collect())
        };
        let parsed = BTreeMap::from_iter(lists.iter().map(parse));
        self.lists.replace(lists);
        let fact = Fact::Routed(self.task.clone(), parsed);
        self.observer.note(Event::Fact(fact));
    }

    /// The simulated clients are all on machines of the cluster.
    fn restrict(&self, _: scheduler::proxy::Audience) {}

    fn report(&self) -> Report {
        Report {
            ports: self.lists.borrow().keys().map(|it| (*it, None)).collect(),
            ..Report::default()
        }
    }

    fn metrics(&self) -> String {
        String::new()
    }
}

fn address(text: &str) -> Address {
    // The scheduler uses the name of an agent whose IP address the master doesn't know.
    let (address, machine) = split_address(text);
    let (host, port) = address.rsplit_once(':').expect("this is an address");
    let name = turmoil::reverse_lookup(turmoil::lookup(machine.unwrap_or(host)));
    let agent = faults::agent_number(&name.expect("this is a host")).expect("this is an agent");
    if machine.is_some() {
        let ip: Ipv4Addr = host.parse().expect("this is a container's address");
        return (agent, ip.to_bits() as u16);
    }
    (agent, port.parse().expect("this is a port"))
}

/// Listens on a task's port. A task of an agent with a former ID may still have it.
pub async fn listen(port: u16) -> TcpListener {
    loop {
        match TcpListener::bind(("0.0.0.0", port)).await {
            Ok(listener) => return listener,
            Err(_) => tokio::time::sleep(Duration::from_millis(100)).await,
        }
    }
}

/// Serves the control port of the proxy with this task.
pub async fn run(task: TaskInfo, observer: Observer) -> Option<()> {
    let variables = &task.command.as_ref()?.environment.as_ref()?.variables;
    let key = variables.iter().find(|it| it.name == KEY_VARIABLE)?;
    let key = key.secret.as_ref()?.value.as_ref()?.data.to_vec();
    let ports = Ports {
        task: (&task.task_id).into(),
        machine: facts::variable(&task, IP_VARIABLE)?.to_owned(),
        lists: RefCell::default(),
        observer,
    };
    let control = Rc::new(Control::new(key.into(), Rc::new(ports)));
    let (listener, mut connections) = (listen(facts::port(&task)?).await, JoinSet::new());
    loop {
        let mut connection = BufReader::new(listener.accept().await.ok()?.0);
        let control = Rc::clone(&control);
        connections.spawn_local(async move {
            let signer = control.greet(&mut connection).await.ok()??;
            control.follow(&mut connection, signer).await.ok()
        });
    }
}
