//! Tells the cause of an outage from the evidence, and words its remedy. A step that loses something comes last, with its cost.

use std::collections::{BTreeMap, BTreeSet};

use client::settings;
use membership::services::Service;
use membership::zookeeper::DATA_DIR;
use webui::format::ago;

use super::suspects::{Suspect, Symptom};
use super::{Finding, Level};
use crate::output::hints::quote;
use crate::output::some_of;

/// Difference between two clocks from which it counts as the cause of an outage. Certificates are backdated by as much.
pub(super) const MAX_CLOCK_OFFSET_SECS: f64 = 3600.0;

pub(super) const HUNG_DISK: &str = "The disk of the work directory hangs";
pub(super) const HUNG_DISK_ADVICE: &str =
    "Read `dmesg` there, and check the disk or its server. The daemons go on when it answers.";

/// The reaction of a port to a connection and a request.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum Contact {
    /// Its daemon responds, with a clock that is this many seconds ahead of ours if it tells the time.
    Responds(Option<f64>),
    /// The kernel accepts the connection, and the daemon says nothing.
    Mute,
    Refused,
    /// Nothing comes back, or there is no route.
    Silent,
}

/// The results of the probes of one suspect.
#[derive(Debug, Clone, Copy)]
pub(super) struct Evidence {
    pub(super) contact: Contact,
    /// Whether another port of its machine has accepted or refused a connection.
    pub(super) is_machine_up: bool,
    /// Whether its daemon says so.
    pub(super) has_hung_disk: bool,
}

/// The cause of an outage, those that affect a whole machine first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Cause {
    MachineAway,
    WrongClock,
    HungDisk,
    CutOff,
    Firewall,
    Stopped,
    Frozen,
    Left,
    Unknown,
}

/// A suspect with its cause.
#[derive(Debug)]
pub(super) struct Outage {
    pub(super) suspect: Suspect,
    cause: Cause,
    /// A detail that follows its name.
    remark: Option<String>,
}

impl Outage {
    /// Judges a suspect, which may not have been probed. Returns `None` if nothing is wrong with it.
    pub(super) fn of(suspect: Suspect, evidence: Option<Evidence>) -> Option<Self> {
        use Symptom::{
            FormerAgent, LostAgent, LostServer, NoLeader, NoResponse, NoResponseOnlyHere,
            NotServing,
        };
        let is_machine_up = suspect.is_machine_heard || evidence.is_some_and(|it| it.is_machine_up);
        let mut remark = None;
        let cause = match (evidence.map(|it| it.contact), &suspect.symptom) {
            (_, FormerAgent(_)) => Cause::Left,
            (Some(Contact::Responds(Some(offset))), _) if offset.abs() > MAX_CLOCK_OFFSET_SECS => {
                let direction = if offset > 0.0 { "ahead of" } else { "behind" };
                remark = Some(format!("{} {direction} this machine's", ago(offset.abs())));
                Cause::WrongClock
            }
            _ if evidence.is_some_and(|evidence| evidence.has_hung_disk) => Cause::HungDisk,
            (Some(Contact::Responds(_)), LostAgent(_) | LostServer | NotServing) => Cause::CutOff,
            (Some(Contact::Mute), _) => Cause::Frozen,
            (Some(Contact::Refused), NoResponseOnlyHere(_)) => Cause::Firewall,
            (Some(Contact::Refused), _) => Cause::Stopped,
            (Some(Contact::Silent), _) if !is_machine_up => Cause::MachineAway,
            // Only servers need to reach ZooKeeper.
            (Some(Contact::Silent), _) if suspect.service != Service::ZooKeeper => Cause::Firewall,
            (_, NoLeader) => return None,
            (_, NoResponse(error) | NoResponseOnlyHere(error)) => {
                remark = Some(error.clone());
                Cause::Unknown
            }
            _ => Cause::Unknown,
        };
        Some(Self {
            suspect,
            cause,
            remark,
        })
    }

    /// Returns whether the cause affects all daemons of its machine, so that their view of the others can't be trusted.
    pub(super) fn is_of_machine(&self) -> bool {
        self.cause <= Cause::HungDisk || self.suspect.symptom == Symptom::LostServer
    }

