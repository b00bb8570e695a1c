//! Sends transactional requests: finds the coordinator, chooses the version, builds the message and
//! interprets the response.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_client_core::admin::TopicOffset;
use ottla_client_core::cluster::{Cluster, Target};
use ottla_client_core::connection::{BrokerVersions, Connection};
use ottla_client_core::{ApiError, Error, TopicPartition, by_topic};
use ottla_wire::api::Request as Message;
use ottla_wire::messages::add_partitions_to_txn_request::AddPartitionsToTxnTopic;
use ottla_wire::messages::txn_offset_commit_request::{
    TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use ottla_wire::messages::{
    AddOffsetsToTxnRequest, AddPartitionsToTxnRequest, EndTxnRequest, InitProducerIdRequest,
    TxnOffsetCommitRequest,
};
use ottla_wire::{ApiKey, ErrorCode, Uuid};

use super::call::TransactionalCall;
use super::request::{
    CompletedRequest, CoordinatorResponse, CoordinatorVersions, GroupOffsets, OutgoingRequest,
    Request,
};
use crate::sequences::ProducerIdentity;

/// Newest version of AddPartitionsToTxn for clients; later ones are for brokers.
const ADD_PARTITIONS_MAX_VERSION: i16 = 3;
/// The first versions that imply `transaction.version` 2 (KIP-890).
const IMPLICIT_END_MIN_VERSION: i16 = 5;
const IMPLICIT_OFFSETS_MIN_VERSION: i16 = 5;
/// The first version of TxnOffsetCommit with topic IDs.
const OFFSET_TOPIC_IDS_MIN_VERSION: i16 = 6;
/// The first version of InitProducerId that takes the current epoch.
const EPOCH_BUMP_MIN_VERSION: i16 = 3;

/// Sends a request after its backoff and waits for the response.
pub(crate) async fn exchange(
    cluster: &Cluster,
    timeout_ms: i32,
    outgoing: OutgoingRequest,
) -> CompletedRequest {
    if !outgoing.backoff.is_zero() {
        tokio::time::sleep(outgoing.backoff).await;
    }
    let target = match &outgoing.request {
        Request::CommitOffsets { commit } => Target::Group(commit.group.group_id.clone()),
        _ => Target::Transaction(outgoing.transactional_id.to_string()),
    };
    let (result, versions) = match cluster.connection(&target).await {
        Ok(connection) => {
            let exchange = Exchange { cluster, connection: &connection, outgoing: &outgoing };
            (exchange.run(timeout_ms).await, Some(versions(connection.versions())))
        }
        Err(error) => (Err(error), None),
    };
    let result = result.map_err(|error| make_auth_error_retriable(cluster, &outgoing.call, error));
    if let Some(error) = coordinator_error(&result) {
        cluster.invalidate_on_error(&target, &error);
    }
    let OutgoingRequest { request, call, .. } = outgoing;
    CompletedRequest { request, call, result, versions }
}

/// Converts an authentication failure into a retriable disconnect if the client has authenticated
/// successfully before.
fn make_auth_error_retriable(cluster: &Cluster, call: &TransactionalCall, error: Error) -> Error {
    if error.is_retriable() || !cluster.is_transient(&error) {
        return error;
    }
    if call.record_rejection() {
        tracing::warn!(%error, "authentication with the coordinator failed; the transaction request will be retried");
    }
    Error::Disconnected { address: "the coordinator".to_owned(), detail: error.to_string() }
}

/// Returns the error, if any, that requires looking up the coordinator again.
fn coordinator_error(result: &Result<CoordinatorResponse, Error>) -> Option<Error> {
    use ErrorCode::*;
    let is_coordinator_error = |code: ErrorCode| {
        matches!(code, NotCoordinator | CoordinatorNotAvailable | RequestTimedOut)
    };
    match result {
        Err(error) => {
            let stays = error.code().is_some_and(|code| !is_coordinator_error(code));
            (!stays).then(|| error.clone())
        }
        Ok(
            CoordinatorResponse::Partitions(results)
            | CoordinatorResponse::OffsetsSkipped { others: results, .. },
        ) => {
            let moved = results.iter().find(|(_, code)| is_coordinator_error(*code));
            moved.map(|(_, code)| (*code).into())
        }
        Ok(_) => Option::None,
    }
}

fn versions(versions: &BrokerVersions) -> CoordinatorVersions {
    let level = versions.finalized.iter().find(|feature| feature.name == "transaction.version");
    let identify = versions.ranges.get(&ApiKey::InitProducerId.number());
    CoordinatorVersions {
        features_epoch: versions.finalized_epoch,
        transaction_version: level.map_or(0, |feature| feature.max_level),
        bumps_epochs: identify
            .is_some_and(|(_, max_version)| *max_version >= EPOCH_BUMP_MIN_VERSION),
    }
}

/// One request over one connection.
struct Exchange<'a> {
    cluster: &'a Cluster,
    connection: &'a Connection,
    outgoing: &'a OutgoingRequest,
}

