//! Sends REST requests to other workers.

use std::time::Duration;

use axum::http::{HeaderValue, Request as HttpRequest, header};
use bytes::Bytes;
use ottla_audit::Effects;
use ottla_connect_api::json::Json;
use ottla_http_client::HttpClient;

use super::signature::{self, Signature};
use crate::herder::{RestError, RestResult};
use crate::rest::{Request, RestResponse};

/// The overall request timeout. Each operation on the other worker has its own, shorter timeout.
const TIMEOUT: Duration = Duration::from_mins(5);

/// A request to another worker.
pub struct Message<'a> {
    pub method: &'a str,
    /// Path and query.
    pub target: &'a str,
    pub body: Bytes,
    /// The signature, if a worker originated the request.
    pub signature: Option<&'a Signature>,
    /// The `Authorization` header, if a user originated the request.
    pub authorization: Option<&'a HeaderValue>,
}

/// Forwards a user's request to the worker at `url`, such as `http://10.0.0.7:8083/`, and returns
/// the response.
///
/// # Errors
/// Fails if the worker is unreachable.
pub async fn forward(
    client: &HttpClient,
    url: &str,
    request: &Request,
    may_forward: bool,
) -> RestResult<RestResponse> {
    let separator = if request.target.contains('?') { '&' } else { '?' };
    let message = Message {
        method: &request.method,
        target: &format!("{}{separator}forward={may_forward}", request.target),
        body: request.body.clone(),
        signature: request.signature.as_ref(),
        authorization: request.authorization.as_ref(),
    };
    let mut response = send(client, url, message).await?;
    // `Location` must point to the worker that the user contacted.
    let own = format!("{}://{}/", request.protocol, request.host);
    response.location = response.location.map(|location| location.replacen(url, &own, 1));
    Ok(response)
}

/// Returns the `host:port` part of a worker's URL.
pub fn authority(url: &str) -> &str {
    let rest = url.split_once("://").map_or(url, |(_, rest)| rest);
    rest.split_once('/').map_or(rest, |(authority, _)| authority)
}

/// Sends a request to the worker at `url`.
///
/// # Errors
/// Fails if the worker is unreachable.
pub async fn send(
    client: &HttpClient,
    url: &str,
    message: Message<'_>,
) -> RestResult<RestResponse> {
    let failed = |error: &dyn std::fmt::Display| {
        RestError::internal(format!("IO Error trying to forward REST request: {url}: {error}"))
    };
    let mut outgoing = HttpRequest::builder()
        .method(message.method)
        .uri(format!("{}{}", url.trim_end_matches('/'), message.target))
        .header(header::CONTENT_TYPE, "application/json");
    if let Some(signature) = message.signature {
        let [algorithm, value] = signature::HEADERS;
        outgoing = outgoing.header(algorithm, &signature.algorithm).header(value, &signature.value);
    }
    if let Some(authorization) = message.authorization {
        outgoing = outgoing.header(header::AUTHORIZATION, authorization);
    }
    let outgoing = outgoing.body(message.body).map_err(|error| failed(&error))?;
    let response = client.exchange(outgoing, TIMEOUT).await.map_err(|error| failed(&error))?;
    let status = response.status().as_u16();
    let location = response
        .headers()
        .get(header::LOCATION)
        .and_then(|value| value.to_str().ok())
        .map(str::to_owned);
    let effects = Effects::default();
    if let Some(value) = response.headers().get(Effects::HEADER) {
        effects.add_header(value.as_bytes());
    }
    let body = Json::parse(response.body()).ok();
    Ok(RestResponse { status, location, body, text: None, effects })
}

#[cfg(test)]
mod tests {
    use super::authority;

    #[test]
    fn addresses_of_both_protocols_have_hosts() {
        assert_eq!(authority("http://h:1/"), "h:1");
        assert_eq!(authority("http://h:1/a/b/"), "h:1");
        assert_eq!(authority("https://[::1]:8083/"), "[::1]:8083");
    }
}
