//! The sender of a request, and the audit log of what it asks for.

use std::fmt;
use std::net::SocketAddr;

use axum::http::request::Parts;
use axum::http::{Extensions, HeaderMap, Method, Request};
use ottla_security::Principal;

use crate::Denied;

/// Log target of decisions about clients, as of those of the broker.
const AUDIT: &str = "ottla_audit";

/// The other end of a connection, which is an extension of its requests.
#[derive(Clone, Debug)]
pub struct Peer {
    pub address: SocketAddr,
    /// By its certificate; `User:ANONYMOUS` without one.
    pub principal: Principal,
}

/// Parts of a request that decide whether it is answered.
#[derive(Clone, Copy, Debug)]
pub struct Asked<'r> {
    pub method: &'r Method,
    pub path: &'r str,
    pub headers: &'r HeaderMap,
    pub extensions: &'r Extensions,
}

impl<'r> From<&'r Parts> for Asked<'r> {
    fn from(parts: &'r Parts) -> Self {
        let Parts { method, uri, headers, extensions, .. } = parts;
        Self { method, path: uri.path(), headers, extensions }
    }
}

impl<'r, B> From<&'r Request<B>> for Asked<'r> {
    fn from(request: &'r Request<B>) -> Self {
        let (method, path) = (request.method(), request.uri().path());
        Self { method, path, headers: request.headers(), extensions: request.extensions() }
    }
}

/// Logs a decision: denials, and changes by a user who has logged in, at INFO, and all others at DEBUG.
pub(crate) fn log(asked: Asked<'_>, user: Option<&str>, denied: Option<Denied>) {
    let line = Line { asked, user, denied };
    if denied.is_some() || user.is_some() && is_change(asked) {
        tracing::info!(target: AUDIT, "{line}");
    } else {
        tracing::debug!(target: AUDIT, "{line}");
    }
}

fn is_change(asked: Asked<'_>) -> bool {
    /// Paths on which applications read and write rows of SQL, many times per second.
    const DATA_PATHS: [&str; 4] = ["/query", "/query-stream", "/close-query", "/inserts-stream"];
    !asked.method.is_safe() && !DATA_PATHS.contains(&asked.path)
}

struct Line<'a> {
    asked: Asked<'a>,
    user: Option<&'a str>,
    denied: Option<Denied>,
}

impl fmt::Display for Line<'_> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Asked { method, path, extensions, .. } = self.asked;
        let peer = extensions.get::<Peer>();
        formatter.write_str("Principal = ")?;
        match (self.user, peer) {
            (Some(user), _) => write!(formatter, "User:{user}")?,
            (None, Some(peer)) => write!(formatter, "{}", peer.principal)?,
            (None, None) => write!(formatter, "{}", Principal::anonymous())?,
        }
        let outcome = match self.denied {
            None => "Allowed",
            Some(Denied::Unauthorized) => "Denied (no valid login)",
            Some(Denied::Forbidden) => "Denied (no allowed role)",
        };
        write!(formatter, " is {outcome} {method} {path}")?;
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
        let peer = Peer { address: ([127, 0, 0, 1], 5).into(), principal };
        let request = Request::put("/connectors/x?a=b").extension(peer).body(());
        let request = request.expect("valid");
        let line = |user, denied| Line { asked: Asked::from(&request), user, denied }.to_string();
        let expected = "Principal = User:CN=a is Allowed PUT /connectors/x from host = 127.0.0.1";
        assert_eq!(line(None, None), expected);
        let denied = line(Some("eve"), Some(Denied::Forbidden));
        assert!(
            denied.starts_with("Principal = User:eve is Denied (no allowed role) PUT"),
            "{denied}"
        );
    }
}
