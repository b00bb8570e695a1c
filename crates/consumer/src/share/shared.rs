//! State that the consumer and its tasks share, and the tasks that send requests to the leaders.

use std::sync::Arc;

use ottla_client_core::{ApiError, Cluster, Error, Target};
use ottla_wire::{ErrorCode, Uuid};
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::Instant;

use super::config::ShareConsumerConfig;
use super::messages;
use super::sessions::{Request, Response, Sessions};

pub(super) struct Shared {
    pub(super) cluster: Cluster,
    pub(super) config: ShareConsumerConfig,
    /// Chosen by the member, and kept when it joins again.
    pub(super) member_id: String,
    pub(super) sessions: Mutex<Sessions>,
    /// The first error that no poll has returned yet.
    pub(super) error: Mutex<Option<Error>>,
    /// Wakes the call of the consumer that waits.
    pub(super) changed: Notify,
}

impl Shared {
    pub(super) fn new(cluster: Cluster, config: ShareConsumerConfig) -> Self {
        let mut bytes = [0; 16];
        cluster.random().fill(&mut bytes);
        Self {
            member_id: Uuid::from_random(bytes).to_string(),
            sessions: Mutex::new(Sessions::new(&config)),
            cluster,
            config,
            error: Mutex::default(),
            changed: Notify::new(),
        }
    }

    /// Sends each request in a task of its own. A response is followed by the acknowledgements that have waited for it.
    pub(super) fn send(self: &Arc<Self>, requests: Vec<Request>) {
        for request in requests {
            let shared = Arc::clone(self);
            tokio::spawn(async move {
                let outcome = shared.exchange(&request).await;
                shared.report_errors(&request, &outcome);
                let mut sessions = shared.sessions.lock();
                sessions.responded(request.node, request.epoch, outcome, Instant::now());
                let next = sessions.acknowledgements();
                drop(sessions);
                shared.send(next);
                shared.changed.notify_one();
            });
        }
    }

    /// Keeps an error for the next poll, unless another attempt may succeed.
    pub(super) fn report(&self, operation: &str, error: &Error) {
        let group = &self.config.group_id;
        if error.is_retriable() || matches!(error, Error::Timeout { .. }) {
            tracing::debug!(%group, %error, "{operation} failed, will retry");
            return;
        }
        let error = match error.code() {
            Some(code @ ErrorCode::GroupAuthorizationFailed) => {
                let message = Some(format!("Not authorized to access group: {group}"));
                ApiError { code, message }.into()
            }
            _ => error.clone(),
        };
        self.error.lock().get_or_insert(error);
        self.changed.notify_one();
    }

    async fn exchange(&self, request: &Request) -> Result<Response, Error> {
        let (config, target) = (&self.config, Target::Node(request.node));
        let Some(fetch) = &request.fetch else {
            let (message, versions) =
                messages::acknowledge_request(config, &self.member_id, request);
            let build = |_| message.clone();
            let (response, _) = self.cluster.attempt(&target, &versions, &build, None).await?;
            return messages::acknowledge_response(response);
        };
        let (message, versions) = messages::fetch_request(config, &self.member_id, request, fetch);
        let build = |_| message.clone();
        let timeout = Some(config.client.request_timeout.saturating_add(fetch.wait_max));
        let (response, _) = self.cluster.attempt(&target, &versions, &build, timeout).await?;
        messages::fetch_response(response, fetch, config.check_crcs)
    }

    /// Reports the errors of fetching; those of acknowledgements are their results.
    fn report_errors(&self, request: &Request, outcome: &Result<Response, Error>) {
        let (group, node) = (&self.config.group_id, request.node);
        let response = match outcome {
            Ok(response) => response,
            Err(error) => {
                self.cluster.suspect(&Target::Node(node), error);
                if error.code() == Some(ErrorCode::ShareSessionLimitReached) {
                    tracing::warn!(%group, node, "the broker has no room for another share session, will retry");
                } else if request.epoch > 0 && error.is_retriable() {
                    tracing::warn!(%group, node, %error, "share session lost: its unacknowledged records will be delivered again");
                }
                if request.fetch.is_some() {
                    self.report("ShareFetch", error);
                }
                return;
            }
        };
        for (_, partition, decoder) in &response.fetched {
            match decoder {
                Ok(_) => {}
                Err(refusal) if refusal.code == ErrorCode::UnknownServerError => {
                    tracing::warn!(%group, %partition, %refusal, "ShareFetch failed, will retry");
                }
                Err(ApiError { code: code @ ErrorCode::TopicAuthorizationFailed, .. }) => {
                    let message =
                        Some(format!("Not authorized to access topics: [{}]", partition.topic));
                    self.report("ShareFetch", &ApiError { code: *code, message }.into());
                }
                Err(refusal) => {
                    self.cluster.metadata_is_stale();
                    self.report("ShareFetch", &refusal.clone().into());
                }
            }
        }
    }
}
