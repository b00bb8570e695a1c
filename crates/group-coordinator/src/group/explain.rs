//! Reports details about a group that the Kafka protocol does not expose, for clients that request
//! them.

use ottla_state_machine::{Decision, Token};
use ottla_time::MonotonicMillis;
use ottla_wire::GroupExplanation;
use ottla_wire::group_explanation::{ExplainedOffset, ExplainedTopic, Rebalance};

use super::Group;
use crate::coordinator::GroupCoordinator;
use crate::offsets::OffsetAndMetadata;
use crate::request::Response;

/// Sentinel for a missing timestamp or an unknown number.
const NONE: i64 = -1;

impl GroupCoordinator {
    pub(crate) fn explain_group(
        &self,
        token: Token,
        group_id: &str,
        now: MonotonicMillis,
    ) -> Decision<Self> {
        let explanation = self.group(group_id).map(|group| self.explanation_of(group, now));
        Decision::answer(token, Response::GroupExplained(explanation.map(Box::new)))
    }

    fn explanation_of(&self, group: &Group, now: MonotonicMillis) -> GroupExplanation {
        // Histories use monotonic time, so that a wall-clock jump does not affect durations.
        let rebalances =
            self.history_of(group.id()).into_iter().flat_map(|history| history.rebalances()).map(
                |rebalance| Rebalance {
                    began_at_ms: self.wall_time(MonotonicMillis(rebalance.began_at_ms)),
                    ..rebalance.clone()
                },
            );
        let topics = self.offsets().for_group(group.id()).into_iter().flatten().map(
            |(topic, partitions)| {
                let offsets = partitions.iter().map(|(partition, committed)| {
                    self.explain(group, topic, *partition, committed, now)
                });
                ExplainedTopic { name: topic.clone(), offsets: offsets.collect() }
            },
        );
        GroupExplanation {
            known_since_ms: self.started_at().map_or(NONE, |at| self.wall_time(at)),
            rebalances: rebalances.collect(),
            topics: topics.collect(),
        }
    }

    fn explain(
        &self,
        group: &Group,
        topic: &str,
        partition: i32,
        committed: &OffsetAndMetadata,
        now: MonotonicMillis,
    ) -> ExplainedOffset {
        let is_in_use = group.is_subscribed_to(topic)
            || self.offsets().pending().has(group.id(), topic, partition);
        let expiry = group.offset_expiry().filter(|_| !is_in_use);
        ExplainedOffset {
            partition,
            offset: self.metadata().mirror_history(topic).position(partition, committed).0,
            committed_at_ms: committed.committed_at,
            expires_at_ms: expiry.map_or(NONE, |expiry| self.expires_at(committed, expiry)),
            rate_millis: committed.rate_millis(self.wall_time(now)),
            lag: NONE,
        }
    }
}
