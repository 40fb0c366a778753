//! The start of a daemon's node: its addresses, HTTP settings, logins, rules, and the endpoints and metrics that all
//! daemons have.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use model::acls::Acls;
use runtime::http::{Request, Response};
use runtime::tls::TlsError;
use runtime::{Actor, Handle, Limits, Node, NodeConfig, NodeError, Placement, SpawnError, World};

use crate::flags::{FlagError, Flags, Program};
use crate::{
    Address, AddressError, Authentication, Authorization, AuthorizationError, Build,
    CertificateRoles, LocalUsers, publish_flags,
};

/// The options that all daemons have.
#[derive(Debug, Clone)]
pub struct Common {
    /// The addresses and the host name.
    pub address: Address,
    /// The settings of the HTTP server.
    pub http: runtime::http::Settings,
    /// Access over HTTP that needs credentials.
    pub authentication: Authentication,
    /// Rules for who may do what.
    pub authorization: Authorization,
    /// Rules for who may send which message, if certificates have roles.
    pub roles: Option<CertificateRoles>,
    /// The users of this machine who may connect, if not all may.
    pub local_users: Option<LocalUsers>,
    /// The folder whose file system the disk metrics describe.
    pub work_dir: Option<PathBuf>,
}

impl Common {
    /// Reads the flags. `cluster` is the address of the other daemons, and `variable` reads the environment.
    ///
    /// # Errors
    ///
    /// If a flag is invalid.
    pub fn read<E>(
        flags: &Flags,
        authentication: Authentication,
        cluster: Option<&str>,
        variable: impl Fn(&str) -> Option<String>,
    ) -> Result<Self, E>
    where
        E: From<FlagError> + From<AddressError> + From<AuthorizationError>,
    {
        Ok(Self {
            address: Address::resolve(flags, cluster, variable)?,
            http: runtime::http::Settings::from_flags(flags)?,
            authorization: Authorization::read(flags)?.review(&authentication),
            authentication,
            roles: CertificateRoles::read(flags)?,
            local_users: LocalUsers::read(flags)?,
            work_dir: flags.get("work_dir")?,
        })
    }
}

/// The settings of a daemon that a simulation or a test replaces.
#[derive(Debug)]
pub struct Surroundings {
    /// The real system or a simulation.
    pub world: World,
    /// All flags, without secrets.
    pub shown: BTreeMap<String, String>,
    /// Limits on the resources that clients and peers can use.
    pub limits: Limits,
}

impl Surroundings {
    /// Returns the surroundings of a daemon on this machine.
    ///
    /// # Errors
    ///
    /// If the flag of a limit is invalid.
    pub fn real(flags: &Flags) -> Result<Self, FlagError> {
        Ok(Self {
            world: World::Real,
            shown: flags.shown(),
            limits: Limits::from_flags(flags)?,
        })
    }
}

/// Returns whether a request to the named endpoint needs no credentials.
pub type Exemption = Box<dyn Fn(&str, &Request) -> bool + Send + Sync>;

/// The properties in which the starts of the daemons differ.
pub struct Profile {
    /// The name of the main actor. Its endpoints are also served without this name in their path.
    pub actor: &'static str,
    /// Whether clients without credentials can make the daemon run commands.
    pub admits_anybody: bool,
    /// Selects the requests that prove their origin in another way than by a login.
    pub exemption: Option<Exemption>,
}

/// A daemon's node, which listens and is guarded.
#[derive(Debug)]
pub struct Chassis {
    /// The node.
    pub node: Node,
    /// Whether whoever reaches the daemon can run commands, with neither credentials nor a certificate.
    pub is_open: bool,
    actor: &'static str,
    shown: BTreeMap<String, String>,
    authorization: Authorization,
    /// Whether the main actor has published its endpoints.
    has_started: Arc<AtomicBool>,
}

/// Starts the node of a daemon. It uses TLS if the environment says so, and answers 503 until [`Chassis::spawn`].
///
/// # Errors
///
/// If the port can't be opened, or the settings of TLS are invalid.
pub async fn start(
    profile: Profile,
    common: &Common,
    surroundings: Surroundings,
) -> Result<Chassis, NodeError> {
    let address = &common.address;
    let mut config = NodeConfig::new(address.listen);
    config.advertise = address.advertise;
    config.hostname = Some(address.hostname.clone());
    config.require_peer_address_match = address.require_peer_address_match;
    config.delegate = Some(profile.actor.into());
    config.world = surroundings.world;
    config.limits = surroundings.limits;
    if let Some(users) = common.local_users.clone() {
        config.connection_check = Some(Arc::new(users));
    }
    let node = Node::start(config).await?;
    if let Some(roles) = common.roles.clone() {
        roles.protect(profile.actor, &node);
        if !node.requires_sender_certificates() {
            let reason = "--certificate_roles needs LIBPROCESS_SSL_REQUIRE_SENDER_CERT=true";
            return Err(TlsError::Unusable(reason.to_owned()).into());
        }
    }
    node.configure_http(common.http.clone());
    let is_private = common.local_users.is_some() && address.listen.ip().is_loopback();
    let is_open = address.check_access(profile.admits_anybody && !is_private, &node);
    let exemption = profile.exemption;
    let is_exempt = move |endpoint: &str, request: &Request| {
        exemption.as_ref().is_some_and(|it| it(endpoint, request))
    };
    let authentication = common.authentication.clone();
    let guard = authentication.guard(common.authorization.clone(), is_exempt, &node);
    let has_started = Arc::new(AtomicBool::new(false));
    let is_serving = Arc::clone(&has_started);
    node.guard(move |access, endpoint, request| {
        // A path without an endpoint needs a login. An executor would take that 401 for final, and kill its tasks.
        if !is_serving.load(Ordering::Acquire) {
            return Err(Response::text(503, "This daemon is starting.\n").with("Retry-After", "1"));
        }
        guard(access, endpoint, request)
    });
    runtime::publish_version(&node, Build::current());
    if let Some(work_dir) = &common.work_dir {
        runtime::system::publish_disk(&node, work_dir);
    }
    Ok(Chassis {
        node,
        is_open,
        actor: profile.actor,
        shown: surroundings.shown,
        authorization: common.authorization.clone(),
        has_started,
    })
}

impl Chassis {
    /// Spawns the main actor, adds `/flags` to its endpoints, and waits until they are served.
    ///
    /// # Errors
    ///
    /// If the node already has an actor of that name.
    pub async fn spawn<A: Actor>(
        &self,
        actor: A,
        placement: Placement,
    ) -> Result<Handle<A>, SpawnError> {
        let actor = self.node.spawn(self.actor, actor, placement)?;
        let flags = publish_flags(self.shown.clone());
        actor
            .ask(|_, context| context.publish("flags", flags))
            .await;
        self.has_started.store(true, Ordering::Release);
        Ok(actor)
    }

    /// Reads the ACLs again whenever they change, and passes them to `changed`. `program` has the flags of this
    /// process.
    pub fn watch_acls(
        &self,
        program: &'static Program,
        changed: impl Fn(Arc<Acls>) + Send + Sync + 'static,
    ) {
        let watching = self.authorization.clone();
        tokio::spawn(watching.watch(program, self.node.clone(), changed));
    }
}
