//! DescribeProducers: each partition's active producers.

use std::sync::Arc;

use ottla_wire::messages::DescribeProducersRequest;
use ottla_wire::messages::describe_producers_request::TopicRequest;
use ottla_wire::messages::describe_producers_response::ProducerState;

use super::Admin;
use super::routing::in_order_of;
use crate::cluster::Cluster;
use crate::error::{ApiError, Error, PerItem};
use crate::topic_partition::{TopicPartition, by_topic};

/// The state that a partition leader keeps for a producer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ActiveProducer {
    /// The producer ID.
    pub producer_id: i64,
    /// The producer epoch.
    pub producer_epoch: i32,
    /// The sequence number of the producer's last record, or -1 if unknown.
    pub last_sequence: i32,
    /// The timestamp of the producer's last batch in milliseconds, or -1 if unknown.
    pub last_timestamp: i64,
    /// The transaction coordinator's epoch, if known.
    pub coordinator_epoch: Option<i32>,
    /// The first offset of the producer's open transaction, if any.
    pub transaction_start_offset: Option<i64>,
}

impl Admin {
    /// Returns the active producers of each partition, as reported by `broker`, or by the partition
    /// leader if it is `None`.
    pub async fn describe_producers(
        &self,
        partitions: &[TopicPartition],
        broker: Option<i32>,
    ) -> Result<PerItem<TopicPartition, Vec<ActiveProducer>>, Error> {
        let queries: Vec<_> = partitions.iter().map(|key| (key.clone(), ())).collect();
        let Some(broker) = broker else {
            return self
                .send_to_leaders("DescribeProducers", queries, describe_producers_on_broker)
                .await;
        };
        let results = describe_producers_on_broker(self.cluster().clone(), broker, queries).await?;
        Ok(in_order_of(partitions.iter().cloned(), results))
    }
}

async fn describe_producers_on_broker(
    cluster: Cluster,
    broker: i32,
    items: Vec<(TopicPartition, ())>,
) -> Result<PerItem<TopicPartition, Vec<ActiveProducer>>, Error> {
    let topics = by_topic(items, |partition, ()| partition);
    let topic = |(name, partition_indexes)| TopicRequest {
        name,
        partition_indexes,
        ..TopicRequest::default()
    };
    let request = DescribeProducersRequest {
        topics: topics.into_iter().map(topic).collect(),
        ..DescribeProducersRequest::default()
    };
    let response = cluster.call(broker, &request).await?;
    let mut results = Vec::new();
    for topic in response.topics {
        let name: Arc<str> = topic.name.into();
        for partition in topic.partitions {
            let result = ApiError::check(partition.error_code, partition.error_message);
            let producers = partition.active_producers.into_iter().map(active_producer).collect();
            let key = TopicPartition::new(Arc::clone(&name), partition.partition_index);
            results.push((key, result.map(|()| producers)));
        }
    }
    Ok(results)
}

fn active_producer(state: ProducerState) -> ActiveProducer {
    ActiveProducer {
        producer_id: state.producer_id,
        producer_epoch: state.producer_epoch,
        last_sequence: state.last_sequence,
        last_timestamp: state.last_timestamp,
        coordinator_epoch: Some(state.coordinator_epoch).filter(|epoch| *epoch >= 0),
        transaction_start_offset: Some(state.current_txn_start_offset).filter(|at| *at >= 0),
    }
}
