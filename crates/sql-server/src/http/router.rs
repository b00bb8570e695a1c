//! Path normalization, cross-origin checks and authentication, which run before routing.

use std::sync::Arc;

use axum::Router;
use axum::body::Body;
use axum::extract::Request;
use axum::http::header::{CONTENT_TYPE, WWW_AUTHENTICATE};
use axum::http::{HeaderValue, StatusCode};
use axum::response::Response;
use ottla_http_server::{AccessError, CrossSite, Gate, PathRules};

use super::{App, JsonValue, error_response, media_types, routes};
use crate::error::{ApiError, FORBIDDEN, UNAUTHORIZED};

/// Creates the router for a listener.
pub(super) fn router(app: Arc<App>, gate: Gate) -> Router {
    let handler = move |request: Request| {
        let app = Arc::clone(&app);
        let gate = gate.clone();
        async move {
            let is_preflight = gate.is_preflight(&request);
            let json_type = media_types::for_json(request.headers());
            let handle = |request| respond(app, request, is_preflight);
            let reject = |foreign: CrossSite<'_>| error_response(&cross_origin_error(foreign));
            let mut response = gate.handle(request, reject, handle).await;
            if response.extensions().get::<JsonValue>().is_some() {
                response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(json_type));
            }
            response
        }
    };
    PathRules::KsqlDb.apply_to(Router::new().fallback(handler))
}

async fn respond(app: Arc<App>, request: Request, is_preflight: bool) -> Response {
    if is_preflight {
        let mut response = Response::new(Body::empty());
        *response.status_mut() = StatusCode::NO_CONTENT;
        return response;
    }
    let http = &app.config.http;
    match http.authenticate(&request) {
        Ok(()) => routes::route(&app, request).await.unwrap_or_else(|error| error_response(&error)),
        Err(AccessError::Forbidden) => error_response(&ApiError::new(FORBIDDEN, "Forbidden")),
        Err(AccessError::Unauthorized) => {
            let mut response = error_response(&ApiError::new(UNAUTHORIZED, "Unauthorized"));
            let challenge = http.login.as_ref().map(|login| (WWW_AUTHENTICATE, login.challenge()));
            response.headers_mut().extend(challenge);
            response
        }
    }
}

/// Returns the error for a request that may be cross-origin.
fn cross_origin_error(foreign: CrossSite<'_>) -> ApiError {
    let reason = match foreign {
        CrossSite::MissingHost => "Host is missing".to_owned(),
        CrossSite::Host(host) => format!("Host is {host}"),
        CrossSite::Origin(origin) => {
            let reason = format!(
                "Cross-origin requests from {origin} are rejected: the origin is not listed in \
                 access.control.allow.origin"
            );
            return ApiError::new(FORBIDDEN, reason);
        }
    };
    ApiError::new(FORBIDDEN, format!("This server accepts only local requests: {reason}"))
}
