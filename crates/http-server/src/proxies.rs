//! Reverse proxies whose `X-Forwarded-For` header is trusted.

use std::net::IpAddr;

use axum::http::HeaderMap;

/// The networks of trusted proxies, each as an IPv6 address and a prefix length.
#[derive(Clone, Debug, Default)]
pub struct TrustedProxies(Vec<(u128, u32)>);

impl TrustedProxies {
    /// Parses comma-separated IP addresses and CIDR ranges.
    ///
    /// # Errors
    /// Fails if an entry is neither.
    pub fn parse(text: &str) -> Result<Self, String> {
        let entries = text.split(',').map(str::trim).filter(|entry| !entry.is_empty());
        let networks = entries.map(|entry| {
            parse_network(entry).ok_or_else(|| {
                format!("expected an IP address or a range such as 10.0.0.0/24, found {entry}")
            })
        });
        networks.collect::<Result<_, _>>().map(Self)
    }

    /// Returns the address of the client behind `peer`.
    ///
    /// Each proxy appends the address it saw, and the client can forge anything before that. The
    /// header is therefore read from right to left, up to the first address that is not a trusted
    /// proxy.
    #[must_use]
    pub fn client(&self, peer: IpAddr, headers: &HeaderMap) -> IpAddr {
        let lines = headers.get_all("x-forwarded-for").iter().rev();
        let mut hops = lines.flat_map(|line| line.as_bytes().rsplit(|byte| *byte == b','));
        let mut client = peer;
        while self.contains(client)
            && let Some(hop) = hops.next().and_then(parse_hop)
        {
            client = hop;
        }
        client
    }

    fn contains(&self, address: IpAddr) -> bool {
        self.0.iter().any(|(network, length)| (network ^ bits(address)).leading_zeros() >= *length)
    }
}

fn parse_network(text: &str) -> Option<(u128, u32)> {
    let Some((address, length)) = text.split_once('/') else {
        return Some((bits(text.parse().ok()?), 128));
    };
    let address: IpAddr = address.parse().ok()?;
    let length = u32::from(length.parse::<u8>().ok()?) + if address.is_ipv4() { 96 } else { 0 };
    (length <= 128).then(|| (bits(address), length))
}

/// Parses one hop. Some proxies include the client's port.
fn parse_hop(bytes: &[u8]) -> Option<IpAddr> {
    let text = str::from_utf8(bytes).ok()?.trim();
    text.parse().ok().or_else(|| Some(text.parse::<std::net::SocketAddr>().ok()?.ip()))
}

fn bits(address: IpAddr) -> u128 {
    match address {
        IpAddr::V4(address) => address.to_ipv6_mapped().to_bits(),
        IpAddr::V6(address) => address.to_bits(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn header_is_trusted_only_as_far_as_the_proxies_are() {
        let proxies = TrustedProxies::parse("10.0.0.0/24, ::1").expect("valid networks");
        for (peer, header, client) in [
            ("10.0.0.7", "192.0.2.1", "192.0.2.1"),
            ("::1", "192.0.2.9, 192.0.2.1:4711, 10.0.0.8", "192.0.2.1"),
            ("10.0.1.7", "192.0.2.1", "10.0.1.7"),
            ("10.0.0.7", "192.0.2.1, unknown", "10.0.0.7"),
        ] {
            let mut headers = HeaderMap::new();
            headers.insert("x-forwarded-for", header.parse().expect("a valid header"));
            let found = proxies.client(peer.parse().expect("an address"), &headers);
            assert_eq!(found.to_string(), client, "{header} from {peer}");
        }
        for invalid in ["proxy.example.org", "10.0.0.0/33", "::/129", "10.0.0.0/"] {
            assert!(TrustedProxies::parse(invalid).is_err(), "{invalid}");
        }
    }
}
