use std::collections::VecDeque;

use runtime_core::Time;
use serde::de::DeserializeOwned;

use super::attempts::{MAX_ATTEMPTS, PERIOD};
use super::*;
use crate::authority::{Authority, DAY, new_key};
use crate::people::{Rank, TeamAccess};
use crate::protocol::{Grant, JoinResponse, MachineProof, Password, Request};
use crate::roster::Roster;
use crate::secret::Secret;
use crate::token::{Ticket, TokenKind};

mod replication;
mod tokens;

const START: Duration = Duration::from_secs(1_800_000_000);
const MINUTE: Duration = Duration::from_secs(60);

fn host(number: u8) -> Ipv4Addr {
    [10, 0, 0, number].into()
}

/// A cluster whose servers are the hosts 1 to 3. At first only host 1 has joined.
struct Fixture {
    /// The servers that run, from host 1 on.
    servers: Vec<Server>,
    /// The index of the server that gets the calls.
    asked: usize,
    /// The hosts that reach no other server.
    cut_off: Vec<u8>,
    /// Whether writes to other servers get lost.
    loses_writes: bool,
    /// The indexes of the servers that have stopped their other daemons.
    stepped_down: Vec<usize>,
    now: Duration,
}

impl Fixture {
    fn new() -> Self {
        let (authority, addresses) = (
            Authority::new(Vec::new()).unwrap(),
            [1, 2, 3].map(host).to_vec(),
        );
        let mut roster = Roster::new(addresses.clone(), START);
        let (machine, member) = Machine::new(host(1), addresses, String::new(), [].into()).unwrap();
        roster.merge(roster.with_machine(host(1), Some(member), START - MINUTE));
        let servers = vec![Server::new(machine, Cluster::new(authority, roster))];
        Self {
            servers,
            asked: 0,
            cut_off: Vec::new(),
            loses_writes: false,
            stepped_down: Vec::new(),
            now: START,
        }
    }

    /// Returns a cluster in which all servers run.
    fn complete() -> Self {
        let mut fixture = Self::new();
        let ticket = fixture.ticket(TokenKind::Server);
        for number in [2, 3] {
            fixture.start_server(&ticket, number).unwrap();
        }
        fixture.tick();
        fixture
    }

    /// Lets a new machine join as a server.
    fn start_server(&mut self, ticket: &Ticket, number: u8) -> Result<(), String> {
        let (proof, response) = self.join_as(ticket, number, number)?;
        let (mut machine, _) = Machine::new(
            host(number),
            response.grant.servers,
            String::new(),
            [].into(),
        )
        .unwrap();
        machine.secret = proof.secret;
        let server = Server::new(machine, response.cluster.unwrap());
        match self.servers.get_mut(usize::from(number) - 1) {
            Some(former) => *former = server,
            None => self.servers.push(server),
        }
        Ok(())
    }

    fn roster(&self) -> &Roster {
        self.servers[self.asked].replica.roster()
    }

    fn secret(&self, principal: &str) -> Secret {
        self.roster().login(principal).unwrap().secret.clone()
    }

    /// Returns a ticket that the roster doesn't list, as earlier releases made them.
    fn ticket(&self, kind: TokenKind) -> Ticket {
        let authority = &self.servers[0].replica.cluster().authority;
        authority.invite(kind, &[], self.now, DAY).ticket
    }

    /// Lets enough time pass for each server to gossip once.
    fn tick(&mut self) {
        self.now += GOSSIP_INTERVAL;
        for index in 0..self.servers.len() {
            self.feed(index, Input::Tick(LocalState::default()));
        }
    }

    /// Feeds a server, and carries its effects out. Returns its last response.
    fn feed(&mut self, index: usize, input: Input) -> Option<Result<Value, Refusal>> {
        let (mut inputs, mut response) = (VecDeque::from([input]), None);
        while let Some(input) = inputs.pop_front() {
            let (mut effects, mut random) = (Vec::new(), || 0);
            let mut env = Env::new(self.now, Time::from(self.now), &mut random);
            self.servers[index].handle(input, &mut env, &mut effects);
            for effect in effects {
                match effect {
                    Effect::Respond(_, result) => response = Some(result),
                    Effect::StepDown => self.stepped_down.push(index),
                    Effect::Apply(_) => inputs.push_back(Input::Applied(Ok(()))),
                    Effect::Gossip(round, addresses, gossip) => {
                        for to in addresses {
                            let is_lost = self.loses_writes && !round.is_read;
                            let response = if is_lost {
                                None
                            } else {
                                self.deliver(index, to, gossip.clone())
                            };
                            inputs.push_back(Input::GossipEnded(round, to, response));
                        }
                    }
                    _ => {}
                }
            }
        }
        response
    }

