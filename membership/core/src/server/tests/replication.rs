//! People's changes on several servers, and the machines' reports.

use super::*;
use crate::protocol::{Listing, Receipt, Report};
use crate::token::Token;

const BOB: &str = "teams/shop/bob";

impl Fixture {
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
            ..Report::default()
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
    let mut fixture = Fixture::complete();
    fixture.add_bob().unwrap();
    fixture.cut_off = vec![1];
    assert_refused(fixture.remove_bob(), "needs 2 of the 3 servers");
    assert!(fixture.roster().login(BOB).is_some());
    let (machine, _) = fixture
        .join_as(&fixture.ticket(TokenKind::Agent), 4, 4)
        .unwrap();
    assert!(fixture.refresh(&machine).unwrap().is_from_minority);
}

#[test]
fn an_unconfirmed_change_from_the_future_undoes_no_later_removal() {
    let mut fixture = Fixture::complete();
    let add = Request::AddPerson {
        name: "ann".to_owned(),
        rank: None,
        is_program: false,
        secret: Secret::random(),
    };
    fixture.operate::<String>("admin", add).unwrap();
    (fixture.loses_writes, fixture.now) = (true, fixture.now + DAY * 365);
    let reset = Request::ResetLogin {
        principal: "ann".to_owned(),
        secret: Secret::random(),
    };
    assert_refused(fixture.operate::<Password>("admin", reset), "not confirmed");

    (fixture.loses_writes, fixture.now) = (false, fixture.now - DAY * 365);
    (fixture.asked, fixture.cut_off) = (1, vec![1]);
    fixture
        .operate::<()>("admin", Request::RemoveLogin("ann".to_owned()))
        .unwrap();
    fixture.cut_off.clear();
    fixture.tick();
    assert!(
        fixture
            .servers
            .iter()
            .all(|it| it.replica.roster().login("ann").is_none())
    );
}

#[test]
fn a_replaced_server_has_no_vote_until_it_has_what_its_predecessor_had() {
    let mut fixture = Fixture::complete();
    fixture.add_bob().unwrap();
    fixture.cut_off = vec![3];
    fixture.remove_bob().unwrap();

    (fixture.asked, fixture.cut_off) = (2, vec![1, 2]);
    fixture.now += MINUTE;
    fixture
        .start_server(&fixture.ticket(TokenKind::Server), 2)
        .unwrap();
    fixture.cut_off = vec![1];
    fixture.tick();
    assert_refused(fixture.add_bob(), "has the votes of 1");

    fixture.cut_off.clear();
    fixture.tick();
    fixture.cut_off = vec![1];
    assert_refused(fixture.remove_bob(), "There is no login");
    fixture.add_bob().unwrap();
}

#[test]
fn an_agent_gets_no_older_grant_from_a_cut_off_server() {
    let mut fixture = Fixture::complete();
    fixture.add_bob().unwrap();
    let (machine, welcome) = fixture
        .join_as(&fixture.ticket(TokenKind::Agent), 4, 4)
        .unwrap();
    fixture.cut_off = vec![3];
    fixture.remove_bob().unwrap();
    let grant = fixture
        .report(&machine, &welcome.grant.receipt, None)
        .unwrap();
    assert!(!grant.hashes.contains_key(BOB));

    fixture.asked = 2;
    assert_refused(
        fixture.report(&machine, &grant.receipt, None),
        "needs 2 of the 3",
    );
    fixture.cut_off.clear();
    // The only server that had the agent's revision is lost.
    let lost = Receipt {
        revision: 100,
        ..grant.receipt.clone()
    };
    assert_eq!(
        fixture.report(&machine, &lost, None).unwrap().hashes,
        grant.hashes
    );
}

