//! Checks that run before the endpoints: cross-origin protection and authentication.

use axum::body::Body;
use axum::extract::{Request, State};
use axum::http::header::WWW_AUTHENTICATE;
use axum::middleware::Next;
use axum::response::{IntoResponse as _, Response};
use ottla_http_server::{Denied, Gate, HttpConfig};

use super::reply::typed;
use crate::error::Refusal;

/// The access rules of a listener.
#[derive(Clone)]
pub(super) struct Front {
    pub gate: Gate,
    pub http: HttpConfig,
}

/// Rejects requests from disallowed origins and from unauthenticated or unauthorized users.
pub(super) async fn check(State(front): State<Front>, request: Request, next: Next) -> Response {
    let Front { gate, http } = front;
    let is_question = gate.is_question(&request);
    let foreign = "Host or Origin names another site: list the allowed origins in access.control.allow.origin";
    let answer = |request: Request| async move {
        if is_question {
            return Response::new(Body::empty());
        }
        match http.authenticate(&request) {
            Ok(()) => next.run(request).await,
            Err(denied) => refuse(&http, denied),
        }
    };
    gate.pass(request, |_| Refusal::plain(403, foreign).into_response(), answer).await
}

fn refuse(http: &HttpConfig, denied: Denied) -> Response {
    let (status, message) = match denied {
        Denied::Unauthorized => (401, "Unauthorized"),
        Denied::Forbidden => (403, "Forbidden"),
    };
    let mut response = typed(Refusal::plain(status, message).into_response());
    if let (Denied::Unauthorized, Some(login)) = (denied, &http.login) {
        response.headers_mut().insert(WWW_AUTHENTICATE, login.challenge());
    }
    response
}
