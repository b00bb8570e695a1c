//! Looks up positions. Uses the committed offset if there is one, then the topic's reset policy,
//! then `auto.offset.reset`.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use ottla_client_core::admin::{
    Admin, CommittedOffset, IsolationLevel, OffsetSpec, fetch_offsets, fetched_offsets,
};
use ottla_client_core::{Cluster, Error, Target, TopicPartition};
use ottla_wire::ErrorCode;

use super::config::OffsetReset;
use super::positions::{Lookup, Position};

/// Resolved positions, each with the position version that it was looked up for.
pub(super) type FoundPositions = Vec<(TopicPartition, u64, Position)>;

/// Per-topic overrides of the offset reset policy.
pub(super) type TopicResets = Arc<dyn Fn(&str) -> Option<OffsetReset> + Send + Sync>;

/// Looks up positions.
#[derive(Clone)]
pub(super) struct PositionFinder {
    pub(super) cluster: Cluster,
    pub(super) group: Option<String>,
    pub(super) offset_reset: OffsetReset,
    pub(super) topic_resets: Option<TopicResets>,
    pub(super) isolation: IsolationLevel,
}

impl PositionFinder {
    /// Finds a position for each lookup.
    pub(super) async fn find(
        self,
        lookups: Vec<(TopicPartition, Lookup, u64)>,
    ) -> Result<FoundPositions, Error> {
        let mut found = Vec::new();
        let mut resets = Vec::new();
        let mut uncommitted = Vec::new();
        for (key, lookup, version) in lookups {
            match lookup {
                Lookup::Committed => uncommitted.push((key, version)),
                Lookup::Reset(policy) => resets.push((key, policy, version)),
                Lookup::OutOfRange => {
                    let policy = self.reset_policy(&key);
                    resets.push((key, policy, version));
                }
            }
        }
        if !uncommitted.is_empty() {
            let keys: Vec<_> = uncommitted.iter().map(|(key, _)| key.clone()).collect();
            let mut committed = self.committed(&keys).await?;
            for (key, version) in uncommitted {
                match committed.remove(&key).flatten() {
                    Some(known) => {
                        let leader_epoch = known.leader_epoch;
                        let position = Position { offset: known.offset, leader_epoch };
                        found.push((key, version, position));
                    }
                    None => {
                        let policy = self.reset_policy(&key);
                        resets.push((key, policy, version));
                    }
                }
            }
        }
        found.extend(self.reset(resets).await?);
        Ok(found)
    }

    /// Returns the topic's reset policy, falling back to the consumer's.
    fn reset_policy(&self, key: &TopicPartition) -> OffsetReset {
        let own = self.topic_resets.as_ref().and_then(|policy_for| policy_for(&key.topic));
        own.unwrap_or(self.offset_reset)
    }

    /// Fetches the group's committed offsets for these partitions.
    pub(super) async fn committed(
        &self,
        partitions: &[TopicPartition],
    ) -> Result<HashMap<TopicPartition, Option<CommittedOffset>>, Error> {
        let Some(group) = &self.group else { return Ok(HashMap::new()) };
        let target = Target::Group(group.clone());
        // Wait for offsets that are pending in open transactions (KIP-447).
        let build = |version| fetch_offsets(version, group, Some(partitions), true);
        let mut retry = self.cluster.retry("OffsetFetch");
        loop {
            let attempt = self.cluster.attempt(&target, &(2..=9), &build, None).await;
            let checked = attempt.and_then(|(response, version)| {
                let offsets = fetched_offsets(response, version)?;
                let checked = offsets.into_iter().map(|(key, committed)| Ok((key, committed?)));
                checked.collect::<Result<_, Error>>()
            });
            let error = match checked {
                Ok(committed) => return Ok(committed),
                Err(error) => error,
            };
            // UNSTABLE_OFFSET_COMMIT comes from the right coordinator, so there is no need to look it up again.
            if error.code() != Some(ErrorCode::UnstableOffsetCommit) {
                self.cluster.invalidate_on_error(&target, &error);
            }
            retry.again(error).await?;
        }
    }

    async fn reset(
        &self,
        resets: Vec<(TopicPartition, OffsetReset, u64)>,
    ) -> Result<FoundPositions, Error> {
        let without_policy: Vec<_> = resets
            .iter()
            .filter(|(_, policy, _)| *policy == OffsetReset::None)
            .map(|(key, ..)| key.clone())
            .collect();
        if !without_policy.is_empty() {
            return Err(Error::NoOffset { partitions: without_policy });
        }
        if resets.is_empty() {
            return Ok(Vec::new());
        }
        let queries: Vec<_> =
            resets.iter().map(|(key, policy, _)| (key.clone(), self.spec(*policy))).collect();
        let admin = Admin::new(self.cluster.clone());
        let mut offsets: HashMap<_, _> =
            admin.list_offsets(&queries, self.isolation).await?.into_iter().collect();
        // There is no record at or after this timestamp yet, so start at the end.
        let at_end: Vec<_> = queries
            .iter()
            .filter(|(key, _)| matches!(offsets.get(key), Some(Ok(found)) if found.offset < 0))
            .map(|(key, _)| (key.clone(), OffsetSpec::Latest))
            .collect();
        if !at_end.is_empty() {
            offsets.extend(admin.list_offsets(&at_end, self.isolation).await?);
        }
        let mut found = Vec::new();
        for (key, _, version) in resets {
            if let Some(result) = offsets.remove(&key) {
                let resolved = result?;
                let leader_epoch = resolved.leader_epoch;
                found.push((key, version, Position { offset: resolved.offset, leader_epoch }));
            }
        }
        Ok(found)
    }

    fn spec(&self, policy: OffsetReset) -> OffsetSpec {
        match policy {
            OffsetReset::Earliest => OffsetSpec::Earliest,
            OffsetReset::Latest | OffsetReset::None => OffsetSpec::Latest,
            OffsetReset::ByDuration(age) => {
                OffsetSpec::Timestamp(before(self.cluster.now_ms(), age))
            }
        }
    }
}

fn before(now_ms: i64, age: Duration) -> i64 {
    let age = i64::try_from(age.as_millis()).unwrap_or(i64::MAX);
    now_ms.saturating_sub(age).max(0)
}
