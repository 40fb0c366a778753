//! The decision about one query. Pure.

use std::net::{IpAddr, Ipv4Addr};

use extensions::networks::{MAX_FURTHER_NETWORKS, Subnet, TASKS_PREFIX};
use simple_dns::rdata::{A, RData};
use simple_dns::{
    CLASS, OPCODE, Packet, PacketFlag, QTYPE, RCODE, ResourceRecord, TYPE, header_buffer,
};

/// Time for which clients may keep an answer. A name gets another address only if its service is deleted.
const TTL_SECONDS: u32 = 30;
/// The same for a list of instances, which changes with each rollout.
const TASKS_TTL_SECONDS: u32 = 5;
/// Maximum size of a response over UDP, see RFC 1035, 4.2.1. A client asks again over TCP for a longer one.
pub(crate) const MAX_DATAGRAM_BYTES: usize = 512;
/// Size of an address in a response, with a pointer for its name.
const RECORD_BYTES: usize = 16;
/// Maximum number of name servers that are tried, as in the C library.
const MAX_SERVERS: usize = 3;
/// Size of a message's header.
const HEADER_BYTES: usize = 12;

/// A container that asks.
#[derive(Debug, Default)]
pub(crate) struct Client {
    /// Its host name in lower case, with its address.
    own: Option<(String, Ipv4Addr)>,
    /// A line `ADDRESS NAME` for each name that only it has.
    pub(crate) names: String,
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
        Self {
            own,
            servers,
            names: String::new(),
        }
    }
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Step {
    /// The message is no query.
    Ignore,
    Respond(Vec<u8>),
    Forward,
}

/// The group in which a client asks. Each of its files has lines `ADDRESS NAME`.
pub(crate) struct Group {
    pub(crate) subnet: Subnet,
    /// Reads the file `names` or `tasks`.
    pub(crate) read: fn(&str) -> String,
}

impl Group {
    /// Returns the addresses of a name, or `None` if it is none of the client's networks.
    fn addresses(&self, name: &str, client: &Client) -> Option<Vec<Ipv4Addr>> {
        let own = client.own.as_ref().filter(|it| it.0 == name);
        let found = own
            .map(|it| vec![it.1])
            .or_else(|| find(&client.names, name));
        found
            .or_else(|| find(&(self.read)("names"), name))
            .or_else(|| {
                let service = name.strip_prefix(TASKS_PREFIX)?;
                if find(&(self.read)("names"), service).is_some() {
                    return Some(find(&(self.read)("tasks"), name).unwrap_or_default());
                }
                // A further network's service without instances gets an empty answer.
                find(&client.names, service).map(|_| Vec::new())
            })
    }
}

/// Returns the addresses of a name in a file, if it has any.
fn find(file: &str, name: &str) -> Option<Vec<Ipv4Addr>> {
    let lines = file.lines().filter_map(|it| it.split_once(' '));
    let addresses: Vec<_> = lines
        .filter(|it| it.1 == name)
        .flat_map(|it| it.0.parse())
        .collect();
    (!addresses.is_empty()).then_some(addresses)
}

/// Decides about a message. A response of our own has at most `max_bytes`.
pub(crate) fn decide(message: &[u8], client: &Client, group: &Group, max_bytes: usize) -> Step {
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
    let mut response = response_to(&query);
    if let Some(mut addresses) = group.addresses(&name, client) {
        // Other types, such as AAAA, get an empty answer. nginx takes an error for one as the name's.
        if !matches!(question.qtype, QTYPE::TYPE(TYPE::A) | QTYPE::ANY) {
            addresses.clear();
        }
        let room = max_bytes.saturating_sub(message.len()) / RECORD_BYTES;
        if addresses.len() > room {
            response.set_flags(PacketFlag::TRUNCATION);
        }
        let ttl = if name.starts_with(TASKS_PREFIX) {
            TASKS_TTL_SECONDS
        } else {
            TTL_SECONDS
        };
        let record = |it| {
            ResourceRecord::new(
                question.qname.clone(),
                CLASS::IN,
                ttl,
                RData::A(A::from(it)),
            )
        };
        response
            .answers
            .extend(addresses.into_iter().take(room).map(record));
    } else if reversed(&name).is_some_and(|it| is_internal(it, group.subnet, client)) {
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

/// Returns whether an address is in the group's subnet, or in that of one of the client's further networks.
fn is_internal(address: Ipv4Addr, subnet: Subnet, client: &Client) -> bool {
    let has = |subnet: Subnet, address| subnet.overlaps(address, Ipv4Addr::BROADCAST);
    let mut further = (1..=MAX_FURTHER_NETWORKS).filter_map(|it| subnet.beside(it));
    let mut named = (client.names.lines()).filter_map(|it| it.split_once(' ')?.0.parse().ok());
    has(subnet, address)
        || (further.find(|it| has(*it, address))).is_some_and(|own| named.any(|it| has(own, it)))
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
        let mut client = Client::parse([10, 232, 1, 1].into(), "container c\nhostname Web\n");
        client.names = "10.232.1.1 shop\n10.233.0.9 caddy\n".to_owned();
        let read = |file: &str| match file {
            "names" => {
                "10.232.0.2 db\n10.232.0.3 web\n10.232.0.4 shop\n10.232.0.5 many\n".to_owned()
            }
            _ => (0..100).fold(
                "10.232.1.2 tasks.db\n10.232.1.3 tasks.db\n".to_owned(),
                |file, it| format!("{file}10.232.2.{it} tasks.many\n"),
            ),
        };
        let subnet = Subnet::DEFAULT;
        decide(
            message,
            &client,
            &Group { subnet, read },
            MAX_DATAGRAM_BYTES,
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
        assert_eq!(ask("shop", TYPE::A), found("10.232.1.1"));
        assert_eq!(ask("caddy", TYPE::A), found("10.233.0.9"));
        assert_eq!(ask("db", TYPE::AAAA), Some((RCODE::NoError, vec![])));
        assert_eq!(
            ask("2.1.232.10.in-addr.arpa", TYPE::PTR),
            Some((RCODE::NameError, vec![]))
        );
        assert_eq!(ask("2.1.0.10.in-addr.arpa", TYPE::PTR), None);
        assert!(ask("2.1.233.10.in-addr.arpa", TYPE::PTR).is_some());
        assert_eq!(ask("2.1.234.10.in-addr.arpa", TYPE::PTR), None);
        assert_eq!(ask("db.example", TYPE::A), None);
    }

    #[test]
    fn tasks_lists_the_instances_and_says_when_a_datagram_is_too_short_for_them() {
        assert_eq!(
            ask("tasks.db", TYPE::A).unwrap().1,
            ["10.232.1.2", "10.232.1.3"]
        );
        assert_eq!(ask("tasks.web", TYPE::A), Some((RCODE::NoError, vec![])));
        assert_eq!(ask("tasks.example", TYPE::A), None);
        let Step::Respond(bytes) = step(&query("tasks.many", TYPE::A)) else {
            panic!("no response");
        };
        assert!(bytes.len() <= MAX_DATAGRAM_BYTES);
        assert!(
            Packet::parse(&bytes)
                .unwrap()
                .has_flags(PacketFlag::TRUNCATION)
        );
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
