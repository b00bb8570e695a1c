//! Middleware for requests that local state alone cannot serve. Writes are forwarded to the leader.
//! A read that finds nothing is retried if another instance has just written new records.

use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use axum::extract::{Request, State};
use axum::http::header::{AUTHORIZATION, CONTENT_TYPE, HeaderName};
use axum::http::request::Parts;
use axum::http::{HeaderValue, Method, StatusCode};
use axum::middleware::Next;
use axum::response::{IntoResponse as _, Response};
use bytes::Bytes;
use ottla_audit::Effects;
use ottla_http_client::{HttpError, escaped};
use ottla_http_server::read_body;
use tokio::time::Instant;

use super::audit::Unrecorded;
use super::request_context::body_error;
use super::{App, PathContext, REQUEST_BYTES_MAX};
use crate::election::{Identity, Leader};
use crate::error::{RestError, RetryPolicy};
use crate::service::Service;

/// How long a write is retried.
const RETRY_TIMEOUT: Duration = Duration::from_secs(20);
/// Backoff between attempts, which lets a competing instance finish its own writes.
const RETRY_BACKOFF: Duration = Duration::from_millis(50);

/// Timeout for fetching the topic's end offset before a 404 is returned for a subject or setting.
const END_OFFSET_TIMEOUT: Duration = Duration::from_millis(120);
/// Timeout for fetching that offset for a schema ID, and for catching up to it.
const READ_MAX: Duration = Duration::from_secs(2);

/// Marks a request that comes from another instance.
pub(super) const FORWARDED: HeaderName = HeaderName::from_static("x-forward");

/// Marks the retry of a request that may have taken effect although its response was lost.
pub(super) const RETRIED: HeaderName = HeaderName::from_static("x-repeated");

/// Headers that are copied to a forwarded request.
const FORWARDED_HEADERS: [HeaderName; 3] = [AUTHORIZATION, CONTENT_TYPE, RETRIED];

/// Routes a write to the leader, with retries.
///
/// If the leader is unreachable and can be fenced through transactions, this instance performs the
/// write itself. A crashed leader therefore blocks writes only until the connection attempt fails.
pub(super) async fn route_to_leader(
    State(app): State<Arc<App>>,
    request: Request,
    next: Next,
) -> Response {
    if request.extensions().get::<Unrecorded>().is_some() {
        return next.run(request).await;
    }
    let (mut parts, body) = request.into_parts();
    let body = match read_body(body, REQUEST_BYTES_MAX).await {
        Ok(body) => body,
        Err(error) => return body_error(error).into_response(),
    };
    let service = match app.started().await {
        Ok(service) => service,
        Err(error) => return error.into_response(),
    };
    let deadline = Instant::now() + RETRY_TIMEOUT;
    loop {
        let leader = match forward_target(service, &parts).await {
            Ok(leader) => leader,
            Err(error) => return error.into_response(),
        };
        let forwarded = match leader {
            Some(leader) => forward(service, &leader, &parts, &body).await,
            None => None,
        };
        let response = match forwarded {
            Some(response) => response,
            None => next.clone().run(clone_request(&parts, &body)).await,
        };
        let retry = response.extensions().get::<RetryPolicy>().copied();
        let may_retry = match retry {
            None | Some(RetryPolicy::Never) => false,
            Some(RetryPolicy::IfIdempotent) => is_idempotent(&parts),
            Some(RetryPolicy::Always) => true,
        };
        if retry == Some(RetryPolicy::IfIdempotent) {
            parts.headers.insert(RETRIED, HeaderValue::from_static("true"));
        }
        if !may_retry || Instant::now() > deadline {
            return response;
        }
        tokio::time::sleep(RETRY_BACKOFF).await;
    }
}

/// Returns true if repeating a successful request gives the same response, which is not the case
/// for a DELETE.
fn is_idempotent(parts: &Parts) -> bool {
    parts.method != Method::DELETE
}

/// Returns the instance to forward a write to, or `None` to handle it locally.
async fn forward_target(service: &Service, parts: &Parts) -> Result<Option<Identity>, RestError> {
    // Do not forward a request twice, because two instances may briefly disagree about the leader.
    if parts.headers.contains_key(FORWARDED) && service.config.is_leader_eligible {
        return Ok(None);
    }
    match service.election().await.term().await?.leader {
        Leader::Here => Ok(None),
        Leader::There(identity) => Ok(Some(identity)),
        Leader::Nobody => Err(RestError::unknown_leader()),
    }
}

