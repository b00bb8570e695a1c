//! Extracts the parameters and body of a request.

use std::sync::Arc;

use axum::extract::{FromRequest, Request};
use axum::http::header::CONTENT_TYPE;
use bytes::Bytes;
use ottla_http_server::{BodyError, parameters, read_json};
use ottla_registry::state::subject::DEFAULT_CONTEXT;
use ottla_registry::state::{Entry, Registry, Request as Change, Response, Subject};
use serde::de::DeserializeOwned;

use super::forward::REPEATED;
use super::{App, PathContext, REQUEST_BYTES_MAX};
use crate::error::Refusal;
use crate::service::Service;
use crate::writer::Decided;

/// Accepted request content types. A body without a content type is also treated as JSON.
const BODY_TYPES: [&str; 4] = [
    "application/vnd.schemaregistry.v1+json",
    "application/vnd.schemaregistry+json",
    "application/json",
    "application/octet-stream",
];

/// A request to a registry that has finished loading.
#[derive(Clone)]
pub(super) struct Call {
    app: Arc<App>,
    parameters: Vec<(String, String)>,
    context: String,
    body: Bytes,
    /// True if this is a retry of a request that may already have taken effect.
    pub(super) is_repeated: bool,
}

impl FromRequest<Arc<App>> for Call {
    type Rejection = Refusal;

    async fn from_request(request: Request, app: &Arc<App>) -> Result<Self, Refusal> {
        check_type(&request)?;
        app.started().await?;
        let parameters = parameters(request.uri().query().unwrap_or_default());
        let is_repeated = request.headers().contains_key(REPEATED);
        let context = request
            .extensions()
            .get::<PathContext>()
            .map_or(DEFAULT_CONTEXT, |PathContext(name)| name)
            .to_owned();
        let body = read_json(request.into_body(), REQUEST_BYTES_MAX).await.map_err(unread)?;
        Ok(Self { app: Arc::clone(app), parameters, context, body, is_repeated })
    }
}

/// Drops the new version from a decision if the request is a retry that has already created it.
pub(super) fn once(
    is_repeated: bool,
    registry: &Registry,
    response: Response,
    entries: Vec<Entry>,
) -> (Response, Vec<Entry>) {
    if is_repeated { registry.without_repetition(response, entries) } else { (response, entries) }
}

/// Returns the error response for a body that could not be read.
pub(super) fn unread(error: BodyError) -> Refusal {
    let status = error.status().as_u16();
    match error {
        BodyError::TooLarge => {
            let message = format!("The request body must be at most {} bytes", REQUEST_BYTES_MAX);
            Refusal::plain(status, message)
        }
        _ => Refusal::plain(status, format!("The body cannot be read: {error}")),
    }
}

/// Rejects content types other than JSON, which also blocks HTML form submissions.
fn check_type(request: &Request) -> Result<(), Refusal> {
    let Some(given) = request.headers().get(CONTENT_TYPE) else { return Ok(()) };
    let given = given.to_str().unwrap_or_default();
    let given = given.split(';').next().unwrap_or_default().trim();
    if BODY_TYPES.iter().any(|known| known.eq_ignore_ascii_case(given)) {
        Ok(())
    } else {
        Err(Refusal::plain(415, "HTTP 415 Unsupported Media Type"))
    }
}

impl Call {
    pub(super) fn service(&self) -> Result<&Service, Refusal> {
        self.app.service.get().ok_or_else(Refusal::unknown_leader)
    }

    /// Runs a query on the state.
    pub(super) fn read<T>(
        &self,
        question: impl FnOnce(&Registry) -> Result<T, Refusal>,
    ) -> Result<T, Refusal> {
        self.service()?.store.read(question)
    }

    /// Runs an expensive query on a blocking thread, so that it does not delay other requests.
    pub(super) async fn compute<T: Send + 'static>(
        &self,
        question: impl FnOnce(&Self, &Registry) -> Result<T, Refusal> + Send + 'static,
    ) -> Result<T, Refusal> {
        let call = self.clone();
        let store = Arc::clone(&self.service()?.store);
        let answer = move || store.read(|registry| question(&call, registry));
        let answer = tokio::task::spawn_blocking(answer).await;
        answer.map_err(|error| Refusal::plain(500, error.to_string()))?
    }

    pub(super) async fn write(&self, change: Change) -> Result<Response, Refusal> {
        let is_repeated = self.is_repeated;
        self.change(move |registry| {
            let (response, entries) = registry.decide_change(change)?;
            Ok(once(is_repeated, registry, response, entries))
        })
        .await
    }

    /// Decides and commits a write.
    pub(super) async fn change<T: Send + 'static>(
        &self,
        decide: impl FnOnce(&Registry) -> Decided<T> + Send + 'static,
    ) -> Result<T, Refusal> {
        self.service()?.write(decide).await
    }

    /// Parses a subject name. An unqualified name is placed in the path's context.
    pub(super) fn subject(&self, name: &str) -> Subject {
        Subject::parse_within(name, &self.context)
    }

    /// Parses a subject name and resolves any alias.
    pub(super) fn resolved(&self, name: &str) -> Result<Subject, Refusal> {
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
    pub(super) fn page<T>(&self, items: impl IntoIterator<Item = T>) -> Result<Vec<T>, Refusal> {
        let offset = usize::try_from(self.number("offset", 0)?).unwrap_or_default();
        let limit = self.number("limit", -1)?;
        let limit = usize::try_from(limit).ok().filter(|limit| *limit > 0).unwrap_or(usize::MAX);
        Ok(items.into_iter().skip(offset).take(limit).collect())
    }

    pub(super) fn number(&self, name: &str, default: i32) -> Result<i32, Refusal> {
        let number = self.text(name).map_or(Ok(default), str::parse);
        number.map_err(|_| Refusal::plain(404, "HTTP 404 Not Found"))
    }

    /// Deserializes the JSON body.
    pub(super) fn body<T: DeserializeOwned>(&self) -> Result<T, Refusal> {
        serde_json::from_slice(&self.body).map_err(|error| Refusal::plain(400, error.to_string()))
    }
}
