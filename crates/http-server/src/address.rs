//! Listener addresses.

use std::fmt;
use std::net::{Ipv6Addr, SocketAddr};

/// An entry of `listeners`: `http://host:port`, `https://host:port`, or `host:port` for HTTP.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Address {
    pub is_secure: bool,
    /// `host:port`. An empty host means all interfaces.
    pub authority: String,
}

impl Address {
    /// Parses an address. Returns `None` if the scheme is not HTTP or HTTPS.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let text = text.trim();
        let (protocol, rest) = text.split_once("://").unwrap_or(("http", text));
        let is_secure = protocol.eq_ignore_ascii_case("https");
        let is_known = is_secure || protocol.eq_ignore_ascii_case("http");
        is_known.then(|| Self { is_secure, authority: rest.trim_end_matches('/').to_owned() })
    }

    /// Returns `http` or `https`.
    #[must_use]
    pub fn protocol(&self) -> &'static str {
        if self.is_secure { "https" } else { "http" }
    }

    /// Returns the host to advertise: the configured host, or this machine's name for a wildcard
    /// address.
    #[must_use]
    pub fn host(&self) -> String {
        match self.authority.rsplit_once(':').map_or("", |(host, _)| host) {
            "" | "0.0.0.0" | "[::]" => machine_name(),
            host => host.to_owned(),
        }
    }

    /// Returns the port if the host is `localhost`.
    pub(crate) fn localhost_port(&self) -> Option<u16> {
        let (host, port) = self.authority.rsplit_once(':')?;
        port.parse().ok().filter(|_| crate::localhost::is_name(host))
    }

    /// Returns the socket address if it is a wildcard address.
    pub(crate) fn wildcard(&self) -> Option<SocketAddr> {
        let address: SocketAddr = match self.authority.strip_prefix(':') {
            Some(port) => (Ipv6Addr::UNSPECIFIED, port.parse().ok()?).into(),
            None => self.authority.parse().ok()?,
        };
        address.ip().is_unspecified().then_some(address)
    }
}

impl fmt::Display for Address {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}://{}", self.protocol(), self.authority)
    }
}

/// Returns this machine's host name, for servers that listen on all interfaces.
#[must_use]
pub fn machine_name() -> String {
    let name = rustix::system::uname().nodename().to_string_lossy().into_owned();
    if name.is_empty() { "localhost".to_owned() } else { name }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn protocols_are_http_and_https_in_any_case() {
        for (text, expected) in [
            ("localhost:1", Some("http://localhost:1")),
            (" HTTP://:8083", Some("http://:8083")),
            ("https://[::1]:1/", Some("https://[::1]:1")),
            ("ftp://h:1", None),
        ] {
            let address = Address::parse(text).map(|address| address.to_string());
            assert_eq!(address.as_deref(), expected, "{text}");
        }
        let all = Address::parse(":8083").expect("valid");
        assert_eq!(all.wildcard(), "[::]:8083".parse().ok());
        assert_eq!(all.host(), machine_name());
    }

    #[test]
    fn machine_name_is_the_host_name() {
        let printed = std::process::Command::new("uname").arg("-n").output().expect("uname runs");
        assert_eq!(machine_name(), String::from_utf8_lossy(&printed.stdout).trim());
    }
}
