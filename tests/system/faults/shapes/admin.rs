//! Administrative operations. Each one is retried until its outcome is known, and then updates the model.

use ottla_wire::ErrorCode;
use ottla_wire::messages::alter_partition_reassignments_request::{
    ReassignablePartition, ReassignableTopic,
};
use ottla_wire::messages::alter_replica_log_dirs_request::{
    AlterReplicaLogDir, AlterReplicaLogDirTopic,
};
use ottla_wire::messages::create_partitions_request::CreatePartitionsTopic;
use ottla_wire::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use ottla_wire::messages::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};
use ottla_wire::messages::delete_topics_request::DeleteTopicState;
use ottla_wire::messages::{
    AlterPartitionReassignmentsRequest, AlterReplicaLogDirsRequest, CreatePartitionsRequest,
    CreateTopicsRequest, DeleteRecordsRequest, DeleteTopicsRequest, ElectLeadersRequest,
};

use super::client::ClusterClient;
use super::model::{Model, PartitionId};
use super::operation::{OFFSETS_TOPIC, TRANSACTIONS_TOPIC, TopicName};
use super::problem::{Attempt, check_code, eventually};

/// The controller cannot place replicas while all brokers are fenced.
const PLACEMENT_ERRORS: [ErrorCode; 1] = [ErrorCode::InvalidReplicationFactor];

pub fn create_topic(
    client: &ClusterClient<'_>,
    model: &mut Model,
    topic: TopicName,
    partitions: i32,
    is_compacted: bool,
) -> Attempt<()> {
    let shape = &client.nodes.shape;
    let mut configs = Vec::new();
    if shape.has_small_segments {
        configs.push(("internal.segment.bytes", "600"));
    }
    if is_compacted {
        configs.push(("cleanup.policy", "compact,delete"));
    }
    let configs = configs.into_iter().map(|(name, value)| CreatableTopicConfig {
        name: name.to_owned(),
        value: Some(value.to_owned()),
        ..Default::default()
    });
    let creatable = CreatableTopic {
        name: topic.to_owned(),
        num_partitions: partitions,
        replication_factor: shape.replication_factor as i16,
        configs: configs.collect(),
        ..Default::default()
    };
    let request = CreateTopicsRequest {
        topics: vec![creatable],
        timeout_ms: client.timeout_ms(),
        ..Default::default()
    };
    client.retry(|| {
        let broker = client.any_broker()?;
        let result = client.call(broker, &request, 7)?.topics.remove(0);
        let topic_id = if result.error_code == ErrorCode::TopicAlreadyExists.code() {
            // An earlier attempt by this client or the forwarding broker succeeded. The broker may
            // still have metadata for the previous topic with this name.
            let mut known = client.topics(broker)?;
            known.retain(|known| known.name.as_deref() == Some(topic));
            known.retain(|known| !model.deleted_topic_ids.contains(&known.topic_id));
            eventually!(
                !known.is_empty(),
                "the topic exists, but broker {broker} does not know it"
            );
            known[0].topic_id
        } else {
            check_code(result.error_code, &PLACEMENT_ERRORS)?;
            result.topic_id
        };
        model.grow_topic(topic, topic_id, partitions);
        Ok(())
    })?;
    Ok(())
}

pub fn delete_topic(
    client: &ClusterClient<'_>,
    model: &mut Model,
    topic: TopicName,
) -> Attempt<()> {
    let state =
        DeleteTopicState { name: None, topic_id: model.topic_id(topic), ..Default::default() };
    let request = DeleteTopicsRequest {
        topics: vec![state],
        timeout_ms: client.timeout_ms(),
        ..Default::default()
    };
    apply_once(client, ErrorCode::UnknownTopicId, |broker| {
        Ok(client.call(broker, &request, 6)?.responses[0].error_code)
    })?;
    model.delete_topic(topic);
    Ok(())
}

pub fn add_partitions(
    client: &ClusterClient<'_>,
    model: &mut Model,
    topic: TopicName,
    total: i32,
) -> Attempt<()> {
    let grown = CreatePartitionsTopic {
        name: topic.to_owned(),
        count: total,
        assignments: None,
        ..Default::default()
    };
    let request = CreatePartitionsRequest {
        topics: vec![grown],
        timeout_ms: client.timeout_ms(),
        ..Default::default()
    };
    apply_once(client, ErrorCode::InvalidPartitions, |broker| {
        Ok(client.call(broker, &request, 3)?.results[0].error_code)
    })?;
    model.grow_topic(topic, model.topic_id(topic), total);
    Ok(())
}