#[test]
fn a_machine_outlives_the_only_server_that_knew_it_but_not_its_removal() {
    let mut fixture = Fixture::complete();
    fixture.cut_off = vec![1];
    let (machine, welcome) = fixture
        .join_as(&fixture.ticket(TokenKind::Agent), 4, 4)
        .unwrap();
    let receipt = welcome.grant.receipt;
    fixture.asked = 1;
    assert_refused(fixture.refresh(&machine), "doesn't know this machine");
    let elsewhere = MachineProof {
        address: host(5),
        ..machine.clone()
    };
    assert_refused(
        fixture.report(&elsewhere, &receipt, None),
        "doesn't know this machine",
    );
    fixture.report(&machine, &receipt, None).unwrap();
    fixture
        .operate::<()>("admin", Request::RemoveMachine(host(4)))
        .unwrap();
    assert_refused(fixture.report(&machine, &receipt, None), "was removed");
}

#[test]
fn each_server_tells_which_machines_lack_a_change() {
    let mut fixture = Fixture::complete();
    let (machine, welcome) = fixture
        .join_as(&fixture.ticket(TokenKind::Agent), 4, 4)
        .unwrap();
    fixture.add_bob().unwrap();
    let receipt = fixture
        .report(&machine, &welcome.grant.receipt, None)
        .unwrap()
        .receipt;
    assert_eq!(fixture.state_of(4), MachineState::Pending);
    fixture.report(&machine, &receipt, None).unwrap();
    fixture.tick();

    fixture.asked = 1;
    assert_eq!(
        [1, 4].map(|it| fixture.state_of(it)),
        [MachineState::Current, MachineState::Current]
    );
    fixture
        .report(&machine, &receipt, Some("disk\nfull"))
        .unwrap();
    assert_eq!(
        fixture.state_of(4),
        MachineState::Behind("disk full".to_owned())
    );
    (0..6).for_each(|_| fixture.tick());
    for server in &fixture.servers {
        assert!(
            matches!(*server.snapshot().lagging, [(address, MachineState::Silent(50..))] if address == host(4))
        );
    }
}

#[test]
fn a_copy_of_a_disk_does_not_report_for_its_original() {
    let mut fixture = Fixture::complete();
    let (machine, _) = fixture
        .join_as(&fixture.ticket(TokenKind::Agent), 4, 4)
        .unwrap();
    for _ in 0..6 {
        fixture
            .call::<Grant>(5, Call::refresh(machine.clone(), false))
            .unwrap();
        fixture.tick();
    }
    assert!(matches!(fixture.state_of(4), MachineState::Silent(_)));
}

#[test]
fn nothing_from_after_a_backup_gets_into_the_restored_cluster() {
    let mut fixture = Fixture::complete();
    let ticket = fixture.ticket(TokenKind::Agent);
    let (agent, _) = fixture.join_as(&ticket, 4, 4).unwrap();
    let mut backup = Cluster::clone(fixture.servers[0].replica.cluster());
    let (later, joined) = fixture.join_as(&ticket, 5, 5).unwrap();
    let request = Request::GroupToken {
        group: "workers".to_owned(),
        seconds: None,
    };
    let lasting: String = fixture.operate("admin", request).unwrap();

    let servers = [1, 2, 3].map(host);
    let (machine, member) =
        Machine::new(host(1), servers.into(), String::new(), [].into()).unwrap();
    backup
        .restore(&servers, host(1), member, fixture.now)
        .unwrap();
    (fixture.servers[0], fixture.cut_off) = (Server::new(machine, backup), vec![1]);
    assert_refused(
        fixture.report(&later, &joined.grant.receipt, None),
        "doesn't know this machine",
    );
    assert_refused(
        fixture.join_as(&lasting.parse::<Token>().unwrap().ticket, 6, 6),
        "not in this server's list",
    );

    // The former servers 2 and 3 are a majority, until server 1 reaches them.
    let receipt = fixture.refresh(&agent).unwrap().receipt;
    fixture.asked = 1;
    assert_refused(
        fixture.report(&agent, &receipt, None),
        "A restore has replaced this server",
    );
    fixture.cut_off.clear();
    fixture.tick();
    assert_eq!(fixture.stepped_down, [1, 2]);
}
