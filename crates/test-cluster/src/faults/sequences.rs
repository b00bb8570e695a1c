//! Keeps injected errors from making an idempotent producer lose its first batch.
//!
//! A partition accepts any sequence number from a producer that it does not know, as in Kafka
//! (KAFKA-15591). If a fault rejects the first batch while the second is in flight, the second is
//! appended, and the first can never follow. With real errors this is a rare race, but a fault
//! would trigger it reliably. Later batches are therefore rejected until the first is retried, as
//! they are for a known producer.

use std::collections::BTreeSet;

use ottla_wire::messages::ProduceRequest;
use ottla_wire::messages::produce_request::{PartitionProduceData, TopicProduceData};
use ottla_wire::records::BatchHeader;
use ottla_wire::{Records, Uuid};

/// One producer's writes to one partition.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Writer {
    topic: (String, Uuid),
    partition: i32,
    producer_id: i64,
    producer_epoch: i16,
}

/// The writers whose first batch has been rejected and not yet retried.
#[derive(Debug, Default)]
pub(super) struct MissingFirstBatches(BTreeSet<Writer>);

impl MissingFirstBatches {
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Records the first batches in a request that the producer will retry.
    pub(super) fn record(&mut self, rejected: &ProduceRequest) {
        for topic in &rejected.topic_data {
            let batches = topic.partition_data.iter().filter_map(|data| sequence(topic, data));
            self.0.extend(batches.filter(|(_, sequence)| *sequence == 0).map(|(writer, _)| writer));
        }
    }

    /// Removes and returns the batches that would overtake a missing first batch.
    pub(super) fn take_out_of_order(&mut self, request: &mut ProduceRequest) -> ProduceRequest {
        let mut taken = ProduceRequest::default();
        for topic in &mut request.topic_data {
            let partitions = std::mem::take(&mut topic.partition_data);
            let (partition_data, in_order): (Vec<_>, _) =
                partitions.into_iter().partition(|data| self.is_out_of_order(topic, data));
            if !partition_data.is_empty() {
                taken.topic_data.push(TopicProduceData { partition_data, ..topic.clone() });
            }
            topic.partition_data = in_order;
        }
        request.topic_data.retain(|topic| !topic.partition_data.is_empty());
        taken
    }

    fn is_out_of_order(&mut self, topic: &TopicProduceData, data: &PartitionProduceData) -> bool {
        let Some((writer, sequence)) = sequence(topic, data) else { return false };
        if sequence == 0 {
            self.0.remove(&writer);
        }
        self.0.contains(&writer)
    }
}

/// Returns a batch's writer and first sequence number, if its producer is idempotent.
fn sequence(topic: &TopicProduceData, data: &PartitionProduceData) -> Option<(Writer, i32)> {
    let header = BatchHeader::read(data.records.as_ref().and_then(Records::bytes)?).ok()?;
    let writer = Writer {
        topic: (topic.name.clone(), topic.topic_id),
        partition: data.index,
        producer_id: header.producer_id,
        producer_epoch: header.producer_epoch,
    };
    (header.producer_id >= 0).then_some((writer, header.base_sequence))
}