    pub(super) fn is_frozen(&self) -> bool {
        self.cause == Cause::Frozen
    }

    fn label(&self) -> String {
        let Suspect {
            service,
            name,
            address,
            ..
        } = &self.suspect;
        let name = if self.is_of_machine() && *service != Service::Agent {
            format!("server {}", self.suspect.host())
        } else {
            name.clone()
        };
        match (&self.remark, address.rsplit_once(':')) {
            (Some(remark), _) => format!("{name} ({remark})"),
            (None, Some((_, port))) if !self.is_of_machine() => format!("{name} at port {port}"),
            _ => name,
        }
    }

    fn advice(&self) -> String {
        let (unit, symptom) = (self.suspect.service.name(), &self.suspect.symptom);
        let last_resort = match symptom {
            Symptom::LostAgent(name)
                if matches!(self.cause, Cause::MachineAway | Cause::Unknown)
                    && self.suspect.level == Level::Fail
                    && !self.suspect.is_machine_heard =>
            {
                let revocation = settings::selected().map_or_else(String::new, |_| {
                    let host = self.suspect.host();
                    format!(" Unless it is a server, `mesos machines remove {host}` does the same, and also revokes its certificate.")
                });
                format!(
                    " Only if the machine is lost for good, `mesos drain --gone {}` removes it. That gives up its \
                     volumes: their services then start from an export, or empty.{revocation}",
                    quote(name)
                )
            }
            Symptom::NotServing if matches!(self.cause, Cause::Stopped | Cause::Unknown) => {
                format!(
                    " If that log shows damaged data, run `systemctl stop {unit} && mv {DATA_DIR}/version-2 \
                     {DATA_DIR}/damaged-$(date +%s) && systemctl start {unit}`. ZooKeeper then copies its data \
                     from the healthy servers."
                )
            }
            Symptom::FormerAgent(name) => format!(
                " Then `mesos drain --gone {}` removes the former agent.",
                quote(name)
            ),
            _ => String::new(),
        };
        let first = match self.cause {
            Cause::MachineAway => "Check its power and its network. Its daemons return by themselves. If its IP address \
                 has changed, run `mesos doctor` on that machine."
                .to_owned(),
            Cause::WrongClock => "Correct the wrong clock, and run chrony or systemd-timesyncd \
                 everywhere. The daemons recover by themselves."
                .to_owned(),
            Cause::HungDisk => HUNG_DISK_ADVICE.to_owned(),
            Cause::CutOff => format!(
                "Unless it has just started, look for a firewall or a broken network between it and the servers: see \
                 docs/operate/firewalls.md. `journalctl -u {unit}` there names what it can't reach."
            ),
            Cause::Firewall if settings::selected().is_some() => "Open that port, as docs/operate/firewalls.md says. If only port 5055 should be open to you, run `mesos login --via=ADDRESS`.".to_owned(),
            Cause::Firewall => "Open that port, as docs/operate/firewalls.md says. Or correct its --ip and --advertise_ip.".to_owned(),
            Cause::Left => "Wait until its services run again: they follow their volumes to a new address.".to_owned(),
            Cause::Stopped if self.suspect.is_unjoined => format!(
                "It has not reported to these servers. If it is new, or the cluster was restored, run `mesos join` there \
                 with a token from `mesos tokens add`. Otherwise run `systemctl start {unit}` there."
            ),
            Cause::Stopped => format!(
                "Run `systemctl start {unit}` there. If it ends again, `journalctl -u {unit}` says why. If it was \
                 running, a firewall rejects the connection."
            ),
            Cause::Frozen => format!("Run `systemctl restart {unit}` there. Tasks keep running."),
            Cause::Unknown if settings::selected().is_some() => format!("Run `mesos doctor` on a server, and read `journalctl -u {unit}` on that machine."),
            Cause::Unknown => format!("Read the log of {unit} there. With TLS, this command needs LIBPROCESS_SSL_ENABLED, too."),
        };
        first + &last_resort
    }
}