/// Forwards a write to the leader. Returns `None` if the leader is unreachable and this instance
/// may write instead.
async fn forward(
    service: &Service,
    leader: &Identity,
    parts: &Parts,
    body: &Bytes,
) -> Option<Response> {
    let path = parts.uri.path_and_query().map_or("/", |path| path.as_str());
    let context = parts.extensions.get::<PathContext>();
    let path = context.map_or_else(
        || path.to_owned(),
        |PathContext(name)| format!("/contexts/{}{path}", escaped(name)),
    );
    let uri = format!("{}{path}", leader.request_url());
    let mut request = axum::http::Request::builder().method(&parts.method).uri(uri);
    request = request.header(FORWARDED, "true");
    for name in FORWARDED_HEADERS {
        if let Some(value) = parts.headers.get(&name) {
            request = request.header(name, value);
        }
    }
    let request = match request.body(body.clone()) {
        Ok(request) => request,
        Err(error) => return Some(RestError::forwarding_failed(error.to_string()).into_response()),
    };
    let failed = |retry: RetryPolicy, error: &dyn std::fmt::Display| {
        tracing::info!(%error, "cannot forward a request to the leader");
        let message = format!("Error while forwarding the request: {error}");
        Some(RestError { retry, ..RestError::forwarding_failed(message) }.into_response())
    };
    let limit = service.config.forward_timeout;
    let reply = tokio::select! {
        reply = service.http.exchange(request, limit) => reply,
        // A hung process or a failed machine may never close the connection.
        () = service.election().await.wait_for_leader_change(leader), if is_idempotent(parts) => {
            return failed(RetryPolicy::IfIdempotent, &"another instance was elected");
        }
    };
    match reply {
        Ok(reply) => {
            // Catch up so that the client can read its own write from this instance.
            if let Err(error) = service.store.catch_up().await {
                tracing::warn!(%error, "cannot read up to the leader's last change: schemas may be stale");
            }
            if let Some(effects) = parts.extensions.get::<Effects>()
                && let Some(value) = reply.headers().get(Effects::HEADER)
            {
                effects.add_header(value.as_bytes());
            }
            let status = reply.status();
            let body = reply.into_body();
            let mut response = Response::new(Body::from(body));
            *response.status_mut() = status;
            Some(response)
        }
        Err(HttpError::Connect { .. })
            if leader.transactional && service.config.is_leader_eligible =>
        {
            tracing::info!(leader = leader.authority(), "leader is gone, writing on this instance");
            None
        }
        Err(error @ HttpError::Connect { .. }) => failed(RetryPolicy::Always, &error),
        Err(error) => failed(RetryPolicy::IfIdempotent, &error),
    }
}

/// Retries a read that returned 404 if another instance has written new records in the meantime.
///
/// Clients skip or reject a record whose schema ID is unknown. An ID is therefore reported as
/// unknown only after this instance has caught up, even on the leader, which may have just been
/// elected or fenced. Other reads fall back to the local result if the brokers do not respond.
pub(super) async fn retry_not_found(
    State(app): State<Arc<App>>,
    request: Request,
    next: Next,
) -> Response {
    let path = request.uri().path();
    let is_by_id = path.starts_with("/schemas/ids/") || path.starts_with("/schemas/guids/");
    let service = app.service.get();
    let Some(service) = service.filter(|service| is_by_id || !service.is_leader()) else {
        return next.run(request).await;
    };
    let (parts, body) = request.into_parts();
    let body = match read_body(body, REQUEST_BYTES_MAX).await {
        Ok(body) => body,
        Err(error) => return body_error(error).into_response(),
    };
    let position = service.store.position();
    let response = next.clone().run(clone_request(&parts, &body)).await;
    if response.status() != StatusCode::NOT_FOUND {
        return response;
    }
    let store = &service.store;
    let has_advanced = async {
        let timeout = if is_by_id { READ_MAX } else { END_OFFSET_TIMEOUT };
        let end = tokio::time::timeout(timeout, store.shared_committed_end()).await.ok()?.ok()?;
        if end <= position {
            return Some(false);
        }
        tokio::time::timeout(READ_MAX, store.wait_until_applied(end)).await.ok()?.ok()?;
        Some(true)
    };
    match has_advanced.await {
        Some(true) => next.run(clone_request(&parts, &body)).await,
        None if is_by_id => RestError::store(format!(
            "Error in the backend data store: this instance does not know the schema, and cannot \
             read the end of the topic {}; check that the brokers are available",
            service.config.topic
        ))
        .into_response(),
        Some(false) | None => response,
    }
}

fn clone_request(parts: &Parts, body: &Bytes) -> Request {
    Request::from_parts(parts.clone(), Body::from(body.clone()))
}