    fn deliver(
        &mut self,
        from: usize,
        to: Ipv4Addr,
        gossip: Box<Gossip>,
    ) -> Option<Box<GossipResponse>> {
        let (from, to) = (from as u8 + 1, to.octets()[3]);
        if self.cut_off.contains(&from)
            || self.cut_off.contains(&to)
            || usize::from(to) > self.servers.len()
        {
            return None;
        }
        let call = Input::Call(0, Call::Gossip(gossip).into(), host(from).into());
        serde_json::from_value(self.feed(usize::from(to) - 1, call)?.unwrap()).unwrap()
    }

    fn call<T: DeserializeOwned>(&mut self, from: u8, call: Call) -> Result<T, String> {
        let result = self
            .feed(self.asked, Input::Call(0, call.into(), host(from).into()))
            .unwrap();
        result
            .map(|it| serde_json::from_value(it).unwrap())
            .map_err(|it| it.text)
    }

    fn join_as(
        &mut self,
        ticket: &Ticket,
        from: u8,
        claimed: u8,
    ) -> Result<(MachineProof, JoinResponse), String> {
        let (address, secret, key) = (host(claimed), Secret::random(), new_key().unwrap().1);
        let proof = MachineProof {
            address,
            secret: secret.clone(),
        };
        let ticket = ticket.clone();
        Ok((
            proof,
            self.call(
                from,
                Call::Join {
                    ticket,
                    address,
                    secret,
                    key,
                },
            )?,
        ))
    }

    fn refresh(&mut self, machine: &MachineProof) -> Result<Grant, String> {
        self.call(9, Call::refresh(machine.clone(), true))
    }

    fn operate<T: DeserializeOwned>(
        &mut self,
        principal: &str,
        request: Request,
    ) -> Result<T, String> {
        let secret = self.secret(principal);
        let principal = principal.to_owned();
        self.call(
            9,
            Call::Operate {
                principal,
                secret,
                request,
            },
        )
    }
}

#[track_caller]
fn assert_refused<T: std::fmt::Debug>(result: Result<T, String>, reason: &str) {
    let text = result.unwrap_err();
    assert!(text.contains(reason), "{text}");
}

#[test]
fn a_token_gives_only_its_own_role_and_address() {
    let mut server = Fixture::new();
    let [of_server, of_agent, of_admin] =
        [TokenKind::Server, TokenKind::Agent, TokenKind::Admin].map(|it| server.ticket(it));
    let promoted = Ticket {
        kind: TokenKind::Server,
        ..of_agent.clone()
    };
    let prolonged = Ticket {
        seconds: u32::MAX,
        ..of_agent.clone()
    };
    let foreign = Fixture::new().ticket(TokenKind::Agent);
    for (ticket, from, claimed, reason) in [
        (&of_agent, 2, 2, "is a server"),
        (&of_agent, 4, 5, "sees this machine as 10.0.0.4"),
        (&of_server, 4, 4, "none of the servers"),
        (&of_admin, 4, 4, "mesos login"),
        (&promoted, 2, 2, "did not make"),
        (&prolonged, 4, 4, "did not make"),
        (&foreign, 4, 4, "did not make"),
    ] {
        assert_refused(server.join_as(ticket, from, claimed), reason);
    }
    assert_refused(
        server.call::<Password>(
            4,
            Call::LogIn {
                ticket: of_agent.clone(),
            },
        ),
        "mesos join",
    );
    assert!(server.servers[0].take_write().is_none());

    let (_, agent) = server.join_as(&of_agent, 4, 4).unwrap();
    let sent = serde_json::to_string(&agent).unwrap();
    assert!(agent.cluster.is_none());
    assert!((server.roster().logins()).all(|(_, it)| !sent.contains(it.secret.expose())));
    assert!(
        server
            .join_as(&of_server, 2, 2)
            .unwrap()
            .1
            .cluster
            .is_some()
    );
    server.now += DAY;
    assert_refused(
        server.join_as(&of_agent, 5, 5),
        "expired at 2027-01-16T08:00:00Z",
    );
}

