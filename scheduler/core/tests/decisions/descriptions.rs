//! Restores in a cluster whose agents describe their copies, and imports into volumes without a copy within reach.

use std::time::Duration;

use messages::v1::TaskState;
use scheduler_core::records::Records;
use scheduler_core::request::{Adoption, Change, Import, ImportTarget, MoveStep, Refusal, Request};
use scheduler_core::spec::{Job, Spec, Volume, VolumeSource};
use scheduler_core::state::{MoveStage, Obstacle};
use scheduler_core::{Input, MoveId, VolumeId};

use crate::cluster::{Cluster, job, name, put, service};
use crate::group_volumes::{consumer, copy, deploy_all, mounted, trigger, with};
use crate::restored::restore_records;
use crate::volumes::{database, volume_id, volume_with};

/// Returns a cluster with the database `shop/db`, on a volume of its own or of its group.
fn with_database(is_shared: bool) -> Cluster {
    let mut cluster = Cluster::with_addresses(3);
    cluster.deploy(if is_shared {
        consumer("db", 1, &["data"])
    } else {
        put("shop/db", database("db", 1))
    });
    cluster.pass(5);
    cluster
}

/// Returns the copy on which the database runs.
fn used_copy(cluster: &Cluster) -> Option<VolumeId> {
    let task = cluster.running.values().next()?;
    mounted(cluster)
        .pop_first()
        .or_else(|| Some(volume_id(task).as_str().into()))
}

fn take_steps(cluster: &mut Cluster, copy: &VolumeId, id: &MoveId) {
    for step in [MoveStep::Stop, MoveStep::Finish] {
        cluster.pass(10);
        let request = Request::MoveVolumes(copy.clone(), step(id.clone()));
        cluster.request(request).unwrap();
    }
    cluster.pass(20);
}

/// Moves the database to the next agent, and returns that.
fn move_database(cluster: &mut Cluster) -> String {
    let (copy, from) = (used_copy(cluster).unwrap(), cluster.agents()[0].to_owned());
    let to = format!("a{}", (from[1..].parse::<u32>().unwrap() + 1) % 3);
    let begin = MoveStep::Begin(to.as_str().into());
    cluster
        .request(Request::MoveVolumes(copy.clone(), begin))
        .unwrap();
    let id = volume_with(cluster, &copy).moving.unwrap().id;
    take_steps(cluster, &copy, &id);
    assert_eq!(cluster.agents(), [to.as_str()]);
    to
}

/// Ends all tasks, as a power cut does, and starts a scheduler with older records.
fn go_back(cluster: &mut Cluster, export: Records, is_marked: bool) {
    for task in cluster.running.clone().keys() {
        cluster.end(task, TaskState::TaskFailed);
    }
    if is_marked {
        restore_records(cluster, export);
    } else {
        cluster.records = export;
    }
    cluster.restart_after(Duration::from_secs(60));
    cluster.pass(100);
}

/// Runs a case for both kinds of volumes, with a restore and with an older file that is put back.
fn in_all_ways(case: impl Fn(&mut Cluster, bool)) {
    for (is_shared, is_marked) in [(false, false), (false, true), (true, false), (true, true)] {
        case(&mut with_database(is_shared), is_marked);
    }
}

#[test]
fn the_newest_copy_wins_after_a_restore() {
    in_all_ways(|cluster, is_marked| {
        let export = cluster.records.clone();
        move_database(cluster);
        move_database(cluster);
        let (newest, launched) = (used_copy(cluster), cluster.launched.len());
        go_back(cluster, export, is_marked);
        assert_eq!(
            (used_copy(cluster), cluster.launched.len()),
            (newest.clone(), launched + 1)
        );
        let volume = volume_with(cluster, &newest.unwrap());
        assert_eq!(
            (volume.copies.len(), volume.newest().unwrap().generation),
            (3, 3)
        );
    });
}

