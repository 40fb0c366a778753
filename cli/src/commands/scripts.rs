//! The programs `mesos-cat`, `mesos-tail` and `mesos-resolve` of Apache Mesos, for scripts that use
//! them. Links with these names to `mesos` behave like them.

use std::error::Error;
use std::net::Ipv4Addr;

use crate::find::TaskArguments;
use clap::Args;
use client::cluster::{Cluster, ClusterError};
use client::http_client::Authorization;
use messages::v1::master::{Call, call::Type};

use crate::commands::logs::Logs;
use crate::output::print_text;

/// Names a file in a task's sandbox.
#[derive(Debug, Args)]
pub(crate) struct File {
    /// The framework's ID.
    #[arg(long)]
    framework: String,
    /// The task's ID.
    #[arg(long)]
    task: String,
    /// The file, such as `stdout`.
    #[arg(long)]
    file: String,
}

impl File {
    /// Prints the file, and with `follow` what is added until the task ends.
    pub(crate) async fn print(self, follow: bool, cluster: &Cluster) -> Result<(), Box<dyn Error>> {
        let task = TaskArguments::new(self.task, self.framework);
        Logs::of_file(task, self.file, follow).run(cluster).await
    }
}

/// Prints the address of the leading master.
#[derive(Debug, Args)]
pub(crate) struct Resolve {
    /// The address of any master.
    master: String,
}

impl Resolve {
    pub(crate) async fn run(
        &self,
        authorization: Option<Authorization>,
    ) -> Result<(), Box<dyn Error>> {
        let call = Call {
            r#type: Some(Type::GetMaster.into()),
            ..Call::default()
        };
        let response = Cluster::new(&self.master, authorization).call(call).await?;
        let master = response.get_master.and_then(|it| it.master_info);
        let master = master.ok_or(ClusterError::NoLeader)?;
        // The address is in network byte order.
        let ip = Ipv4Addr::from(master.ip.to_le_bytes());
        print_text(&format!("{ip}:{}\n", master.port))
    }
}
