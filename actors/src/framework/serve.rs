//! Runs a framework that is an actor with a port.

use std::net::SocketAddr;

use messages::v1::{Offer, TaskStatus};
use runtime::{Node, NodeConfig, Placement};
use tracing::info;

use super::errors::{RunError, ServeError};
use super::runner::Runner;
use super::scheduler::{Driver, Scheduler};
use crate::ending::{OwnedNode, pass_on_panic};
use crate::scheduler_driver::{SchedulerActor, SchedulerDriver};

impl Runner {
    /// Runs the framework actor that `create` returns, until it stops or is interrupted. The actor's messages
    /// and endpoints are served at `address`, below its [`KIND`](runtime::Actor::KIND). Its tasks outlive
    /// this call by the `failover_timeout`, unless it has called [`teardown`](SchedulerDriver::teardown).
    ///
    /// A login at a cluster from `mesos init` usually has no certificate. The node then makes its own, serves its
    /// endpoints by HTTPS, and exchanges no messages with other nodes.
    ///
    /// # Errors
    ///
    /// If an address is unusable, or the actor stops because the master has refused it.
    pub fn serve<A: SchedulerActor>(
        self,
        address: SocketAddr,
        create: impl FnOnce(SchedulerDriver) -> A,
    ) -> Result<(), ServeError> {
        self.serve_with(NodeConfig::new(address), create)
    }

    /// Does the same as [`serve`](Self::serve) on a node with any settings, such as its own encryption or limits.
    ///
    /// # Errors
    ///
    /// The same as for [`serve`](Self::serve).
    pub fn serve_with<A: SchedulerActor>(
        self,
        config: NodeConfig,
        create: impl FnOnce(SchedulerDriver) -> A,
    ) -> Result<(), ServeError> {
        runtime::run(self.serve_async(config, create))
    }

    /// Does the same as [`serve_with`](Self::serve_with) in any runtime of tokio. Dropping the future ends the actor,
    /// and frees the port.
    ///
    /// # Errors
    ///
    /// The same as for [`serve`](Self::serve).
    pub async fn serve_async<A: SchedulerActor>(
        mut self,
        config: NodeConfig,
        create: impl FnOnce(SchedulerDriver) -> A,
    ) -> Result<(), ServeError> {
        self.set_up_logging();
        #[cfg(feature = "tls")]
        let (config, certificate) = self.separate_encryption(config)?;
        let _client = self.client.clone().map(OwnedNode::new);
        let node = OwnedNode::new(Node::start(config).await?);
        #[cfg(feature = "tls")]
        if certificate.is_some() || !node.is_encrypted() {
            let certificate = certificate.unwrap_or_default();
            crate::node_label::NodeLabel::new(&node, &certificate).add_to(&mut self.framework_info);
        }
        let outcome = match self.start().await {
            Ok(_upload) => self.serve_on(&node, create).await,
            Err(error) => Err(error.into()),
        };
        node.shut_down().await;
        Ok(outcome?)
    }

    /// Does the work of [`serve`](Self::serve) on a given node, for the simulator.
    #[doc(hidden)]
    pub async fn serve_on<A: SchedulerActor>(
        mut self,
        node: &Node,
        create: impl FnOnce(SchedulerDriver) -> A,
    ) -> Result<(), RunError> {
        let driver = self.driver()?;
        let (refusal, teardown) = (driver.watch_refusal(), driver.watch_teardown());
        let framework = node.spawn(A::KIND, create(driver), Placement::Here)?;
        let scheme = if node.is_encrypted() { "https" } else { "http" };
        info!("listening at {scheme}://{}", node.address());
        tokio::select! {
            biased;
            () = self.interrupted() => node.terminate(framework.pid()),
            _ = framework.ended() => {}
        }
        // An actor that was interrupted still runs its `finalize`.
        pass_on_panic(framework.ended().await);
        let (refusal, teardown) = (refusal.borrow().clone(), teardown.borrow().clone());
        if let Some(teardown) = teardown {
            // The actor's connection has ended with it, perhaps before the call was sent.
            self.framework_info = teardown.framework;
            self.run_on(node, Finisher, None).await?;
        }
        refusal.map_or(Ok(()), |refusal| Err(RunError::Refused(refusal)))
    }

    /// Gives the driver a node of its own if the process has the encryption of a login, which can't serve. Also returns the
    /// certificate, if it has made one.
    #[cfg(feature = "tls")]
    fn separate_encryption(
        &mut self,
        mut config: NodeConfig,
    ) -> Result<(NodeConfig, Option<String>), runtime::NodeError> {
        use runtime::tls::{Tls, TlsError};

        let has_certificate = std::env::var_os("LIBPROCESS_SSL_CERT_FILE").is_some();
        // Without a person's login, the driver keeps an encryption that the caller has given the node.
        let has_login = client::settings::selected().is_some()
            || (config.tls.is_none() && Tls::of_process()?.is_some());
        if !has_login || has_certificate {
            return Ok((config, None));
        }
        self.client = Some(Node::offline(runtime::World::Real));
        if config.tls.is_some() {
            return Ok((config, None));
        }
        let own = crate::identity::Identity::generate();
        let own = own.map_err(|error| TlsError::Unusable(error.to_string()))?;
        let tls = Tls::pinned(&own.certificate, Some(&own.certificate_and_key))?;
        config.tls = Some(tls.into());
        Ok((config, Some(own.certificate)))
    }
}

/// Ends the framework whose ID it runs under.
struct Finisher;

impl Scheduler for Finisher {
    fn started(&mut self, driver: &mut Driver<'_>) {
        driver.finish();
    }

    fn offers(&mut self, _: Vec<Offer>, _: &mut Driver<'_>) {}

    fn update(&mut self, _: &TaskStatus, _: &mut Driver<'_>) {}
}
