//! Reads the offsets of the source's groups, with many groups per request where the source allows it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{join_all, try_join_all};
use ottla_client_core::admin::{CommittedOffset, fetch_offsets, fetched_offsets};
use ottla_client_core::connection::Connection;
use ottla_client_core::{ApiError, PerItem, by_topic};
use ottla_replicas::timestamp;
use ottla_wire::messages::describe_share_group_offsets_request::DescribeShareGroupOffsetsRequestGroup;
use ottla_wire::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use ottla_wire::messages::{
    DescribeGroupsRequest, DescribeShareGroupOffsetsRequest, ListOffsetsRequest,
    OffsetFetchRequest, OffsetFetchResponse,
};
use ottla_wire::{ErrorCode, TopicPartition, Uuid};

use super::report::Report;
use super::{SourceGroup, Topics, is_mirrored};
use crate::source::{MirrorError, Source, SourceMetadata, check};

/// The first OffsetFetch version that reports pending offsets (KIP-447).
const STABLE_VERSION_MIN: i16 = 7;
/// The first OffsetFetch version with several groups (KIP-709).
const BATCH_VERSION_MIN: i16 = 8;

const BATCH_GROUPS_MAX: usize = 200;
/// Limits a batch in which every group consumes every mirrored partition.
const BATCH_OFFSETS_MAX: usize = 500_000;

/// The delay before each request for stable offsets. Most transactions end right after adding offsets.
const STABLE_DELAYS_MS: [u64; 3] = [0, 30, 120];

/// A request for a group's offsets in some partitions, or in all of them.
pub(super) struct Query {
    pub group_id: String,
    pub partitions: Option<Vec<TopicPartition>>,
}

type Fetched = Result<PerItem<TopicPartition, Option<CommittedOffset>>, ErrorCode>;

/// Fills in the groups' offsets and states. Failures are added to `report`.
pub(super) async fn fetch(
    source: &Source,
    topics: &Topics,
    groups: &mut [SourceGroup],
    report: &mut Report,
) {
    let key = |group: &SourceGroup| (group.coordinator, group.is_share_group);
    groups.sort_by_key(key);
    let fetches: Vec<_> = groups
        .chunk_by_mut(|one, next| key(one) == key(next))
        .map(|groups| fetch_from_broker(source, topics, groups))
        .collect();
    for result in join_all(fetches).await {
        report.check(result);
    }
}

async fn fetch_from_broker(
    source: &Source,
    topics: &Topics,
    groups: &mut [SourceGroup],
) -> Result<(), MirrorError> {
    let connection = source.shared_connection(groups[0].coordinator).await?;
    let partitions: usize =
        topics.values().map(|topic| topic.partition_count.unsigned_abs() as usize).sum();
    let batch_size = (BATCH_OFFSETS_MAX / partitions.max(1)).clamp(1, BATCH_GROUPS_MAX);
    let mut fetcher = Fetcher { source, connection, topics, error: None };
    for batch in groups.chunks_mut(batch_size) {
        if batch[0].is_share_group {
            fetcher.start_offsets(batch).await?;
        } else {
            fetcher.committed_offsets(batch).await?;
            fetcher.missing_states(batch).await?;
        }
    }
    fetcher.error.map_or(Ok(()), Err)
}

/// Reads from one of the source's brokers.
struct Fetcher<'a> {
    source: &'a Source,
    connection: Connection,
    topics: &'a Topics,
    /// The first error for a single group, which does not hold up the other groups.
    error: Option<MirrorError>,
}

