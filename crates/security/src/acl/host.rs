//! Host matching for ACLs.

use core::net::IpAddr;

use super::WILDCARD;

/// An ACL's host, parsed for comparison with a connection's address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum HostPattern {
    Any,
    Address(IpAddr),
    /// A network address and its prefix length.
    Network(IpAddr, u32),
    /// A host name. It never matches, because connections are identified only by IP address.
    Name,
}

impl HostPattern {
    pub(super) fn new(host: &str) -> Self {
        if host == WILDCARD {
            return Self::Any;
        }
        if let Ok(address) = host.parse::<IpAddr>() {
            return Self::Address(address.to_canonical());
        }
        host.split_once('/')
            .and_then(|(address, bits)| network(address, bits))
            .unwrap_or(Self::Name)
    }

    /// Returns whether the pattern matches `address`, which must be canonical (not an IPv4-mapped
    /// IPv6 address).
    pub(super) fn covers(self, address: IpAddr) -> bool {
        match (self, address) {
            (Self::Any, _) => true,
            (Self::Address(own), _) => own == address,
            (Self::Network(IpAddr::V4(network), bits), IpAddr::V4(address)) => {
                let differing = u32::from(network) ^ u32::from(address);
                differing.leading_zeros() >= bits
            }
            (Self::Network(IpAddr::V6(network), bits), IpAddr::V6(address)) => {
                let differing = u128::from(network) ^ u128::from(address);
                differing.leading_zeros() >= bits
            }
            _ => false,
        }
    }
}

/// Returns whether `host` is an IPv4 or IPv6 network in CIDR notation, such as `10.0.0.0/8`.
#[must_use]
pub fn is_network(host: &str) -> bool {
    matches!(HostPattern::new(host), HostPattern::Network(..))
}

fn network(address: &str, bits: &str) -> Option<HostPattern> {
    let address = address.parse::<IpAddr>().ok()?;
    let is_number = !bits.is_empty() && bits.bytes().all(|digit| digit.is_ascii_digit());
    let bits = bits.parse::<u32>().ok().filter(|_| is_number)?;
    let bits_max = if address.is_ipv4() { 32 } else { 128 };
    (bits <= bits_max).then_some(HostPattern::Network(address, bits))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hosts_are_addresses_networks_or_all() {
        // ACL host, client address, expected match
        let cases = [
            ("*", "10.1.2.3", true),
            ("10.1.2.3", "10.1.2.3", true),
            ("10.1.2.3", "10.1.2.4", false),
            ("0:0:0:0:0:0:0:1", "::1", true),
            ("localhost", "127.0.0.1", false),
            ("10.0.0.0/8", "10.1.2.3", true),
            ("10.0.0.0/8", "11.1.2.3", false),
            ("10.1.2.128/25", "10.1.2.127", false),
            ("10.1.2.3/32", "10.1.2.3", true),
            ("0.0.0.0/0", "192.0.2.1", true),
            ("0.0.0.0/0", "::1", false),
            ("fd00::/8", "fd12::1", true),
            ("fd00::/8", "fe80::1", false),
            ("10.0.0.0/33", "10.0.0.0", false),
            ("10.0.0.0/+8", "10.0.0.0", false),
            ("10.0.0.0/", "10.0.0.0", false),
        ];
        for (host, address, covered) in cases {
            let address = address.parse().expect("an address");
            assert_eq!(HostPattern::new(host).covers(address), covered, "{host} {address}");
        }
    }
}
