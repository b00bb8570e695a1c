//! Reads ranges of offsets outside a query's tasks, for the checks that accompany the query.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use ottla_client::admin::IsolationLevel;
use ottla_client::consumer::OffsetReset;
use ottla_client::{Admin, Consumer, ConsumerConfig, ConsumerRecord, Error, TopicPartition};

use crate::views::offsets::{Offsets, high_watermarks};

/// How long a poll or a fetch waits. The records already exist.
const WAIT: Duration = Duration::from_millis(50);
const FETCH_BYTES_MAX: i32 = 1 << 20;

pub(crate) type Ranges = BTreeMap<TopicPartition, Range<i64>>;

/// Returns the end offsets of the topics' partitions, which include open transactions.
pub(crate) async fn end_offsets(admin: &Admin, topics: &[&str]) -> Result<Offsets, Error> {
    let image = admin.cluster().metadata_from_several(topics).await?;
    let partitions: Vec<_> = topics.iter().flat_map(|topic| image.partitions_of(topic)).collect();
    high_watermarks(admin, &partitions).await
}

/// Passes the committed records in the ranges to `visit`. Waits for open transactions.
pub(crate) async fn read(
    config: &ConsumerConfig,
    mut ranges: Ranges,
    mut visit: impl FnMut(ConsumerRecord),
) -> Result<(), Error> {
    ranges.retain(|_, range| !range.is_empty());
    if ranges.is_empty() {
        return Ok(());
    }
    let mut consumer = Consumer::new(ConsumerConfig {
        client: config.client.clone(),
        isolation: IsolationLevel::ReadCommitted,
        offset_reset: OffsetReset::Earliest,
        create_topics: false,
        fetch_wait_max: WAIT,
        fetch_bytes_max: FETCH_BYTES_MAX,
        ..ConsumerConfig::new("", None)
    })?;
    consumer.disable_discontinuity_warnings();
    consumer.assign(&Vec::from_iter(ranges.keys().cloned())).await?;
    for (partition, range) in &ranges {
        consumer.seek(partition, range.start)?;
    }
    while !ranges.is_empty() {
        for record in consumer.poll(WAIT).await? {
            let range = ranges.get(&record.topic_partition());
            if range.is_some_and(|range| range.contains(&record.offset)) {
                visit(record);
            }
        }
        let mut finished = Vec::new();
        for (partition, range) in &ranges {
            if consumer.position(partition).await? >= range.end {
                finished.push(partition.clone());
            }
        }
        consumer.pause(&finished)?;
        ranges.retain(|partition, _| finished.binary_search(partition).is_err());
        tokio::task::yield_now().await;
    }
    Ok(())
}
