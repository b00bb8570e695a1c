//! Protection against cross-site requests and DNS rebinding. Performs no I/O.
//!
//! A cross-site request is recognized by its `Origin` header. With DNS rebinding, the attacker's
//! name is also in `Host`, so the two headers match. However, that name has neither the session
//! cookie nor a valid certificate. A console with neither authentication nor TLS therefore accepts
//! only known host names.

use std::net::IpAddr;

use axum::http::Uri;
use ottla_http_server::is_loopback;

/// The console's public URL behind a proxy: `ottla.console.url`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct PublicUrl {
    /// The origin as browsers serialize it: `https://tools.example.org`.
    pub(crate) origin: String,
    /// The path prefix without a trailing slash, such as `/kafka`. May be empty.
    pub(crate) prefix: String,
}

impl PublicUrl {
    pub(crate) fn parse(text: &str) -> Result<Self, &'static str> {
        const EXPECTED: &str = "expected an address such as https://tools.example.org/kafka";
        let uri: Uri = text.parse().map_err(|_| EXPECTED)?;
        let (Some(scheme @ ("http" | "https")), Some(host)) = (uri.scheme_str(), uri.host()) else {
            return Err(EXPECTED);
        };
        // The path becomes a cookie attribute, which a semicolon would terminate.
        if uri.path().contains(';') {
            return Err(EXPECTED);
        }
        let default_port = if scheme == "https" { 443 } else { 80 };
        let port =
            uri.port_u16().filter(|port| *port != default_port).map(|port| format!(":{port}"));
        let origin = format!("{scheme}://{}{}", host.to_lowercase(), port.unwrap_or_default());
        Ok(Self { origin, prefix: uri.path().trim_end_matches('/').to_owned() })
    }
}

/// A listener's host and origin policy.
pub(crate) struct OriginPolicy {
    /// `http` or `https`.
    pub(crate) protocol: &'static str,
    pub(crate) public_origin: Option<String>,
    /// Allowed host names in addition to loopback, IP addresses and the proxy's name. `None` allows
    /// any name.
    pub(crate) names: Option<Vec<String>>,
}

impl OriginPolicy {
    /// Checks `Host` and `Origin`. A request that makes a change must include `Origin`, as browser
    /// requests do.
    pub(crate) fn check(
        &self,
        host: &str,
        origin: Option<&str>,
        is_post: bool,
    ) -> Result<(), String> {
        const HINT: &str =
            "If the console is behind a proxy or uses another host name, set ottla.console.url.";
        if !self.allows_host(host) {
            return Err(format!("This console does not accept the host name {host}. {HINT}"));
        }
        let is_own = |origin: &str| {
            origin.eq_ignore_ascii_case(&format!("{}://{host}", self.protocol))
                || self.public_origin.as_deref() == Some(origin)
        };
        match origin {
            Some(origin) if !is_own(origin) => {
                Err(format!("Pages from {origin} may not use this console. {HINT}"))
            }
            None if is_post => Err("Changes require an Origin header.".to_owned()),
            _ => Ok(()),
        }
    }

    fn allows_host(&self, host: &str) -> bool {
        let Some(names) = &self.names else { return true };
        let name = host_name(host);
        let proxy_hosts = self.public_origin.iter().filter_map(|origin| origin.split_once("://"));
        let mut names =
            names.iter().map(String::as_str).chain(proxy_hosts.map(|(_, host)| host_name(host)));
        is_loopback(host)
            || name.trim_matches(['[', ']']).parse::<IpAddr>().is_ok()
            || names.any(|known| known.eq_ignore_ascii_case(name))
    }
}

/// Strips the port from a host.
fn host_name(host: &str) -> &str {
    host.rsplit_once(':').filter(|(_, port)| !port.ends_with(']')).map_or(host, |(name, _)| name)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn policy() -> OriginPolicy {
        let public = PublicUrl::parse("https://Tools.example.org:443/kafka/").expect("valid");
        assert_eq!(public.prefix, "/kafka");
        OriginPolicy {
            protocol: "http",
            public_origin: Some(public.origin),
            names: Some(vec!["node".into()]),
        }
    }

    #[test]
    fn only_known_hosts_are_allowed() {
        for host in ["localhost:1", "10.0.0.7:1", "[2001:db8::7]", "NODE:1", "tools.example.org"] {
            assert_eq!(policy().check(host, None, false), Ok(()), "{host}");
        }
        for host in ["", "other.example.org:1", "10.0.0.7.example.org"] {
            assert!(policy().check(host, None, false).is_err(), "{host}");
            assert_eq!(OriginPolicy { names: None, ..policy() }.check(host, None, false), Ok(()));
        }
    }

    #[test]
    fn changes_come_from_the_console_or_its_proxy() {
        let allows = |origin| policy().check("localhost:1", origin, true).is_ok();
        assert!(allows(Some("http://localhost:1")));
        assert!(allows(Some("https://tools.example.org")));
        for origin in
            ["http://localhost:2", "https://localhost:1", "http://tools.example.org", "null"]
        {
            assert!(!allows(Some(origin)), "{origin}");
        }
        assert!(!allows(None));
    }
}
