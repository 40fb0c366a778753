//! Listed tokens.

use std::collections::BTreeMap;

use super::*;
use crate::protocol::IssuedToken;
use crate::token::Token;

impl Site {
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
    let mut site = Site::complete();
    let [revoked, kept] = [(); 2].map(|()| site.listed(TokenKind::Agent));
    let unlisted = site.ticket(TokenKind::Admin);
    site.cut_off = vec![3];
    site.operate::<()>("admin", Request::RevokeToken(revoked.id()))
        .unwrap();
    site.operate::<()>("admin", Request::RevokeTicket(unlisted.clone()))
        .unwrap();
    assert_refused(
        site.operate::<()>("admin", Request::RevokeToken("0".repeat(12))),
        "No token has this ID",
    );

    (site.asked, site.cut_off) = (2, Vec::new());
    assert_refused(site.join_as(&revoked, 4, 4), "was revoked");
    assert_refused(
        site.call::<Password>(9, Call::LogIn { ticket: unlisted }),
        "was revoked",
    );
    site.join_as(&kept, 4, 4).unwrap();
    assert_eq!(site.ids(), [kept.id()]);
    site.now += DAY * 2;
    site.tick();
    assert!(site.roster().tokens.values().all(|it| it.value.is_none()));
}

#[test]
fn a_token_works_where_a_machine_has_left_and_that_of_a_group_also_after_a_removal() {
    let mut site = Site::complete();
    let plain = site.listed(TokenKind::Agent);
    let lasting = site.make(Request::GroupToken {
        group: "workers".to_owned(),
        seconds: None,
    });
    let (machine, _) = site.join_as(&plain, 4, 4).unwrap();
    site.now += MINUTE;
    site.call::<()>(4, Call::Leave { machine }).unwrap();
    site.join_as(&plain, 4, 4).unwrap();

    site.operate::<()>("admin", Request::RemoveMachine(host(4)))
        .unwrap();
    assert_refused(site.join_as(&plain, 4, 4), "the token is older");
    site.now += DAY * 3000;
    site.tick();
    site.join_as(&lasting, 4, 4).unwrap();
}

#[test]
fn the_token_of_a_server_is_used_up_when_the_servers_have_joined() {
    let mut site = Site::new();
    let first = site.listed(TokenKind::Server);
    for number in [2, 3] {
        assert_eq!(site.ids(), [first.id()]);
        site.start_server(&first, number).unwrap();
    }
    assert_refused(site.start_server(&first, 2), "used up");
    assert!(site.ids().is_empty());

    let replacing = site.listed(TokenKind::Server);
    site.start_server(&replacing, 3).unwrap();
    assert_refused(site.start_server(&replacing, 2), "used up");
}
