//! The actor's port on Linux.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::Arc;

use agent_network::{Call, Member, Names, NetworkId, Routers, Stored, Survey};
use extensions::networks::{List, Subnet};

use super::machine::Machine;
use super::member::{self, Note};
use super::router::{self, Router};
use super::store::Store;
use super::{probes, resolver, tunnel};
use crate::Error;
use crate::namespace;
use agent_processes::blocking;

#[derive(Debug, Clone)]
pub(crate) struct LinuxRouters {
    pub(crate) machine: Arc<Machine>,
    pub(crate) store: Arc<Store>,
    /// The folder with a folder for each container.
    pub(crate) containers: PathBuf,
    pub(crate) probe_port: Option<u16>,
}

/// Does work that may block on another thread, once the call is polled.
fn call<T: Send + 'static>(
    work: impl Future<Output = Result<T, Error>> + Send + 'static,
) -> Call<T> {
    Box::pin(async {
        let done = blocking::spawn(work).await.ok_or("the agent is stopping")?;
        done.map_err(|it| it.to_string())
    })
}

impl LinuxRouters {
    pub(crate) fn folder_of(&self, member: &Member) -> PathBuf {
        self.containers.join(member.container.as_str())
    }

    fn read_all(&self) -> Result<Stored, Error> {
        let (lists, mut members) = (self.store.read_all()?, Vec::new());
        let folders = self.containers.read_dir().into_iter().flatten().flatten();
        // No namespace is left after a reboot.
        for folder in folders
            .map(|it| it.path())
            .filter(|it| namespace::exists(it))
        {
            members.extend(Note::read(&folder)?.map(|it| it.member));
        }
        Ok(Stored { lists, members })
    }
}

impl Routers for LinuxRouters {
    fn restore(&self) -> Result<Stored, String> {
        self.read_all().map_err(|it| it.to_string())
    }

    fn survey(&self, subnet: Subnet) -> Call<Survey> {
        let machine = Arc::clone(&self.machine);
        call(async move {
            Ok(Survey {
                obstacle: machine.check(subnet).err(),
                key: machine.identity().await.map(|it| it.public_key),
            })
        })
    }

    fn store(&self, id: &NetworkId, list: Option<Arc<List>>) -> Call {
        let (store, id) = (Arc::clone(&self.store), id.clone());
        call(async move {
            let Some(list) = list else {
                store.remove(&id);
                return Ok(());
            };
            store.write(&id, &list)
        })
    }

    fn name(&self, member: &Member, names: Names) -> Call {
        let router = self.machine.router_folder(&member.network);
        let (folder, member) = (self.folder_of(member), member.clone());
        call(async move {
            let written = member::write_hosts(&folder, &names.hosts);
            router::write_answers(&router, &member, &names.answers).and(written)
        })
    }

    fn link(&self, id: &NetworkId, member: &Member, list: Arc<List>) -> Call {
        let (machine, folder) = (Arc::clone(&self.machine), self.folder_of(member));
        let (id, member) = (id.clone(), member.clone());
        call(async move {
            let router = Router::lock(&machine, &id).await?;
            router.add(&member, &folder, &list).await?;
            // The next report tells the scheduler. Members on this machine are reached anyway.
            if let Err(error) = tunnel::apply(&router, &list).await {
                tracing::warn!(group = %id.group, "no tunnel: {error}");
            }
            Ok(())
        })
    }

    fn unlink(&self, id: &NetworkId, member: &Member) -> Call {
        let (machine, id, member) = (Arc::clone(&self.machine), id.clone(), member.clone());
        call(async move {
            let router = Router::lock(&machine, &id).await?;
            router.remove_client(&member)?;
            router.remove_if_unused().await
        })
    }

    fn route(&self, id: &NetworkId, list: Arc<List>) -> Call<BTreeSet<IpAddr>> {
        let (machine, id) = (Arc::clone(&self.machine), id.clone());
        call(async move {
            let router = Router::lock(&machine, &id).await?;
            resolver::stop_if_frozen(&router).await;
            router.apply(&list).await?;
            tunnel::apply(&router, &list).await?;
            tunnel::unanswered(&router, &list).await
        })
    }

    fn answer_probes(&self, address: IpAddr) -> Call {
        match self.probe_port {
            Some(port) => Box::pin(probes::answer((address, port).into())),
            None => Box::pin(async { Ok(()) }),
        }
    }
}