#[test]
fn a_moved_database_is_adopted_although_its_former_machine_is_lost_with_the_servers() {
    for is_shared in [false, true] {
        let cluster = &mut with_database(is_shared);
        let export = cluster.records.clone();
        let former = cluster.agents()[0].to_owned();
        move_database(cluster);
        let running = cluster.running.clone();
        cluster.away.insert(former.clone());
        restore_records(cluster, export);
        cluster.restart_after(Duration::from_secs(60));
        cluster.pass(15);
        cluster.away.clear();
        cluster.cut_off(&former);
        cluster.pass(30);
        let known = cluster.workload("shop/db").tasks();
        let known: Vec<_> = known.map(|task| task.task_id.as_str()).collect();
        assert!(running.keys().eq(known), "{is_shared}");
        assert_eq!(cluster.running, running);
    }
}

#[test]
fn a_replaced_copy_never_serves_while_its_successor_is_away() {
    in_all_ways(|cluster, is_marked| {
        let export = cluster.records.clone();
        let host = move_database(cluster);
        let (newest, launched) = (used_copy(cluster), cluster.launched.len());
        cluster.unreachable.insert(host.clone());
        go_back(cluster, export, is_marked);
        let obstacle = cluster.workload("shop/db").obstacle.clone();
        assert_eq!(
            (obstacle, cluster.launched.len()),
            (Some(Obstacle::CopyReplaced(host)), launched)
        );
        // Without that copy, nothing would keep the database from starting on an empty one.
        let volumes = cluster.scheduler.state().volumes.values();
        let mut copies = volumes.flat_map(|it| &it.copies);
        let outdated = copies
            .find(|it| it.successor().is_some())
            .unwrap()
            .id
            .clone();
        let refusal = cluster
            .request(Request::DestroyVolume(outdated))
            .unwrap_err();
        assert!(refusal.to_string().contains("a later one is on"));
        cluster.heal();
        cluster.pass(100);
        assert_eq!(used_copy(cluster), newest);
    });
}

#[test]
fn of_two_copies_without_descriptions_a_user_must_choose() {
    for is_shared in [false, true] {
        let cluster = &mut with_database(is_shared);
        let export = cluster.records.clone();
        move_database(cluster);
        let (newest, launched) = (used_copy(cluster).unwrap(), cluster.launched.len());
        cluster.refuses_descriptions = true;
        go_back(cluster, export, true);
        let obstacle = cluster.workload("shop/db").obstacle.clone();
        assert_eq!(
            (obstacle, cluster.launched.len()),
            (Some(Obstacle::UnknownVolume(newest.clone())), launched)
        );
        let adoption = Adoption::Volumes(vec![newest.clone()]);
        cluster
            .request(Request::Adopt(name("shop/db"), adoption))
            .unwrap();
        cluster.pass(30);
        assert_eq!(used_copy(cluster), Some(newest));
    }
}

#[test]
fn an_unfinished_copy_is_never_used_and_holds_up_no_service() {
    for is_in_export in [false, true] {
        in_all_ways(|cluster, is_marked| {
            let (copy, mut export) = (used_copy(cluster).unwrap(), cluster.records.clone());
            let other = if cluster.agents() == ["a0"] {
                "a1"
            } else {
                "a0"
            };
            let step = |step| Request::MoveVolumes(copy.clone(), step);
            cluster
                .request(step(MoveStep::Begin(other.into())))
                .unwrap();
            cluster.pass(3);
            let id = volume_with(cluster, &copy).moving.unwrap().id;
            cluster.request(step(MoveStep::Stop(id))).unwrap();
            cluster.pass(70);
            let stage = volume_with(cluster, &copy).moving.unwrap().stage;
            assert_eq!(stage, MoveStage::Interrupted);
            if is_in_export {
                export = cluster.records.clone();
            }

            go_back(cluster, export, is_marked);
            assert_eq!(used_copy(cluster), Some(copy));
            assert_eq!(cluster.workload("shop/db").obstacle, None);
            cluster.deploy(put("wiki/db", database("wiki", 1)));
        });
    }
}

