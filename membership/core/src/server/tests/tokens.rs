//! Listed tokens.

use std::collections::BTreeMap;

use super::*;
use crate::protocol::IssuedToken;
use crate::token::Token;

impl Fixture {
    fn make(&mut self, request: Request) -> Ticket {
        let text: String = self.operate("admin", request).unwrap();
        text.parse::<Token>().unwrap().ticket
    }

    fn listed(&mut self, kind: TokenKind) -> Ticket {
        self.make(Request::Token {
            kind,
            seconds: DAY.as_secs(),
        })
    }

    fn ids(&mut self) -> Vec<String> {
        let all: BTreeMap<String, IssuedToken> =
            self.operate("admin", Request::ListTokens).unwrap();
        all.into_keys().collect()
    }
}

#[test]
fn a_revoked_token_fails_at_every_server_and_an_expired_one_is_dropped() {
    let mut fixture = Fixture::complete();
    let [revoked, kept] = [(); 2].map(|()| fixture.listed(TokenKind::Agent));
    let unlisted = fixture.ticket(TokenKind::Admin);
    fixture.cut_off = vec![3];
    fixture
        .operate::<()>("admin", Request::RevokeToken(revoked.id()))
        .unwrap();
    fixture
        .operate::<()>("admin", Request::RevokeTicket(unlisted.clone()))
        .unwrap();
    assert_refused(
        fixture.operate::<()>("admin", Request::RevokeToken("0".repeat(12))),
        "No token has this ID",
    );

    (fixture.asked, fixture.cut_off) = (2, Vec::new());
    assert_refused(fixture.join_as(&revoked, 4, 4), "was revoked");
    assert_refused(
        fixture.call::<Password>(9, Call::LogIn { ticket: unlisted }),
        "was revoked",
    );
    fixture.join_as(&kept, 4, 4).unwrap();
    assert_eq!(fixture.ids(), [kept.id()]);
    fixture.now += DAY * 2;
    fixture.tick();
    assert!(
        fixture
            .roster()
            .tokens
            .values()
            .all(|it| it.value.is_none())
    );
}

#[test]
fn a_token_works_where_a_machine_has_left_and_that_of_a_group_also_after_a_removal() {
    let mut fixture = Fixture::complete();
    let plain = fixture.listed(TokenKind::Agent);
    let lasting = fixture.make(Request::GroupToken {
        group: "workers".to_owned(),
        seconds: None,
    });
    let (machine, _) = fixture.join_as(&plain, 4, 4).unwrap();
    fixture.now += MINUTE;
    fixture.call::<()>(4, Call::Leave { machine }).unwrap();
    fixture.join_as(&plain, 4, 4).unwrap();

    fixture
        .operate::<()>("admin", Request::RemoveMachine(host(4)))
        .unwrap();
    assert_refused(fixture.join_as(&plain, 4, 4), "the token is older");
    fixture.now += DAY * 3000;
    fixture.tick();
    fixture.join_as(&lasting, 4, 4).unwrap();
}

#[test]
fn the_token_of_a_server_is_used_up_when_the_servers_have_joined() {
    let mut fixture = Fixture::new();
    let first = fixture.listed(TokenKind::Server);
    for number in [2, 3] {
        assert_eq!(fixture.ids(), [first.id()]);
        fixture.start_server(&first, number).unwrap();
    }
    assert_refused(fixture.start_server(&first, 2), "used up");
    assert!(fixture.ids().is_empty());

    let replacing = fixture.listed(TokenKind::Server);
    fixture.start_server(&replacing, 3).unwrap();
    assert_refused(fixture.start_server(&replacing, 2), "used up");
}