#[test]
fn a_machine_returns_after_years_but_not_after_its_removal() {
    let mut server = Fixture::new();
    let (machine, _) = server
        .join_as(&server.ticket(TokenKind::Agent), 4, 4)
        .unwrap();
    server.now += DAY * 1000;
    assert!(server.refresh(&machine).unwrap().certificate.is_some());

    let old = server.ticket(TokenKind::Agent);
    server.now += MINUTE;
    assert_refused(
        server.operate::<()>("reader", Request::RemoveMachine(host(4))),
        "Only the login",
    );
    assert_refused(
        server.operate::<()>("admin", Request::RemoveMachine(host(2))),
        "list is fixed",
    );
    server
        .operate::<()>("admin", Request::RemoveMachine(host(4)))
        .unwrap();
    assert_refused(server.refresh(&machine), "was removed");
    assert_refused(server.join_as(&old, 4, 4), "the token is older");
    let (again, _) = server
        .join_as(&server.ticket(TokenKind::Agent), 4, 4)
        .unwrap();
    assert!(server.refresh(&again).is_ok() && server.refresh(&machine).is_err());
}

#[test]
fn attempts_are_limited_for_each_address() {
    let mut server = Fixture::new();
    let (wrong, right) = (
        Fixture::new().ticket(TokenKind::Agent),
        server.ticket(TokenKind::Agent),
    );
    for _ in 0..MAX_ATTEMPTS {
        assert_refused(server.join_as(&wrong, 4, 4), "did not make");
    }
    assert_refused(server.join_as(&right, 4, 4), "Too many attempts");
    server.join_as(&right, 5, 5).unwrap();
    server.now += PERIOD;
    server.join_as(&right, 4, 4).unwrap();
}

#[test]
fn a_reset_ends_the_password_and_its_tokens() {
    let mut server = Fixture::new();
    let log_in = Call::LogIn {
        ticket: server.ticket(TokenKind::Reader),
    };
    let Password {
        principal, secret, ..
    } = server.call(9, log_in.clone()).unwrap();
    server.now += MINUTE;
    let reset = Request::ResetLogin {
        principal: principal.clone(),
        secret: Secret::random(),
    };
    server.operate::<Password>("admin", reset).unwrap();
    assert_refused(server.call::<Password>(9, log_in), "was reset");
    let request = Request::List;
    assert_refused(
        server.call::<Value>(
            9,
            Call::Operate {
                principal,
                secret,
                request,
            },
        ),
        "is wrong",
    );
}

#[test]
fn a_framework_loses_its_certificate_with_its_login() {
    let mut server = Fixture::new();
    let add = |name: &str, at| Request::AddFramework {
        name: name.to_owned(),
        secret: Secret::random(),
        certificate: Some((host(at), new_key().unwrap().1)),
    };
    assert_refused(
        server.operate::<Password>("admin", add("a\nb c", 4)),
        "letters",
    );
    assert_refused(
        server.operate::<Password>("admin", add("spark", 1)),
        "is a server",
    );
    let first: Password = server.operate("admin", add("spark", 4)).unwrap();
    let moved: Password = server.operate("admin", add("spark", 5)).unwrap();
    assert_eq!(
        (&first.secret, server.roster().revoked.len()),
        (&moved.secret, 1)
    );
    assert_refused(
        server.operate::<Value>(&first.principal, Request::List),
        "Only the login",
    );
    server
        .operate::<()>("admin", Request::RemoveLogin(first.principal))
        .unwrap();
    assert_eq!(server.roster().revoked.len(), 2);
}

