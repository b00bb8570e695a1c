//! Protection against cross-site requests and DNS rebinding.
//!
//! A web page can send requests to loopback, either directly or by making its own host name resolve
//! there (DNS rebinding). The first case shows in `Origin` and the second in `Host`. A server on
//! loopback therefore accepts only requests that have a loopback `Host` and no foreign `Origin`.
//! With TLS, the `Host` check is skipped because the certificate proves the name.
//!
//! A server on any other address authenticates its own users, and a malicious page could send
//! requests on their behalf. Browsers send a CORS preflight before a cross-origin JSON request, but
//! not before a plain-text POST or a WebSocket upgrade. Those requests must therefore come from the
//! server's own origin.

use std::net::IpAddr;

use axum::http::header::{CONTENT_TYPE, HOST, HeaderName, ORIGIN, UPGRADE};
use axum::http::{HeaderMap, Method, Uri};

/// The origins that may send requests to a server on loopback.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OriginPolicy {
    /// Any origin on this machine.
    SameHost,
    /// Only this server's origin. Requests must include a host.
    SameOrigin,
}

/// The part of a request that marks it as cross-site.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CrossSite<'r> {
    /// There is no `Host`.
    MissingHost,
    Host(&'r str),
    Origin(&'r str),
}

/// Checks whether a request to a loopback address is cross-site. `is_secure` means that it arrived
/// over TLS.
pub(crate) fn find<'r>(
    address: &'r Uri,
    headers: &'r HeaderMap,
    origin_policy: OriginPolicy,
    is_secure: bool,
) -> Option<CrossSite<'r>> {
    let text = |name: HeaderName| headers.get(name).map(|value| value.to_str().unwrap_or("?"));
    // In HTTP/2, the host is part of the URI.
    let hosts = [text(HOST), address.authority().map(|authority| authority.as_str())];
    let mut hosts = hosts.into_iter().flatten().peekable();
    let host = hosts.peek().copied();
    if host.is_none() && origin_policy == OriginPolicy::SameOrigin {
        return Some(CrossSite::MissingHost);
    }
    if !is_secure && let Some(host) = hosts.find(|host| !is_loopback(host)) {
        return Some(CrossSite::Host(host));
    }
    let origin = text(ORIGIN)?;
    let page = origin.split_once("://").map(|(_, page)| page);
    let is_own = |page: &str| {
        host.is_some_and(|host| page.eq_ignore_ascii_case(host))
            || origin_policy == OriginPolicy::SameHost && is_loopback(page)
    };
    (!page.is_some_and(is_own)).then_some(CrossSite::Origin(origin))
}

/// Checks whether a request to a non-loopback address is a cross-site request that needed no
/// preflight.
pub(crate) fn find_without_preflight<'r>(
    method: &Method,
    address: &'r Uri,
    headers: &'r HeaderMap,
) -> Option<CrossSite<'r>> {
    let origin = headers.get(ORIGIN)?.to_str().unwrap_or("?");
    let text = |name: HeaderName| headers.get(name).and_then(|value| value.to_str().ok());
    let content = text(CONTENT_TYPE).unwrap_or_default().to_ascii_lowercase();
    let is_json = content.split(';').next().is_some_and(|kind| kind.trim().ends_with("json"));
    let opens_websocket = headers.contains_key(UPGRADE);
    if !opens_websocket && (*method != Method::POST || is_json) {
        return None;
    }
    let host = text(HOST).or_else(|| address.authority().map(|authority| authority.as_str()));
    let page = origin.split_once("://").map(|(_, page)| page);
    let is_own = page.zip(host).is_some_and(|(page, host)| page.eq_ignore_ascii_case(host));
    (!is_own).then_some(CrossSite::Origin(origin))
}

/// Returns whether `host`, with or without a port, is a loopback name or address.
#[must_use]
pub fn is_loopback(host: &str) -> bool {
    let name = match host.strip_prefix('[').and_then(|rest| rest.split_once(']')) {
        Some((address, _)) => address,
        None => host.split_once(':').map_or(host, |(name, _)| name),
    };
    let name = name.trim_end_matches('.').to_ascii_lowercase();
    name == "localhost"
        || name.ends_with(".localhost")
        || name.parse::<IpAddr>().is_ok_and(|address| address.is_loopback())
}

