//! JSON responses and content negotiation.

use axum::body::Body;
use axum::extract::Request;
use axum::http::header::{ACCEPT, CONTENT_TYPE};
use axum::http::{HeaderMap, HeaderValue, StatusCode};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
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
    let content_type = accepted(request.headers());
    let Some(content_type) = content_type else {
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

/// Negotiates the content type, giving the client's preferences priority over the server's. Returns
/// `None` if the client accepts no supported type.
fn accepted(headers: &HeaderMap) -> Option<&'static str> {
    let values = headers.get_all(ACCEPT).iter().filter_map(|value| value.to_str().ok());
    let ranges: Vec<Range> = values.flat_map(|value| value.split(',')).map(Range::parse).collect();
    if ranges.is_empty() {
        return Some(TYPES[0]);
    }
    let quality = |content_type: &str| {
        let covering = ranges.iter().filter(|range| range.covers(content_type));
        covering.map(|range| range.quality).fold(0.0, f32::max)
    };
    let rated = TYPES.into_iter().map(|content_type| (quality(content_type), content_type));
    // On a tie, the server's order of preference decides.
    rated
        .rev()
        .filter(|(quality, _)| *quality > 0.0)
        .max_by(|a, b| a.0.total_cmp(&b.0))
        .map(|best| best.1)
}

/// A media range in an `Accept` header, such as `application/*; q=0.5`.
struct Range {
    kind: String,
    subtype: String,
    quality: f32,
}

impl Range {
    fn parse(text: &str) -> Self {
        let mut parts = text.split(';').map(str::trim);
        let name = parts.next().unwrap_or_default().to_ascii_lowercase();
        let quality = parts.find_map(|parameter| parameter.strip_prefix("q=")?.trim().parse().ok());
        // A bare `*`, which browser scripts send, matches all types.
        let (kind, subtype) =
            name.split_once('/').unwrap_or((&name, if name == "*" { "*" } else { "" }));
        Self { kind: kind.to_owned(), subtype: subtype.to_owned(), quality: quality.unwrap_or(1.0) }
    }

    fn covers(&self, content_type: &str) -> bool {
        let (kind, subtype) = content_type.split_once('/').unwrap_or_default();
        self.kind == "*" || self.kind == kind && (self.subtype == "*" || self.subtype == subtype)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clients_get_the_most_specific_type_that_they_accept() {
        for (accept, expected) in [
            ("*/*", Some(TYPES[0])),
            ("application/json", Some(TYPES[2])),
            ("application/json; q=0.5, application/vnd.schemaregistry+json", Some(TYPES[1])),
            ("*", Some(TYPES[0])),
            ("*/json", Some(TYPES[0])),
            ("application/*", Some(TYPES[0])),
            ("application/json, */*; q=0.1", Some(TYPES[2])),
            ("text/html, *; q=0.2", Some(TYPES[0])),
            ("application/json; q=0", None),
            ("text/html", None),
            ("text/*", None),
        ] {
            let mut headers = HeaderMap::new();
            headers.insert(ACCEPT, HeaderValue::from_static(accept));
            assert_eq!(accepted(&headers), expected, "{accept}");
        }
        assert_eq!(accepted(&HeaderMap::new()), Some(TYPES[0]));
    }
}
