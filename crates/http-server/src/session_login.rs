//! Authenticates the connections of a protocol other than HTTP, with the same users and roles.

use axum::http::header::AUTHORIZATION;
use axum::http::{HeaderMap, HeaderValue};
use ottla_audit::{Action, Caller, Outcome, Request, Status};

use crate::audit::peer_caller;
use crate::caller::AUDIT;
use crate::{AccessError, HttpConfig, Peer, login};

/// An authenticated client.
#[derive(Clone, Debug)]
pub struct Login {
    /// The client as the audit log names it.
    pub caller: Caller,
    /// The client's credentials, for the requests that the server sends on its behalf.
    pub authorization: Option<HeaderValue>,
}

impl HttpConfig {
    /// Authenticates a connection, and records a rejection in the audit log. The user and the
    /// password are ignored if the server has no login.
    ///
    /// # Errors
    /// Fails if the credentials are invalid, or if the user lacks a required role.
    pub fn log_in(
        &self,
        protocol: &str,
        peer: &Peer,
        user: &str,
        password: &str,
    ) -> Result<Login, AccessError> {
        let Some(users) = &self.login else {
            return Ok(Login { caller: peer_caller(Some(peer), None), authorization: None });
        };
        let authorization = login::authorization(user, password);
        let headers = headers(&authorization);
        let caller = peer_caller(Some(peer), login::claimed_user(&headers).as_deref());
        let result = users.user(&headers);
        let decision = match &result {
            Ok(_) => "Allowed",
            Err(AccessError::Unauthorized) => {
                let action = Action::Authentication {
                    protocol: protocol.to_owned(),
                    is_cleartext: !peer.is_secure,
                    credential: None,
                };
                let outcome = Outcome::new(Status::Failure, "The user or the password is wrong.");
                self.audit.record(caller.clone(), action, outcome);
                "Denied (no valid login)"
            }
            Err(AccessError::Forbidden) => {
                let operation = format!("{}_login", protocol.to_ascii_lowercase());
                let action = Action::Request(Request::new(&operation, None, Vec::new()));
                self.audit.record(caller.clone(), action, Outcome::from_http_status(403));
                "Denied (no allowed role)"
            }
        };
        tracing::info!(
            target: AUDIT,
            "Principal = {} is {decision} {protocol} from host = {}",
            caller.principal,
            peer.address.ip()
        );
        result.map(|_| Login { caller, authorization: Some(authorization) })
    }

    /// Returns false if the user has been removed, or has another password or no allowed role.
    #[must_use]
    pub fn still_accepts(&self, login: &Login) -> bool {
        let credentials = self.login.as_ref().zip(login.authorization.as_ref());
        credentials.is_none_or(|(users, authorization)| users.user(&headers(authorization)).is_ok())
    }
}

fn headers(authorization: &HeaderValue) -> HeaderMap {
    [(AUTHORIZATION, authorization.clone())].into_iter().collect()
}
