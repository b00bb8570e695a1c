//! Creates internal topics for streams groups on behalf of their members.
//!
//! The heartbeat response does not wait for the topics. A failure is reported in the next few
//! heartbeats, after which creation is retried.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_wire::ErrorCode;
use ottla_wire::messages::create_topics_request::CreatableTopic;
use ottla_wire::messages::create_topics_response::CreatableTopicResult;
use ottla_wire::messages::{CreateTopicsRequest, RequestBody, ResponseBody};
use parking_lot::Mutex;

use crate::broker::Broker;
use crate::internal_topics::CREATE_TIMEOUT_MS;
use crate::request::RequestContext;

/// Maximum number of pending or recently failed topics. Further topics are created on later
/// heartbeats.
const ATTEMPTS_MAX: usize = 1_000;

/// Topic creation attempts, by topic name. Clones share the same state.
#[derive(Clone, Debug, Default)]
pub(crate) struct StreamsTopics(Arc<Mutex<BTreeMap<String, Attempt>>>);

#[derive(Debug)]
enum Attempt {
    InProgress,
    Failed { message: String, until_ms: i64 },
}

impl StreamsTopics {
    /// Starts creating the topics as the client's principal, without waiting. Failures are kept for
    /// `retention_ms`.
    pub(crate) fn create(
        &self,
        broker: &Broker,
        context: &RequestContext,
        topics: Vec<CreatableTopic>,
        retention_ms: i64,
    ) {
        let topics = self.mark_pending(topics, broker.clock.now_ms());
        if topics.is_empty() {
            return;
        }
        let attempts = self.clone();
        let clock = Arc::clone(&broker.clock);
        let creator = broker.topics.clone();
        let context = context.clone();
        tokio::spawn(async move {
            let names: Vec<String> = topics.iter().map(|topic| topic.name.clone()).collect();
            let request =
                CreateTopicsRequest { topics, timeout_ms: CREATE_TIMEOUT_MS, ..Default::default() };
            let body = RequestBody::CreateTopics(Box::new(request));
            let response = creator.send_audited(body, context.requester()).await;
            attempts.complete(&names, &response, clock.now_ms().saturating_add(retention_ms));
        });
    }

    /// Returns the topics whose creation failed recently, with the reasons.
    pub(crate) fn failures<'a>(
        &self,
        topics: impl IntoIterator<Item = &'a str>,
        now_ms: i64,
    ) -> Vec<(&'a str, String)> {
        let attempts = self.0.lock();
        let failure = |topic: &'a str| match attempts.get(topic)? {
            Attempt::Failed { message, until_ms } if *until_ms > now_ms => {
                Some((topic, message.clone()))
            }
            _ => None,
        };
        topics.into_iter().filter_map(failure).collect()
    }

    /// Marks topics as pending and returns them, skipping any that are already pending or failed
    /// recently.
    fn mark_pending(&self, mut topics: Vec<CreatableTopic>, now_ms: i64) -> Vec<CreatableTopic> {
        let mut attempts = self.0.lock();
        attempts.retain(|_, attempt| match attempt {
            Attempt::InProgress => true,
            Attempt::Failed { until_ms, .. } => *until_ms > now_ms,
        });
        topics.retain(|topic| {
            let is_free = attempts.len() < ATTEMPTS_MAX && !attempts.contains_key(&topic.name);
            if is_free {
                attempts.insert(topic.name.clone(), Attempt::InProgress);
            }
            is_free
        });
        topics
    }

    /// Records the controller's response. Failures are kept until `until_ms`.
    fn complete(&self, names: &[String], result: &Result<ResponseBody, ErrorCode>, until_ms: i64) {
        let failures: Vec<(&str, String)> = match result {
            Ok(ResponseBody::CreateTopics(response)) => {
                response.topics.iter().filter_map(failure).collect()
            }
            Ok(_) => unreachable!("unexpected controller response"),
            Err(code) => {
                names.iter().map(|name| (name.as_str(), code.message().to_owned())).collect()
            }
        };
        let mut attempts = self.0.lock();
        for name in names {
            attempts.remove(name);
        }
        for (name, message) in failures {
            tracing::warn!(topic = name, %message, "cannot create internal topic of a streams group");
            attempts.insert(name.to_owned(), Attempt::Failed { message, until_ms });
        }
    }
}

/// Returns the name and error of a topic that was not created. An existing topic is not a failure,
/// because another broker created it first.
fn failure(topic: &CreatableTopicResult) -> Option<(&str, String)> {
    let code = ErrorCode::from_code(topic.error_code);
    if matches!(code, ErrorCode::None | ErrorCode::TopicAlreadyExists) {
        return None;
    }
    let message = topic.error_message.as_deref().filter(|message| !message.is_empty());
    Some((&topic.name, message.unwrap_or(code.message()).to_owned()))
}

#[cfg(test)]
mod tests {
    use ottla_wire::messages::CreateTopicsResponse;

    use super::*;

    fn topics(count: usize) -> Vec<CreatableTopic> {
        let topic = |index| CreatableTopic { name: format!("t{index:04}"), ..Default::default() };
        (0..count).map(topic).collect()
    }

    fn response_with(errors: &[(&str, ErrorCode)]) -> Result<ResponseBody, ErrorCode> {
        let topics = errors.iter().map(|(name, code)| CreatableTopicResult {
            name: (*name).to_owned(),
            error_code: code.code(),
            error_message: Some("no room".to_owned()),
            ..Default::default()
        });
        let response = CreateTopicsResponse { topics: topics.collect(), ..Default::default() };
        Ok(ResponseBody::CreateTopics(Box::new(response)))
    }

    #[test]
    fn topics_are_retried_after_their_failure_was_reported() {
        let attempts = StreamsTopics::default();
        assert_eq!(attempts.mark_pending(topics(3), 0).len(), 3);
        assert_eq!(
            attempts.mark_pending(topics(3), 0).len(),
            0,
            "the topics are already being created"
        );
        let names: Vec<String> = topics(3).into_iter().map(|topic| topic.name).collect();
        let errors = [
            ("t0000", ErrorCode::None),
            ("t0001", ErrorCode::TopicAlreadyExists),
            ("t0002", ErrorCode::InvalidReplicationFactor),
        ];
        attempts.complete(&names, &response_with(&errors), 10);
        let names = || names.iter().map(String::as_str);
        assert_eq!(attempts.failures(names(), 9), [("t0002", "no room".to_owned())]);
        assert_eq!(attempts.mark_pending(topics(3), 9).len(), 2);
        assert_eq!(attempts.failures(names(), 10), []);
        assert_eq!(attempts.mark_pending(topics(3), 10).len(), 1);
    }

    #[test]
    fn pending_topics_are_bounded() {
        let attempts = StreamsTopics::default();
        assert_eq!(attempts.mark_pending(topics(ATTEMPTS_MAX + 5), 0).len(), ATTEMPTS_MAX);
    }
}
