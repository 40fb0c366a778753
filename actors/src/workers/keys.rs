//! The keys of a framework and its workers. They last as long as the framework's process.

use messages::v1::environment::{Variable, variable};
use messages::v1::{Secret, secret};
use runtime::tls::{Tls, TlsError};

use super::worker::{CERTIFICATE_VARIABLE, KEY_VARIABLE};
use crate::identity::Identity;

/// One identity for the framework, and one that all its workers share. So no worker can pose as the framework.
pub(super) struct Keys {
    framework: Identity,
    workers: Identity,
}

impl Keys {
    pub(super) fn generate() -> Result<Self, rcgen::Error> {
        Ok(Self {
            framework: Identity::generate()?,
            workers: Identity::generate()?,
        })
    }

    /// Returns the framework's certificate, which is no secret.
    pub(super) fn certificate(&self) -> &str {
        &self.framework.certificate
    }

    /// Returns the encryption of the framework's node.
    pub(super) fn framework_tls(&self) -> Result<Tls, TlsError> {
        let own = &self.framework.certificate_and_key;
        Tls::pinned(&self.workers.certificate, Some(own))
    }

    /// Returns the variables of a worker's task. Its key is a secret, which daemons neither show nor log.
    pub(super) fn worker_variables(&self) -> [Variable; 2] {
        let certificate = Variable {
            name: CERTIFICATE_VARIABLE.to_owned(),
            value: Some(self.certificate().to_owned()),
            ..Variable::default()
        };
        let data = self.workers.certificate_and_key.clone().into();
        let key = Variable {
            name: KEY_VARIABLE.to_owned(),
            r#type: Some(variable::Type::Secret.into()),
            secret: Some(Secret {
                r#type: Some(secret::Type::Value.into()),
                value: Some(secret::Value { data }),
                reference: None,
            }),
            value: None,
        };
        [certificate, key]
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::time::Duration;

    use runtime::{Node, NodeConfig, Placement};

    use super::super::reception::{Join, RECEPTION, Reception};
    use super::*;

    #[test]
    fn only_its_own_workers_reach_a_framework() {
        let [own, other] = [(); 2].map(|()| Keys::generate().unwrap());
        runtime::run(async {
            let config = NodeConfig {
                tls: Some(Arc::new(own.framework_tls().unwrap())),
                ..NodeConfig::new(([127, 0, 0, 1], 0).into())
            };
            let node = Node::start(config).await.unwrap();
            let reception = Reception::new(tokio::sync::mpsc::channel(1).0, None);
            let reception = node.spawn(RECEPTION, reception, Placement::Here).unwrap();
            let joins = async |trusted: &Keys, shown: Option<&Identity>| {
                let shown = shown.map(|it| it.certificate_and_key.as_str());
                let worker = Node::offline_with(Tls::pinned(trusted.certificate(), shown).unwrap());
                let response = worker.ask(
                    reception.pid(),
                    Join { task: None },
                    Duration::from_secs(60),
                );
                response.await.is_ok()
            };
            assert!(joins(&own, Some(&own.workers)).await);
            assert!(!joins(&own, Some(&other.workers)).await);
            assert!(!joins(&own, None).await);
            assert!(!joins(&other, Some(&own.workers)).await);
        });
    }
}