#[test]
fn a_reservation_does_not_show_the_name_of_its_service() {
    let cluster = with_database(false);
    let resources = format!("{:?}", cluster.launched[0].resources);
    assert!(
        resources.contains("mesos-scheduler-copy") && !resources.contains("shop"),
        "{resources}"
    );
}

#[test]
fn an_old_version_does_not_start_unasked_on_the_data_of_a_newer_one() {
    for is_marked in [false, true] {
        for choice in ["db", "db-2"] {
            let cluster = &mut with_database(false);
            let (copy, export) = (used_copy(cluster), cluster.records.clone());
            cluster.deploy(put("shop/db", database("db-2", 1)));
            go_back(cluster, export, is_marked);
            let obstacle = &cluster.workload("shop/db").obstacle;
            assert!(
                matches!(obstacle, Some(Obstacle::NewerData(_))),
                "{obstacle:?}"
            );
            assert!(cluster.running.is_empty());

            cluster.deploy(match choice {
                "db" => Change::Restart(name("shop/db")),
                newer => put("shop/db", database(newer, 1)),
            });
            assert_eq!((cluster.count(choice), used_copy(cluster)), (1, copy));
        }
    }
}

#[test]
fn an_adopted_instance_runs_on_while_its_successor_must_not_start_on_its_data() {
    for choice in ["db", "db-2"] {
        let cluster = &mut with_database(false);
        cluster.deploy(put("shop/db", database("db-2", 1)));
        let export = cluster.records.clone();
        cluster.deploy(put("shop/db", database("db", 1)));
        let running = cluster.running.clone();
        restore_records(cluster, export);
        cluster.restart_after(Duration::from_secs(1));
        cluster.pass(100);
        assert_eq!(cluster.running, running);
        let service = cluster.workload("shop/db");
        assert_eq!(service.tasks().count(), 1);
        assert!(matches!(service.obstacle, Some(Obstacle::NewerData(_))));

        cluster.deploy(match choice {
            "db-2" => Change::Restart(name("shop/db")),
            latest => put("shop/db", database(latest, 1)),
        });
        // The choice also holds for the next task.
        let task = cluster.running.keys().next().unwrap().clone();
        cluster.end(&task, TaskState::TaskFailed);
        cluster.pass(30);
        assert_eq!(cluster.count(choice), 1);
    }
}

#[test]
fn a_volume_whose_folder_is_gone_is_imported_or_abandoned() {
    for imports in [false, true] {
        let cluster = &mut with_database(true);
        let lost = used_copy(cluster).unwrap();
        let agent = cluster.agents()[0].to_owned();
        cluster.lost_folders.insert(lost.to_string());
        let task = cluster.tasks_on(&agent).remove(0);
        cluster.end(&task, TaskState::TaskFailed);
        cluster.pass(60);
        let obstacle = &cluster.workload("shop/db").obstacle;
        assert!(
            matches!(obstacle, Some(Obstacle::VolumeMissing(..))),
            "{obstacle:?}"
        );

        if imports {
            import(cluster, of_shop("data")).unwrap();
        } else {
            cluster.request(Request::Abandon(name("shop/db"))).unwrap();
        }
        cluster.pass(300);
        assert!(used_copy(cluster).is_some_and(|copy| copy != lost));
    }
}

#[test]
fn tasks_that_run_a_stored_version_are_adopted_without_a_request() {
    in_all_ways(|cluster, is_marked| {
        cluster.deploy(put("web", service("web", 2, |_| {})));
        let export = cluster.records.clone();
        cluster.deploy(Change::Restart(name("web")));
        cluster.deploy(Change::Restart(name("shop/db")));
        let running = cluster.running.clone();
        cluster.records = export.clone();
        if is_marked {
            restore_records(cluster, export);
        }
        cluster.restart_after(Duration::from_secs(60));
        cluster.pass(100);
        assert_eq!(cluster.running, running);
        assert_eq!(cluster.scheduler.tasks().len(), 3);
        assert!(
            cluster
                .scheduler
                .state()
                .restored
                .as_ref()
                .unwrap()
                .tasks
                .is_empty()
        );
    });
}