impl Fetcher<'_> {
    /// Reads the last committed offsets, and then looks for pending ones. That takes two requests,
    /// because a pending offset hides the committed one, and because a partition's first offset is
    /// reported as pending only if the request names the partition.
    async fn committed_offsets(&mut self, groups: &mut [SourceGroup]) -> Result<(), MirrorError> {
        let queries: Vec<_> = groups
            .iter()
            .map(|group| Query { group_id: group.id.clone(), partitions: None })
            .collect();
        let results = offset_fetch(self.source, &self.connection, &queries, false).await?;
        let mut unconfirmed = Vec::new();
        for (group, fetched) in groups.iter_mut().zip(results) {
            let is_new = fetched.as_ref().is_ok_and(Vec::is_empty);
            self.store(group, fetched);
            if is_new || !group.offsets.is_empty() {
                unconfirmed.push(group);
            }
        }
        if offset_fetch_version(&self.connection)? < STABLE_VERSION_MIN {
            return Ok(());
        }
        for delay_ms in STABLE_DELAYS_MS {
            if unconfirmed.is_empty() {
                break;
            }
            tokio::time::sleep(Duration::from_millis(delay_ms)).await;
            let queries: Vec<_> =
                unconfirmed.iter().map(|group| self.stable_query(group)).collect();
            let results = offset_fetch(self.source, &self.connection, &queries, true).await?;
            for (group, fetched) in unconfirmed.iter_mut().zip(results) {
                self.store(group, fetched);
            }
            unconfirmed.retain(|group| !group.pending.is_empty());
        }
        Ok(())
    }

    /// Names all partitions of the group's topics, or of all topics if the group has no offsets.
    fn stable_query(&self, group: &SourceGroup) -> Query {
        let known = group.offsets.keys().chain(&group.pending);
        let mut names: BTreeSet<Arc<str>> =
            known.map(|partition| Arc::clone(&partition.topic)).collect();
        if names.is_empty() {
            names.extend(self.topics.keys().map(|name| Arc::from(name.as_str())));
        }
        let partitions = names.iter().flat_map(|name| {
            (0..self.topics[&**name].partition_count)
                .map(|index| TopicPartition::new(Arc::clone(name), index))
        });
        Query { group_id: group.id.clone(), partitions: Some(partitions.collect()) }
    }

    fn store(&mut self, group: &mut SourceGroup, fetched: Fetched) {
        group.pending.clear();
        let offsets = fetched.inspect_err(|code| self.on_error(group, *code)).unwrap_or_default();
        for (partition, result) in offsets {
            if !is_mirrored(self.topics, &partition) {
                continue;
            }
            match result.map_err(|error| error.code) {
                Ok(offset) => group.offsets.extend(offset.map(|offset| (partition, offset))),
                Err(ErrorCode::UnstableOffsetCommit) => group.pending.push(partition),
                Err(code) => self.on_error(group, code),
            }
        }
    }

    fn on_error(&mut self, group: &mut SourceGroup, code: ErrorCode) {
        match code {
            ErrorCode::GroupAuthorizationFailed => group.is_denied = true,
            // The group has just been deleted, or the round's check of the topics reports the error.
            ErrorCode::GroupIdNotFound | ErrorCode::TopicAuthorizationFailed => {}
            code => self.error = self.error.take().or(check(code.code()).err()),
        }
    }

    /// Reads the states that ListGroups omits before Kafka 2.6.
    async fn missing_states(&self, groups: &mut [SourceGroup]) -> Result<(), MirrorError> {
        let ids: Vec<_> = groups
            .iter()
            .filter(|group| group.state.is_empty() && !group.offsets.is_empty())
            .map(|group| group.id.clone())
            .collect();
        if ids.is_empty() {
            return Ok(());
        }
        let request = DescribeGroupsRequest { groups: ids, ..Default::default() };
        for described in self.source.call(&self.connection, &request, 0).await?.groups {
            if let Some(group) = groups.iter_mut().find(|group| group.id == described.group_id) {
                group.state = described.group_state;
            }
        }
        Ok(())
    }

    /// Reads the start offsets of share groups. Apache Kafka's stored start offset trails the last
    /// acknowledgment, but its lag does not (KIP-1226). A lag of 0 proves that the group has finished
    /// all records below an end offset that was read earlier.
    async fn start_offsets(&mut self, groups: &mut [SourceGroup]) -> Result<(), MirrorError> {
        self.describe_shares(groups).await?;
        let partitions: BTreeSet<TopicPartition> =
            groups.iter().flat_map(|group| group.offsets.keys().cloned()).collect();
        let mut names: Vec<&str> = partitions.iter().map(|partition| &*partition.topic).collect();
        names.dedup();
        let metadata = self.source.metadata(Some(&names)).await?;
        let ends = list_offsets(self.source, &metadata, partitions, timestamp::LATEST).await;
        for (index, partition, lag) in self.describe_shares(groups).await? {
            let group = &mut groups[index];
            let Some(start) = group.offsets.get_mut(&partition) else { continue };
            match ends.get(&partition) {
                Some(end) if lag == 0 => start.offset = start.offset.max(*end),
                Some(end) if end.saturating_sub(start.offset) > lag => {
                    group.repeated.push(partition)
                }
                Some(_) => {}
                None => self.on_error(group, ErrorCode::LeaderNotAvailable),
            }
        }
        Ok(())
    }

    /// Stores the reported start offsets, and returns the known lags with their groups' indexes.
    async fn describe_shares(
        &mut self,
        groups: &mut [SourceGroup],
    ) -> Result<Vec<(usize, TopicPartition, i64)>, MirrorError> {
        let mut request = DescribeShareGroupOffsetsRequest::default();
        request.groups.extend(groups.iter().map(|group| DescribeShareGroupOffsetsRequestGroup {
            group_id: group.id.clone(),
            topics: None,
            ..Default::default()
        }));
        let response = self.source.call(&self.connection, &request, 0).await?;
        let mut lags = Vec::new();
        for (index, group) in groups.iter_mut().enumerate() {
            let Some(found) = response.groups.iter().find(|found| found.group_id == group.id)
            else {
                self.on_error(group, ErrorCode::UnknownServerError);
                continue;
            };
            self.on_error(group, ErrorCode::from_code(found.error_code));
            let offsets = found.topics.iter().flat_map(|topic| {
                topic.partitions.iter().map(|each| {
                    let offset = each.start_offset.max(-1);
                    let start =
                        CommittedOffset { offset, leader_epoch: None, metadata: String::new() };
                    let result = ApiError::check(each.error_code, None).map(|()| Some(start));
                    (TopicPartition::new(topic.topic_name.as_str(), each.partition_index), result)
                })
            });
            self.store(group, Ok(offsets.collect()));
            for topic in &found.topics {
                for each in &topic.partitions {
                    if check(each.error_code).is_ok() && each.start_offset >= 0 && each.lag >= 0 {
                        let partition =
                            TopicPartition::new(topic.topic_name.as_str(), each.partition_index);
                        lags.push((index, partition, each.lag));
                    }
                }
            }
        }
        Ok(lags)
    }
}

