//! Compares the cluster with the model while all nodes are running.
//!
//! The checks enforce Kafka's guarantees, plus two more that Ottla documents: records removed by
//! DeleteRecords stay removed after a crash or a leader change, and a recreated topic inherits
//! nothing from its predecessor.

use std::collections::{BTreeMap, BTreeSet};

use history::{Expect, Guarantee};
use ottla_wire::messages::DescribeLogDirsRequest;
use ottla_wire::messages::metadata_response::MetadataResponsePartition;

use super::client::ClusterClient;
use super::model::{Model, Outcome, PartitionId, RecordId};
use super::problem::{Attempt, Problem, check_code, eventually};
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
        check_records(model, partition, &replica)
            .and_then(|()| check_offsets(model, partition, &replica, is_leader))
            .map_err(|problem| problem.about(format!("{partition} on broker {broker}")))?;
    }
    Ok(())
}

/// Checks the visible records against the batches that were sent to the partition.
fn check_records(model: &Model, partition: PartitionId, replica: &Replica) -> Attempt<()> {
    let range = model.partitions[&partition].max_start_offset..replica.last_stable_offset;
    // The last stable offset can advance while the replica is read.
    let was_read = |offset| range.contains(&offset) || replica.records.contains_key(&offset);
    let mut sent = Vec::new();
    let batches = model.batches.iter().enumerate();
    for (index, batch) in batches.filter(|(_, batch)| batch.partition == partition) {
        for position in 0..batch.records {
            let offset = batch.base_offset.map(|base| base + i64::from(position));
            let expect = match (model.outcome(batch.transaction), offset) {
                (Outcome::Open, _) => Expect::Absent("its transaction is open"),
                (Outcome::Aborted, _) => Expect::Absent("its transaction was aborted"),
                (Outcome::Committed, None) => Expect::Optional,
                (Outcome::Committed, Some(offset)) if was_read(offset) => Expect::At(offset),
                (Outcome::Committed, Some(_)) => Expect::Absent("acknowledged at another offset"),
            };
            let id = RecordId { batch: index, position };
            sent.push(((Some(id.key().into()), Some(id.value().into())), expect));
        }
    }
    let records = replica.records.values();
    let found = records.map(|record| (record.offset, (record.key.clone(), record.value.clone())));
    history::check_records(partition.topic, Guarantee::ExactlyOnce, sent, found)
        .map_err(|violation| Problem::Violation(violation.to_string()))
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
