//! A plain, an idempotent and a transactional producer, all with `acks=all`.

use std::collections::BTreeMap;

use ottla_wire::messages::produce_request::{PartitionProduceData, TopicProduceData};
use ottla_wire::messages::{EndTxnRequest, InitProducerIdRequest, ProduceRequest};
use ottla_wire::records::{BatchBuilder, BatchOptions};
use ottla_wire::{ErrorCode, Records};

use super::client::{ClusterClient, Coordinator};
use super::model::{Model, Outcome, PartitionId, RecordId};
use super::offsets;
use super::operation::Ending;
use super::problem::{Attempt, always, check_code};
use crate::harness::client::now_ms;

pub const TRANSACTIONAL_ID: &str = "transactions";

/// Longer than any run, so that the coordinator never aborts a transaction on its own.
const TRANSACTION_TIMEOUT_MS: i32 = 900_000;

/// The coordinator is still completing the previous transaction.
pub const TRANSACTION_ERRORS: [ErrorCode; 1] = [ErrorCode::ConcurrentTransactions];

#[derive(Clone, Copy)]
pub struct ProducerId {
    pub id: i64,
    pub epoch: i16,
}

impl ProducerId {
    fn batch_options(self, base_sequence: i32) -> BatchOptions {
        BatchOptions {
            producer_id: self.id,
            producer_epoch: self.epoch,
            base_sequence,
            ..Default::default()
        }
    }
}

/// Writes a batch without a producer ID. Each attempt has new records, because a failed attempt may have been appended.
pub fn produce(
    client: &ClusterClient<'_>,
    model: &mut Model,
    partition: PartitionId,
    records: i32,
) -> Attempt<()> {
    client.retry(|| {
        let leader = client.leader(partition)?;
        let batch = model.add_batch(partition, records, None);
        let base_offset = send(client, model, leader, batch, &BatchOptions::default())?;
        model.acknowledge_batch(batch, base_offset);
        Ok(())
    })?;
    Ok(())
}

#[derive(Default)]
pub struct IdempotentProducer {
    producer: Option<ProducerId>,
    /// The index and the base sequence of the last batch in each partition.
    last_batches: BTreeMap<PartitionId, (usize, i32)>,
    /// The latest leader epoch for each partition. A former leader that has not learned of its
    /// successor is missing the batches written since, and would reject the next one as out of
    /// order.
    leader_epochs: BTreeMap<PartitionId, i32>,
}

impl IdempotentProducer {
    pub fn produce(
        &mut self,
        client: &ClusterClient<'_>,
        model: &mut Model,
        partition: PartitionId,
        records: i32,
    ) -> Attempt<()> {
        if self.producer.is_none() {
            self.producer =
                client.retry(|| init_producer_id(client, client.any_broker()?, None))?;
        }
        let Some(producer) = self.producer else { return Ok(()) };
        let last_batch = self.last_batches.get(&partition);
        let sequence =
            last_batch.map_or(0, |(batch, sequence)| sequence + model.batches[*batch].records);
        let batch = model.add_batch(partition, records, None);
        let leader_epoch = self.leader_epochs.entry(partition).or_default();
        let options = producer.batch_options(sequence);
        if let Some(base_offset) = deliver(client, model, batch, &options, leader_epoch)? {
            model.acknowledge_batch(batch, base_offset);
            self.last_batches.insert(partition, (batch, sequence));
        } else {
            // The next sequence number is unknown, so a new producer takes over.
            *self = IdempotentProducer::default();
        }
        Ok(())
    }

    /// Resends each partition's last batch. The leader must recognize it as long as the batch is in
    /// the log.
    pub fn check_deduplication(&self, client: &ClusterClient<'_>, model: &Model) -> Attempt<()> {
        let Some(producer) = self.producer else { return Ok(()) };
        for (partition, (batch, sequence)) in &self.last_batches {
            let Some(state) = model.partitions.get(partition) else { continue };
            let original = model.batches[*batch].base_offset;
            if original >= Some(state.max_start_offset) {
                let mut leader_epoch = self.leader_epochs[partition];
                let options = producer.batch_options(*sequence);
                let repeated = deliver(client, model, *batch, &options, &mut leader_epoch)?;
                always!(
                    repeated == original,
                    "{partition}: the batch at offset {original:?} was appended again at {repeated:?}"
                );
            }
        }
        Ok(())
    }
}

#[derive(Default)]
pub struct TransactionalProducer {
    producer: Option<ProducerId>,
    current: Option<Transaction>,
}

struct Transaction {
    index: usize,
    /// Whether all writes were acknowledged. If not, the transaction must not be committed.
    is_complete: bool,
    /// The requested way to end the transaction. It is retried until the coordinator acknowledges
    /// it.
    ending: Option<Ending>,
}

impl TransactionalProducer {
    pub fn begin(
        &mut self,
        client: &ClusterClient<'_>,
        model: &mut Model,
        partitions: &[PartitionId],
        records: i32,
    ) -> Attempt<()> {
        self.complete_ending(client, model)?;
        if self.producer.is_none() {
            self.producer = client.retry(|| init_transactions(client))?;
        }
        let Some(producer) = self.producer.filter(|_| self.current.is_none()) else {
            return Ok(());
        };
        let index = model.transactions.len();
        model.transactions.push(Outcome::Open);
        let transaction =
            self.current.insert(Transaction { index, is_complete: false, ending: None });
        for partition in partitions {
            let batch = model.add_batch(*partition, records, Some(index));
            // Every transaction has a new producer epoch (KIP-890), so its sequence numbers start at 0.
            let options = BatchOptions { is_transactional: true, ..producer.batch_options(0) };
            let Some(base_offset) = deliver(client, model, batch, &options, &mut 0)? else {
                return Ok(());
            };
            model.acknowledge_batch(batch, base_offset);
        }
        transaction.is_complete =
            offsets::commit_in_transaction(client, model, partitions[0], producer, index)?;
        Ok(())
    }

