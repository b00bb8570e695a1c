//! Looks up positions. Uses the committed offset if there is one, then the topic's reset policy,
//! then `auto.offset.reset`.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;

use ottla_client_core::admin::{
    Admin, CommittedOffset, IsolationLevel, OffsetSpec, ResolvedOffset, fetch_offsets,
    fetched_offsets,
};
use ottla_client_core::cluster::Topics;
use ottla_client_core::origins::{OffsetOrigins, is_other_topic};
use ottla_client_core::{Cluster, Error, Target, TopicPartition};
use ottla_wire::messages::OffsetFetchRequest;
use ottla_wire::{ErrorCode, Uuid};

use super::config::OffsetReset;
use super::discontinuity::Discontinuity;
use super::positions::{Lookup, Position};

/// The first version of OffsetFetch that uses topic IDs.
const TOPIC_IDS_MIN_VERSION: i16 = 10;

/// The result of a lookup.
pub(super) struct FoundPosition {
    pub(super) partition: TopicPartition,
    /// The position version that it was looked up for.
    pub(super) version: u64,
    pub(super) position: Position,
    /// Why the previous position was out of range.
    pub(super) discontinuity: Option<Discontinuity>,
}

/// Committed offsets with their topic IDs. Partitions without an offset are missing.
pub(super) type CommittedOffsets = HashMap<TopicPartition, (Uuid, CommittedOffset)>;

/// Per-topic overrides of the offset reset policy.
type TopicResets = Arc<dyn Fn(&str) -> Option<OffsetReset> + Send + Sync>;

/// Where to continue without a valid position.
#[derive(Clone)]
pub(super) struct ResetPolicy {
    /// `auto.offset.reset`.
    default: OffsetReset,
    pub(super) by_topic: Option<TopicResets>,
    /// Whether a lost position continues at the log start, whatever the other fields say.
    pub(super) resumes_at_log_start: bool,
}

impl ResetPolicy {
    pub(super) fn new(default: OffsetReset) -> Self {
        Self { default, by_topic: None, resumes_at_log_start: false }
    }

    /// Returns whether the application handles invalid positions itself.
    pub(super) fn is_manual(&self) -> bool {
        self.default == OffsetReset::None && !self.resumes_at_log_start
    }

    /// Returns the policy for a partition whose position has become invalid.
    pub(super) fn for_lost(&self, key: &TopicPartition) -> OffsetReset {
        let policy = self.for_missing(key);
        if self.resumes_at_log_start || policy == OffsetReset::UNSET {
            OffsetReset::Earliest
        } else {
            policy
        }
    }

    /// Returns the policy for a partition without an offset.
    fn for_missing(&self, key: &TopicPartition) -> OffsetReset {
        let own = self.by_topic.as_ref().and_then(|policy_for| policy_for(&key.topic));
        own.unwrap_or(self.default)
    }
}

/// Looks up positions.
#[derive(Clone)]
pub(super) struct PositionFinder {
    pub(super) cluster: Cluster,
    pub(super) group: Option<String>,
    pub(super) policy: ResetPolicy,
    pub(super) origins: Arc<OffsetOrigins>,
    pub(super) isolation: IsolationLevel,
    /// The partitions that were created while the consumer runs.
    pub(super) added: BTreeSet<TopicPartition>,
}

impl PositionFinder {
    /// Finds positions. Leaves out partitions that turn out to have no leader.
    pub(super) async fn find(
        self,
        lookups: Vec<(TopicPartition, Lookup, u64)>,
    ) -> Result<Vec<FoundPosition>, Error> {
        let keys = lookups.iter().filter(|(_, lookup, _)| *lookup == Lookup::Committed);
        let keys: Vec<_> = keys.map(|(key, ..)| key.clone()).collect();
        let mut committed = self.committed(&keys).await?;
        let mut found = Vec::new();
        let mut resets = Vec::new();
        for (partition, lookup, version) in lookups {
            match committed.remove(&partition) {
                Some((topic_id, CommittedOffset { offset, leader_epoch, .. })) => {
                    let position = Position { offset, leader_epoch, topic_id };
                    found.push(FoundPosition { partition, version, position, discontinuity: None });
                }
                None => resets.push((partition, lookup, version)),
            }
        }
        if !resets.is_empty() {
            found.extend(self.reset(resets).await?);
        }
        Ok(found)
    }

