//! Request builders for a transactional producer. For the transactional ID `t`, the producer ID is
//! remembered as `t.id` and the epoch as `t.epoch`.

use crate::differ::case::{Case, Step};
use crate::differ::cases::batches::{Producer, transactional};
use crate::differ::cases::terms::some;
use crate::differ::variables::Variables;
use bytes::Bytes;
use ottla_wire::Records;
use ottla_wire::messages::add_partitions_to_txn_request::{
    AddPartitionsToTxnTopic, AddPartitionsToTxnTransaction,
};
use ottla_wire::messages::fetch_request::{FetchPartition, FetchTopic};
use ottla_wire::messages::produce_request::{PartitionProduceData, TopicProduceData};
use ottla_wire::messages::{
    AddOffsetsToTxnRequest, AddPartitionsToTxnRequest, DescribeTransactionsRequest, EndTxnRequest,
    FetchRequest, InitProducerIdRequest, ProduceRequest,
};

/// The last request versions for transaction version 1.
pub const PRODUCE_V1: i16 = 11;
pub const END_V1: i16 = 4;
/// The first request versions for transaction version 2.
pub const PRODUCE_V2: i16 = 12;
pub const END_V2: i16 = 5;

/// Topics with some of their partitions.
pub type PartitionsByTopic<'a> = &'a [(&'a str, &'a [i32])];

pub fn producer_id(variables: &Variables, name: &str) -> i64 {
    variables.number(&format!("{name}.id"))
}

pub fn epoch(variables: &Variables, name: &str) -> i16 {
    variables.number(&format!("{name}.epoch"))
}

/// Returns an InitProducerId request for a transactional ID.
pub fn init_request(transactional_id: &str) -> InitProducerIdRequest {
    InitProducerIdRequest {
        transactional_id: some(transactional_id),
        transaction_timeout_ms: 60_000,
        producer_id: -1,
        producer_epoch: -1,
        ..Default::default()
    }
}

/// Initializes the producer ID, retrying until any earlier transaction has completed.
pub fn init(case: &mut Case, transactional_id: &'static str) {
    case.request(5, &format!("{transactional_id} gets its producer id"), move |_| {
        init_request(transactional_id)
    })
    .retry_while_busy()
    .learn(&format!("{transactional_id}.id"), "producerId")
    .learn(&format!("{transactional_id}.epoch"), "producerEpoch");
}

pub fn topics(locations: PartitionsByTopic<'_>) -> Vec<AddPartitionsToTxnTopic> {
    locations
        .iter()
        .map(|(name, partitions)| AddPartitionsToTxnTopic {
            name: (*name).to_owned(),
            partitions: partitions.to_vec(),
            ..Default::default()
        })
        .collect()
}

/// Returns an AddPartitionsToTxn request for a single transaction, in the layout used by `version`.
pub fn add_request(
    version: i16,
    transactional_id: &str,
    producer: (i64, i16),
    partitions: PartitionsByTopic<'_>,
) -> AddPartitionsToTxnRequest {
    let (producer_id, producer_epoch) = producer;
    if version >= 4 {
        return batched(vec![transaction(transactional_id, producer, partitions)]);
    }
    AddPartitionsToTxnRequest {
        v3_and_below_transactional_id: transactional_id.to_owned(),
        v3_and_below_producer_id: producer_id,
        v3_and_below_producer_epoch: producer_epoch,
        v3_and_below_topics: topics(partitions),
        ..Default::default()
    }
}

pub fn transaction(
    transactional_id: &str,
    (producer_id, producer_epoch): (i64, i16),
    partitions: PartitionsByTopic<'_>,
) -> AddPartitionsToTxnTransaction {
    AddPartitionsToTxnTransaction {
        transactional_id: transactional_id.to_owned(),
        producer_id,
        producer_epoch,
        topics: topics(partitions),
        ..Default::default()
    }
}

pub fn batched(transactions: Vec<AddPartitionsToTxnTransaction>) -> AddPartitionsToTxnRequest {
    AddPartitionsToTxnRequest { transactions, ..Default::default() }
}

/// Returns the producer's remembered ID and epoch.
pub fn own(variables: &Variables, name: &str) -> (i64, i16) {
    (producer_id(variables, name), epoch(variables, name))
}

/// Adds partitions to the open transaction, starting one if necessary.
pub fn add(
    case: &mut Case,
    transactional_id: &'static str,
    partitions: PartitionsByTopic<'static>,
) {
    case.request(3, &format!("{transactional_id} adds {partitions:?}"), move |variables| {
        add_request(3, transactional_id, own(variables, transactional_id), partitions)
    })
    .retry_while_busy();
}