#[cfg(test)]
mod tests {
    use axum::http::HeaderValue;

    use super::*;

    /// Returns whether a request to `address` with these headers is rejected.
    fn rejects(
        origin_policy: OriginPolicy,
        is_secure: bool,
        address: &str,
        host: &str,
        origin: &str,
    ) -> bool {
        let mut headers = HeaderMap::new();
        for (name, value) in [(HOST, host), (ORIGIN, origin)] {
            if value != "-" {
                headers.insert(name, HeaderValue::from_bytes(value.as_bytes()).expect("a value"));
            }
        }
        find(&address.parse().expect("an address"), &headers, origin_policy, is_secure).is_some()
    }

    #[test]
    fn non_loopback_hosts_are_rejected() {
        for origin_policy in [OriginPolicy::SameHost, OriginPolicy::SameOrigin] {
            for host in ["localhost:8088", "127.9.9.9", "[::1]:8088", "LOCALHOST.", "a.localhost:1"]
            {
                assert!(!rejects(origin_policy, false, "/", host, "-"), "{host}");
            }
            for host in [
                "example.org:1",
                "10.0.0.1",
                "127.0.0.1.example.org",
                "localhost.example.org",
                "",
                "é",
            ] {
                assert!(rejects(origin_policy, false, "/", host, "-"), "{host}");
            }
            assert!(!rejects(origin_policy, true, "/", "example.org:1", "-"));
            assert!(rejects(origin_policy, false, "http://example.org/", "-", "-"));
            assert!(!rejects(origin_policy, false, "http://[::1]:8088/", "-", "-"));
        }
        assert!(rejects(OriginPolicy::SameOrigin, false, "/", "-", "-"));
        assert!(!rejects(OriginPolicy::SameHost, false, "/", "-", "-"));
    }

    #[test]
    fn cross_site_requests_without_a_preflight_are_rejected() {
        let rejects = |method: Method, headers: &[(HeaderName, &'static str)]| {
            let host = (HOST, "sql.example.org:8088");
            let pairs = headers.iter().cloned().chain([host]);
            let headers = pairs.map(|(name, value)| (name, HeaderValue::from_static(value)));
            find_without_preflight(&method, &Uri::from_static("/ksql"), &headers.collect())
                .is_some()
        };
        let own = "http://sql.example.org:8088";
        let other = "http://wiki.example.org";
        let json = (CONTENT_TYPE, "application/vnd.ksql.v1+json; charset=utf-8");
        assert!(rejects(Method::POST, &[(ORIGIN, other)]));
        assert!(rejects(Method::POST, &[(ORIGIN, other), (CONTENT_TYPE, "text/plain")]));
        assert!(rejects(Method::GET, &[(ORIGIN, other), (UPGRADE, "websocket")]));
        assert!(rejects(Method::POST, &[(ORIGIN, "null")]));
        assert!(!rejects(Method::POST, &[(ORIGIN, other), json]));
        assert!(!rejects(Method::POST, &[(ORIGIN, own)]));
        assert!(!rejects(Method::GET, &[(ORIGIN, own), (UPGRADE, "websocket")]));
        assert!(!rejects(Method::GET, &[(ORIGIN, other)]));
        assert!(!rejects(Method::POST, &[(CONTENT_TYPE, "text/plain")]), "not a browser request");
    }

    #[test]
    fn foreign_origins_are_rejected() {
        for origin_policy in [OriginPolicy::SameHost, OriginPolicy::SameOrigin] {
            let is_rejected =
                |origin: &str| rejects(origin_policy, false, "/", "localhost:8083", origin);
            assert!(!is_rejected("http://localhost:8083"));
            assert_eq!(
                is_rejected("http://localhost:9000"),
                origin_policy == OriginPolicy::SameOrigin
            );
            for origin in ["http://example.org", "null", ""] {
                assert!(is_rejected(origin), "{origin}");
            }
        }
        let rejects_origin =
            |origin| rejects(OriginPolicy::SameHost, true, "/", "example.org:1", origin);
        assert!(!rejects_origin("https://example.org:1") && rejects_origin("https://example.com"));
    }
}
