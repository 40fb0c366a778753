//! The ensemble that other tests rely on.

use tests::zookeeper::Ensemble;

#[test]
fn an_ensemble_replaces_its_leader() {
    let mut ensemble = Ensemble::start(3);
    let leader = ensemble.leader();
    let former = &mut ensemble.servers[leader];
    former.kill();
    former.restart();
    former.wait_until_serving();
    let leaders = ensemble.servers.iter().filter(|server| server.is_leader());
    assert_eq!(leaders.count(), 1);
}
