//! Cross-origin and authentication checks, which run before routing.

use std::sync::Arc;

use axum::Router;
use axum::body::Body;
use axum::extract::Request;
use axum::http::StatusCode;
use axum::http::header::WWW_AUTHENTICATE;
use axum::response::Response;
use ottla_http_server::{Denied, Foreign, Gate};

use super::{App, refused, routes};
use crate::error::{FORBIDDEN, Refusal, UNAUTHORIZED};

/// Creates the router for a listener.
pub(super) fn router(app: Arc<App>, gate: Gate) -> Router {
    let handler = move |request: Request| {
        let app = Arc::clone(&app);
        let gate = gate.clone();
        async move {
            let is_question = gate.is_question(&request);
            let answer = |request| respond(app, request, is_question);
            gate.pass(request, |foreign| refused(&refusal(foreign)), answer).await
        }
    };
    Router::new().fallback(handler)
}

async fn respond(app: Arc<App>, request: Request, is_question: bool) -> Response {
    if is_question {
        let mut response = Response::new(Body::empty());
        *response.status_mut() = StatusCode::NO_CONTENT;
        return response;
    }
    let http = &app.config.http;
    match http.authenticate(&request) {
        Ok(()) => routes::answer(&app, request).await.unwrap_or_else(|refusal| refused(&refusal)),
        Err(Denied::Forbidden) => refused(&Refusal::new(FORBIDDEN, "Forbidden")),
        Err(Denied::Unauthorized) => {
            let mut response = refused(&Refusal::new(UNAUTHORIZED, "Unauthorized"));
            let challenge = http.login.as_ref().map(|login| (WWW_AUTHENTICATE, login.challenge()));
            response.headers_mut().extend(challenge);
            response
        }
    }
}

/// Returns the error for a request that may be cross-origin.
fn refusal(foreign: Foreign<'_>) -> Refusal {
    let reason = match foreign {
        Foreign::Unnamed => "Host is missing".to_owned(),
        Foreign::Host(host) => format!("Host is {host}"),
        Foreign::Origin(origin) => {
            let reason = format!(
                "Cross-origin requests from {origin} are rejected: the origin is not listed in \
                 access.control.allow.origin"
            );
            return Refusal::new(FORBIDDEN, reason);
        }
    };
    Refusal::new(FORBIDDEN, format!("This server accepts only local requests: {reason}"))
}
