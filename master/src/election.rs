//! The master's part in the election of the leader.

use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwapOption;
use client::reachability::until_unreachable;
use messages::v1::MasterInfo;
use runtime::metrics::{Gauge, Metrics};
use runtime::{Context, Timer};
use tracing::{info, warn};
use zookeeper::ZooKeeper;
use zookeeper::election::{Candidacy, Masters, ZooKeeperDetector};

use crate::actor::Master;
use crate::registrar::messages::Recover;

/// The leading master: this one, another one, or none. HTTP threads read it to redirect requests.
pub(crate) type Leader = Arc<ArcSwapOption<MasterInfo>>;

/// Time for which the number of masters must be wrong before a warning is logged.
const COUNT_WARNING_DELAY: Duration = Duration::from_secs(10);

/// The election among several masters.
pub(crate) struct Election {
    pub(crate) candidacy: Candidacy,
    pub(crate) detector: ZooKeeperDetector,
    /// The value of `--quorum`: more than half of the masters that the cluster should have.
    quorum: Option<usize>,
    /// Number of masters that are registered.
    registered: Gauge,
    /// 1 if this number doesn't fit the quorum.
    mismatch: Gauge,
    /// The timer of the next warning about this number.
    warning: Option<Timer>,
}

impl Election {
    pub(crate) fn new(
        zookeeper: &Arc<dyn ZooKeeper>,
        info: MasterInfo,
        quorum: Option<usize>,
        metrics: &Metrics,
    ) -> Self {
        let detector = ZooKeeperDetector::new(Arc::clone(zookeeper));
        let connected = detector.clone();
        metrics.pull_gauge("master/zookeeper_connected", move || {
            f64::from(u8::from(connected.responds()))
        });
        Self {
            candidacy: Candidacy::new(Arc::clone(zookeeper), info),
            detector,
            quorum,
            registered: metrics.gauge("master/masters_registered"),
            mismatch: metrics.gauge("master/masters_quorum_mismatch"),
            warning: None,
        }
    }

    /// Publishes the number of masters. Returns a warning if it doesn't fit the quorum.
    fn count(&self, masters: usize) -> Option<String> {
        let warning = self.quorum.and_then(|quorum| mismatch(masters, quorum));
        self.registered.set(masters as f64);
        self.mismatch.set(f64::from(u8::from(warning.is_some())));
        warning
    }
}

/// Returns a warning if the number of masters doesn't fit the quorum.
fn mismatch(masters: usize, quorum: usize) -> Option<String> {
    let expected = quorum.saturating_mul(2) - 1;
    if (quorum..=expected).contains(&masters) {
        return None;
    }
    let advice = match masters < quorum {
        true => "Start the missing ones",
        false => "Stop the surplus ones, or raise --quorum",
    };
    Some(format!(
        "{masters} masters are running, but {expected} are expected with --quorum={quorum}. {advice}"
    ))
}

impl Master {
    /// Stands for election. Without other masters, this one leads at once.
    pub(crate) fn stand_for_election(&mut self, context: &mut Context<'_, Self>) {
        let Some(election) = &self.election else {
            self.leader.store(Some(Arc::new(self.info.clone())));
            return self.lead(context);
        };
        let candidacy = election.candidacy.clone();
        let refused = async move { candidacy.hold().await };
        context.run(refused, |master, error, context| {
            master.exit(format!("can't stand for election: {error}"), context);
        });
        let unreachable = until_unreachable(&self.info, &election.detector, context);
        context.run(unreachable, Self::exit);
        self.watch_masters(None, context);
    }

    /// Waits until the registered masters are no longer those of `known`.
    fn watch_masters(&self, known: Option<Masters>, context: &mut Context<'_, Self>) {
        let Some(election) = &self.election else {
            return;
        };
        let detector = election.detector.clone();
        let changed = async move { detector.changed(known.as_ref()).await };
        context.run(changed, Self::masters_changed);
    }

    fn masters_changed(&mut self, masters: Masters, context: &mut Context<'_, Self>) {
        if let Some(election) = &mut self.election {
            if let Some(warning) = election.warning.take() {
                context.cancel(warning);
            }
            election.warning = election
                .count(masters.count)
                .map(|text| context.after(COUNT_WARNING_DELAY, move |_, _| warn!("{text}")));
        }
        let leader = masters.leader.clone();
        let region = |info: &MasterInfo| Some(info.domain.clone()?.fault_domain?.region.name);
        if let (Some(own), Some(other)) = (region(&self.info), leader.as_ref().and_then(region))
            && own != other
        {
            let text = format!(
                "the leading master is in the region '{other}', and this one in '{own}'. Give all \
                 masters a --domain with the same region"
            );
            return self.exit(text, context);
        }
        let name = leader.as_ref().map_or("none", MasterInfo::pid).to_owned();
        let is_elected = leader.as_ref().is_some_and(|it| it.id == self.info.id);
        if self.leader.load().as_deref() != leader.as_ref() {
            info!(leader = name, "the leading master has changed");
        }
        self.leader.store(leader.map(Arc::new));
        match (self.is_leading, is_elected) {
            (false, true) => self.lead(context),
            // This master resigned, since it is about to end.
            (true, false) if self.has_resigned() => return,
            (true, false) if name == self.info.pid() => {
                let text = format!(
                    "another master has registered with this one's address, {name}. Give each master \
                     an --advertise_ip and --advertise_port of its own"
                );
                return self.exit(text, context);
            }
            (true, false) => {
                return self.exit(format!("Lost the leadership; now leading: {name}"), context);
            }
            _ => {}
        }
        self.watch_masters(Some(masters), context);
    }

    fn has_resigned(&self) -> bool {
        let election = self.election.as_ref();
        election.is_some_and(|election| election.candidacy.has_resigned())
    }

    /// Takes over the registry.
    fn lead(&mut self, context: &Context<'_, Self>) {
        self.is_leading = true;
        let master = Box::new(self.info.clone());
        context.send_local(&self.registrar, Recover { master });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_quorum_of_two_fits_two_or_three_masters() {
        let fits: Vec<_> = (0..=5).map(|count| mismatch(count, 2).is_none()).collect();
        assert_eq!(fits, [false, false, true, true, false, false]);
    }
}
