//! The decision about one query. Pure.

use std::net::{IpAddr, Ipv4Addr};

use group_network::Subnet;
use simple_dns::rdata::{A, RData};
use simple_dns::{
    CLASS, OPCODE, Packet, PacketFlag, QTYPE, RCODE, ResourceRecord, TYPE, header_buffer,
};

/// Time for which clients may keep an answer. A name gets another address only if its service is deleted.
const TTL_SECONDS: u32 = 30;
/// Maximum number of name servers that are tried, as in the C library.
const MAX_SERVERS: usize = 3;
/// Size of a message's header.
const HEADER_BYTES: usize = 12;

/// A container that asks.
#[derive(Debug, Default)]
pub(crate) struct Client {
    /// Its host name in lower case, with its address.
    own: Option<(String, Ipv4Addr)>,
    /// The name servers for names outside the group.
    pub(crate) servers: Vec<IpAddr>,
}

impl Client {
    /// Reads the lines `hostname NAME` and `nameserver ADDRESS` of its file.
    pub(crate) fn parse(address: IpAddr, text: &str) -> Self {
        let values = |key: &'static str| {
            let lines = text.lines().map(str::split_whitespace);
            lines
                .filter_map(move |mut words| words.next().filter(|it| *it == key).and(words.next()))
        };
        let own = match (values("hostname").next(), address) {
            (Some(name), IpAddr::V4(address)) => Some((name.to_ascii_lowercase(), address)),
            _ => None,
        };
        let servers = values("nameserver")
            .flat_map(str::parse)
            .take(MAX_SERVERS)
            .collect();
        Self { own, servers }
    }
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Step {
    /// The message is no query.
    Ignore,
    Respond(Vec<u8>),
    Forward,
}

/// Decides about a message. `names` has a line `ADDRESS NAME` for each name of the group.
pub(crate) fn decide(message: &[u8], client: &Client, names: &str, subnet: Subnet) -> Step {
    if message.len() < HEADER_BYTES || is_response(message) {
        return Step::Ignore;
    }
    // A name server may know more kinds of queries than our parser.
    let Ok(query) = Packet::parse(message) else {
        return Step::Forward;
    };
    let ([question], OPCODE::StandardQuery) = (query.questions.as_slice(), query.opcode()) else {
        return failure(message).map_or(Step::Ignore, Step::Respond);
    };
    let name = question.qname.to_string().to_ascii_lowercase();
    let own = client
        .own
        .iter()
        .map(|(name, address)| (name.as_str(), *address));
    let lines = names.lines().filter_map(|it| it.split_once(' '));
    let services = lines.filter_map(|(address, name)| Some((name, address.parse().ok()?)));
    let mut response = response_to(&query);
    if let Some((_, address)) = own.chain(services).find(|it| it.0 == name) {
        // Other types, such as AAAA, get an empty answer. nginx takes an error for one as the name's.
        if matches!(question.qtype, QTYPE::TYPE(TYPE::A) | QTYPE::ANY) {
            let data = RData::A(A::from(address));
            response.answers.push(ResourceRecord::new(
                question.qname.clone(),
                CLASS::IN,
                TTL_SECONDS,
                data,
            ));
        }
    } else if reversed(&name).is_some_and(|it| subnet.overlaps(it, Ipv4Addr::BROADCAST)) {
        // Databases look each client up, and would wait for servers that can't know it.
        *response.rcode_mut() = RCODE::NameError;
    } else {
        return Step::Forward;
    }
    response.set_flags(PacketFlag::AUTHORITATIVE_ANSWER);
    response
        .build_bytes_vec_compressed()
        .map_or(Step::Ignore, Step::Respond)
}

/// Returns the response that says that no server has answered a query.
pub(crate) fn failure(query: &[u8]) -> Option<Vec<u8>> {
    let mut response = response_to(&Packet::parse(query).ok()?);
    *response.rcode_mut() = RCODE::ServerFailure;
    response.build_bytes_vec_compressed().ok()
}

