//! Extracts the parameters and body of a request.

use std::sync::Arc;

use axum::extract::{FromRequest, Request};
use axum::http::header::CONTENT_TYPE;
use bytes::Bytes;
use ottla_audit::{Effects, Outcome, Status};
use ottla_http_server::{BodyError, parameters, read_json};
use ottla_registry::state::subject::DEFAULT_CONTEXT;
use ottla_registry::state::{Entry, Registry, Request as Change, Response, Subject};
use serde::de::DeserializeOwned;
use tokio::sync::oneshot;

use super::audit::Unrecorded;
use super::forward::RETRIED;
use super::{App, PathContext, REQUEST_BYTES_MAX, effects};
use crate::error::{RestError, RetryPolicy};
use crate::service::Service;
use crate::writer::DecisionResult;

/// Accepted request content types. A body without a content type is also treated as JSON.
const BODY_TYPES: [&str; 4] = [
    "application/vnd.schemaregistry.v1+json",
    "application/vnd.schemaregistry+json",
    "application/json",
    "application/octet-stream",
];

/// A request to a registry that has finished loading.
#[derive(Clone)]
pub(super) struct RequestContext {
    app: Arc<App>,
    parameters: Vec<(String, String)>,
    context: String,
    body: Bytes,
    /// True if this is a retry of a request that may already have taken effect.
    pub(super) is_retry: bool,
    unrecorded: Option<Unrecorded>,
    /// Set if the request is audited.
    effects: Option<Effects>,
}

impl FromRequest<Arc<App>> for RequestContext {
    type Rejection = RestError;

    async fn from_request(request: Request, app: &Arc<App>) -> Result<Self, RestError> {
        check_type(&request)?;
        app.started().await?;
        let parameters = parameters(request.uri().query().unwrap_or_default());
        let is_retry = request.headers().contains_key(RETRIED);
        let context = request
            .extensions()
            .get::<PathContext>()
            .map_or(DEFAULT_CONTEXT, |PathContext(name)| name)
            .to_owned();
        let unrecorded = request.extensions().get::<Unrecorded>().cloned();
        let effects = request.extensions().get::<Effects>().cloned();
        let body = read_json(request.into_body(), REQUEST_BYTES_MAX).await.map_err(body_error)?;
        Ok(Self { app: Arc::clone(app), parameters, context, body, is_retry, unrecorded, effects })
    }
}

/// Drops the new version from a decision if the request is a retry that has already created it.
pub(super) fn deduplicate(
    is_retry: bool,
    registry: &Registry,
    response: Response,
    entries: Vec<Entry>,
) -> (Response, Vec<Entry>) {
    if is_retry { registry.without_repetition(response, entries) } else { (response, entries) }
}

/// Returns the error response for a body that could not be read.
pub(super) fn body_error(error: BodyError) -> RestError {
    let status = error.status().as_u16();
    match error {
        BodyError::TooLarge => {
            let message = format!("The request body must be at most {} bytes", REQUEST_BYTES_MAX);
            RestError::plain(status, message)
        }
        _ => RestError::plain(status, format!("The body cannot be read: {error}")),
    }
}

/// Rejects content types other than JSON, which also blocks HTML form submissions.
fn check_type(request: &Request) -> Result<(), RestError> {
    let Some(content_type) = request.headers().get(CONTENT_TYPE) else { return Ok(()) };
    let content_type = content_type.to_str().unwrap_or_default();
    let content_type = content_type.split(';').next().unwrap_or_default().trim();
    if BODY_TYPES.iter().any(|known| known.eq_ignore_ascii_case(content_type)) {
        Ok(())
    } else {
        Err(RestError::plain(415, "HTTP 415 Unsupported Media Type"))
    }
}

impl RequestContext {
    pub(super) fn service(&self) -> Result<&Service, RestError> {
        self.app.service.get().ok_or_else(RestError::unknown_leader)
    }

    /// Runs a query on the state.
    pub(super) fn read<T>(
        &self,
        query: impl FnOnce(&Registry) -> Result<T, RestError>,
    ) -> Result<T, RestError> {
        self.service()?.store.read(query)
    }