fn import(cluster: &mut Cluster, target: ImportTarget) -> Result<VolumeId, String> {
    let request = Request::Import(Import {
        target,
        to: None,
        megabytes: None,
    });
    // The first request may only ask for the list of agents.
    let accepted = cluster
        .request(request.clone())
        .or_else(|_| cluster.request(request));
    let id = accepted.map_err(|it| it.to_string())?.import.unwrap();
    cluster.pass(10);
    let volume = cluster.scheduler.state().moving(&id).next().unwrap();
    let incoming = volume.incoming().unwrap().id.clone();
    take_steps(cluster, &incoming, &id);
    Ok(incoming)
}

fn of_shop(volume: &str) -> ImportTarget {
    ImportTarget::Group {
        group: name("shop"),
        name: volume.to_owned(),
    }
}

#[test]
fn an_import_takes_the_place_of_a_lost_copy_and_no_task_starts_on_an_empty_one() {
    for is_shared in [false, true] {
        let cluster = &mut with_database(is_shared);
        let id = cluster.workload("shop/db").instances.keys().next().cloned();
        let target = if is_shared {
            of_shop("data")
        } else {
            ImportTarget::Instance {
                workload: name("shop/db"),
                id,
            }
        };
        assert!(
            import(cluster, target.clone())
                .unwrap_err()
                .contains("has not given up")
        );
        let lost = used_copy(cluster).unwrap();
        let host = cluster.agents()[0].to_owned();
        cluster.cut_off(&host);
        cluster.pass(30);
        let imported = import(cluster, target).unwrap();
        cluster.heal();
        cluster.pass(700);
        assert_eq!(
            (
                used_copy(cluster),
                cluster.running.len(),
                cluster.launched.len()
            ),
            (Some(imported), 1, 2)
        );
        let described = &cluster.descriptions.as_ref().unwrap()[lost.as_str()];
        assert_eq!(described.replaced_by.as_ref().unwrap().generation, 2);
    }
}

#[test]
fn the_volumes_of_a_group_can_be_imported_before_its_first_deployment() {
    let cluster = &mut Cluster::new(3);
    let imported = ["a", "b"].map(|it| import(cluster, of_shop(it)).unwrap());
    assert_eq!(copy(cluster, "a").agent.id, copy(cluster, "b").agent.id);
    deploy_all(cluster, vec![consumer("db", 1, &["a", "b"])]);
    assert_eq!(mounted(cluster), imported.into());
}

#[test]
fn volumes_can_be_added_to_a_service_and_stay_through_a_rollback() {
    let with = |paths: &[&str]| -> Spec {
        let mut spec = service("db", 1, |_| {});
        spec.task.volumes.extend(paths.iter().map(|path| Volume {
            path: (*path).to_owned(),
            read_only: false,
            source: VolumeSource::Persistent { megabytes: 10 },
        }));
        spec
    };
    let cluster = &mut Cluster::new(2);
    cluster.deploy(put("db", with(&[])));
    cluster.deploy(put("db", with(&["a"])));
    let first = cluster.volumes();
    cluster.deploy(put("db", with(&["a", "b"])));
    let both = cluster.volumes();
    assert!(both.len() == 2 && both.contains(&first[0]) && cluster.running.len() == 1);
    assert!(cluster.change(vec![put("db", with(&["a"]))]).is_err());

    cluster.deploy(Change::Revert(name("db"), None));
    assert_eq!(
        cluster.running.values().map(volume_id).collect::<Vec<_>>(),
        first
    );
    cluster.deploy(put("db", with(&["a", "b"])));
    assert_eq!(cluster.volumes(), both);
    cluster.deploy(Change::Remove(name("db")));
    cluster.pass(10);
    assert!(cluster.is_pristine());
}

