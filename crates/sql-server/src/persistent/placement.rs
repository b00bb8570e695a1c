//! Detects that a ksqlDB query's join misses matches because a producer uses another partitioner.
//!
//! The check samples the latest keys of the joined topics. A key outside the partition of Java's
//! default partitioner is harmless if all sides of the join agree on its partition, so it is only
//! reported together with evidence that they disagree.
//!
//! The check runs beside the query, outside its tasks.

use std::collections::{BTreeMap, HashMap};
use std::convert::Infallible;
use std::sync::OnceLock;
use std::time::Duration;

use bytes::Bytes;
use ottla_client::wire::murmur2::partition_for_key;
use ottla_client::{Admin, ConsumerConfig, ConsumerRecord, Error};
use ottla_sql::plan::{JoinInputs, REPARTITION_SOURCES};
use ottla_sql::processing_errors::{ErrorReporter, ProcessingError};

use super::ranges::{self, end_offsets};
use crate::views::offsets::Offsets;

/// The interval between samples doubles within these limits.
const INTERVAL_MIN: Duration = Duration::from_secs(1);
const INTERVAL_MAX: Duration = Duration::from_secs(30);
/// The number of offsets that are read from the end of each partition.
const TAIL_OFFSETS: i64 = 100;
/// The size of the keys that are kept for each topic.
const SAMPLE_BYTES_MAX: usize = 256 * 1024;
/// Approximate memory overhead of a key in a sample.
const ENTRY_BYTES: usize = 64;
/// Another partitioner is very unlikely to agree with Java's on this many keys.
const CONCLUSIVE_KEYS: usize = 30;

#[derive(Debug, Default)]
pub(crate) struct PlacementCheck {
    joins: Vec<JoinInputs>,
    warning: OnceLock<String>,
}

/// The keys that were seen in a topic.
#[derive(Default)]
struct Sample {
    partitions: HashMap<Bytes, i32>,
    bytes: usize,
    misplaced: Option<Misplaced>,
    /// Whether a key was seen in two partitions.
    has_split_key: bool,
}

/// A record that Java's default partitioner would have put into another partition.
#[derive(Clone, Copy)]
struct Misplaced {
    partition: i32,
    offset: i64,
    expected: i32,
}

impl PlacementCheck {
    pub fn new(joins: &[JoinInputs]) -> Self {
        let joins = joins.iter().filter(|join| !join.topics.is_empty());
        Self { joins: joins.cloned().collect(), warning: OnceLock::new() }
    }

    /// Describes the misplaced key that was found, if any.
    pub fn warning(&self) -> Option<&str> {
        self.warning.get().map(String::as_str)
    }

    /// Samples the topics until it finds a misplaced key, and never returns.
    pub async fn watch(
        &self,
        admin: &Admin,
        config: Option<ConsumerConfig>,
        query: &str,
        reporter: Option<ErrorReporter>,
    ) -> Infallible {
        let Some(config) = config.filter(|_| !self.joins.is_empty()) else {
            std::future::pending().await
        };
        let mut samples = BTreeMap::new();
        let mut positions = Offsets::new();
        let mut interval = INTERVAL_MIN;
        let warning = loop {
            if let Err(error) = self.sample(admin, &config, &mut positions, &mut samples).await {
                // The query itself reports a topic that it cannot read.
                tracing::debug!(query, %error, "cannot sample the keys of a join, will retry");
            }
            if let Some(warning) = self.joins.iter().find_map(|join| judge(join, &samples)) {
                break warning;
            }
            tokio::time::sleep(interval).await;
            interval = INTERVAL_MAX.min(interval * 2);
        };
        if let Some(reporter) = reporter {
            reporter(ProcessingError::new(query, warning.clone(), None, None));
        }
        self.warning.get_or_init(|| warning);
        std::future::pending().await
    }

    async fn sample(
        &self,
        admin: &Admin,
        config: &ConsumerConfig,
        positions: &mut Offsets,
        samples: &mut BTreeMap<String, Sample>,
    ) -> Result<(), Error> {
        let topics: Vec<&str> =
            self.joins.iter().flat_map(|join| &join.topics).map(String::as_str).collect();
        read_tails(admin, config, &topics, positions, |record, key, partition_count| {
            let sample = samples.entry(record.topic.to_string()).or_default();
            sample.add(key, record.partition, record.offset, partition_count);
        })
        .await
    }
}