/// Sends OffsetFetch, and returns a result for each query.
pub(super) async fn offset_fetch(
    source: &Source,
    connection: &Connection,
    queries: &[Query],
    require_stable: bool,
) -> Result<Vec<Fetched>, MirrorError> {
    let version = offset_fetch_version(connection)?;
    let timeout = source.timeout()?;
    let requests: Vec<_> = queries
        .iter()
        .map(|query| {
            fetch_offsets(version, &query.group_id, query.partitions.as_deref(), require_stable)
        })
        .collect();
    let responses = if version < BATCH_VERSION_MIN {
        let calls: Vec<_> =
            requests.iter().map(|request| connection.call(request, version, timeout)).collect();
        try_join_all(calls).await?
    } else {
        let groups = requests.into_iter().flat_map(|request| request.groups).collect();
        let request = OffsetFetchRequest { groups, require_stable, ..Default::default() };
        let groups = connection.call(&request, version, timeout).await?.groups;
        let mut by_id: BTreeMap<_, _> =
            groups.into_iter().map(|group| (group.group_id.clone(), group)).collect();
        let split = queries.iter().map(|query| OffsetFetchResponse {
            groups: by_id.remove(&query.group_id).into_iter().collect(),
            ..Default::default()
        });
        split.collect()
    };
    let results = responses.into_iter().map(|response| {
        fetched_offsets(response, version)
            .map_err(|error| error.code().unwrap_or(ErrorCode::UnknownServerError))
    });
    Ok(results.collect())
}

/// Returns the newest version that can fetch all of a group's offsets by topic name.
fn offset_fetch_version(connection: &Connection) -> Result<i16, MirrorError> {
    Ok(connection.versions().newest::<OffsetFetchRequest>(connection.address(), &(2..=9))?)
}

/// Returns the source's earliest or latest offsets for the partitions whose leaders respond.
pub(super) async fn list_offsets(
    source: &Source,
    metadata: &SourceMetadata,
    partitions: BTreeSet<TopicPartition>,
    timestamp: i64,
) -> BTreeMap<TopicPartition, i64> {
    let mut by_leader: BTreeMap<i32, Vec<_>> = BTreeMap::new();
    for partition in partitions {
        if let Ok(leader) = metadata.leader(&partition.topic, Uuid::ZERO, partition.partition) {
            by_leader.entry(leader.node_id).or_default().push((partition, timestamp));
        }
    }
    let mut offsets = BTreeMap::new();
    for (node_id, partitions) in by_leader {
        let topics = by_topic(partitions, |partition_index, timestamp| ListOffsetsPartition {
            partition_index,
            timestamp,
            ..Default::default()
        });
        let topics = topics
            .into_iter()
            .map(|(name, partitions)| ListOffsetsTopic { name, partitions, ..Default::default() })
            .collect();
        let request = ListOffsetsRequest { replica_id: -1, topics, ..Default::default() };
        let Ok(connection) = source.shared_connection(node_id).await else { continue };
        let Ok(response) = source.call(&connection, &request, 1).await else { continue };
        for topic in response.topics {
            for found in topic.partitions.iter().filter(|found| check(found.error_code).is_ok()) {
                offsets.insert(
                    TopicPartition::new(topic.name.as_str(), found.partition_index),
                    found.offset,
                );
            }
        }
    }
    offsets
}
