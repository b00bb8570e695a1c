//! JSON responses and content negotiation.

use axum::body::Body;
use axum::extract::Request;
use axum::http::header::CONTENT_TYPE;
use axum::http::{HeaderValue, StatusCode};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use ottla_http_server::{TieBreak, negotiate};
use serde::Serialize;

use crate::error::RestError;

/// Response content types, in order of preference.
const TYPES: [&str; 3] = [
    "application/vnd.schemaregistry.v1+json",
    "application/vnd.schemaregistry+json",
    "application/json",
];

/// A JSON response body.
pub(super) struct JsonResponse(String);

impl JsonResponse {
    pub(super) fn new(value: &impl Serialize) -> Result<Self, RestError> {
        let text = serde_json::to_string(value);
        text.map(Self).map_err(|error| RestError::plain(500, error.to_string()))
    }

    /// Creates a response from a verbatim string, such as a schema.
    pub(super) fn text(text: String) -> Self {
        Self(text)
    }
}

impl IntoResponse for JsonResponse {
    fn into_response(self) -> Response {
        Response::new(Body::from(self.0))
    }
}

#[derive(Serialize)]
struct ErrorBody<'a> {
    error_code: u32,
    message: &'a str,
}

impl IntoResponse for RestError {
    fn into_response(self) -> Response {
        let status = StatusCode::from_u16(self.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
        let body = ErrorBody { error_code: self.code, message: &self.message };
        let body = serde_json::to_string(&body).unwrap_or_default();
        let mut response = Response::new(Body::from(body));
        *response.status_mut() = status;
        // The forwarding middleware uses this to decide whether to retry.
        response.extensions_mut().insert(self.retry);
        response
    }
}

/// Chooses the content type, and gives the router's own errors a body.
pub(super) async fn finish(request: Request, next: Next) -> Response {
    let accepted = negotiate(request.headers(), &TYPES, TieBreak::ServerOrder);
    let Some(content_type) = accepted.map(|index| TYPES[index]) else {
        let error = RestError::plain(406, "HTTP 406 Not Acceptable");
        return typed(error.into_response());
    };
    let mut response = next.run(request).await;
    let status = response.status();
    // Handlers never set a content type, so a response that has one came from the router.
    let is_routers =
        response.headers().contains_key(CONTENT_TYPE) || status == StatusCode::METHOD_NOT_ALLOWED;
    if is_routers {
        let reason = status.canonical_reason().unwrap_or_default();
        let message = format!("HTTP {} {reason}", status.as_u16());
        response = RestError::plain(status.as_u16(), message).into_response();
    }
    if status == StatusCode::NO_CONTENT { response } else { with_type(response, content_type) }
}

/// Sets the default content type on a response.
pub(super) fn typed(response: Response) -> Response {
    with_type(response, TYPES[0])
}

fn with_type(mut response: Response, content_type: &'static str) -> Response {
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
    response
}
