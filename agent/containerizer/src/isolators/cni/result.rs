//! The result of a plugin, in any version of the specification.

use std::net::IpAddr;

use serde::Deserialize;
use serde_json::Value;

use super::NetworkDns;
use super::config::Object;

/// The addresses and name servers that a container has got in one network.
#[derive(Debug, Default)]
pub(super) struct Addressing {
    pub(super) addresses: Vec<IpAddr>,
    /// The gateway of the first address. On a bridge, that is the machine's own address.
    pub(super) gateway: Option<IpAddr>,
    /// Whether the network is the default route for IPv4.
    pub(super) is_way_out: bool,
    pub(super) dns: NetworkDns,
}

/// The fields of a result that the agent uses. Versions before 0.3.0 have `ip4` and `ip6` in place of `ips`.
#[derive(Deserialize)]
struct Printed {
    ips: Option<Vec<Address>>,
    ip4: Option<Address>,
    ip6: Option<Address>,
    dns: Option<Object>,
}

#[derive(Deserialize)]
struct Address {
    /// An address with the length of its prefix, such as `10.0.0.2/24`.
    #[serde(alias = "ip")]
    address: String,
    gateway: Option<String>,
}

fn is_way_out(result: &Value) -> bool {
    let routes = result
        .get("routes")
        .or_else(|| result.pointer("/ip4/routes"));
    let mut routes = routes.and_then(Value::as_array).into_iter().flatten();
    routes.any(|it| it.get("dst").is_some_and(|it| it == "0.0.0.0/0"))
}

impl Addressing {
    pub(super) fn parse(result: &Value) -> Result<Self, String> {
        let printed = Printed::deserialize(result);
        let printed = printed.map_err(|error| format!("a plugin's result is invalid: {error}"))?;
        let (mut addresses, mut gateways) = (Vec::new(), Vec::new());
        let given = printed.ips.into_iter().flatten();
        for Address { address, gateway } in given.chain(printed.ip4).chain(printed.ip6) {
            let parsed = address
                .split('/')
                .next()
                .unwrap_or_default()
                .parse::<IpAddr>();
            let parsed = parsed
                .map_err(|_| format!("a plugin's result has the invalid address '{address}'"))?;
            if !parsed.is_loopback() && !addresses.contains(&parsed) {
                addresses.push(parsed);
                gateways.push(gateway.and_then(|it| it.parse().ok()));
            }
        }
        let mut dns = printed.dns.unwrap_or_default();
        // Go prints an empty list as `null`.
        dns.retain(|_, part| !part.is_null());
        let dns = NetworkDns::deserialize(Value::Object(dns));
        let dns = dns.map_err(|error| format!("'dns' in a plugin's result is invalid: {error}"))?;
        let gateway = gateways.first().copied().flatten();
        Ok(Self {
            is_way_out: is_way_out(result),
            addresses,
            gateway,
            dns,
        })
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn old_and_new_results_give_the_same() {
        let dns = json!({"nameservers": ["10.0.0.1"], "search": null});
        let [four, six] = ["10.0.0.2/24", "fd00::2/64"];
        for result in [
            json!({"ip4": {"ip": four, "gateway": "10.0.0.1"}, "ip6": {"ip": six}, "dns": dns}),
            json!({"ips": [{"address": "127.0.0.1/8"}, {"address": four}, {"address": six}], "dns": dns}),
        ] {
            let parsed = Addressing::parse(&result).unwrap();
            assert_eq!(json!(parsed.addresses), json!(["10.0.0.2", "fd00::2"]));
            assert_eq!(parsed.dns.nameservers, ["10.0.0.1"]);
        }
        let empty = Addressing::parse(&json!({"ips": null, "dns": {}}));
        assert!(empty.unwrap().addresses.is_empty());
        Addressing::parse(&json!({"ips": [{"address": "web"}]})).unwrap_err();
    }
}