/// Passes the latest keyed records after `positions` to `visit`, with their keys and their topics'
/// partition counts, and advances the positions. Skips the topics that have a single partition.
pub(crate) async fn read_tails(
    admin: &Admin,
    config: &ConsumerConfig,
    topics: &[&str],
    positions: &mut Offsets,
    mut visit: impl FnMut(&ConsumerRecord, &Bytes, i32),
) -> Result<(), Error> {
    let ends = end_offsets(admin, topics).await?;
    let mut counts = BTreeMap::new();
    for partition in ends.keys() {
        counts.insert(&*partition.topic, partition.partition + 1);
    }
    let tails = ends.iter().filter(|(key, _)| counts[&*key.topic] > 1).map(|(key, end)| {
        let position = positions.get(key).copied().unwrap_or(0);
        (key.clone(), position.max(end - TAIL_OFFSETS)..*end)
    });
    ranges::read(config, tails.collect(), |record| {
        if let Some(key) = &record.key {
            visit(&record, key, counts[&*record.topic]);
        }
    })
    .await?;
    *positions = ends;
    Ok(())
}

impl Sample {
    fn add(&mut self, key: &[u8], partition: i32, offset: i64, partition_count: i32) {
        let expected = partition_for_key(key, partition_count);
        if expected != partition {
            self.misplaced = Some(Misplaced { partition, offset, expected });
        }
        if let Some(earlier) = self.partitions.get(key) {
            self.has_split_key |= *earlier != partition;
        } else if self.bytes < SAMPLE_BYTES_MAX {
            self.bytes += key.len() + ENTRY_BYTES;
            self.partitions.insert(Bytes::copy_from_slice(key), partition);
        }
    }

    /// Returns true if the other sample shows that its topic has another partitioner.
    fn disagrees_with(&self, other: &Self) -> bool {
        let uses_default = other.misplaced.is_none() && other.partitions.len() >= CONCLUSIVE_KEYS;
        let is_elsewhere = |(key, partition): (&Bytes, &i32)| {
            other.partitions.get(key).is_some_and(|other| other != partition)
        };
        uses_default || self.partitions.iter().any(is_elsewhere)
    }
}

/// Returns the warning for a join whose inputs are partitioned differently.
fn judge(join: &JoinInputs, samples: &BTreeMap<String, Sample>) -> Option<String> {
    let inputs = || join.topics.iter().filter_map(|topic| samples.get_key_value(topic));
    inputs().find_map(|(topic, sample)| {
        let Misplaced { partition, offset, expected } = sample.misplaced?;
        let misses_matches = join.has_repartitioned_input
            || sample.has_split_key
            || inputs().any(|(_, other)| sample.disagrees_with(other));
        misses_matches.then(|| {
            format!(
                "The query runs, but its join misses matches: the key at offset {offset} in partition \
                 {partition} of {topic} belongs in partition {expected}. Its producer does not use \
                 Java's default partitioner, or the topic has gained partitions. Create the query \
                 again with {REPARTITION_SOURCES}=true, or rewrite the topic with \
                 partitioner=murmur2_random in librdkafka."
            )
        })
    })
}

#[cfg(test)]
mod tests {
    use std::ops::Range;

    use super::*;

    /// Returns a sample whose keys are `shift` partitions away from the default partition.
    fn sample(keys: Range<u8>, shift: i32) -> Sample {
        let mut sample = Sample::default();
        for key in keys {
            sample.add(&[key], (partition_for_key(&[key], 4) + shift) % 4, 0, 4);
        }
        sample
    }

    #[test]
    fn another_partitioner_is_reported_only_if_the_inputs_disagree() {
        for (left, right, has_repartitioned_input, is_reported) in [
            (sample(0..50, 0), sample(0..50, 0), true, false),
            (sample(0..50, 1), sample(0..50, 1), false, false),
            (sample(0..50, 1), sample(50..52, 0), false, false),
            (sample(0..50, 1), sample(0..50, 1), true, true),
            (sample(0..1, 1), sample(0..1, 2), false, true),
            (sample(0..1, 1), sample(50..100, 0), false, true),
        ] {
            let samples = BTreeMap::from([("a".to_owned(), left), ("b".to_owned(), right)]);
            let topics = samples.keys().cloned().collect();
            let join = JoinInputs { topics, has_repartitioned_input, ..JoinInputs::default() };
            assert_eq!(judge(&join, &samples).is_some(), is_reported);
        }
    }
}
