//! An operator who changes logins, rights and machines at any server, as root on that server could.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;
use std::time::Duration;

use membership::Secret;
use membership::api::{CallError, Servers};
use membership::people::Rank;
use membership::protocol::{Call, Request};
use membership::teams::Right;
use rand::RngExt as _;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use serde::de::DeserializeOwned;
use serde_json::Value;
use tokio::time::sleep;

use super::truth::{LASTS, REVOKED, Shared};

pub const TEAM: &str = "shop";

/// The login of an administrator.
#[derive(Clone)]
pub struct Admin(pub String, pub Secret);

impl Admin {
    pub async fn ask<T: DeserializeOwned>(
        &self,
        server: &Servers,
        request: Request,
    ) -> Result<T, CallError> {
        let Self(principal, secret) = self.clone();
        server
            .call(&Call::Operate {
                principal,
                secret,
                request,
            })
            .await
    }
}

#[derive(PartialEq, Eq, Clone, Copy)]
enum Outcome {
    Confirmed,
    /// The server has said that nothing was changed.
    Refused,
    Unknown,
}

/// An operator with a login and a right of its own to change. Several work at once.
pub struct Operator {
    pub truth: Shared,
    pub admin: Admin,
    pub servers: Servers,
    pub name: String,
    pub rng: StdRng,
}

impl Operator {
    pub async fn run(mut self) {
        self.truth
            .lock()
            .logins
            .entry(self.name.clone())
            .or_default()
            .allowed
            .insert(None);
        self.truth
            .lock()
            .rights
            .insert(self.name.clone(), [false].into());
        loop {
            sleep(Duration::from_millis(self.rng.random_range(0..6000))).await;
            if !self.truth.lock().operators_work {
                continue;
            }
            match self.rng.random_range(0..20) {
                0..12 => self.change_login().await,
                12..16 => self.change_right().await,
                16..19 => self.use_revoked_secret().await,
                _ => self.remove_machine().await,
            }
        }
    }

    async fn ask(&mut self, login: &Admin, request: Request) -> Outcome {
        let address = *self.servers.addresses().choose(&mut self.rng).unwrap();
        let (outcome, event) = match login
            .ask::<Value>(&self.servers.at(&[address]), request)
            .await
        {
            Ok(_) => (Outcome::Confirmed, "confirmed change"),
            Err(CallError::Refused { status: 409, text }) if text.contains("same time") => {
                (Outcome::Unknown, "conflict")
            }
            Err(CallError::Refused { status: 409, .. }) => (Outcome::Unknown, "unconfirmed change"),
            Err(CallError::Refused { status: 503, .. }) => (Outcome::Refused, "no majority"),
            Err(CallError::Refused { .. }) => (Outcome::Refused, "other refusal"),
            Err(CallError::Unreachable(_)) => (Outcome::Unknown, "no response"),
        };
        self.truth.lock().note(event);
        if outcome == Outcome::Unknown {
            // A server with a full disk may still hold the call. A command that overlaps it has no defined order.
            while self.truth.lock().at(address).is_disk_full {
                sleep(Duration::from_secs(5)).await;
            }
        }
        outcome
    }

    async fn change_login(&mut self) {
        let (name, secret) = (self.name.clone(), Secret::random());
        let (request, value) = match self.rng.random_range(0..3) {
            0 => (Request::RemoveLogin(name.clone()), None),
            1 => (
                Request::ResetLogin {
                    principal: name.clone(),
                    secret: secret.clone(),
                },
                Some(secret),
            ),
            _ => (
                Request::AddPerson {
                    name: name.clone(),
                    rank: Some(Rank::Admin),
                    is_program: false,
                    secret: secret.clone(),
                },
                Some(secret),
            ),
        };
        let adds = matches!(request, Request::AddPerson { .. });
        self.truth
            .lock()
            .logins
            .get_mut(&name)
            .unwrap()
            .sent
            .extend(value.clone());
        let outcome = self.ask(&self.admin.clone(), request).await;
        let mut truth = self.truth.lock();
        let login = truth.logins.get_mut(&name).unwrap();
        // Adding a login that exists leaves its secret.
        if outcome == Outcome::Refused {
            return login.refused.extend(value);
        } else if outcome == Outcome::Unknown || adds && login.allowed != BTreeSet::from([None]) {
            return login.allowed.extend([value]);
        }
        login.revoked = login
            .sent
            .iter()
            .filter(|it| Some(*it) != value.as_ref())
            .cloned()
            .collect();
        login.allowed = [value.clone()].into();
        // The disk of a server may have been lost since it has voted.
        let copies = truth.servers.iter().filter(|it| {
            let stored = truth.machines[*it]
                .cluster
                .as_ref()
                .filter(|it| !it.is_catching_up());
            stored.is_none_or(|it| it.roster.login(&name).map(|it| &it.secret) == value.as_ref())
        });
        let (copies, majority) = (copies.count(), truth.majority());
        truth.check(LASTS, copies >= majority, || {
            format!("{copies} servers have stored the change of {name}")
        });
    }

    /// Changes one right of the team, whose other rights the other operators change.
    async fn change_right(&mut self) {
        let right = Right {
            action: "use_services".to_owned(),
            object: Some(self.name.clone()),
        };
        let is_granted = self.rng.random();
        let outcome = self
            .ask(
                &self.admin.clone(),
                Request::SetRight {
                    team: TEAM.to_owned(),
                    right,
                    is_granted,
                },
            )
            .await;
        let mut truth = self.truth.lock();
        let allowed = truth.rights.get_mut(&self.name).unwrap();
        match outcome {
            Outcome::Confirmed => *allowed = [is_granted].into(),
            Outcome::Unknown => allowed.extend([is_granted]),
            Outcome::Refused => {}
        }
    }

    async fn use_revoked_secret(&mut self) {
        let secret = {
            let truth = self.truth.lock();
            let mut stored = truth
                .machines
                .values()
                .filter_map(|it| it.cluster.as_ref()?.roster.login(&self.name));
            let stale = stored.find(|it| truth.logins[&self.name].revoked.contains(&it.secret));
            stale.map(|it| it.secret.clone())
        };
        let Some(secret) = secret else { return };
        let outcome = self
            .ask(
                &Admin(self.name.clone(), secret),
                Request::SetPassword(Secret::random()),
            )
            .await;
        let mut truth = self.truth.lock();
        truth.note("use of a revoked secret");
        truth.check(REVOKED, outcome != Outcome::Confirmed, || {
            format!("a revoked secret of {} has made a change", self.name)
        });
    }

    async fn remove_machine(&mut self) {
        let (address, id) = {
            let mut truth = self.truth.lock();
            let (address, last) = truth
                .machines
                .last_key_value()
                .map(|(address, it)| (*address, it.machine.as_ref().map(|it| it.secret.id())))
                .unwrap();
            truth.removal_attempts.insert(address);
            // A removal can't revoke a machine that only a cut-off server knows.
            let knows = |it: &&Ipv4Addr| {
                truth.machines[*it]
                    .cluster
                    .as_ref()
                    .and_then(|it| it.roster.machine(address))
                    .map(|it| &it.id)
                    == last.as_ref()
            };
            let is_known = truth.servers.iter().filter(knows).count() > truth.majority();
            (address, last.filter(|_| is_known))
        };
        if self
            .ask(&self.admin.clone(), Request::RemoveMachine(address))
            .await
            == Outcome::Confirmed
        {
            self.truth.lock().removed_ids.extend(id);
        }
    }
}
