//! Compares the cluster with the model while all nodes are running.
//!
//! The checks enforce Kafka's guarantees, plus two more that Ottla documents: records removed by
//! DeleteRecords stay removed after a crash or a leader change, and a recreated topic inherits
//! nothing from its predecessor.

use std::collections::{BTreeMap, BTreeSet};

use ottla_wire::messages::DescribeLogDirsRequest;
use ottla_wire::messages::metadata_response::MetadataResponsePartition;

use super::client::ClusterClient;
use super::model::{Model, Outcome, PartitionId, RecordId};
use super::problem::{Attempt, Problem, always, check_code, eventually};
use super::reader::{self, Replica};

/// The partitions of all topics, by topic name and partition index.
pub type Layout = BTreeMap<(String, i32), MetadataResponsePartition>;

/// Checks that all brokers know about the model's topics, and that every partition has a leader and
/// a full ISR.
pub fn check_metadata(client: &ClusterClient<'_>, model: &Model) -> Attempt<Layout> {
    let mut layout = Layout::new();
    for broker in client.nodes.shape.broker_ids() {
        layout = check_metadata_of(client, model, broker)
            .map_err(|problem| problem.about(format!("metadata of broker {broker}")))?;
    }
    Ok(layout)
}

fn check_metadata_of(client: &ClusterClient<'_>, model: &Model, broker: i32) -> Attempt<Layout> {
    let mut layout = Layout::new();
    let mut known = BTreeSet::new();
    for topic in client.topics(broker)? {
        let name = topic.name.unwrap_or_default();
        for partition in topic.partitions {
            if !topic.is_internal {
                known.insert((topic.topic_id, partition.partition_index));
            }
            layout.insert((name.clone(), partition.partition_index), partition);
        }
    }
    let expected =
        model.partitions.keys().map(|partition| (partition.topic_id, partition.index)).collect();
    let differences: Vec<_> = known.symmetric_difference(&expected).take(5).collect();
    eventually!(differences.is_empty(), "partitions are missing or unexpected: {differences:?}");
    for ((topic, index), partition) in &layout {
        let MetadataResponsePartition { leader_id, replica_nodes, isr_nodes, .. } = partition;
        let state = || {
            format!(
                "{topic}-{index} (leader {leader_id}, replicas {replica_nodes:?}, ISR {isr_nodes:?})"
            )
        };
        eventually!(*leader_id > 0, "{} has no leader", state());
        eventually!(isr_nodes.len() == replica_nodes.len(), "{} is under-replicated", state());
        eventually!(partition.offline_replicas.is_empty(), "{} has offline replicas", state());
    }
    for ((topic, index), target) in &model.assignments {
        let replicas =
            layout.get(&((*topic).to_owned(), *index)).map(|partition| &partition.replica_nodes);
        eventually!(
            replicas == Some(target),
            "{topic}-{index} is on {replicas:?}, not on {target:?}"
        );
    }
    Ok(layout)
}

/// Checks that a broker has exactly one log for each of its replicas, no other log, and no unfinished move.
pub fn check_log_directories(
    client: &ClusterClient<'_>,
    layout: &Layout,
    broker: i32,
) -> Attempt<()> {
    let request = DescribeLogDirsRequest { topics: None, ..Default::default() };
    let mut logs = BTreeSet::new();
    for directory in client.call(broker, &request, 4)?.results {
        let path = &directory.log_dir;
        check_code(directory.error_code, &[]).map_err(|problem| problem.about(path))?;
        for topic in &directory.topics {
            for log in &topic.partitions {
                let name = (topic.name.clone(), log.partition_index);
                eventually!(
                    !log.is_future_key,
                    "broker {broker} is still moving {name:?} to {path}"
                );
                eventually!(logs.insert(name.clone()), "broker {broker} has two logs of {name:?}");
            }
        }
    }
    let hosted = layout
        .iter()
        .filter(|(_, partition)| partition.replica_nodes.contains(&broker))
        .map(|(name, _)| name.clone())
        .collect();
    let differences: Vec<_> = logs.symmetric_difference(&hosted).take(5).collect();
    eventually!(
        differences.is_empty(),
        "broker {broker} has missing or unexpected logs: {differences:?}"
    );
    Ok(())
}

