//! Pure. A fetcher's session with a source broker (KIP-227), which keeps idle partitions off the network.

use std::collections::{BTreeMap, BTreeSet};

use ottla_client_core::TopicPartition;
use ottla_client_core::fetch_session::{FetchSession, PartitionFetch};
use ottla_wire::messages::fetch_request::{FetchPartition, FetchTopic};
use ottla_wire::messages::fetch_response::PartitionData;
use ottla_wire::messages::{FetchRequest, FetchResponse};
use ottla_wire::{ErrorCode, Uuid};

use crate::source::{MirrorError, check};

/// The last Fetch version that identifies topics by name.
pub(super) const LAST_VERSION_WITH_NAMES: i16 = 12;

/// The partitions of a fetch, in the order in which the source should serve them.
type Wanted = [(TopicPartition, PartitionFetch)];

#[derive(Default)]
pub(super) struct Session {
    inner: FetchSession,
    /// The last result for each partition, without its records. The source omits it while it holds.
    unchanged: BTreeMap<TopicPartition, PartitionData>,
}

impl Session {
    /// Makes the next request a full one.
    pub fn restart(&mut self) {
        self.inner.handle_error();
        self.unchanged.clear();
    }

    /// Returns a request with the session's fields and the partitions that have changed.
    pub fn request(&mut self, wanted: &Wanted, version: i16) -> FetchRequest {
        let session = self.inner.request(wanted.iter().cloned().collect());
        for (name, _) in &session.forgotten {
            self.unchanged.remove(name);
        }
        let changed: BTreeSet<_> = session.partitions.iter().map(|(name, _)| name).collect();
        let mut topics: Vec<FetchTopic> = Vec::new();
        for (name, fetch) in wanted.iter().filter(|(name, _)| changed.contains(name)) {
            let (topic, topic_id) = topic_key(name, fetch, version);
            if topics.last().is_none_or(|last| last.topic != topic || last.topic_id != topic_id) {
                topics.push(FetchTopic {
                    topic: topic.to_owned(),
                    topic_id,
                    ..FetchTopic::default()
                });
            }
            topics.last_mut().expect("it was just added").partitions.push(FetchPartition {
                partition: name.partition,
                current_leader_epoch: fetch.leader_epoch,
                fetch_offset: fetch.offset,
                partition_max_bytes: fetch.bytes_max,
                ..FetchPartition::default()
            });
        }
        FetchRequest {
            session_id: session.session_id,
            session_epoch: session.session_epoch,
            forgotten_topics_data: session.forgotten_topics(),
            topics,
            ..FetchRequest::default()
        }
    }

    /// Returns each wanted partition's result, including those that the response omits as unchanged.
    /// There is none after the source has lost the session.
    pub fn results(
        &mut self,
        wanted: &Wanted,
        version: i16,
        response: FetchResponse,
    ) -> Result<BTreeMap<TopicPartition, PartitionData>, MirrorError> {
        let code = ErrorCode::from_code(response.error_code);
        self.inner.handle_response(code, response.session_id);
        if matches!(
            code,
            ErrorCode::FetchSessionIdNotFound
                | ErrorCode::InvalidFetchSessionEpoch
                | ErrorCode::FetchSessionTopicIdError
        ) {
            self.unchanged.clear();
            return Ok(BTreeMap::new());
        }
        check(response.error_code)?;
        // A throttled response can omit partitions that have changed.
        let is_exhaustive = response.session_id != 0 && response.throttle_time_ms <= 0;
        let mut listed: BTreeMap<(String, Uuid), BTreeMap<i32, PartitionData>> = BTreeMap::new();
        for topic in response.responses {
            let partitions = topic.partitions.into_iter().map(|data| (data.partition_index, data));
            listed.entry((topic.topic, topic.topic_id)).or_default().extend(partitions);
        }
        let mut results = BTreeMap::new();
        for (name, fetch) in wanted {
            let (topic, topic_id) = topic_key(name, fetch, version);
            let partitions = listed.get_mut(&(topic.to_owned(), topic_id));
            let data = match partitions.and_then(|partitions| partitions.remove(&name.partition)) {
                Some(data) if data.error_code == ErrorCode::None.code() => {
                    let known =
                        PartitionData { records: None, aborted_transactions: None, ..data.clone() };
                    self.unchanged.insert(name.clone(), known);
                    Some(data)
                }
                Some(failed) => {
                    self.unchanged.remove(name);
                    Some(failed)
                }
                None => self.unchanged.get(name).filter(|_| is_exhaustive).cloned(),
            };
            results.extend(data.map(|data| (name.clone(), data)));
        }
        Ok(results)
    }
}

/// Returns a topic's name or its ID, whichever the Fetch version has.
fn topic_key<'a>(
    name: &'a TopicPartition,
    fetch: &PartitionFetch,
    version: i16,
) -> (&'a str, Uuid) {
    if version <= LAST_VERSION_WITH_NAMES {
        (&name.topic, Uuid::ZERO)
    } else {
        ("", fetch.topic_id)
    }
}

#[cfg(test)]
mod tests {
    use ottla_wire::messages::fetch_response::FetchableTopicResponse;

    use super::*;

    #[test]
    fn an_omitted_partition_is_unchanged_unless_the_source_throttles() {
        let fetch = PartitionFetch {
            topic_id: Uuid::ONE,
            offset: 7,
            bytes_max: 1,
            leader_epoch: 0,
            last_fetched_epoch: -1,
        };
        let wanted = [(TopicPartition::new("t", 0), fetch)];
        let mut session = Session::default();
        let mut exchange = |response: FetchResponse| {
            let topics = session.request(&wanted, 13).topics.len();
            let results = session.results(&wanted, 13, response).unwrap();
            (topics, results.into_values().next().map(|data| data.high_watermark))
        };
        let empty = || FetchResponse { session_id: 5, ..FetchResponse::default() };
        let partitions = vec![PartitionData { high_watermark: 7, ..PartitionData::default() }];
        let topic =
            FetchableTopicResponse { topic_id: Uuid::ONE, partitions, ..Default::default() };
        assert_eq!(exchange(FetchResponse { responses: vec![topic], ..empty() }), (1, Some(7)));
        assert_eq!(exchange(empty()), (0, Some(7)));
        assert_eq!(exchange(FetchResponse { throttle_time_ms: 1, ..empty() }), (0, None));
        let error_code = ErrorCode::FetchSessionIdNotFound.code();
        assert_eq!(exchange(FetchResponse { error_code, ..empty() }), (0, None));
        assert_eq!(exchange(empty()), (1, None));
    }
}