    pub fn end(
        &mut self,
        client: &ClusterClient<'_>,
        model: &mut Model,
        ending: Ending,
    ) -> Attempt<()> {
        if let Some(transaction) = &mut self.current {
            let must_abort = ending == Ending::Commit && !transaction.is_complete;
            transaction.ending.get_or_insert(if must_abort { Ending::Abort } else { ending });
        }
        self.complete_ending(client, model)
    }

    /// Sends the request that ends the current transaction, if one is pending and has not been
    /// acknowledged yet.
    pub fn complete_ending(
        &mut self,
        client: &ClusterClient<'_>,
        model: &mut Model,
    ) -> Attempt<()> {
        let Some(Transaction { index, ending: Some(ending), .. }) = self.current else {
            return Ok(());
        };
        let producer = self.producer.expect("a transaction has a producer");
        let next = client.retry(|| match ending {
            Ending::Commit | Ending::Abort => end_transaction(client, producer, ending),
            Ending::Fence => init_transactions(client),
        })?;
        if next.is_some() {
            model.transactions[index] =
                if ending == Ending::Commit { Outcome::Committed } else { Outcome::Aborted };
            self.producer = next;
            self.current = None;
        }
        Ok(())
    }
}

fn init_transactions(client: &ClusterClient<'_>) -> Attempt<ProducerId> {
    let coordinator = client.coordinator(Coordinator::Transaction, TRANSACTIONAL_ID)?;
    init_producer_id(client, coordinator, Some(TRANSACTIONAL_ID))
}

fn init_producer_id(
    client: &ClusterClient<'_>,
    broker: i32,
    transactional_id: Option<&str>,
) -> Attempt<ProducerId> {
    let request = InitProducerIdRequest {
        transactional_id: transactional_id.map(str::to_owned),
        transaction_timeout_ms: TRANSACTION_TIMEOUT_MS,
        producer_id: -1,
        producer_epoch: -1,
        ..Default::default()
    };
    let response = client.call(broker, &request, 5)?;
    check_code(response.error_code, &TRANSACTION_ERRORS)
        .map_err(|problem| problem.about(format!("InitProducerId to broker {broker}")))?;
    Ok(ProducerId { id: response.producer_id, epoch: response.producer_epoch })
}

fn end_transaction(
    client: &ClusterClient<'_>,
    producer: ProducerId,
    ending: Ending,
) -> Attempt<ProducerId> {
    let request = EndTxnRequest {
        transactional_id: TRANSACTIONAL_ID.to_owned(),
        producer_id: producer.id,
        producer_epoch: producer.epoch,
        committed: ending == Ending::Commit,
        ..Default::default()
    };
    let coordinator = client.coordinator(Coordinator::Transaction, TRANSACTIONAL_ID)?;
    let response = client.call(coordinator, &request, 5)?;
    check_code(response.error_code, &TRANSACTION_ERRORS)
        .map_err(|problem| problem.about(format!("EndTxn to broker {coordinator}")))?;
    Ok(ProducerId { id: response.producer_id, epoch: response.producer_epoch })
}

/// Sends a batch with a producer ID until it is acknowledged, and returns its base offset.
fn deliver(
    client: &ClusterClient<'_>,
    model: &Model,
    batch: usize,
    options: &BatchOptions,
    leader_epoch: &mut i32,
) -> Attempt<Option<i64>> {
    client.retry(|| {
        let leader = client.latest_leader(model.batches[batch].partition, leader_epoch)?;
        send(client, model, leader, batch, options)
    })
}

fn send(
    client: &ClusterClient<'_>,
    model: &Model,
    leader: i32,
    batch: usize,
    options: &BatchOptions,
) -> Attempt<i64> {
    let partition = model.batches[batch].partition;
    let mut builder = BatchBuilder::new(options.clone());
    for position in 0..model.batches[batch].records {
        let record = RecordId { batch, position };
        builder
            .append(now_ms(), Some(record.key().as_bytes()), Some(record.value().as_bytes()), &[])
            .expect("a small record");
    }
    let data = PartitionProduceData {
        index: partition.index,
        records: Some(Records::Bytes(builder.build().expect("a small batch").freeze())),
        ..Default::default()
    };
    let topic = TopicProduceData {
        topic_id: partition.topic_id,
        partition_data: vec![data],
        ..Default::default()
    };
    let request = ProduceRequest {
        transactional_id: options.is_transactional.then(|| TRANSACTIONAL_ID.to_owned()),
        acks: -1,
        timeout_ms: client.timeout_ms(),
        topic_data: vec![topic],
        ..Default::default()
    };
    // A new leader accepts an unknown producer's batch only when it is retried on its connection.
    let response = client.call_twice_if(leader, &request, 13, |response| {
        let code = response.responses[0].partition_responses[0].error_code;
        code == ErrorCode::NotEnoughReplicas.code()
    })?;
    let result = &response.responses[0].partition_responses[0];
    check_code(result.error_code, &TRANSACTION_ERRORS)
        .map_err(|problem| problem.about(format!("Produce to {partition} on broker {leader}")))?;
    Ok(result.base_offset)
}