impl Exchange<'_> {
    async fn run(&self, timeout_ms: i32) -> Result<CoordinatorResponse, Error> {
        match &self.outgoing.request {
            Request::InitProducerId { current } => {
                self.init_producer_id(*current, timeout_ms).await
            }
            Request::AddPartitions { partitions } => self.add_partitions(partitions).await,
            Request::AddOffsets { commit } => self.add_offsets(commit).await,
            Request::CommitOffsets { commit } => self.commit_offsets(commit).await,
            Request::End { committed } => self.end(*committed).await,
        }
    }

    /// Sends a message in the newest version up to `max_version`.
    async fn call<R: Message>(
        &self,
        max_version: i16,
        build: impl FnOnce(i16) -> R,
    ) -> Result<R::Response, Error> {
        let requested = 0..=max_version;
        let version =
            self.connection.versions().newest::<R>(self.connection.address(), &requested)?;
        let timeout = self.cluster.config().request_timeout;
        self.connection.call(&build(version), version, timeout).await
    }

    /// Returns the transaction's producer ID and epoch.
    fn identity(&self) -> (i64, i16) {
        self.outgoing.identity.map_or((-1, -1), |identity| (identity.producer_id, identity.epoch))
    }

    fn transactional_id(&self) -> String {
        self.outgoing.transactional_id.to_string()
    }

    async fn init_producer_id(
        &self,
        current: Option<ProducerIdentity>,
        timeout_ms: i32,
    ) -> Result<CoordinatorResponse, Error> {
        let (producer_id, producer_epoch) =
            current.map_or((-1, -1), |current| (current.producer_id, current.epoch));
        let request = InitProducerIdRequest {
            transactional_id: Some(self.transactional_id()),
            transaction_timeout_ms: timeout_ms,
            producer_id,
            producer_epoch,
            ..InitProducerIdRequest::default()
        };
        let response = self.call(i16::MAX, |_| request).await?;
        ApiError::check(response.error_code, None)?;
        let producer_id = response.producer_id;
        let epoch = response.producer_epoch;
        Ok(CoordinatorResponse::ProducerId(ProducerIdentity { producer_id, epoch }))
    }

    async fn add_partitions(
        &self,
        partitions: &[TopicPartition],
    ) -> Result<CoordinatorResponse, Error> {
        let (producer_id, producer_epoch) = self.identity();
        let topics = by_topic(partitions.iter().map(|key| (key.clone(), ())), |index, ()| index);
        let topic = |(name, partitions)| AddPartitionsToTxnTopic {
            name,
            partitions,
            ..AddPartitionsToTxnTopic::default()
        };
        let request = AddPartitionsToTxnRequest {
            v3_and_below_transactional_id: self.transactional_id(),
            v3_and_below_producer_id: producer_id,
            v3_and_below_producer_epoch: producer_epoch,
            v3_and_below_topics: topics.into_iter().map(topic).collect(),
            ..AddPartitionsToTxnRequest::default()
        };
        let response = self.call(ADD_PARTITIONS_MAX_VERSION, |_| request).await?;
        let mut results = Vec::new();
        for topic in response.results_by_topic_v3_and_below {
            let name: Arc<str> = topic.name.into();
            results.extend(topic.results_by_partition.into_iter().map(|result| {
                let key = TopicPartition::new(Arc::clone(&name), result.partition_index);
                (key, ErrorCode::from_code(result.partition_error_code))
            }));
        }
        Ok(CoordinatorResponse::Partitions(results))
    }

    async fn add_offsets(&self, commit: &GroupOffsets) -> Result<CoordinatorResponse, Error> {
        let (producer_id, producer_epoch) = self.identity();
        let request = AddOffsetsToTxnRequest {
            transactional_id: self.transactional_id(),
            producer_id,
            producer_epoch,
            group_id: commit.group.group_id.clone(),
            ..AddOffsetsToTxnRequest::default()
        };
        let response = self.call(i16::MAX, |_| request).await?;
        ApiError::check(response.error_code, None)?;
        Ok(CoordinatorResponse::OffsetsAdded)
    }

    async fn commit_offsets(&self, commit: &GroupOffsets) -> Result<CoordinatorResponse, Error> {
        let mut results = match self.send_offsets(commit).await {
            Err(error) if error.code() == Some(ErrorCode::UnknownTopicId) => {
                let keys = commit.offsets.iter().map(|offset| offset.partition.clone());
                keys.map(|key| (key, ErrorCode::UnknownTopicId)).collect()
            }
            results => results?,
        };
        let skipped = self.deleted_partitions(&commit.offsets, &results).await.unwrap_or_default();
        if skipped.is_empty() {
            return Ok(CoordinatorResponse::Partitions(results));
        }
        // The group would not keep these offsets anyway, and retrying would block the transaction.
        tracing::warn!(partitions = ?skipped, "the topic was deleted: its offsets are not committed");
        results.retain(|(key, _)| !skipped.contains(key));
        Ok(CoordinatorResponse::OffsetsSkipped { skipped, others: results })
    }

    async fn send_offsets(
        &self,
        commit: &GroupOffsets,
    ) -> Result<Vec<(TopicPartition, ErrorCode)>, Error> {
        let image = self.cluster.metadata();
        let topics =
            TopicOffset::by_topic(&commit.offsets, &image, |partition_index, committed| {
                TxnOffsetCommitRequestPartition {
                    partition_index,
                    committed_offset: committed.offset,
                    committed_leader_epoch: committed.leader_epoch.unwrap_or(-1),
                    committed_metadata: Some(committed.metadata.clone()),
                    ..TxnOffsetCommitRequestPartition::default()
                }
            });
        let ids: Vec<_> = topics.keys().cloned().collect();
        let max_version =
            if self.outgoing.is_implicit { i16::MAX } else { IMPLICIT_OFFSETS_MIN_VERSION - 1 };
        let version = self
            .cluster
            .version_for_offsets::<TxnOffsetCommitRequest>(
                self.connection,
                0..=max_version,
                OFFSET_TOPIC_IDS_MIN_VERSION,
                &ids,
            )
            .await?;
        let build = |version| self.offsets_message(commit, topics, version);
        let response = self.call(version, build).await?;
        let mut results = Vec::new();
        for topic in response.topics {
            let named = ids.iter().find(|(_, id)| topic.name.is_empty() && *id == topic.topic_id);
            let name = named.map_or_else(|| topic.name.into(), |(name, _)| Arc::clone(name));
            results.extend(topic.partitions.into_iter().map(|result| {
                let key = TopicPartition::new(Arc::clone(&name), result.partition_index);
                (key, ErrorCode::from_code(result.error_code))
            }));
        }
        Ok(results)
    }

    /// Returns the partitions whose offsets were rejected because their topic was deleted.
    async fn deleted_partitions(
        &self,
        offsets: &[TopicOffset],
        results: &[(TopicPartition, ErrorCode)],
    ) -> Result<Vec<TopicPartition>, Error> {
        let is_unknown =
            |code| matches!(code, ErrorCode::UnknownTopicOrPartition | ErrorCode::UnknownTopicId);
        let rejected = results.iter().filter(|(_, code)| is_unknown(*code));
        let mut unknown: Vec<&TopicOffset> = rejected
            .filter_map(|(key, _)| offsets.iter().find(|offset| offset.partition == *key))
            .collect();
        if unknown.is_empty() {
            return Ok(Vec::new());
        }
        let mut topics: Vec<_> = unknown.iter().map(|offset| offset.topic()).collect();
        topics.sort();
        topics.dedup();
        let replaced = self.cluster.replaced_topics(&topics).await?;
        let names: Vec<&str> = topics.iter().map(|(name, _)| &**name).collect();
        // Ask several brokers, because a single broker may just have stale metadata.
        let image = self.cluster.metadata_from_several(&names).await?;
        unknown.retain(|offset| {
            let refusal = image.refused.get(&offset.partition.topic);
            replaced.contains(&offset.topic())
                || refusal == Some(&ErrorCode::UnknownTopicOrPartition)
        });
        Ok(unknown.into_iter().map(|offset| offset.partition.clone()).collect())
    }

    fn offsets_message(
        &self,
        commit: &GroupOffsets,
        topics: BTreeMap<(Arc<str>, Uuid), Vec<TxnOffsetCommitRequestPartition>>,
        version: i16,
    ) -> TxnOffsetCommitRequest {
        let (producer_id, producer_epoch) = self.identity();
        let by_id = version >= OFFSET_TOPIC_IDS_MIN_VERSION;
        let topic = |((name, id), partitions): ((Arc<str>, Uuid), _)| TxnOffsetCommitRequestTopic {
            topic_id: if by_id { id } else { Uuid::ZERO },
            name: if by_id { String::new() } else { name.to_string() },
            partitions,
            ..TxnOffsetCommitRequestTopic::default()
        };
        let mut request = TxnOffsetCommitRequest {
            transactional_id: self.transactional_id(),
            group_id: commit.group.group_id.clone(),
            producer_id,
            producer_epoch,
            topics: topics.into_iter().map(topic).collect(),
            ..TxnOffsetCommitRequest::default()
        };
        // Older versions do not carry the member ID, so they are not fenced by generation.
        if version >= 3 {
            request.generation_id_or_member_epoch = commit.group.generation;
            request.member_id.clone_from(&commit.group.member_id);
            request.group_instance_id.clone_from(&commit.group.instance_id);
        }
        request
    }

    async fn end(&self, committed: bool) -> Result<CoordinatorResponse, Error> {
        let (producer_id, producer_epoch) = self.identity();
        let request = EndTxnRequest {
            transactional_id: self.transactional_id(),
            producer_id,
            producer_epoch,
            committed,
            ..EndTxnRequest::default()
        };
        let max_version =
            if self.outgoing.is_implicit { i16::MAX } else { IMPLICIT_END_MIN_VERSION - 1 };
        let response = self.call(max_version, |_| request).await?;
        ApiError::check(response.error_code, None)?;
        let next =
            ProducerIdentity { producer_id: response.producer_id, epoch: response.producer_epoch };
        Ok(CoordinatorResponse::Ended(Some(next).filter(|next| next.producer_id >= 0)))
    }
}
