//! Requests from a worker to the group leader: fencing a source's zombie producers, and writing new
//! task configurations.

use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use ottla_connect_api::config::Properties;
use ottla_connect_api::json::Json;
use ottla_connect_api::{BoxFuture, ConnectError};
use ottla_http_client::escaped;
use ottla_http_server::is_loopback;
use tokio::time::{Instant, sleep};

use super::forward::{Message, authority, send};
use super::member::Membership;
use super::signature::sign;
use crate::herder::{Herder, RestError, RestResult};
use crate::runtime::Fencing;
use crate::store::{TaskId, Unit, records};

/// How long to retry fencing, which allows time to elect a leader or distribute a new session key.
const FENCING_TIMEOUT: Duration = Duration::from_secs(60);
/// How long fencing may keep failing before a rebalance no longer explains it.
const WARNING_DELAY: Duration = Duration::from_secs(5);
const RETRY_BACKOFF: Duration = Duration::from_millis(500);

/// A worker's handle to the group leader.
#[derive(Clone)]
pub struct Leader {
    /// This worker's herder. The reference is weak because the herder owns this handle.
    herder: Weak<Herder>,
    membership: Arc<Membership>,
}

impl Leader {
    /// Creates a handle to the leader of the worker's group.
    pub fn new(herder: &Arc<Herder>, membership: Arc<Membership>) -> Leader {
        Leader { herder: Arc::downgrade(herder), membership }
    }

    fn herder(&self) -> RestResult<Arc<Herder>> {
        self.herder.upgrade().ok_or_else(|| RestError::internal("Worker is shutting down"))
    }

    /// Asks the leader once to fence a source's previous producers.
    async fn fence_once(&self, connector: &str) -> RestResult<()> {
        let herder = self.herder()?;
        if self.membership.is_leading() {
            // Run to completion even if the caller is dropped. The next attempt then waits for this
            // one, so a stale request cannot fence newer producers.
            let connector = connector.to_owned();
            let fenced = tokio::spawn(async move { herder.fence(&connector).await }).await;
            return fenced.unwrap_or_else(|error| Err(RestError::internal(error.to_string())));
        }
        self.send_request(&herder, "PUT", connector, "fence", Bytes::new()).await
    }

    /// Returns the error message for a failed request, with a hint if the leader may be unreachable
    /// from this machine.
    async fn with_hint(&self, error: &RestError) -> String {
        let is_remote_failure = error.status >= 500 && !self.membership.is_leading();
        if !is_remote_failure || !is_loopback(authority(&self.membership.leader_url().await)) {
            return error.message.clone();
        }
        format!(
            "{}; hint: the leader advertises a loopback address. If it runs on another machine, set `listeners` on \
             every worker, and for MirrorMaker also dedicated.mode.enable.internal.rest=true",
            error.message
        )
    }

    /// Asks the leader to write new task configurations for a connector.
    ///
    /// # Errors
    /// Fails if the leader is unreachable or rejects the configurations.
    pub async fn put_tasks(&self, connector: &str, tasks: Vec<Properties>) -> RestResult<()> {
        let herder = self.herder()?;
        if self.membership.is_leading() {
            return herder.put_tasks(connector, tasks).await;
        }
        let body = Json::Array(tasks.iter().map(records::properties).collect()).to_string();
        self.send_request(&herder, "POST", connector, "tasks", body.into()).await
    }

    async fn send_request(
        &self,
        herder: &Herder,
        method: &str,
        connector: &str,
        what: &str,
        body: Bytes,
    ) -> RestResult<()> {
        let url = self.membership.leader_url().await;
        let signature = herder.configs().session_key().map(|key| sign(key, &body));
        let target = format!("/connectors/{}/{what}", escaped(connector));
        let client = &herder.context.config.rest.client;
        let signature = signature.as_ref();
        let message = Message { method, target: &target, body, signature, authorization: None };
        let response = send(client, &url, message).await?;
        if response.status < 400 {
            return Ok(());
        }
        let message = response.body.as_ref().and_then(|body| body.get("message")?.as_str());
        Err(RestError::new(response.status, message.unwrap_or("the leader refused the request")))
    }
}

/// Returns whether a new leader or session key may resolve the error.
fn is_transient(error: &RestError) -> bool {
    matches!(error.status, 403 | 409 | 500..)
}

impl Fencing for Leader {
    fn fence<'a>(&'a self, connector: &'a str) -> BoxFuture<'a, Result<(), ConnectError>> {
        Box::pin(async move {
            let started_at = Instant::now();
            let mut has_warned = false;
            loop {
                let error = match self.fence_once(connector).await {
                    Ok(()) => return Ok(()),
                    Err(error) => error,
                };
                let detail = self.with_hint(&error).await;
                if !is_transient(&error) || started_at.elapsed() > FENCING_TIMEOUT {
                    return Err(ConnectError::connect("Failed to perform round of zombie fencing")
                        .caused_by(ConnectError::connect(detail)));
                }
                if !has_warned && started_at.elapsed() > WARNING_DELAY {
                    has_warned = true;
                    tracing::warn!(
                        connector,
                        "a task cannot start until the group's leader has fenced earlier producers: {detail}"
                    );
                } else {
                    tracing::debug!(connector, detail, "earlier producers not fenced yet");
                }
                sleep(RETRY_BACKOFF).await;
            }
        })
    }

    fn is_current<'a>(
        &'a self,
        id: &'a TaskId,
        generation: u64,
    ) -> BoxFuture<'a, Result<bool, ConnectError>> {
        Box::pin(async move {
            let Some(herder) = self.herder.upgrade() else { return Ok(false) };
            herder.read_configs().await?;
            let unit = Unit { connector: id.connector.clone(), task: Some(id.task) };
            let is_latest = herder.configs().generation(&id.connector) == generation;
            Ok(is_latest && self.membership.owns(&unit))
        })
    }
}
