//! Commits and checks offsets for two groups, one of which commits only in transactions.

use ottla_wire::messages::offset_commit_request::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use ottla_wire::messages::offset_fetch_request::OffsetFetchRequestTopic;
use ottla_wire::messages::txn_offset_commit_request::{
    TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use ottla_wire::messages::{OffsetCommitRequest, OffsetFetchRequest, TxnOffsetCommitRequest};

use super::client::{ClusterClient, Coordinator};
use super::model::{Commit, Model, PartitionId};
use super::problem::{Attempt, check_code, eventually};
use super::producers::{ProducerId, TRANSACTION_ERRORS, TRANSACTIONAL_ID};

const PLAIN_GROUP: &str = "plain";
const TRANSACTIONAL_GROUP: &str = "transactional";

pub fn commit(
    client: &ClusterClient<'_>,
    model: &mut Model,
    partition: PartitionId,
) -> Attempt<()> {
    commit_with(client, model, partition, None, |coordinator, offset| {
        let committed = OffsetCommitRequestPartition {
            partition_index: partition.index,
            committed_offset: offset,
            ..Default::default()
        };
        let topic = OffsetCommitRequestTopic {
            topic_id: partition.topic_id,
            partitions: vec![committed],
            ..Default::default()
        };
        let request = OffsetCommitRequest {
            group_id: PLAIN_GROUP.to_owned(),
            generation_id_or_member_epoch: -1,
            topics: vec![topic],
            ..Default::default()
        };
        Ok(client.call(coordinator, &request, 10)?.topics[0].partitions[0].error_code)
    })?;
    Ok(())
}

/// Returns whether the commit was acknowledged.
pub fn commit_in_transaction(
    client: &ClusterClient<'_>,
    model: &mut Model,
    partition: PartitionId,
    producer: ProducerId,
    transaction: usize,
) -> Attempt<bool> {
    commit_with(client, model, partition, Some(transaction), |coordinator, offset| {
        let committed = TxnOffsetCommitRequestPartition {
            partition_index: partition.index,
            committed_offset: offset,
            ..Default::default()
        };
        let topic = TxnOffsetCommitRequestTopic {
            topic_id: partition.topic_id,
            partitions: vec![committed],
            ..Default::default()
        };
        let request = TxnOffsetCommitRequest {
            transactional_id: TRANSACTIONAL_ID.to_owned(),
            group_id: TRANSACTIONAL_GROUP.to_owned(),
            producer_id: producer.id,
            producer_epoch: producer.epoch,
            generation_id_or_member_epoch: -1,
            topics: vec![topic],
            ..Default::default()
        };
        Ok(client.call(coordinator, &request, 6)?.topics[0].partitions[0].error_code)
    })
}

/// Commits an offset that is unique within the run. `send` takes the coordinator and the offset.
fn commit_with(
    client: &ClusterClient<'_>,
    model: &mut Model,
    partition: PartitionId,
    transaction: Option<usize>,
    send: impl Fn(i32, i64) -> Attempt<i16>,
) -> Attempt<bool> {
    let group = if transaction.is_some() { TRANSACTIONAL_GROUP } else { PLAIN_GROUP };
    model.commit_count += 1;
    let offset = model.commit_count;
    let response = client.retry(|| {
        let coordinator = client.coordinator(Coordinator::Group, group)?;
        check_code(send(coordinator, offset)?, &TRANSACTION_ERRORS).map_err(|problem| {
            problem.about(format!("commit of group {group} on broker {coordinator}"))
        })
    })?;
    let is_acknowledged = response.is_some();
    model.partition_mut(partition).commits.push(Commit {
        group,
        offset,
        transaction,
        is_acknowledged,
    });
    Ok(is_acknowledged)
}

/// Checks the committed offsets for all partitions. A recreated topic must not inherit any.
///
/// Differences are transient, because coordinators apply transaction markers and topic deletions asynchronously.
pub fn check(client: &ClusterClient<'_>, model: &Model) -> Attempt<()> {
    if model.commit_count == 0 {
        return Ok(());
    }
    let partitions: Vec<PartitionId> = model.partitions.keys().copied().collect();
    for group in [PLAIN_GROUP, TRANSACTIONAL_GROUP] {
        let coordinator = client.coordinator(Coordinator::Group, group)?;
        for topic_partitions in partitions.chunk_by(|left, right| left.topic == right.topic) {
            let topic = OffsetFetchRequestTopic {
                name: topic_partitions[0].topic.to_owned(),
                partition_indexes: topic_partitions
                    .iter()
                    .map(|partition| partition.index)
                    .collect(),
                ..Default::default()
            };
            let request = OffsetFetchRequest {
                group_id: group.to_owned(),
                topics: Some(vec![topic]),
                ..Default::default()
            };
            let response = client.call(coordinator, &request, 7)?;
            check_code(response.error_code, &[]).map_err(|problem| problem.about("OffsetFetch"))?;
            let results = &response.topics[0].partitions;
            assert_eq!(
                results.len(),
                topic_partitions.len(),
                "OffsetFetch omitted some partitions"
            );
            for result in results {
                let partition = topic_partitions[result.partition_index as usize];
                check_code(result.error_code, &[]).map_err(|problem| problem.about(partition))?;
                let possible = model.possible_offsets(partition, group);
                eventually!(
                    possible.contains(&result.committed_offset),
                    "group {group} has offset {} for {partition} on broker {coordinator}, expected one of {possible:?}",
                    result.committed_offset
                );
            }
        }
    }
    Ok(())
}
