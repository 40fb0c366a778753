//! Tests the word count on a simulated cluster.

use std::time::Duration;

use simulator::simulate;

use super::*;

#[test]
fn each_piece_is_counted_once_despite_faults() {
    simulate(0..10, |cluster| {
        cluster.add_agents(2, "cpus:1;mem:256");
        let workers = Workers::new(3, "cpus:0.25;mem:64".parse().unwrap());
        let pieces = std::iter::repeat_n(vec!["To be or not to be".to_owned()], 300);
        let map = cluster.start_map(FrameworkInfo::default(), workers, count, pieces);
        cluster.inject_faults(Duration::from_secs(40));
        let outcomes = cluster.wait_for_map(map).into_iter();
        assert_eq!(outcomes.map(|it| it.unwrap().1["to"]).sum::<u64>(), 600);
    });
}