pub fn add_offsets_request(
    transactional_id: &str,
    (producer_id, producer_epoch): (i64, i16),
    group_id: &str,
) -> AddOffsetsToTxnRequest {
    AddOffsetsToTxnRequest {
        transactional_id: transactional_id.to_owned(),
        producer_id,
        producer_epoch,
        group_id: group_id.to_owned(),
        ..Default::default()
    }
}

pub fn end_request(
    transactional_id: &str,
    (producer_id, producer_epoch): (i64, i16),
    committed: bool,
) -> EndTxnRequest {
    EndTxnRequest {
        transactional_id: transactional_id.to_owned(),
        producer_id,
        producer_epoch,
        committed,
        ..Default::default()
    }
}

/// Ends a transaction under transaction version 1, and waits for its markers.
pub fn end(case: &mut Case, transactional_id: &'static str, committed: bool) {
    let name = format!("{transactional_id} {}", if committed { "commits" } else { "aborts" });
    case.request(END_V1, &name, move |variables| {
        end_request(transactional_id, own(variables, transactional_id), committed)
    })
    .retry_while_busy();
    ended(case, transactional_id, committed);
}

/// Ends a transaction under transaction version 2, which bumps the epoch, and waits for its
/// markers.
pub fn end_and_bump(case: &mut Case, transactional_id: &'static str, committed: bool) {
    let name = format!("{transactional_id} {}", if committed { "commits" } else { "aborts" });
    case.request(END_V2, &name, move |variables| {
        end_request(transactional_id, own(variables, transactional_id), committed)
    })
    .retry_while_busy()
    .learn(&format!("{transactional_id}.id"), "producerId")
    .learn(&format!("{transactional_id}.epoch"), "producerEpoch");
    ended(case, transactional_id, committed);
}

/// Waits until all of a transaction's markers have been written.
pub fn ended<'a>(case: &'a mut Case, transactional_id: &str, committed: bool) -> &'a mut Step {
    let state = if committed { "CompleteCommit" } else { "CompleteAbort" };
    describe(case, transactional_id).until("transactionStates[0].transactionState", state)
}

/// Sends DescribeTransactions for a transactional ID.
pub fn describe<'a>(case: &'a mut Case, transactional_id: &str) -> &'a mut Step {
    let requested = transactional_id.to_owned();
    case.request(0, &format!("{transactional_id} is described"), move |_| {
        DescribeTransactionsRequest {
            transactional_ids: vec![requested.clone()],
            ..Default::default()
        }
    })
}

pub fn produce_request(
    transactional_id: Option<&str>,
    topic: &str,
    index: i32,
    batch: Bytes,
) -> ProduceRequest {
    ProduceRequest {
        transactional_id: transactional_id.map(str::to_owned),
        acks: -1,
        timeout_ms: 5_000,
        topic_data: vec![TopicProduceData {
            name: topic.to_owned(),
            partition_data: vec![PartitionProduceData {
                index,
                records: Some(Records::Bytes(batch)),
                ..Default::default()
            }],
            ..Default::default()
        }],
        ..Default::default()
    }
}

/// The topic, partition and next sequence number for a write.
#[derive(Clone, Copy, Debug)]
pub struct WritePosition {
    pub topic: &'static str,
    pub index: i32,
    pub sequence: i32,
}

/// Writes two records in the open transaction.
pub fn write<'a>(
    case: &'a mut Case,
    version: i16,
    transactional_id: &'static str,
    position: WritePosition,
) -> &'a mut Step {
    let WritePosition { topic, index, sequence } = position;
    let name = format!("{transactional_id} writes {sequence} to {topic} {index}");
    case.request(version, &name, move |variables| {
        let (id, epoch) = own(variables, transactional_id);
        let batch = transactional(2, Producer { id, epoch, sequence });
        produce_request(Some(transactional_id), topic, index, batch)
    })
    .retry_while_busy()
}

/// Returns a sessionless fetch request for one partition.
pub fn fetch_request(topic: &str, index: i32, offset: i64, isolation_level: i8) -> FetchRequest {
    FetchRequest {
        replica_id: -1,
        max_wait_ms: 0,
        min_bytes: 0,
        max_bytes: 50 << 20,
        isolation_level,
        session_epoch: -1,
        topics: vec![FetchTopic {
            topic: topic.to_owned(),
            partitions: vec![FetchPartition {
                partition: index,
                fetch_offset: offset,
                partition_max_bytes: 1 << 20,
                ..Default::default()
            }],
            ..Default::default()
        }],
        ..Default::default()
    }
}
