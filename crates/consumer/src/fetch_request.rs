//! Builds Fetch requests for each supported version. Performs no I/O.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use ottla_client_core::by_topic;
use ottla_client_core::fetch_session::SessionRequest;
use ottla_wire::messages::FetchRequest;
use ottla_wire::messages::fetch_request::{FetchPartition, FetchTopic};
use ottla_wire::{Message, Uuid};

use super::config::ConsumerConfig;

/// The first version that identifies topics by ID (KIP-516).
const TOPIC_IDS_MIN_VERSION: i16 = 13;

/// First version with sessions (KIP-227).
const SESSIONS_MIN_VERSION: i16 = 7;

/// Returns the versions that can close a session.
pub(super) fn closing_versions() -> RangeInclusive<i16> {
    SESSIONS_MIN_VERSION..=*<FetchRequest as Message>::VERSIONS.end()
}

/// Returns the versions that can represent `request`. Topic IDs are used only if all of them are
/// known.
pub(super) fn versions(request: &SessionRequest) -> RangeInclusive<i16> {
    let has_ids = !request.partitions.iter().any(|(_, fetch)| fetch.topic_id.is_zero())
        && !request.forgotten.iter().any(|(_, id)| id.is_zero());
    let max_version = *<FetchRequest as Message>::VERSIONS.end();
    4..=if has_ids { max_version } else { TOPIC_IDS_MIN_VERSION - 1 }
}

pub(super) fn build(session: &SessionRequest, config: &ConsumerConfig) -> FetchRequest {
    let fetches = session.partitions.iter().map(|(key, fetch)| (key.clone(), *fetch));
    let mut ids: BTreeMap<&str, Uuid> = BTreeMap::new();
    for (key, fetch) in &session.partitions {
        ids.insert(&key.topic, fetch.topic_id);
    }
    let topics = by_topic(fetches, |partition, fetch| FetchPartition {
        partition,
        current_leader_epoch: fetch.leader_epoch,
        fetch_offset: fetch.offset,
        last_fetched_epoch: fetch.last_fetched_epoch,
        partition_max_bytes: fetch.bytes_max,
        ..FetchPartition::default()
    });
    FetchRequest {
        max_wait_ms: i32::try_from(config.fetch_wait_max.as_millis()).unwrap_or(i32::MAX),
        min_bytes: config.fetch_bytes_min,
        max_bytes: config.fetch_bytes_max,
        isolation_level: config.isolation.id(),
        session_id: session.session_id,
        session_epoch: session.session_epoch,
        topics: topics
            .into_iter()
            .map(|(topic, partitions)| FetchTopic {
                topic_id: ids.get(topic.as_str()).copied().unwrap_or_default(),
                topic,
                partitions,
                ..FetchTopic::default()
            })
            .collect(),
        forgotten_topics_data: session.forgotten_topics(),
        rack_id: config.client.rack.clone(),
        ..FetchRequest::default()
    }
}

/// Clears the fields that `version` lacks: the last fetched epoch before v12, and forgotten topics
/// before v7.
pub(super) fn for_version(request: &FetchRequest, version: i16) -> FetchRequest {
    let mut request = request.clone();
    if version < 12 {
        for topic in &mut request.topics {
            topic.partitions.iter_mut().for_each(|partition| partition.last_fetched_epoch = -1);
        }
    }
    if version < SESSIONS_MIN_VERSION {
        request.forgotten_topics_data.clear();
    }
    request
}
