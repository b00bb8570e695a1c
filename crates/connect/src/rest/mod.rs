//! The worker's REST API.

mod audit;
mod bodies;
mod config;
mod loggers;
mod metrics;
mod routes;
mod server;

pub use config::{RestConfig, is_listener_setting};
pub use loggers::{LogLevels, Loggers};
pub use routes::Api;
pub use server::{Handler, RestServer};

use axum::http::HeaderValue;
use bytes::Bytes;
use ottla_audit::{Effects, Resource};
use ottla_connect_api::json::Json;

use crate::group::Signature;
use crate::herder::RestError;

/// A parsed HTTP request.
pub struct Request {
    pub method: String,
    /// Path and query as they were sent.
    pub target: String,
    /// The percent-decoded path segments.
    pub path: Vec<String>,
    pub query: Vec<(String, String)>,
    /// `http` or `https`, for links.
    pub protocol: &'static str,
    /// `Host`, for links.
    pub host: String,
    /// The `Authorization` header, which is passed on if the request is forwarded.
    pub authorization: Option<HeaderValue>,
    /// The signature, if another worker sent the request.
    pub signature: Option<Signature>,
    pub body: Bytes,
}

impl Request {
    /// Returns all values of a query parameter.
    pub fn parameters(&self, name: &str) -> Vec<String> {
        let named = self.query.iter().filter(|(known, _)| known == name);
        named.map(|(_, value)| value.clone()).collect()
    }

    /// Returns whether a query parameter is `true`. As in Java, any other value is false.
    pub fn flag(&self, name: &str) -> bool {
        self.query.iter().any(|(known, value)| known == name && value.eq_ignore_ascii_case("true"))
    }
}

/// A response.
#[derive(Debug, Default)]
pub struct RestResponse {
    pub status: u16,
    pub location: Option<String>,
    pub body: Option<Json>,
    /// Plain text, in place of JSON.
    pub text: Option<String>,
    /// The objects that the request has changed, for the audit log.
    pub effects: Effects,
}

impl RestResponse {
    /// Creates a 200 response with a JSON body.
    pub fn ok(body: Json) -> RestResponse {
        RestResponse { status: 200, body: Some(body), ..RestResponse::default() }
    }

    /// Creates the health response for a worker that is still starting.
    pub fn starting() -> RestResponse {
        let body = health("starting", "Worker is still starting up.");
        RestResponse { status: 503, ..RestResponse::ok(body) }
    }

    /// Lists all objects that the request has changed.
    #[must_use]
    pub fn with_changes(self, changes: impl IntoIterator<Item = Resource>) -> RestResponse {
        RestResponse { effects: Effects::from_changes(changes), ..self }
    }

    /// Creates a response with no body.
    pub fn empty(status: u16) -> RestResponse {
        RestResponse { status, ..RestResponse::default() }
    }
}

/// Builds the response body for `GET /health`.
fn health(status: &str, message: &str) -> Json {
    Json::object([("status", Json::from(status)), ("message", message.into())])
}

impl From<RestError> for RestResponse {
    fn from(error: RestError) -> RestResponse {
        let body = Json::object([
            ("error_code", Json::Integer(i64::from(error.status))),
            ("message", error.message.into()),
        ]);
        RestResponse { status: error.status, body: Some(body), ..RestResponse::default() }
    }
}
