//! Determines this machine's canonical hostname, which is advertised for listeners without a host.
//!
//! As in Java, the hostname is resolved to an address, followed by a reverse lookup. In a
//! Kubernetes pod this yields the fully qualified name that other pods can resolve, whereas the
//! hostname is only its first label.

use std::net::IpAddr;

/// Returns the canonical hostname, or `localhost` if the hostname does not resolve.
pub(super) fn canonical(
    host_name: &str,
    addresses_of: impl Fn(&str) -> Vec<IpAddr>,
    name_of: impl Fn(IpAddr) -> Option<String>,
) -> String {
    let mut addresses = addresses_of(host_name);
    addresses.sort_by_key(IpAddr::is_ipv6);
    let Some(address) = addresses.first().copied() else { return "localhost".to_owned() };
    // A name that does not resolve back to the address would misdirect clients.
    let name = name_of(address).filter(|name| addresses_of(name).contains(&address));
    name.unwrap_or_else(|| address.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    const LONG_NAME: &str = "kafka-0.kafka.ns.svc.cluster.local";

    #[test]
    fn canonical_name_is_that_of_the_address() {
        let address = IpAddr::from([10, 1, 2, 3]);
        let v6 = IpAddr::from([0, 0, 0, 0, 0, 0, 0, 1]);
        let addresses_of = |name: &str| match name {
            "kafka-0" => vec![v6, address],
            LONG_NAME => vec![address],
            _ => Vec::new(),
        };
        let find = |host_name: &str, found: Option<&str>| {
            canonical(host_name, addresses_of, |requested| {
                assert_eq!(requested, address, "IPv4 comes first");
                found.map(str::to_owned)
            })
        };
        assert_eq!(find("kafka-0", Some(LONG_NAME)), LONG_NAME);
        assert_eq!(find("kafka-0", Some("elsewhere")), "10.1.2.3");
        assert_eq!(find("kafka-0", None), "10.1.2.3");
        assert_eq!(find("unknown", None), "localhost");
    }
}
