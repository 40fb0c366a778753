//! Detection of the leading master, for each form of `--master`.

mod list;
mod standing;

use std::sync::Arc;
use std::time::Duration;

use daemon::flags::MasterLocator;
pub use zookeeper::detector::{Detection, Detector, FixedDetector, default_master};
use zookeeper::election::ZooKeeperDetector;

pub use self::list::{ListDetector, Standings};
pub use self::standing::{LEADER_ID_HEADER, MASTER_ID_HEADER, Standing};
use crate::http_client::Authorization;

/// Default session timeout of detectors with ZooKeeper.
const SESSION_TIMEOUT: Duration = Duration::from_secs(10);

/// Creates the detector for the value of `--master`.
pub fn detector(locator: &MasterLocator) -> Arc<dyn Detector> {
    create(locator, SESSION_TIMEOUT, None)
}

/// Does the same as [`detector`] with another timeout for sessions with ZooKeeper.
pub fn detector_with(locator: &MasterLocator, session_timeout: Duration) -> Arc<dyn Detector> {
    create(locator, session_timeout, None)
}

/// Does the same as [`detector`], and logs in to the masters of a list.
pub fn detector_with_login(
    locator: &MasterLocator,
    login: Option<&Authorization>,
) -> Arc<dyn Detector> {
    create(locator, SESSION_TIMEOUT, login.cloned())
}

fn create(
    locator: &MasterLocator,
    session_timeout: Duration,
    login: Option<Authorization>,
) -> Arc<dyn Detector> {
    match locator {
        MasterLocator::Fixed(master) => Arc::new(FixedDetector::new(master.clone())),
        MasterLocator::List(masters) => Arc::new(ListDetector::new(masters.clone(), login)),
        MasterLocator::ZooKeeper(url) => {
            let zookeeper = zookeeper::open(url, session_timeout);
            Arc::new(ZooKeeperDetector::new(zookeeper))
        }
    }
}