/// Retries a metadata change. The response is `already_applied` if an earlier attempt succeeded but
/// its response was lost. Even the first response can be that error, because the broker resends a
/// forwarded request after a controller fails.
fn apply_once(
    client: &ClusterClient<'_>,
    already_applied: ErrorCode,
    send: impl Fn(i32) -> Attempt<i16>,
) -> Attempt<()> {
    client.retry(|| {
        let code = send(client.any_broker()?)?;
        if code == already_applied.code() { Ok(()) } else { check_code(code, &PLACEMENT_ERRORS) }
    })?;
    Ok(())
}

pub fn reassign(
    client: &ClusterClient<'_>,
    model: &mut Model,
    topic: TopicName,
    replicas: &[i32],
) -> Attempt<()> {
    let indexes = partition_indexes(model, topic);
    let partitions = indexes.iter().map(|index| ReassignablePartition {
        partition_index: *index,
        replicas: Some(replicas.to_vec()),
        ..Default::default()
    });
    let reassigned = ReassignableTopic {
        name: topic.to_owned(),
        partitions: partitions.collect(),
        ..Default::default()
    };
    let request = AlterPartitionReassignmentsRequest {
        timeout_ms: client.timeout_ms(),
        topics: vec![reassigned],
        ..Default::default()
    };
    client.retry(|| {
        let response = client.call(client.any_broker()?, &request, 0)?;
        check_code(response.error_code, &[])?;
        for result in &response.responses[0].partitions {
            // An internal topic does not exist before its first use.
            if is_internal(topic) && result.error_code == ErrorCode::UnknownTopicOrPartition.code()
            {
                continue;
            }
            check_code(result.error_code, &[])?;
            model.assignments.insert((topic, result.partition_index), replicas.to_vec());
        }
        Ok(())
    })?;
    Ok(())
}

/// Asks a broker to move the replicas it hosts. The checks require every move to finish, in either
/// directory.
pub fn move_to_directory(
    client: &ClusterClient<'_>,
    model: &Model,
    topic: TopicName,
    broker: i32,
    directory: usize,
) -> Attempt<()> {
    let moved = AlterReplicaLogDirTopic {
        name: topic.to_owned(),
        partitions: partition_indexes(model, topic),
        ..Default::default()
    };
    let target = AlterReplicaLogDir {
        path: client.nodes.log_directory(broker, directory).display().to_string(),
        topics: vec![moved],
        ..Default::default()
    };
    let request = AlterReplicaLogDirsRequest { dirs: vec![target], ..Default::default() };
    client.retry(|| client.call(broker, &request, 2))?;
    Ok(())
}

/// Requests an election for all partitions. It fails for those whose preferred replica is not in
/// sync.
pub fn elect_preferred_leaders(client: &ClusterClient<'_>) -> Attempt<()> {
    let request = ElectLeadersRequest {
        topic_partitions: None,
        timeout_ms: client.timeout_ms(),
        ..Default::default()
    };
    client.retry(|| check_code(client.call(client.any_broker()?, &request, 2)?.error_code, &[]))?;
    Ok(())
}

pub fn delete_records(
    client: &ClusterClient<'_>,
    model: &mut Model,
    partition: PartitionId,
    percent: i64,
) -> Attempt<()> {
    let state = model.partition_mut(partition);
    let remaining = state.min_end_offset - state.max_start_offset;
    let offset = state.max_start_offset + remaining * percent / 100;
    let deleted =
        DeleteRecordsPartition { partition_index: partition.index, offset, ..Default::default() };
    let topic = DeleteRecordsTopic {
        name: partition.topic.to_owned(),
        partitions: vec![deleted],
        ..Default::default()
    };
    let request = DeleteRecordsRequest {
        topics: vec![topic],
        timeout_ms: client.timeout_ms(),
        ..Default::default()
    };
    client.retry(|| {
        let leader = client.leader(partition)?;
        // The request has no topic ID, so the leader must not confuse the topic with an earlier one
        // of the same name.
        client.leader_known_to(leader, partition)?;
        state.max_start_offset = offset;
        let response = client.call(leader, &request, 2)?;
        // A new leader's high watermark may still be below the offset.
        check_code(response.topics[0].partitions[0].error_code, &[ErrorCode::OffsetOutOfRange])
            .map_err(|problem| {
                problem.about(format!("{partition} on broker {leader}, offset {offset}"))
            })?;
        state.min_start_offset = offset;
        Ok(())
    })?;
    Ok(())
}

fn is_internal(topic: TopicName) -> bool {
    [OFFSETS_TOPIC, TRANSACTIONS_TOPIC].contains(&topic)
}

fn partition_indexes(model: &Model, topic: TopicName) -> Vec<i32> {
    if is_internal(topic) {
        return vec![0, 1];
    }
    model.active_partitions_of(topic).iter().map(|partition| partition.index).collect()
}