#[test]
fn a_member_logs_in_with_its_token_until_it_is_removed() {
    let mut server = Fixture::new();
    let ask = |server: &mut Fixture, request| {
        let secret = server.secret("admin");
        let principal = "admin".to_owned();
        server.call::<Option<String>>(
            1,
            Call::Operate {
                principal,
                secret,
                request,
            },
        )
    };
    let add = |team: &str, member: &str| Request::AddMember {
        team: team.to_owned(),
        member: member.to_owned(),
        secret: Secret::random(),
    };
    let log_in = |server: &mut Fixture, ticket: &Ticket| {
        let ticket = ticket.clone();
        server
            .call::<Password>(1, Call::LogIn { ticket })
            .map(|it| it.principal)
    };
    for (team, member) in [
        ("Shop", "ann"),
        ("shop", "a b"),
        ("shop", "%"),
        ("mesos-proxy", "ann"),
    ] {
        assert!(
            ask(&mut server, add(team, member))
                .unwrap_err()
                .contains("name has")
        );
    }
    let token = ask(&mut server, add("shop", "ann")).unwrap().unwrap();
    let ticket = token.parse::<crate::token::Token>().unwrap().ticket;
    assert_eq!(log_in(&mut server, &ticket).unwrap(), "teams/shop/ann");
    let member = Some("admin".to_owned());
    let forged = log_in(
        &mut server,
        &Ticket {
            member,
            ..ticket.clone()
        },
    );
    assert!(forged.unwrap_err().contains("did not make"));
    assert_eq!(
        json(&**server.servers[0].replica.cluster())["version"],
        FORMAT
    );

    server.now += MINUTE;
    ask(
        &mut server,
        Request::RemoveLogin("teams/shop/ann".to_owned()),
    )
    .unwrap();
    ask(&mut server, add("shop", "ann")).unwrap();
    assert!(
        log_in(&mut server, &ticket)
            .unwrap_err()
            .contains("mesos teams add")
    );
}

#[test]
fn a_person_takes_her_teams_with_her() {
    let mut server = Fixture::new();
    let ticket = server.ticket(TokenKind::Server);
    server.start_server(&ticket, 2).unwrap();
    server.cut_off = vec![3];
    server.start_server(&ticket, 3).unwrap();
    let ask = |server: &mut Fixture, principal: &str, request| {
        let secret = server.secret(principal);
        server.call::<Value>(
            9,
            Call::Operate {
                principal: principal.to_owned(),
                secret,
                request,
            },
        )
    };
    let add = |rank| Request::AddPerson {
        name: "ann".to_owned(),
        rank,
        is_program: false,
        secret: Secret::random(),
    };
    server.cut_off.clear();
    server.tick();
    ask(&mut server, "admin", add(None)).unwrap();
    assert!(ask(&mut server, "ann", add(Some(Rank::Admin))).is_err());
    let join = Request::SetMembership {
        team: "shop".to_owned(),
        name: "ann".to_owned(),
        access: Some(TeamAccess::Full),
    };
    ask(&mut server, "admin", join).unwrap();
    assert_eq!(
        server.roster().people()["ann"].acts_as("ann"),
        ["teams/shop/ann"]
    );
    ask(&mut server, "admin", Request::RemoveLogin("ann".to_owned())).unwrap();
    ask(&mut server, "admin", add(None)).unwrap();
    assert!(server.roster().teams_of("ann").is_empty());
}

#[test]
fn a_unix_user_needs_the_latest_format_and_ends_with_its_login() {
    let mut server = Fixture::complete();
    let ask = |server: &mut Fixture, principal: &str, request| {
        let (principal, secret) = (principal.to_owned(), server.secret(principal));
        server.call::<Value>(
            9,
            Call::Operate {
                principal,
                secret,
                request,
            },
        )
    };
    let add = || Request::AddPerson {
        name: "ann".to_owned(),
        rank: None,
        is_program: false,
        secret: Secret::random(),
    };
    let set = |principal: &str, user: Option<&str>| Request::SetUnixUser {
        principal: principal.to_owned(),
        user: user.map(str::to_owned),
    };
    ask(&mut server, "admin", add()).unwrap();
    for (caller, request, words) in [
        ("ann", set("ann", Some("ann")), "administrators"),
        ("admin", set("bob", Some("bob")), "no login"),
        (
            "admin",
            set("scheduler", Some("ann")),
            "not the login of a person",
        ),
        ("admin", set("ann", Some("root")), "belongs to the system"),
        ("admin", set("ann", Some("0")), "not a number"),
        ("admin", set("ann", None), "has no Unix user"),
    ] {
        let refusal = ask(&mut server, caller, request).unwrap_err();
        assert!(refusal.contains(words), "{refusal}");
    }

    ask(&mut server, "admin", set("ann", Some("asmith"))).unwrap();
    server.tick();
    for roster in server.servers.iter().map(|it| it.replica.roster()) {
        assert_eq!(roster.unix_users()["ann"], "asmith");
    }
    ask(&mut server, "admin", Request::RemoveLogin("ann".to_owned())).unwrap();
    ask(&mut server, "admin", add()).unwrap();
    assert!(server.roster().unix_users().is_empty());
}