/// Checks the offsets and the records of all replicas on a broker.
pub fn check_replicas(
    client: &ClusterClient<'_>,
    model: &Model,
    layout: &Layout,
    broker: i32,
) -> Attempt<()> {
    let placement =
        |partition: &PartitionId| &layout[&(partition.topic.to_owned(), partition.index)];
    let hosted = model
        .partitions
        .iter()
        .filter(|(partition, _)| placement(partition).replica_nodes.contains(&broker));
    let positions = hosted.map(|(partition, state)| (*partition, state.max_start_offset)).collect();
    for (partition, replica) in reader::read(client, broker, positions)? {
        let is_leader = placement(&partition).leader_id == broker;
        check_present_records(model, partition, &replica)
            .and_then(|()| check_acknowledged_records(model, partition, &replica))
            .and_then(|()| check_offsets(model, partition, &replica, is_leader))
            .map_err(|problem| problem.about(format!("{partition} on broker {broker}")))?;
    }
    Ok(())
}

/// Every visible record was sent to this partition, is committed, is unchanged and appears once.
fn check_present_records(model: &Model, partition: PartitionId, replica: &Replica) -> Attempt<()> {
    let mut seen = BTreeSet::new();
    for (offset, record) in &replica.records {
        let id = record.key.as_deref().and_then(RecordId::from_key);
        let Some(id) = id.filter(|id| id.batch < model.batches.len()) else {
            return Err(Problem::Violation(format!("nobody sent {record:?}")));
        };
        let batch = &model.batches[id.batch];
        let outcome = model.outcome(batch.transaction);
        always!(
            batch.partition == partition,
            "offset {offset} has a record of {}",
            batch.partition
        );
        always!(
            outcome == Outcome::Committed,
            "offset {offset} is visible, but its transaction is {outcome:?}"
        );
        always!(record.value.as_deref() == Some(id.value().as_bytes()), "{record:?} was changed");
        always!(seen.insert(id), "offset {offset} has a duplicate of a record of {batch:?}");
        always!(
            batch.base_offset.is_none_or(|base| base + i64::from(id.position) == *offset),
            "offset {offset} has record {} of {batch:?}",
            id.position
        );
    }
    Ok(())
}

/// Every acknowledged and committed record in the range that was read is at its offset.
fn check_acknowledged_records(
    model: &Model,
    partition: PartitionId,
    replica: &Replica,
) -> Attempt<()> {
    let range = model.partitions[&partition].max_start_offset..replica.last_stable_offset;
    for (index, batch) in model.batches.iter().enumerate() {
        if batch.partition != partition || model.outcome(batch.transaction) != Outcome::Committed {
            continue;
        }
        let Some(base_offset) = batch.base_offset else { continue };
        for (position, offset) in (0..batch.records).zip(base_offset..) {
            let key = replica.records.get(&offset).and_then(|record| record.key.as_deref());
            let found = key.and_then(RecordId::from_key);
            always!(
                !range.contains(&offset) || found == Some(RecordId { batch: index, position }),
                "the acknowledged record at offset {offset} is lost: found {found:?}, expected {batch:?}"
            );
        }
    }
    Ok(())
}

fn check_offsets(
    model: &Model,
    partition: PartitionId,
    replica: &Replica,
    is_leader: bool,
) -> Attempt<()> {
    let state = &model.partitions[&partition];
    let Replica { log_start_offset, last_stable_offset, high_watermark, .. } = *replica;
    let expected = state.min_start_offset..=state.max_start_offset;
    if !expected.contains(&log_start_offset) {
        let message = format!("the log start offset is {log_start_offset}, expected {expected:?}");
        let may_lag = !is_leader && log_start_offset < state.min_start_offset;
        return Err(if may_lag {
            Problem::Transient(message)
        } else {
            Problem::Violation(message)
        });
    }
    eventually!(
        high_watermark >= state.min_end_offset,
        "the high watermark is {high_watermark}, but records were acknowledged up to {}",
        state.min_end_offset
    );
    eventually!(
        last_stable_offset == high_watermark || model.has_open_transaction(partition),
        "no transaction is open, but the last stable offset is {last_stable_offset} of {high_watermark}"
    );
    Ok(())
}
