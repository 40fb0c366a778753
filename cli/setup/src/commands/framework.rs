//! `mesos logins add-framework`.

use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use client::cluster::{Cluster, ClusterError};
use client::http_client::Authorization;
use client::settings::masters;
use tokio::time::{sleep, timeout};

use super::say;
use crate::api::{operate, selected};
use crate::config::{self, TASK_USER};
use crate::files::File;
use crate::protocol::{Password, Request};
use crate::{Result, Secret, new_key};

/// Maximum time for the masters to read a new login.
const RELOAD_TIMEOUT: Duration = Duration::from_secs(20);
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Gives a framework a login, and writes all that it needs to a folder.
#[derive(Debug, Args)]
#[command(
    after_help = "Example: mesos logins add-framework spark --output=spark && . spark/environment"
)]
pub struct AddFramework {
    /// The framework's name. Its principal is `frameworks/NAME`.
    name: String,
    /// The folder for the files. The variables in them have its absolute path.
    #[arg(short, long, value_name = "FOLDER")]
    output: PathBuf,
    /// The address of the framework's machine, for a certificate. It needs one to open a port.
    #[arg(long)]
    address: Option<Ipv4Addr>,
}

impl AddFramework {
    /// Runs the command.
    ///
    /// # Errors
    ///
    /// If the servers refuse the login, or the folder can't be written.
    pub async fn run(&self) -> Result<()> {
        let folder = std::path::absolute(&self.output)?;
        let authority = File::public(folder.join("authority.pem"), &selected()?.authority);
        if !authority.is_written() && folder.read_dir().is_ok_and(|mut it| it.next().is_some()) {
            return Err(format!("{} has other files. Name a new folder.", folder.display()).into());
        }
        let (key, public) = new_key()?;
        let (name, secret) = (self.name.clone(), Secret::random());
        let certificate = self.address.map(|it| (it, public));
        let password: Password = operate(Request::AddFramework {
            name,
            secret,
            certificate,
        })
        .await?;
        authority.write()?;

        let masters = masters(&password.servers);
        let mut variables = config::tls_variables(&folder);
        let mut more = vec![
            ("MESOS_MASTER", masters.clone()),
            ("MESOS_PRINCIPAL", password.principal.clone()),
            ("MESOS_SECRET", password.secret.expose().to_owned()),
            ("MESOS_TASK_USER", TASK_USER.to_owned()),
        ];
        if let Some((address, certificate)) = self.address.zip(password.certificate) {
            File::secret(folder.join("key.pem"), key.expose()).write()?;
            File::public(folder.join("certificate.pem"), certificate).write()?;
            more.push(("LIBPROCESS_IP", address.to_string()));
            // A driver of Apache Mesos ignores the second one.
            more.push(("LIBPROCESS_SSL_REQUIRE_CLIENT_CERT", "true".to_owned()));
            more.push(("LIBPROCESS_SSL_REQUIRE_SENDER_CERT", "true".to_owned()));
        } else {
            variables
                .retain(|(name, _)| !name.ends_with("_CERT_FILE") && !name.ends_with("_KEY_FILE"));
        }
        // The master could not connect back to the driver.
        if self.address.is_none_or(|it| it.is_loopback()) {
            more.push(("MESOS_TRANSPORT", "http".to_owned()));
        }
        variables.extend(
            more.into_iter()
                .map(|(name, value)| (name.to_owned(), value)),
        );
        let script = folder.join("environment");
        File::secret(&script, config::script(&variables)).write()?;

        let login = Authorization::basic(&password.principal, password.secret.expose())?;
        let cluster = Cluster::new(&masters, Some(login));
        let is_known = async {
            while matches!(
                cluster.frameworks().await,
                Err(ClusterError::Unauthenticated)
            ) {
                sleep(POLL_INTERVAL).await;
            }
        };
        if timeout(RELOAD_TIMEOUT, is_known).await.is_err() {
            say("The leading master doesn't know the login yet. `mesos doctor` may tell why.");
        }
        say(&format!(
            "Run `. {}` before you start the framework. It logs in as {}.",
            script.display(),
            password.principal
        ));
        Ok(())
    }
}
