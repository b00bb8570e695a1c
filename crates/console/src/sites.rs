//! Requests that a page of another site may have sent. Pure.
//!
//! Such a page shows in `Origin`. One whose name was made to lead here (DNS rebinding) has its own name in `Host` as
//! well, but neither the cookie of a login nor a certificate. So a console without both answers only to names that it knows.

use std::net::IpAddr;

use axum::http::Uri;
use ottla_http_server::is_loopback;

/// Address under which a proxy offers the console: `ottla.console.url`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct PublicUrl {
    /// As browsers write it: `https://tools.example.org`.
    pub(crate) origin: String,
    /// Beginning of all paths, without a slash at its end: `/kafka`, or empty.
    pub(crate) prefix: String,
}

impl PublicUrl {
    pub(crate) fn parse(text: &str) -> Result<Self, &'static str> {
        const EXPECTED: &str = "expected an address such as https://tools.example.org/kafka";
        let uri: Uri = text.parse().map_err(|_| EXPECTED)?;
        let (Some(scheme @ ("http" | "https")), Some(host)) = (uri.scheme_str(), uri.host()) else {
            return Err(EXPECTED);
        };
        // The path becomes an attribute of the cookie, which a semicolon would end.
        if uri.path().contains(';') {
            return Err(EXPECTED);
        }
        let usual = if scheme == "https" { 443 } else { 80 };
        let port = uri.port_u16().filter(|port| *port != usual).map(|port| format!(":{port}"));
        let origin = format!("{scheme}://{}{}", host.to_lowercase(), port.unwrap_or_default());
        Ok(Self { origin, prefix: uri.path().trim_end_matches('/').to_owned() })
    }
}

/// Rules of one listener.
pub(crate) struct Sites {
    /// `http` or `https`.
    pub(crate) protocol: &'static str,
    pub(crate) public_origin: Option<String>,
    /// Names beside loopback, IP addresses and that of the proxy; `None` allows all.
    pub(crate) names: Option<Vec<String>>,
}

impl Sites {
    /// Checks `Host` and `Origin`. A change has to name its origin, as browsers do.
    pub(crate) fn check(
        &self,
        host: &str,
        origin: Option<&str>,
        is_change: bool,
    ) -> Result<(), String> {
        const HINT: &str = "Behind a proxy, or under another name, set ottla.console.url.";
        if !self.answers_to(host) {
            return Err(format!("This console does not answer to the name {host}. {HINT}"));
        }
        let is_own = |origin: &str| {
            origin.eq_ignore_ascii_case(&format!("{}://{host}", self.protocol))
                || self.public_origin.as_deref() == Some(origin)
        };
        match origin {
            Some(origin) if !is_own(origin) => {
                Err(format!("A page of {origin} may not use this console. {HINT}"))
            }
            None if is_change => Err("A change needs the header Origin.".to_owned()),
            _ => Ok(()),
        }
    }

    fn answers_to(&self, host: &str) -> bool {
        let Some(names) = &self.names else { return true };
        let name = name_of(host);
        let of_proxy = self.public_origin.iter().filter_map(|origin| origin.split_once("://"));
        let mut names =
            names.iter().map(String::as_str).chain(of_proxy.map(|(_, host)| name_of(host)));
        is_loopback(host)
            || name.trim_matches(['[', ']']).parse::<IpAddr>().is_ok()
            || names.any(|known| known.eq_ignore_ascii_case(name))
    }
}

/// A host without its port.
fn name_of(host: &str) -> &str {
    host.rsplit_once(':').filter(|(_, port)| !port.ends_with(']')).map_or(host, |(name, _)| name)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sites() -> Sites {
        let public = PublicUrl::parse("https://Tools.example.org:443/kafka/").expect("valid");
        assert_eq!(public.prefix, "/kafka");
        Sites {
            protocol: "http",
            public_origin: Some(public.origin),
            names: Some(vec!["node".into()]),
        }
    }

    #[test]
    fn only_known_names_are_answered() {
        for host in ["localhost:1", "10.0.0.7:1", "[2001:db8::7]", "NODE:1", "tools.example.org"] {
            assert_eq!(sites().check(host, None, false), Ok(()), "{host}");
        }
        for host in ["", "other.example.org:1", "10.0.0.7.example.org"] {
            assert!(sites().check(host, None, false).is_err(), "{host}");
            assert_eq!(Sites { names: None, ..sites() }.check(host, None, false), Ok(()));
        }
    }

    #[test]
    fn changes_come_from_the_console_or_its_proxy() {
        let allows = |origin| sites().check("localhost:1", origin, true).is_ok();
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
