//! Caller identity and request audit logging.

use std::fmt;
use std::net::SocketAddr;

use axum::http::request::Parts;
use axum::http::{Extensions, HeaderMap, Method, Request};
use ottla_security::Principal;

use crate::AccessError;

/// The audit log target, which the broker also uses.
pub(crate) const AUDIT: &str = "ottla_audit";

/// The remote end of a connection. It is attached to each request as an extension.
#[derive(Clone, Debug)]
pub struct Peer {
    pub address: SocketAddr,
    /// The principal from the client certificate, or `User:ANONYMOUS` if there is no certificate.
    pub principal: Principal,
    /// Whether the connection uses TLS.
    pub is_secure: bool,
}

/// The parts of a request needed for access control.
#[derive(Clone, Copy, Debug)]
pub struct RequestInfo<'r> {
    pub method: &'r Method,
    pub path: &'r str,
    pub headers: &'r HeaderMap,
    pub extensions: &'r Extensions,
}

impl<'r> From<&'r Parts> for RequestInfo<'r> {
    fn from(parts: &'r Parts) -> Self {
        let Parts { method, uri, headers, extensions, .. } = parts;
        Self { method, path: uri.path(), headers, extensions }
    }
}

impl<'r, B> From<&'r Request<B>> for RequestInfo<'r> {
    fn from(request: &'r Request<B>) -> Self {
        let method = request.method();
        let path = request.uri().path();
        Self { method, path, headers: request.headers(), extensions: request.extensions() }
    }
}

/// Logs an access decision. Denials and changes by authenticated users are logged at INFO, and
/// everything else at DEBUG.
pub(crate) fn log(info: RequestInfo<'_>, user: Option<&str>, denied: Option<AccessError>) {
    let line = Line { info, user, denied };
    if denied.is_some() || user.is_some() && is_change(info) {
        tracing::info!(target: AUDIT, "{line}");
    } else {
        tracing::debug!(target: AUDIT, "{line}");
    }
}

fn is_change(info: RequestInfo<'_>) -> bool {
    /// SQL data endpoints, which applications call many times per second.
    const DATA_PATHS: [&str; 4] = ["/query", "/query-stream", "/close-query", "/inserts-stream"];
    !info.method.is_safe() && !DATA_PATHS.contains(&info.path)
}

struct Line<'a> {
    info: RequestInfo<'a>,
    user: Option<&'a str>,
    denied: Option<AccessError>,
}

impl fmt::Display for Line<'_> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let RequestInfo { method, path, extensions, .. } = self.info;
        let peer = extensions.get::<Peer>();
        formatter.write_str("Principal = ")?;
        match (self.user, peer) {
            (Some(user), _) => write!(formatter, "User:{user}")?,
            (None, Some(peer)) => write!(formatter, "{}", peer.principal)?,
            (None, None) => write!(formatter, "{}", Principal::anonymous())?,
        }
        let result = match self.denied {
            None => "Allowed",
            Some(AccessError::Unauthorized) => "Denied (no valid login)",
            Some(AccessError::Forbidden) => "Denied (no allowed role)",
        };
        write!(formatter, " is {result} {method} {path}")?;
        match peer {
            Some(peer) => write!(formatter, " from host = {}", peer.address.ip()),
            None => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_name_sender_and_resource() {
        let principal = Principal::user("CN=a");
        let peer = Peer { address: ([127, 0, 0, 1], 5).into(), principal, is_secure: false };
        let request = Request::put("/connectors/x?a=b").extension(peer).body(()).expect("valid");
        let line =
            |user, denied| Line { info: RequestInfo::from(&request), user, denied }.to_string();
        let expected = "Principal = User:CN=a is Allowed PUT /connectors/x from host = 127.0.0.1";
        assert_eq!(line(None, None), expected);
        let denied = line(Some("eve"), Some(AccessError::Forbidden));
        assert!(
            denied.starts_with("Principal = User:eve is Denied (no allowed role) PUT"),
            "{denied}"
        );
    }
}
