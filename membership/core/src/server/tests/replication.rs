//! People's changes on several servers, and the machines' reports.

use super::*;
use crate::protocol::{Listing, Receipt, Report};
use crate::token::Token;

const BOB: &str = "teams/shop/bob";

impl Site {
    fn add_bob(&mut self) -> Result<String, String> {
        let (team, member, secret) = ("shop".to_owned(), "bob".to_owned(), Secret::random());
        self.operate(
            "admin",
            Request::AddMember {
                team,
                member,
                secret,
            },
        )
    }

    fn remove_bob(&mut self) -> Result<(), String> {
        self.operate("admin", Request::RemoveLogin(BOB.to_owned()))
    }

    fn report(
        &mut self,
        machine: &MachineProof,
        receipt: &Receipt,
        error: Option<&str>,
    ) -> Result<Grant, String> {
        let report = Report {
            name: Some("blue".to_owned()),
            applied: Some(receipt.revision),
            error: error.map(str::to_owned),
        };
        let (machine, receipt) = (machine.clone(), receipt.clone());
        self.call(
            4,
            Call::Refresh {
                machine,
                renews: false,
                report: Some(report),
                receipt,
            },
        )
    }

    fn state_of(&mut self, number: u8) -> MachineState {
        let listing: Listing = self.operate("reader", Request::List).unwrap();
        listing
            .machines
            .into_iter()
            .find(|it| it.address == host(number))
            .unwrap()
            .state
    }
}

#[test]
fn a_cut_off_server_changes_nothing_but_admits_machines() {
    let mut site = Site::complete();
    site.add_bob().unwrap();
    site.cut_off = vec![1];
    assert_refused(site.remove_bob(), "needs 2 of the 3 servers");
    assert!(site.roster().login(BOB).is_some());
    let (machine, _) = site.join_as(&site.ticket(TokenKind::Agent), 4, 4).unwrap();
    assert!(site.refresh(&machine).unwrap().is_from_minority);
}

#[test]
fn an_unconfirmed_change_from_the_future_undoes_no_later_removal() {
    let mut site = Site::complete();
    let add = Request::AddPerson {
        name: "ann".to_owned(),
        rank: None,
        is_program: false,
        secret: Secret::random(),
    };
    site.operate::<String>("admin", add).unwrap();
    (site.loses_writes, site.now) = (true, site.now + DAY * 365);
    let reset = Request::ResetLogin {
        principal: "ann".to_owned(),
        secret: Secret::random(),
    };
    assert_refused(site.operate::<Password>("admin", reset), "not confirmed");

    (site.loses_writes, site.now) = (false, site.now - DAY * 365);
    (site.asked, site.cut_off) = (1, vec![1]);
    site.operate::<()>("admin", Request::RemoveLogin("ann".to_owned()))
        .unwrap();
    site.cut_off.clear();
    site.tick();
    assert!(
        site.servers
            .iter()
            .all(|it| it.replica.roster().login("ann").is_none())
    );
}

#[test]
fn a_replaced_server_has_no_vote_until_it_has_what_its_predecessor_had() {
    let mut site = Site::complete();
    site.add_bob().unwrap();
    site.cut_off = vec![3];
    site.remove_bob().unwrap();

    (site.asked, site.cut_off) = (2, vec![1, 2]);
    site.now += MINUTE;
    site.start_server(&site.ticket(TokenKind::Server), 2)
        .unwrap();
    site.cut_off = vec![1];
    site.tick();
    assert_refused(site.add_bob(), "has the votes of 1");

    site.cut_off.clear();
    site.tick();
    site.cut_off = vec![1];
    assert_refused(site.remove_bob(), "There is no login");
    site.add_bob().unwrap();
}

#[test]
fn an_agent_gets_no_older_grant_from_a_cut_off_server() {
    let mut site = Site::complete();
    site.add_bob().unwrap();
    let (machine, welcome) = site.join_as(&site.ticket(TokenKind::Agent), 4, 4).unwrap();
    site.cut_off = vec![3];
    site.remove_bob().unwrap();
    let grant = site.report(&machine, &welcome.grant.receipt, None).unwrap();
    assert!(!grant.hashes.contains_key(BOB));

    site.asked = 2;
    assert_refused(
        site.report(&machine, &grant.receipt, None),
        "needs 2 of the 3",
    );
    site.cut_off.clear();
    // The only server that had the agent's revision is lost.
    let lost = Receipt {
        revision: 100,
        ..grant.receipt.clone()
    };
    assert_eq!(
        site.report(&machine, &lost, None).unwrap().hashes,
        grant.hashes
    );
}