    /// Fetches the group's committed offsets for these partitions.
    pub(super) async fn committed(
        &self,
        partitions: &[TopicPartition],
    ) -> Result<CommittedOffsets, Error> {
        let Some(group) = self.group.as_ref().filter(|_| !partitions.is_empty()) else {
            return Ok(HashMap::new());
        };
        let target = Target::Group(group.clone());
        let mut retry = self.cluster.retry("OffsetFetch");
        loop {
            let error = match self.fetch_committed(group, &target, partitions).await {
                Ok(committed) => return Ok(committed),
                Err(error) => error,
            };
            match error.code() {
                // This comes from the right coordinator, so there is no need to look it up again.
                Some(ErrorCode::UnstableOffsetCommit) => {}
                Some(ErrorCode::UnknownTopicId) => self.refresh(partitions.iter()).await?,
                _ => self.cluster.invalidate_on_error(&target, &error),
            }
            retry.again(error).await?;
        }
    }

    async fn fetch_committed(
        &self,
        group: &str,
        target: &Target,
        partitions: &[TopicPartition],
    ) -> Result<CommittedOffsets, Error> {
        let cluster = &self.cluster;
        let connection = cluster.connection(target).await?;
        let image = cluster.metadata();
        let names: BTreeSet<_> = partitions.iter().map(|key| &key.topic).collect();
        let topics: Vec<_> =
            names.into_iter().map(|name| (Arc::clone(name), image.topic_id(name))).collect();
        let version = cluster
            .version_for_offsets::<OffsetFetchRequest>(
                &connection,
                2..=TOPIC_IDS_MIN_VERSION,
                TOPIC_IDS_MIN_VERSION,
                &topics,
            )
            .await?;
        // Wait for offsets that are pending in open transactions (KIP-447).
        let mut request = fetch_offsets(version, group, Some(partitions), true);
        for topic in request.groups.iter_mut().flat_map(|group| &mut group.topics).flatten() {
            topic.topic_id = image.topic_id(&topic.name);
        }
        let timeout = cluster.config().request_timeout;
        let mut response = connection.call(&request, version, timeout).await?;
        for topic in response.groups.iter_mut().flat_map(|group| &mut group.topics) {
            let named =
                topics.iter().find(|(_, id)| topic.name.is_empty() && *id == topic.topic_id);
            if let Some((name, _)) = named {
                topic.name = name.to_string();
            }
        }
        let mut committed = HashMap::new();
        for (key, offset) in fetched_offsets(response, version)? {
            let topic_id = image.topic_id(&key.topic);
            committed.extend(offset?.map(|offset| (key, (topic_id, offset))));
        }
        Ok(committed)
    }

    /// Finds positions for partitions without a valid offset.
    async fn reset(
        &self,
        lookups: Vec<(TopicPartition, Lookup, u64)>,
    ) -> Result<Vec<FoundPosition>, Error> {
        let cached = self.cluster.metadata();
        let mut without_policy = Vec::new();
        for (key, lookup, _) in &lookups {
            let start = self.start_in_successor(key, *lookup, cached.topic_id(&key.topic));
            if start.is_none() && self.policy_for(key, *lookup) == OffsetReset::None {
                without_policy.push(key.clone());
            }
        }
        if !without_policy.is_empty() {
            return Err(Error::NoOffset { partitions: without_policy });
        }
        // ListOffsets has no topic IDs, so they are fetched first. If a topic is replaced in
        // between, the position has the old ID, and the new topic is read from its beginning.
        self.refresh(lookups.iter().map(|(key, ..)| key)).await?;
        let image = self.cluster.metadata();
        let mut found = Vec::new();
        let mut resets = Vec::new();
        for (partition, lookup, version) in lookups {
            let topic_id = image.topic_id(&partition.topic);
            if let Some(offset) = self.start_in_successor(&partition, lookup, topic_id) {
                let position = Position::new(topic_id, offset);
                found.push(FoundPosition { partition, version, position, discontinuity: None });
            } else if image.leader(&partition).is_ok()
                && self.policy_for(&partition, lookup) != OffsetReset::None
            {
                resets.push((partition, lookup, version));
            }
        }
        let mut policies = Vec::new();
        let mut skipping = Vec::new();
        for (key, lookup, _) in &resets {
            let policy = self.policy_for(key, *lookup);
            policies.push((key.clone(), policy));
            // The log start tells whether an out-of-range position was deleted.
            if matches!(lookup, Lookup::OutOfRange(_)) && policy != OffsetReset::Earliest {
                skipping.push((key.clone(), OffsetReset::Earliest));
            }
        }
        let mut offsets = self.list_offsets(policies).await?;
        let log_starts = self.list_offsets(skipping).await?;
        for (partition, lookup, version) in resets {
            let Some(resolved) = offsets.remove(&partition) else { continue };
            let ResolvedOffset { offset, leader_epoch, .. } = resolved;
            let log_start = log_starts.get(&partition).map_or(offset, |start| start.offset);
            let discontinuity = match lookup {
                Lookup::OutOfRange(lost) => Some(out_of_range(&partition, lost.offset, log_start)),
                Lookup::Committed | Lookup::Reset(_) => None,
            };
            if log_start < offset {
                tracing::warn!(%partition, log_start, offset, "the position is out of range, and the offset reset policy skips the remaining records");
            }
            let topic_id = image.topic_id(&partition.topic);
            let position = Position { offset, leader_epoch, topic_id };
            found.push(FoundPosition { partition, version, position, discontinuity });
        }
        Ok(found)
    }