impl Cause {
    const fn text(self) -> &'static str {
        match self {
            Self::MachineAway => {
                "The machine is off, or all its ports are blocked, which can't be told apart from here"
            }
            Self::WrongClock => "The clock is far off, which makes certificates fail",
            Self::HungDisk => HUNG_DISK,
            Self::CutOff => "Cut off from the servers, although it responds here",
            Self::Firewall => {
                "A firewall probably blocks the port, since the machine answers on others"
            }
            Self::Stopped => "Stopped, since nothing listens on its port",
            Self::Frozen => {
                "Frozen or overloaded, since it accepts connections and doesn't respond"
            }
            Self::Left => {
                "The machine has left the cluster, or has joined again with another address"
            }
            Self::Unknown => "Out of order, and the cause can't be told from here",
        }
    }
}

/// Returns a finding for each cause and kind of daemon. A cause that affects a whole machine hides the outages that follow from it.
pub(super) fn findings(outages: &[Outage]) -> Vec<Finding> {
    let mut of_machines = BTreeMap::new();
    for outage in outages.iter().filter(|it| it.is_of_machine()) {
        of_machines.entry(outage.suspect.host()).or_insert(outage);
    }
    let mut groups = BTreeMap::<_, Vec<_>>::new();
    for outage in outages {
        let shown = of_machines
            .get(outage.suspect.host())
            .copied()
            .filter(|_| !matches!(outage.cause, Cause::Stopped | Cause::Frozen))
            .unwrap_or(outage);
        let group = groups
            .entry((shown.cause, shown.suspect.service.name()))
            .or_default();
        group.push((shown, outage.suspect.level));
    }
    let finding = |group: Vec<(&Outage, Level)>| {
        let names: BTreeSet<_> = group.iter().map(|it| it.0.label()).collect();
        let (first, _) = group.first()?;
        Some(Finding {
            check: "outages",
            level: group.iter().map(|it| it.1).max()?,
            text: format!(
                "{}: {}",
                first.cause.text(),
                some_of(&names.into_iter().collect::<Vec<_>>())
            ),
            advice: first.advice(),
        })
    };
    groups.into_values().filter_map(finding).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn outage(
        service: Service,
        symptom: Symptom,
        evidence: Option<(Contact, bool)>,
    ) -> Option<Outage> {
        let suspect = Suspect {
            service,
            name: service.name().to_owned(),
            address: "192.0.2.4:5051".to_owned(),
            symptom,
            level: Level::Fail,
            is_machine_heard: false,
            is_unjoined: false,
        };
        Outage::of(
            suspect,
            evidence.map(|(contact, is_machine_up)| Evidence {
                contact,
                is_machine_up,
                has_hung_disk: false,
            }),
        )
    }

    #[test]
    fn only_a_machine_that_may_be_dead_gets_the_advice_to_remove_it() {
        for (evidence, cause) in [
            (Some((Contact::Responds(Some(0.5)), true)), Cause::CutOff),
            (
                Some((Contact::Responds(Some(-9e6)), true)),
                Cause::WrongClock,
            ),
            (Some((Contact::Mute, true)), Cause::Frozen),
            (Some((Contact::Refused, true)), Cause::Stopped),
            (Some((Contact::Silent, true)), Cause::Firewall),
            (Some((Contact::Silent, false)), Cause::MachineAway),
            (None, Cause::Unknown),
        ] {
            let found =
                outage(Service::Agent, Symptom::LostAgent("a".to_owned()), evidence).unwrap();
            let may_be_dead = matches!(cause, Cause::MachineAway | Cause::Unknown);
            assert_eq!(
                (found.cause, found.advice().contains("--gone")),
                (cause, may_be_dead)
            );
        }
    }

    #[test]
    fn the_data_of_zookeeper_is_set_aside_only_while_most_serve() {
        let advice = |symptom| {
            outage(Service::ZooKeeper, symptom, Some((Contact::Refused, true)))
                .unwrap()
                .advice()
        };
        assert!(advice(Symptom::NotServing).contains("version-2"));
        assert!(!advice(Symptom::NoLeader).contains("version-2"));
    }

    #[test]
    fn a_dead_machine_is_one_finding() {
        let all = [Service::Membership, Service::ZooKeeper, Service::Master];
        let all =
            all.map(|it| outage(it, Symptom::NoLeader, Some((Contact::Silent, false))).unwrap());
        assert_eq!(findings(&all).len(), 1);
    }
}