/// Returns whether a server's response belongs to a query, and gives no reason to ask the next server.
pub(crate) fn is_usable(query: &[u8], response: &[u8]) -> bool {
    response.len() >= HEADER_BYTES
        && is_response(response)
        && response.first_chunk::<2>() == query.first_chunk()
        && !matches!(
            header_buffer::rcode(response),
            Ok(RCODE::ServerFailure | RCODE::Refused)
        )
}

fn is_response(message: &[u8]) -> bool {
    header_buffer::has_flags(message, PacketFlag::RESPONSE).unwrap_or(false)
}

fn response_to<'a>(query: &Packet<'a>) -> Packet<'a> {
    let mut response = Packet::new_reply(query.id());
    response.questions.extend(query.questions.first().cloned());
    response.set_flags(PacketFlag::RECURSION_AVAILABLE);
    if query.has_flags(PacketFlag::RECURSION_DESIRED) {
        response.set_flags(PacketFlag::RECURSION_DESIRED);
    }
    response
}

/// Returns the address of a reverse lookup.
fn reversed(name: &str) -> Option<Ipv4Addr> {
    let address: Ipv4Addr = name.strip_suffix(".in-addr.arpa")?.parse().ok()?;
    Some(Ipv4Addr::from_bits(address.to_bits().swap_bytes()))
}

#[cfg(test)]
mod tests {
    use simple_dns::{Name, Question};

    use super::*;

    fn query(name: &str, kind: TYPE) -> Vec<u8> {
        let mut query = Packet::new_query(7);
        let question = Question::new(
            Name::new_unchecked(name),
            kind.into(),
            CLASS::IN.into(),
            false,
        );
        query.questions.push(question);
        query.build_bytes_vec().unwrap()
    }

    fn step(message: &[u8]) -> Step {
        let client = Client::parse([10, 232, 1, 1].into(), "container c\nhostname Web\n");
        decide(
            message,
            &client,
            "10.232.0.2 db\n10.232.0.3 web\n",
            Subnet::DEFAULT,
        )
    }

    /// Returns the code and the addresses of our own response.
    fn ask(name: &str, kind: TYPE) -> Option<(RCODE, Vec<String>)> {
        let Step::Respond(bytes) = step(&query(name, kind)) else {
            return None;
        };
        assert!(is_usable(&query(name, kind), &bytes));
        let response = Packet::parse(&bytes).unwrap();
        assert_eq!(response.questions[0].qname.to_string(), name);
        let addresses = response.answers.iter().map(|it| match &it.rdata {
            RData::A(it) => Ipv4Addr::from(it.address).to_string(),
            other => panic!("{other:?}"),
        });
        Some((response.rcode(), addresses.collect()))
    }

    #[test]
    fn the_group_answers_for_its_own_names_and_addresses_only() {
        let found = |address: &str| Some((RCODE::NoError, vec![address.to_owned()]));
        assert_eq!(ask("dB", TYPE::A), found("10.232.0.2"));
        assert_eq!(ask("web", TYPE::A), found("10.232.1.1"));
        assert_eq!(ask("db", TYPE::AAAA), Some((RCODE::NoError, vec![])));
        assert_eq!(
            ask("2.1.232.10.in-addr.arpa", TYPE::PTR),
            Some((RCODE::NameError, vec![]))
        );
        assert_eq!(ask("2.1.0.10.in-addr.arpa", TYPE::PTR), None);
        assert_eq!(ask("db.example", TYPE::A), None);
    }

    #[test]
    fn no_damaged_query_is_fatal_and_no_response_is_answered() {
        let query = query("db", TYPE::A);
        for position in 0..query.len() {
            assert!(!matches!(step(&query[..position]), Step::Respond(_)));
            for byte in 0..=u8::MAX {
                let mut damaged = query.clone();
                damaged[position] = byte;
                if let Step::Respond(response) = step(&damaged) {
                    assert_eq!(step(&response), Step::Ignore);
                }
            }
        }
        assert!(!is_usable(&query, &failure(&query).unwrap()));
    }
}
