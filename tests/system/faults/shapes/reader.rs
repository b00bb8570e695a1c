//! Reads a leader or follower replica the way a consumer with `isolation.level=read_committed`
//! would.

use std::collections::{BTreeMap, BTreeSet};

use ottla_wire::messages::FetchRequest;
use ottla_wire::messages::fetch_request::{FetchPartition, FetchTopic};
use ottla_wire::messages::fetch_response::PartitionData;
use ottla_wire::records::{Batches, Record};
use ottla_wire::{ErrorCode, Records};

use super::client::ClusterClient;
use super::model::PartitionId;
use super::problem::{Attempt, always, check_code, eventually};

const FETCH_BYTES: i32 = 1 << 20;
const READ_COMMITTED: i8 = 1;

/// The state of a replica.
pub struct Replica {
    pub log_start_offset: i64,
    pub last_stable_offset: i64,
    pub high_watermark: i64,
    /// The committed records below the last stable offset, by offset.
    pub records: BTreeMap<i64, Record>,
}

/// Reads several replicas on the same broker, each from the given offset to its last stable offset.
pub fn read(
    client: &ClusterClient<'_>,
    broker: i32,
    mut positions: BTreeMap<PartitionId, i64>,
) -> Attempt<BTreeMap<PartitionId, Replica>> {
    let mut replicas = BTreeMap::new();
    while !positions.is_empty() {
        for (partition, data) in fetch(client, broker, &positions)? {
            let position = positions[&partition];
            let about =
                || format!("Fetch of {partition} from broker {broker} at offset {position}");
            // The offset is out of range on a follower that has not caught up yet.
            check_code(data.error_code, &[ErrorCode::OffsetOutOfRange])
                .map_err(|problem| problem.about(about()))?;
            let replica = replicas.entry(partition).or_insert_with(|| Replica {
                log_start_offset: data.log_start_offset,
                last_stable_offset: data.last_stable_offset,
                high_watermark: data.high_watermark,
                records: BTreeMap::new(),
            });
            let next = collect(&data, position, &mut replica.records)
                .map_err(|problem| problem.about(about()))?;
            if next >= replica.last_stable_offset {
                positions.remove(&partition);
            } else {
                eventually!(
                    next > position,
                    "{}: no records below the last stable offset",
                    about()
                );
                positions.insert(partition, next);
            }
        }
    }
    Ok(replicas)
}

fn fetch(
    client: &ClusterClient<'_>,
    broker: i32,
    positions: &BTreeMap<PartitionId, i64>,
) -> Attempt<Vec<(PartitionId, PartitionData)>> {
    let partitions: Vec<PartitionId> = positions.keys().copied().collect();
    let fetched = |partition: &PartitionId| FetchPartition {
        partition: partition.index,
        fetch_offset: positions[partition],
        partition_max_bytes: FETCH_BYTES,
        ..Default::default()
    };
    let topics =
        partitions.chunk_by(|left, right| left.topic == right.topic).map(|topic_partitions| {
            FetchTopic {
                topic_id: topic_partitions[0].topic_id,
                partitions: topic_partitions.iter().map(fetched).collect(),
                ..Default::default()
            }
        });
    let request = FetchRequest {
        replica_id: -1,
        max_bytes: FETCH_BYTES,
        isolation_level: READ_COMMITTED,
        session_epoch: -1,
        topics: topics.collect(),
        ..Default::default()
    };
    let response = client.call(broker, &request, 13)?;
    check_code(response.error_code, &[])?;
    let mut results = BTreeMap::new();
    for topic in response.responses {
        for data in topic.partitions {
            results.insert((topic.topic_id, data.partition_index), data);
        }
    }
    let result = |partition: PartitionId| {
        let data = results.remove(&(partition.topic_id, partition.index));
        (partition, data.expect("a fetch without a session returns every partition"))
    };
    Ok(partitions.into_iter().map(result).collect())
}

/// Adds the committed records from `position` on, and returns the next position.
fn collect(
    data: &PartitionData,
    mut position: i64,
    records: &mut BTreeMap<i64, Record>,
) -> Attempt<i64> {
    let mut aborted: Vec<_> = data.aborted_transactions.iter().flatten().collect();
    let mut aborting_producers = BTreeSet::new();
    let bytes = data.records.as_ref().and_then(Records::bytes).cloned().unwrap_or_default();
    // The last batch in a response may be incomplete.
    for batch in Batches::new(bytes).map_while(Result::ok) {
        always!(batch.check_crc().is_ok(), "the batch at offset {} is corrupt", batch.base_offset);
        let started =
            aborted.extract_if(.., |transaction| transaction.first_offset <= batch.last_offset());
        aborting_producers.extend(started.map(|transaction| transaction.producer_id));
        if batch.is_control() {
            aborting_producers.remove(&batch.producer_id);
        } else if !(batch.is_transactional() && aborting_producers.contains(&batch.producer_id)) {
            for record in batch.records(FETCH_BYTES as usize).expect("readable records").iter() {
                let record = record.expect("a readable record");
                if record.offset >= position {
                    records.insert(record.offset, record);
                }
            }
        }
        position = position.max(batch.next_offset());
    }
    Ok(position)
}
