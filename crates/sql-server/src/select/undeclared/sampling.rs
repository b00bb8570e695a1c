//! Reads the committed records at both ends of each partition of a topic.
//!
//! The head of a partition is its first values, and the tail is its last offsets. A sample that
//! runs out of time is still usable, because a query reports the fields that its sample lacked.
//! If a query names such a field, the records between the two ends are searched for it.

use std::collections::BTreeMap;
use std::time::Duration;

use ottla_client::admin::IsolationLevel;
use ottla_client::consumer::OffsetReset;
use ottla_client::{Consumer, ConsumerConfig, ConsumerRecord, Error, TopicPartition};
use ottla_sql::undeclared::Sample;
use ottla_streams::to_input_record;
use tokio::sync::Semaphore;
use tokio::time::Instant;

use crate::error::{ApiError, SERVER_ERROR};
use crate::select::partitions_of;

/// Number of values at the start of a partition. Tombstones are sampled too, but not counted.
const HEAD_VALUES: usize = 200;
/// Number of offsets at the end of a partition.
const TAIL_OFFSETS: i64 = 200;
/// The time after which the remaining heads are skipped, so that the tails are still read.
const HEAD_TIMEOUT: Duration = Duration::from_secs(5);
const TIMEOUT: Duration = Duration::from_secs(10);
/// How long a poll or a fetch waits. All records already exist.
const WAIT: Duration = Duration::from_millis(10);
const FETCH_BYTES_MAX: i32 = 4 << 20;
const PARTITION_BYTES_MAX: i32 = 256 << 10;

/// Limits the samples that a process reads at once, and thereby the memory for their fetches.
static PERMITS: Semaphore = Semaphore::const_new(8);

/// The records that the sample still needs from a partition.
struct Remainder {
    head_values: usize,
    /// Each field to search for, in quotes, and the number of its records that are still needed.
    searched: Vec<(String, usize)>,
    tail_start: i64,
    end: i64,
}

pub(super) async fn read_sample(
    config: ConsumerConfig,
    topic: &str,
    fields: &[String],
) -> Result<Sample, ApiError> {
    let _permit = PERMITS.acquire().await.expect("the semaphore is never closed");
    let mut consumer = Consumer::new(ConsumerConfig {
        isolation: IsolationLevel::ReadCommitted,
        offset_reset: OffsetReset::Earliest,
        create_topics: false,
        fetch_wait_max: WAIT,
        fetch_bytes_max: FETCH_BYTES_MAX,
        partition_bytes_max: PARTITION_BYTES_MAX,
        ..config
    })?;
    let mut sample = Sample::default();
    let cause = match tokio::time::timeout(TIMEOUT, read(&mut consumer, topic, fields, &mut sample))
        .await
    {
        Ok(Ok(())) => return Ok(sample),
        Err(_) if !sample.is_empty() => return Ok(sample),
        Ok(Err(error)) => error.to_string(),
        Err(_) => format!(
            "no record arrived within {} seconds. Check that its partitions have leaders.",
            TIMEOUT.as_secs()
        ),
    };
    Err(ApiError::new(SERVER_ERROR, format!("Cannot sample topic '{topic}': {cause}")))
}

async fn read(
    consumer: &mut Consumer,
    topic: &str,
    fields: &[String],
    sample: &mut Sample,
) -> Result<(), Error> {
    let head_deadline = Instant::now() + HEAD_TIMEOUT;
    let mut remainders = assign(consumer, topic, fields).await?;
    while !remainders.is_empty() {
        let records = consumer.poll(WAIT).await?;
        tokio::task::block_in_place(|| {
            for record in records {
                let remainder = remainders.get_mut(&record.topic_partition());
                if remainder.is_some_and(|remainder| remainder.take(&record)) {
                    sample.add(&to_input_record(record));
                }
            }
        });
        let skips_heads = Instant::now() >= head_deadline;
        let mut finished = Vec::new();
        for (partition, remainder) in &remainders {
            let position = consumer.position(partition).await?;
            if position >= remainder.end {
                // Seeking discards the records that were fetched beyond the end.
                consumer.seek(partition, remainder.end)?;
                finished.push(partition.clone());
            } else if position < remainder.tail_start
                && (skips_heads || remainder.head_values == 0 && remainder.searched.is_empty())
            {
                consumer.seek(partition, remainder.tail_start)?;
            }
        }
        consumer.pause(&finished)?;
        remainders.retain(|partition, _| finished.binary_search(partition).is_err());
        // The timeout can only take effect when this task yields.
        tokio::task::yield_now().await;
    }
    Ok(())
}

/// Positions the consumer at the start of each partition that has records.
async fn assign(
    consumer: &mut Consumer,
    topic: &str,
    fields: &[String],
) -> Result<BTreeMap<TopicPartition, Remainder>, Error> {
    let partitions = partitions_of(consumer.cluster(), topic).await?;
    let ends = BTreeMap::from_iter(consumer.end_offsets(&partitions).await?);
    let mut starts = consumer.beginning_offsets(&partitions).await?;
    starts.retain(|(partition, start)| *start < ends[partition]);
    let assigned: Vec<_> = starts.iter().map(|(partition, _)| partition.clone()).collect();
    consumer.assign(&assigned).await?;
    let mut remainders = BTreeMap::new();
    for (partition, start) in starts {
        consumer.seek(&partition, start)?;
        let end = ends[&partition];
        let searched = fields.iter().map(|field| (format!("\"{field}\""), HEAD_VALUES)).collect();
        let remainder =
            Remainder { head_values: HEAD_VALUES, searched, tail_start: end - TAIL_OFFSETS, end };
        remainders.insert(partition, remainder);
    }
    Ok(remainders)
}

impl Remainder {
    /// Returns true if the record belongs to the sample.
    fn take(&mut self, record: &ConsumerRecord) -> bool {
        if record.offset >= self.tail_start {
            return record.offset < self.end;
        }
        if self.head_values == 0 {
            let value = record.value.as_deref().unwrap_or_default();
            let is_named = |name: &str| {
                value.windows(name.len()).any(|text| text.eq_ignore_ascii_case(name.as_bytes()))
            };
            let Some((_, needed)) = self.searched.iter_mut().find(|(name, _)| is_named(name))
            else {
                return false;
            };
            *needed -= 1;
            self.searched.retain(|(_, needed)| *needed > 0);
            return true;
        }
        self.head_values -= usize::from(record.value.is_some());
        true
    }
}