#[test]
fn a_machine_outlives_the_only_server_that_knew_it_but_not_its_removal() {
    let mut site = Site::complete();
    site.cut_off = vec![1];
    let (machine, welcome) = site.join_as(&site.ticket(TokenKind::Agent), 4, 4).unwrap();
    let receipt = welcome.grant.receipt;
    site.asked = 1;
    assert_refused(site.refresh(&machine), "doesn't know this machine");
    let elsewhere = MachineProof {
        address: host(5),
        ..machine.clone()
    };
    assert_refused(
        site.report(&elsewhere, &receipt, None),
        "doesn't know this machine",
    );
    site.report(&machine, &receipt, None).unwrap();
    site.operate::<()>("admin", Request::RemoveMachine(host(4)))
        .unwrap();
    assert_refused(site.report(&machine, &receipt, None), "was removed");
}

#[test]
fn each_server_tells_which_machines_lack_a_change() {
    let mut site = Site::complete();
    let (machine, welcome) = site.join_as(&site.ticket(TokenKind::Agent), 4, 4).unwrap();
    site.add_bob().unwrap();
    let receipt = site
        .report(&machine, &welcome.grant.receipt, None)
        .unwrap()
        .receipt;
    assert_eq!(site.state_of(4), MachineState::Pending);
    site.report(&machine, &receipt, None).unwrap();
    site.tick();

    site.asked = 1;
    assert_eq!(
        [1, 4].map(|it| site.state_of(it)),
        [MachineState::Current, MachineState::Current]
    );
    site.report(&machine, &receipt, Some("disk\nfull")).unwrap();
    assert_eq!(
        site.state_of(4),
        MachineState::Behind("disk full".to_owned())
    );
    (0..6).for_each(|_| site.tick());
    for server in &site.servers {
        assert!(
            matches!(*server.snapshot().lagging, [(address, MachineState::Silent(50..))] if address == host(4))
        );
    }
}

#[test]
fn a_copy_of_a_disk_does_not_report_for_its_original() {
    let mut site = Site::complete();
    let (machine, _) = site.join_as(&site.ticket(TokenKind::Agent), 4, 4).unwrap();
    for _ in 0..6 {
        site.call::<Grant>(5, Call::refresh(machine.clone(), false))
            .unwrap();
        site.tick();
    }
    assert!(matches!(site.state_of(4), MachineState::Silent(_)));
}

#[test]
fn nothing_from_after_a_backup_gets_into_the_restored_cluster() {
    let mut site = Site::complete();
    let ticket = site.ticket(TokenKind::Agent);
    let (agent, _) = site.join_as(&ticket, 4, 4).unwrap();
    let mut backup = Cluster::clone(site.servers[0].replica.cluster());
    let (later, joined) = site.join_as(&ticket, 5, 5).unwrap();
    let request = Request::GroupToken {
        group: "workers".to_owned(),
        seconds: None,
    };
    let lasting: String = site.operate("admin", request).unwrap();

    let servers = [1, 2, 3].map(host);
    let (machine, member) =
        Machine::new(host(1), servers.into(), String::new(), [].into()).unwrap();
    backup.restore(&servers, host(1), member, site.now).unwrap();
    (site.servers[0], site.cut_off) = (Server::new(machine, backup), vec![1]);
    assert_refused(
        site.report(&later, &joined.grant.receipt, None),
        "doesn't know this machine",
    );
    assert_refused(
        site.join_as(&lasting.parse::<Token>().unwrap().ticket, 6, 6),
        "not in this server's list",
    );

    // The former servers 2 and 3 are a majority, until server 1 reaches them.
    let receipt = site.refresh(&agent).unwrap().receipt;
    site.asked = 1;
    assert_refused(
        site.report(&agent, &receipt, None),
        "A restore has replaced this server",
    );
    site.cut_off.clear();
    site.tick();
    assert_eq!(site.stepped_down, [1, 2]);
}