    fn policy_for(&self, key: &TopicPartition, lookup: Lookup) -> OffsetReset {
        match lookup {
            Lookup::Committed => match self.policy.for_missing(key) {
                policy if policy != OffsetReset::UNSET => policy,
                _ if self.added.contains(key) => OffsetReset::Earliest,
                _ => OffsetReset::Latest,
            },
            Lookup::Reset(policy) => policy,
            Lookup::OutOfRange(_) => self.policy.for_lost(key),
        }
    }

    /// Returns the offset to continue at if the topic with this ID has replaced one that the
    /// consumer was reading. The reset policy would skip the new topic's first records.
    fn start_in_successor(
        &self,
        key: &TopicPartition,
        lookup: Lookup,
        topic_id: Uuid,
    ) -> Option<i64> {
        match lookup {
            _ if self.policy.for_lost(key) == OffsetReset::None => None,
            Lookup::Committed => self.origins.start_in_successor(key, topic_id),
            Lookup::OutOfRange(lost) => is_other_topic(lost.topic_id, topic_id).then_some(0),
            Lookup::Reset(_) => None,
        }
    }

    async fn refresh(&self, keys: impl Iterator<Item = &TopicPartition>) -> Result<(), Error> {
        let names: BTreeSet<&str> = keys.map(|key| &*key.topic).collect();
        let names: Vec<&str> = names.into_iter().collect();
        self.cluster.refresh(Topics::Named { names: &names, create: false }).await.map(drop)
    }

    async fn list_offsets(
        &self,
        policies: Vec<(TopicPartition, OffsetReset)>,
    ) -> Result<HashMap<TopicPartition, ResolvedOffset>, Error> {
        let queries: Vec<_> =
            policies.into_iter().map(|(key, policy)| (key, self.spec(policy))).collect();
        let admin = Admin::new(self.cluster.clone());
        let mut offsets = admin.list_offsets(&queries, self.isolation).await?;
        // There is no record at or after this timestamp yet, so start at the end.
        let at_end: Vec<_> = offsets
            .iter()
            .filter(|(_, found)| found.as_ref().is_ok_and(|found| found.offset < 0))
            .map(|(key, _)| (key.clone(), OffsetSpec::Latest))
            .collect();
        offsets.extend(admin.list_offsets(&at_end, self.isolation).await?);
        offsets.into_iter().map(|(key, found)| Ok((key, found?))).collect()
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

/// Explains why `offset` was out of range.
fn out_of_range(partition: &TopicPartition, offset: i64, log_start: i64) -> Discontinuity {
    let partition = partition.clone();
    if offset < log_start {
        Discontinuity::Deleted { partition, first: offset, last: log_start - 1 }
    } else {
        Discontinuity::BeyondEnd { partition, offset }
    }
}

fn before(now_ms: i64, age: Duration) -> i64 {
    let age = i64::try_from(age.as_millis()).unwrap_or(i64::MAX);
    now_ms.saturating_sub(age).max(0)
}
