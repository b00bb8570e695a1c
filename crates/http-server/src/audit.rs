//! Describes HTTP callers and their failed authentications for the cluster's audit log.

use ottla_audit::{Action, Caller, Outcome, Request, Status};
use ottla_security::Principal;

use crate::{AccessError, HttpConfig, Peer, RequestInfo, login};

impl HttpConfig {
    /// Describes the sender of a request that [`HttpConfig::authenticate`] has accepted.
    #[must_use]
    pub fn caller<'r>(&self, request: impl Into<RequestInfo<'r>>) -> Caller {
        let info = request.into();
        // A username that has not been verified must not be recorded as the caller.
        let is_verified = self.login.as_ref().is_some_and(|login| !login.is_open(info.path));
        caller(info, login::claimed_user(info.headers).filter(|_| is_verified).as_deref())
    }

    /// Records a rejected request. The path is omitted, because the caller is not trusted.
    pub(crate) fn record_rejection(&self, info: RequestInfo<'_>, error: AccessError) {
        let user = login::claimed_user(info.headers);
        let caller = caller(info, user.as_deref());
        if error == AccessError::Unauthorized && user.is_some() {
            let is_cleartext = !info.extensions.get::<Peer>().is_some_and(|peer| peer.is_secure);
            let action = Action::Authentication {
                protocol: "HTTP-Basic".to_owned(),
                is_cleartext,
                credential: None,
            };
            let outcome = Outcome::new(Status::Failure, "The user or the password is wrong.");
            return self.audit.record(caller, action, outcome);
        }
        let status = if error == AccessError::Forbidden { 403 } else { 401 };
        let operation = format!("http_{}", info.method.as_str().to_ascii_lowercase());
        let action = Action::Request(Request::new(&operation, None, Vec::new()));
        self.audit.record(caller, action, Outcome::from_http_status(status));
    }
}

fn caller(info: RequestInfo<'_>, user: Option<&str>) -> Caller {
    peer_caller(info.extensions.get::<Peer>(), user)
}

pub(crate) fn peer_caller(peer: Option<&Peer>, user: Option<&str>) -> Caller {
    let principal = user.map(Principal::user).or_else(|| peer.map(|peer| peer.principal.clone()));
    Caller {
        principal: principal.unwrap_or_else(Principal::anonymous).as_str().to_owned(),
        address: peer.map(|peer| peer.address.ip()),
        port: peer.map(|peer| peer.address.port()),
        ..Caller::default()
    }
}