// Seeds 41002353 and 42000007 of `project`.
#[test]
fn a_copy_is_not_adopted_before_it_has_told_that_it_is_replaced() {
    let cluster = &mut with_database(true);
    let export = cluster.records.clone();
    let between = move_database(cluster);
    let replaced = used_copy(cluster).unwrap();
    let last = move_database(cluster);
    cluster.slow_describer = Some(between);
    restore_records(cluster, export);
    cluster.restart_after(Duration::from_secs(60));
    cluster.pass(30);
    let adoption = Request::Adopt(name("shop/db"), Adoption::Volumes(vec![replaced]));
    assert!(matches!(
        cluster.request(adoption),
        Err(Refusal::Unavailable(_))
    ));
    cluster.slow_describer = None;
    cluster.pass(100);
    assert_eq!(cluster.agents(), [last.as_str()]);
}

// Seed 128000019 of `project`.
#[test]
fn a_replaced_copy_is_not_adopted_before_the_master_has_listed_it() {
    let cluster = &mut with_database(true);
    let export = cluster.records.clone();
    let between = move_database(cluster);
    let replaced = used_copy(cluster).unwrap();
    let last = move_database(cluster);
    cluster.slow_describer = Some(between.clone());
    go_back(cluster, export, true);
    // A new master lists no resources of an agent that has not returned.
    cluster.away.insert(between);
    cluster.pass(70);
    (cluster.loses_lists, cluster.slow_describer) = (true, None);
    cluster.away.clear();
    cluster
        .change(vec![consumer("web", 1, &["other"])])
        .unwrap();
    cluster.pass(20);
    let adoption = Request::Adopt(name("shop/db"), Adoption::Volumes(vec![replaced]));
    let answer = cluster.request(adoption);
    assert!(matches!(answer, Err(Refusal::Unavailable(_))), "{answer:?}");
    cluster.loses_lists = false;
    cluster.pass(100);
    assert_eq!(copy(cluster, "data").agent.id.as_str(), last);
}

// Seed 128000344 of `project`.
#[test]
fn an_unknown_placeholder_is_not_adopted_and_holds_up_no_run() {
    let cluster = &mut with_database(true);
    let dump = put("shop/dump", with(job("dump", Job::default()), &["data"]));
    cluster.change(vec![dump]).unwrap();
    let export = cluster.records.clone();
    trigger(cluster, "shop/dump");
    restore_records(cluster, export);
    cluster.restart_after(Duration::from_secs(60));
    cluster.pass(30);
    let restored = cluster.scheduler.state().restored.clone().unwrap();
    let placeholder = restored.volumes.keys().next().unwrap().clone();
    // No list tells that the placeholder is free, so it stays.
    cluster.loses_lists = true;
    for task in restored.tasks.keys() {
        cluster.end(task.as_str(), TaskState::TaskFinished);
    }
    cluster.pass(5);
    let adoption = Request::Adopt(name("shop/dump"), Adoption::Volumes(vec![placeholder]));
    let refusal = cluster.request(adoption).unwrap_err();
    assert!(refusal.to_string().contains("has no data"), "{refusal}");
    trigger(cluster, "shop/dump");
    cluster.pass(5);
    assert_eq!(cluster.count("dump"), 1);
}

// Seed 73001921 of `resuming`.
#[test]
fn a_question_is_repeated_although_a_survey_has_missed_its_agent() {
    let cluster = &mut Cluster::with_addresses(1);
    let dump = put("shop/dump", with(job("work", Job::default()), &["a"]));
    cluster.change(vec![dump]).unwrap();
    trigger(cluster, "shop/dump");
    cluster.pass(30);
    cluster.slow_describer = Some("a0".to_owned());
    cluster.loses_lists = true;
    cluster.restart_after(Duration::from_secs(1));
    cluster.step();
    cluster.step();
    // The list arrives in the batch in which the question's timer fires.
    cluster.now = cluster.now + Duration::from_millis(1);
    cluster.feed(Input::Agents(Some(Vec::new())));
    cluster.step();
    assert!(cluster.scheduler.next_tick() <= Some(cluster.now + Duration::from_secs(2)));
}
