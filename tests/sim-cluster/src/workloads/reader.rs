//! A consumer that adds every record that it receives to the history.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use ottla_client::admin::{IsolationLevel, OffsetAndMetadata};
use ottla_client::consumer::{self, Assignor, OffsetReset};
use ottla_client::{
    Consumer, ConsumerConfig, ConsumerRecord, Error, RebalanceListener, TopicPartition,
};
use parking_lot::Mutex;
use tokio::time::Instant;

use super::actor::{API_TIMEOUT, Actor, POLL_TIMEOUT, REQUEST_TIMEOUT};
use super::payload;
use crate::Violation;
use crate::history::{Event, GroupId, Read, Session};
use crate::scenario::GroupProtocol;

/// The offset after the last record received from each partition since it was assigned.
type Positions = Arc<Mutex<BTreeMap<TopicPartition, i64>>>;

pub(super) struct Reader<'a> {
    pub consumer: Consumer,
    pub session: Session,
    actor: &'a Actor,
    group: Option<GroupId>,
    reads_committed: bool,
    positions: Positions,
}

impl<'a> Reader<'a> {
    /// Creates a consumer without a group.
    pub fn new(actor: &'a Actor, reads_committed: bool) -> Self {
        Self::with_config(actor, None, config(actor, reads_committed))
    }

    /// Creates a group member that subscribes to `topic`.
    pub async fn join(
        actor: &'a Actor,
        group: GroupId,
        protocol: GroupProtocol,
        topic: &str,
        reads_committed: bool,
    ) -> Result<Self> {
        let is_eager = actor.shared_choice(&format!("assignor of {group}"));
        let is_static = actor.shared_choice(&format!("membership of {} in {group}", actor.name));
        let config = ConsumerConfig {
            group_id: Some(group.to_string()),
            group_instance_id: is_static.then(|| actor.name.clone()),
            group_protocol: match protocol {
                GroupProtocol::Classic => consumer::GroupProtocol::Classic,
                GroupProtocol::Consumer => consumer::GroupProtocol::Consumer,
            },
            assignors: vec![if is_eager { Assignor::Range } else { Assignor::CooperativeSticky }],
            session_timeout: Duration::from_secs(3),
            heartbeat_interval: Duration::from_millis(500),
            poll_interval_max: API_TIMEOUT,
            ..config(actor, reads_committed)
        };
        let mut reader = Self::with_config(actor, Some(group), config);
        let listener = Listener {
            positions: Arc::clone(&reader.positions),
            rewinds: actor.is_stopping() && !actor.history().has_stable_offsets(topic),
        };
        reader.consumer.subscribe_with_listener([topic], listener).await?;
        Ok(reader)
    }

    fn with_config(actor: &'a Actor, group: Option<GroupId>, config: ConsumerConfig) -> Self {
        let (session, cluster) = actor.connect(&config.client);
        let reads_committed = config.isolation == IsolationLevel::ReadCommitted;
        let consumer = Consumer::with_cluster(cluster, config);
        Self { consumer, session, actor, group, reads_committed, positions: Positions::default() }
    }

    pub async fn poll(&mut self) -> Result<Vec<ConsumerRecord>> {
        let history = self.actor.history();
        let result = self.consumer.poll(POLL_TIMEOUT).await;
        if let Err(error @ Error::Unreadable { .. }) = &result {
            history.report(Violation::new("record integrity", error.to_string()));
        }
        let records = result?;
        for record in &records {
            let partition = record.topic_partition();
            let position = self.positions.lock().insert(partition.clone(), record.offset + 1);
            history.record(Event::Read(Read {
                session: self.session,
                group: self.group,
                partition,
                offset: record.offset,
                value: payload::decode(record)
                    .inspect_err(|error| history.report(error.clone()))?,
                reads_committed: self.reads_committed,
                position,
            }));
        }
        Ok(records)
    }

    /// Reads up to the given offsets. Returns a partition that has not reached its offset if no
    /// record arrives for `stall_max`.
    pub async fn read_to(
        &mut self,
        ends: &[(TopicPartition, i64)],
        stall_max: Duration,
    ) -> Result<Option<TopicPartition>> {
        let mut progressed_at = Instant::now();
        while let Some(partition) = self.first_behind(ends).await {
            if progressed_at.elapsed() >= stall_max {
                return Ok(Some(partition));
            }
            if !self.poll().await?.is_empty() {
                progressed_at = Instant::now();
            }
        }
        Ok(None)
    }

    /// Returns a partition that is not assigned, or whose position is before the given offset.
    pub async fn first_behind(&mut self, ends: &[(TopicPartition, i64)]) -> Option<TopicPartition> {
        for (partition, end) in ends {
            if !self.consumer.position(partition).await.is_ok_and(|position| position >= *end) {
                return Some(partition.clone());
            }
        }
        None
    }

    /// Leaves the group, or sometimes disappears as a crashed application would.
    pub async fn close(self) {
        let result = if self.actor.misbehaves(4) {
            self.consumer.close_and_remain_in_group(REQUEST_TIMEOUT).await
        } else {
            self.consumer.close(REQUEST_TIMEOUT).await
        };
        if let Err(error) = result {
            tracing::debug!(%error, "the consumer did not close cleanly");
        }
    }
}

/// Returns the offsets to commit after processing `records`.
pub(super) fn next_offsets(records: &[ConsumerRecord]) -> Vec<(TopicPartition, OffsetAndMetadata)> {
    let mut offsets = BTreeMap::new();
    for record in records {
        let next = OffsetAndMetadata {
            offset: record.offset + 1,
            leader_epoch: record.leader_epoch,
            metadata: String::new(),
        };
        offsets.insert(record.topic_partition(), next);
    }
    offsets.into_iter().collect()
}

fn config(actor: &Actor, reads_committed: bool) -> ConsumerConfig {
    let mut config = ConsumerConfig {
        client: actor.client_config(),
        offset_reset: OffsetReset::Earliest,
        isolation: if reads_committed {
            IsolationLevel::ReadCommitted
        } else {
            IsolationLevel::ReadUncommitted
        },
        create_topics: false,
        ..ConsumerConfig::new("", None)
    };
    // Small limits make fetches and commits end in the middle of a batch.
    if !actor.is_stopping() && actor.rng.one_in(3) {
        config.partition_bytes_max = 1500;
        config.poll_records_max = 4;
    }
    config
}

struct Listener {
    positions: Positions,
    /// Whether to ignore the committed offsets, because they may refer to other records.
    rewinds: bool,
}

impl RebalanceListener for Listener {
    fn assigned(&mut self, partitions: &[TopicPartition]) -> Vec<(TopicPartition, i64)> {
        self.positions.lock().retain(|partition, _| !partitions.contains(partition));
        if !self.rewinds {
            return Vec::new();
        }
        partitions.iter().map(|partition| (partition.clone(), 0)).collect()
    }
}
