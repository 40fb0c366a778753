//! A proxy that takes its lists as the real one does, and tells them to the rules in place of serving clients.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use messages::v1::TaskInfo;
use model::ids::TaskId;
use scheduler::proxy::{Control, Lists, Table};
use scheduler_core::proxy::{KEY_VARIABLE, Report};
use tokio::io::BufReader;
use tokio::task::JoinSet;
use turmoil::net::TcpListener;

use super::facts::{self, Address, Fact};
use crate::events::Event;
use crate::faults;
use crate::observer::Observer;

struct Ports {
    task: TaskId,
    lists: RefCell<Lists>,
    observer: Observer,
}

impl Table for Ports {
    fn lists(&self) -> Lists {
        self.lists.borrow().clone()
    }

    fn replace(&self, lists: Lists) {
        let parse =
            |(port, all): (&u16, &Vec<String>)| (*port, all.iter().map(|it| address(it)).collect());
        let parsed = BTreeMap::from_iter(lists.iter().map(parse));
        self.lists.replace(lists);
        let fact = Fact::Routed(self.task.clone(), parsed);
        self.observer.note(Event::Fact(fact));
    }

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
    let (host, port) = text.rsplit_once(':').expect("this is an address");
    let host = turmoil::reverse_lookup(turmoil::lookup(host)).expect("this is a host");
    let agent = faults::agent_number(&host).expect("this is an agent");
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