    /// Runs an expensive query on a blocking thread, so that it does not delay other requests.
    pub(super) async fn compute<T: Send + 'static>(
        &self,
        query: impl FnOnce(&Self, &Registry) -> Result<T, RestError> + Send + 'static,
    ) -> Result<T, RestError> {
        let call = self.clone();
        let store = Arc::clone(&self.service()?.store);
        let run = move || store.read(|registry| query(&call, registry));
        let run = tokio::task::spawn_blocking(run).await;
        run.map_err(|error| RestError::plain(500, error.to_string()))?
    }

    pub(super) async fn write(&self, change: Change) -> Result<Response, RestError> {
        let is_retry = self.is_retry;
        self.change(move |registry| {
            let (response, entries) = registry.decide_change(change)?;
            Ok(deduplicate(is_retry, registry, response, entries))
        })
        .await
    }

    /// Evaluates and commits a write.
    pub(super) async fn change<T: Send + 'static>(
        &self,
        decide: impl FnOnce(&Registry) -> DecisionResult<T> + Send + 'static,
    ) -> Result<T, RestError> {
        let Some(unrecorded) = self.unrecorded.clone() else { return self.commit(decide).await };
        self.compute(move |_, registry| match decide(registry) {
            Ok((response, entries)) if entries.is_empty() => Ok(response),
            _ => Err(unrecorded.rejection()),
        })
        .await
    }

    /// Commits a write, and adds what it has changed to the request's effects.
    async fn commit<T: Send + 'static>(
        &self,
        decide: impl FnOnce(&Registry) -> DecisionResult<T> + Send + 'static,
    ) -> Result<T, RestError> {
        let service = self.service()?;
        let Some(effects) = &self.effects else { return service.write(decide).await };
        let (sender, mut receiver) = oneshot::channel();
        let result = service.write(move |registry| {
            let (response, entries) = decide(registry)?;
            // The receiver is gone if the client has disconnected.
            let _ = sender.send(effects::describe(registry, &entries));
            Ok((response, entries))
        });
        let result = result.await;
        match (receiver.try_recv(), &result) {
            // The earlier attempt may have made the change.
            (Ok(changes), Ok(_)) if changes.is_empty() && self.is_retry => {}
            (Ok(changes), Ok(_)) => effects.add(Status::Success, changes),
            (Ok(changes), Err(error)) if error.retry != RetryPolicy::Always => {
                effects.add(Outcome::from_http_status(error.status).status, changes);
            }
            _ => {}
        }
        result
    }

    /// Parses a subject name. An unqualified name is placed in the path's context.
    pub(super) fn subject(&self, name: &str) -> Subject {
        Subject::parse_within(name, &self.context)
    }

    /// Parses a subject name and resolves any alias.
    pub(super) fn resolved(&self, name: &str) -> Result<Subject, RestError> {
        let subject = self.subject(name);
        self.read(|registry| Ok(registry.resolve(&subject)))
    }

    /// Returns the path's context as a settings scope, or `None` for the default context.
    pub(super) fn scope(&self) -> Option<Subject> {
        (self.context != DEFAULT_CONTEXT).then(|| Subject::of_context(&self.context))
    }

    pub(super) fn text(&self, name: &str) -> Option<&str> {
        let found = self.parameters.iter().find(|(known, _)| known == name);
        found.map(|(_, value)| value.as_str())
    }

    pub(super) fn texts(&self, name: &str) -> Vec<String> {
        let found = self.parameters.iter().filter(|(known, _)| known == name);
        found.map(|(_, value)| value.clone()).collect()
    }

    /// Returns a boolean parameter. As in Java, anything other than `true` is false.
    pub(super) fn flag(&self, name: &str) -> bool {
        self.text(name).is_some_and(|value| value.eq_ignore_ascii_case("true"))
    }

    /// Applies the `offset` and `limit` parameters to a list.
    pub(super) fn page<T>(&self, items: impl IntoIterator<Item = T>) -> Result<Vec<T>, RestError> {
        let offset = usize::try_from(self.number("offset", 0)?).unwrap_or_default();
        let limit = self.number("limit", -1)?;
        let limit = usize::try_from(limit).ok().filter(|limit| *limit > 0).unwrap_or(usize::MAX);
        Ok(items.into_iter().skip(offset).take(limit).collect())
    }

    pub(super) fn number(&self, name: &str, default: i32) -> Result<i32, RestError> {
        let number = self.text(name).map_or(Ok(default), str::parse);
        number.map_err(|_| RestError::plain(404, "HTTP 404 Not Found"))
    }

    /// Deserializes the JSON body.
    pub(super) fn body<T: DeserializeOwned>(&self) -> Result<T, RestError> {
        serde_json::from_slice(&self.body).map_err(|error| RestError::plain(400, error.to_string()))
    }
}
