//! Charges the partitions that a request creates or deletes to the client's mutation quota
//! (KIP-599).

use std::fmt;
use std::sync::{Arc, Mutex, PoisonError};

use ottla_security::quota::MutationQuotas;
use ottla_time::MonotonicMillis;
use ottla_wire::ErrorCode;

use crate::api_error::ApiError;

/// The requesting client's quota. The default is unlimited.
#[derive(Clone, Default)]
pub struct MutationQuota {
    client: Option<Client>,
}

#[derive(Clone)]
struct Client {
    quotas: Arc<Mutex<MutationQuotas>>,
    user: String,
    client_id: String,
}

impl fmt::Debug for MutationQuota {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let user = self.client.as_ref().map(|client| &client.user);
        formatter.debug_struct("MutationQuota").field("user", &user).finish_non_exhaustive()
    }
}

impl MutationQuota {
    /// Selects a client's quota from `quotas`.
    #[must_use]
    pub fn new(quotas: Arc<Mutex<MutationQuotas>>, user: &str, client_id: &str) -> Self {
        let user = user.to_owned();
        let client_id = client_id.to_owned();
        Self { client: Some(Client { quotas, user, client_id }) }
    }
}

/// A single request's mutations.
#[derive(Debug)]
pub(crate) struct Mutations {
    quota: MutationQuota,
    /// False for older clients, which do not understand the throttling error. Their requests
    /// succeed, and the next request is delayed.
    is_strict: bool,
    now: MonotonicMillis,
    delay_ms: i64,
}

impl Mutations {
    /// Tracks a request with the given `version`. The API can reject over-quota requests from
    /// version `first_strict` onward.
    pub fn new(
        quota: MutationQuota,
        first_strict: i16,
        version: i16,
        now: MonotonicMillis,
    ) -> Self {
        Self { quota, is_strict: version >= first_strict, now, delay_ms: 0 }
    }

    /// Counts partitions that are about to be created or deleted.
    ///
    /// # Errors
    /// The client has used up its quota.
    pub fn record(&mut self, partitions: usize) -> Result<(), ApiError> {
        let Some(Client { quotas, user, client_id }) = &self.quota.client else { return Ok(()) };
        let mut quotas = quotas.lock().unwrap_or_else(PoisonError::into_inner);
        let partitions = partitions as f64;
        if !self.is_strict {
            self.delay_ms = quotas.record(user, client_id, partitions, self.now.0);
            return Ok(());
        }
        quotas.record_strictly(user, client_id, partitions, self.now.0).map_err(|delay_ms| {
            self.delay_ms = delay_ms;
            ApiError::without_message(ErrorCode::ThrottlingQuotaExceeded)
        })
    }

    /// Returns the throttle time to report in the response.
    pub fn throttle_time_ms(&self) -> i32 {
        i32::try_from(self.delay_ms).unwrap_or(i32::MAX)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use ottla_security::quota::{Limits, QuotaKey, Windows};
    use ottla_wire::messages::create_partitions_request::CreatePartitionsTopic;
    use ottla_wire::messages::create_topics_request::CreatableTopic;
    use ottla_wire::messages::{
        CreatePartitionsRequest, CreateTopicsRequest, DeleteTopicsRequest, RequestBody,
        ResponseBody,
    };

    use super::*;
    use crate::fixture::TestController;
    use crate::request::Request;

    /// Returns a quota of one partition per second for every user, with a burst of eleven.
    fn one_per_second() -> Arc<Mutex<MutationQuotas>> {
        let key = QuotaKey::ControllerMutationRate;
        let entity = BTreeMap::from([("user".to_owned(), None)]);
        let values = BTreeMap::from([(key.name().to_owned(), 1.0)]);
        let mut quotas = MutationQuotas::new(Windows::default());
        quotas.set_limits(Limits::new(key, [(&entity, &values)].into_iter()));
        Arc::new(Mutex::new(quotas))
    }

    /// Sends a request and returns its error codes, throttle time and number of records.
    fn send(
        fixture: &mut TestController,
        quotas: &Arc<Mutex<MutationQuotas>>,
        body: impl Into<RequestBody>,
        version: i16,
    ) -> (Vec<i16>, i32, usize) {
        let quota = MutationQuota::new(Arc::clone(quotas), "u", "c");
        let (records, response) =
            fixture.run(Request::call(body, version, [1, 2]).with_quota(quota));
        let (codes, throttle_time_ms) =
            match response.into_body().expect("the controller should handle the request itself") {
                ResponseBody::CreateTopics(response) => (
                    response.topics.iter().map(|topic| topic.error_code).collect(),
                    response.throttle_time_ms,
                ),
                ResponseBody::DeleteTopics(response) => (
                    response.responses.iter().map(|topic| topic.error_code).collect(),
                    response.throttle_time_ms,
                ),
                ResponseBody::CreatePartitions(response) => (
                    response.results.iter().map(|topic| topic.error_code).collect(),
                    response.throttle_time_ms,
                ),
                other => panic!("{other:?}"),
            };
        (codes, throttle_time_ms, records.len())
    }

    fn create(topics: &[(&str, i32)]) -> CreateTopicsRequest {
        let topic = |(name, num_partitions): &(&str, i32)| CreatableTopic {
            name: (*name).to_owned(),
            num_partitions: *num_partitions,
            replication_factor: 1,
            ..CreatableTopic::default()
        };
        CreateTopicsRequest { topics: topics.iter().map(topic).collect(), ..Default::default() }
    }

    #[test]
    fn partitions_over_the_quota_are_rejected_until_it_has_grown() {
        let mut fixture = TestController::with_brokers(&[1]);
        let quotas = one_per_second();
        let first = create(&[("a", 10), ("b", 3), ("c", 1)]);
        assert_eq!(send(&mut fixture, &quotas, first, 7), (vec![0, 0, 89], 2000, 15));
        let more = CreatePartitionsRequest {
            topics: vec![CreatePartitionsTopic {
                name: "a".to_owned(),
                count: 11,
                assignments: None,
                ..CreatePartitionsTopic::default()
            }],
            ..CreatePartitionsRequest::default()
        };
        assert_eq!(send(&mut fixture, &quotas, more.clone(), 3), (vec![89], 2000, 0));
        let delete =
            DeleteTopicsRequest { topic_names: vec!["b".to_owned()], ..Default::default() };
        assert_eq!(send(&mut fixture, &quotas, delete.clone(), 5), (vec![89], 2000, 0));
        fixture.now += 2000;
        assert_eq!(send(&mut fixture, &quotas, more, 3), (vec![0], 0, 1));
        assert_eq!(send(&mut fixture, &quotas, delete, 5), (vec![89], 1000, 0));
    }

    #[test]
    fn old_request_versions_are_executed_and_throttled() {
        let mut fixture = TestController::with_brokers(&[1]);
        let quotas = one_per_second();
        assert_eq!(send(&mut fixture, &quotas, create(&[("a", 12)]), 5), (vec![0], 1000, 13));
        assert_eq!(send(&mut fixture, &quotas, create(&[("b", 1)]), 5), (vec![0], 2000, 2));
        assert_eq!(send(&mut fixture, &quotas, create(&[("c", 1)]), 6), (vec![89], 2000, 0));
    }
}
