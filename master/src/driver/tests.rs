//! A scheduler that restarts at the same port before the master has read its first subscription.

use std::sync::Arc;
use std::time::Duration;

use daemon::flags::Loaded;
use messages::internal::RegisterFrameworkMessage;
use messages::v1::FrameworkInfo;
use runtime::{Actor, Declaration, Limits, Node, NodeConfig, Pid, Placement, World};
use tokio::time::sleep;

use crate::registrar::MemoryLog;
use crate::{Options, PROGRAM, Ports, Surroundings, start};

const EPOCH: Duration = Duration::from_secs(1_795_000_000);

/// A driver that makes no call after its subscription.
struct Silent;

impl Actor for Silent {
    const KIND: &'static str = "silent";

    fn declare(_: &mut Declaration<Self>) {}
}

#[test]
fn a_framework_whose_driver_does_not_exist_is_disconnected() {
    let mut simulation = turmoil::Builder::new()
        .tick_duration(Duration::from_millis(10))
        .simulation_duration(Duration::from_secs(600))
        .build();
    simulation.client("host", async {
        let ip = turmoil::lookup("host");
        let args =
            format!("--ip=0.0.0.0 --advertise_ip={ip} --hostname=host --port=5050 --work_dir=/sim");
        let no_variables: [(String, String); 0] = [];
        let Ok(Loaded::Run(flags)) = PROGRAM.load(args.split(' ').map(str::to_owned), no_variables)
        else {
            panic!("the master does not run with {args}");
        };
        let surroundings = Surroundings {
            world: World::simulated(1, EPOCH),
            shown: flags.shown(),
            limits: Limits::default(),
        };
        let ports = Ports {
            log: Arc::new(MemoryLog::default()),
            zookeeper: None,
            copier: None,
        };
        let options = Options::read(&flags, |_| None)?;
        let running = start(options, ports, surroundings).await?;
        let master = Pid::new("master", running.node.address());

        let mut config = NodeConfig::new(([0, 0, 0, 0], 7000).into());
        config.advertise = Some((ip, 7000).into());
        config.world = World::simulated(2, EPOCH);
        let node = Node::start(config).await?;
        node.spawn("present", Silent, Placement::Here)?;
        while running.snapshot().frameworks.registered().len() < 2 {
            for name in ["former", "present"] {
                let framework = FrameworkInfo {
                    user: "sim".to_owned(),
                    name: name.to_owned(),
                    failover_timeout: Some(3600.0),
                    ..FrameworkInfo::default()
                };
                let subscription = RegisterFrameworkMessage { framework };
                node.send(&node.pid(name), &master, subscription);
            }
            sleep(Duration::from_secs(2)).await;
        }
        // Simulated time, in which a connection that is wrongly taken for dead would end, too.
        sleep(node.limits().peer_silence * 2).await;

        let snapshot = running.snapshot();
        let active: Vec<_> = (snapshot.frameworks.registered().values())
            .filter(|framework| framework.is_active())
            .map(|framework| framework.info().name.as_str())
            .collect();
        assert_eq!(active, ["present"]);
        Ok(())
    });
    simulation.run().unwrap();
}
