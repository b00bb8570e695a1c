//! Each group's recent rebalances, with their causes, duration and outcome.
//!
//! The history is soft state that is stored separately from the group. It survives a protocol
//! migration but not a coordinator restart. The number of rebalances, the number of causes per
//! rebalance and the length of client-supplied strings are all bounded.

use std::collections::VecDeque;

use ottla_time::MonotonicMillis;
use ottla_wire::group_explanation::{Cause, Rebalance};

use super::Group;

/// Maximum number of rebalances retained per group.
pub(crate) const REBALANCES_MAX: usize = 10;

/// Maximum number of causes retained per rebalance. Further causes are only counted.
pub(crate) const CAUSES_MAX: usize = 8;

/// Maximum length of a client-supplied string, in characters. Kafka clients truncate their reasons
/// to the same length.
const TEXT_CHARS_MAX: usize = 255;

/// Cause of a rebalance.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CauseKind {
    MemberJoined,
    /// A member rejoined because it detected a change, such as new partitions.
    MemberRejoined,
    /// A static member restarted with a new member ID.
    MemberReplaced,
    MemberLeft,
    SessionExpired,
    /// A member did not rejoin or revoke partitions within its rebalance timeout.
    RebalanceTimedOut,
    /// A member did not sync within its rebalance timeout.
    SyncTimedOut,
    SubscriptionChanged,
    /// Most members now prefer a different server-side assignor.
    AssignorChanged,
    /// Subscribed topics were created or deleted, or partitions were added.
    TopicsChanged,
    /// The group has more members than `group.max.size`.
    GroupTooLarge,
    /// The group is upgraded to the consumer protocol.
    Upgraded,
    /// The group is downgraded to the classic protocol.
    Downgraded,
}

impl CauseKind {
    /// Returns the name that tools display.
    fn name(self) -> &'static str {
        match self {
            Self::MemberJoined => "member-joined",
            Self::MemberRejoined => "member-rejoined",
            Self::MemberReplaced => "member-replaced",
            Self::MemberLeft => "member-left",
            Self::SessionExpired => "session-expired",
            Self::RebalanceTimedOut => "rebalance-timed-out",
            Self::SyncTimedOut => "sync-timed-out",
            Self::SubscriptionChanged => "subscription-changed",
            Self::AssignorChanged => "assignor-changed",
            Self::TopicsChanged => "topics-changed",
            Self::GroupTooLarge => "group-too-large",
            Self::Upgraded => "protocol-upgraded",
            Self::Downgraded => "protocol-downgraded",
        }
    }

    /// Creates a cause that is not attributed to a member.
    pub(crate) fn without_member(self, reason: &str) -> Cause {
        self.with_member("", "", "", reason)
    }

    /// Creates a cause attributed to the member with this member ID, client ID and host.
    pub(crate) fn with_member(
        self,
        member_id: &str,
        client_id: &str,
        host: &str,
        reason: &str,
    ) -> Cause {
        Cause {
            kind: self.name().to_owned(),
            member_id: truncate(member_id),
            client_id: truncate(client_id),
            host: truncate(host),
            reason: truncate(reason),
        }
    }
}

fn truncate(text: &str) -> String {
    text.chars().take(TEXT_CHARS_MAX).collect()
}

/// A rebalance event.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum RebalanceEvent {
    /// A cause of the current rebalance, or of the next one.
    Caused(Cause),
    Started {
        at: MonotonicMillis,
        causes: Vec<Cause>,
    },
    Ended {
        at: MonotonicMillis,
        generation: i32,
        members: usize,
    },
}

/// Event counts since a coordinator was loaded.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct GroupCounters {
    pub offset_commits: u64,
    pub offset_expirations: u64,
    /// Offsets deleted by OffsetDelete.
    pub offset_deletions: u64,
    /// Classic group rebalances that produced a non-empty generation.
    pub classic_rebalances: u64,
    /// Consumer group epoch bumps.
    pub consumer_rebalances: u64,
    /// Share group epoch bumps.
    pub share_rebalances: u64,
    /// Streams group epoch bumps.
    pub streams_rebalances: u64,
}

impl GroupCounters {
    /// Adds the counts in `other`.
    pub fn add(&mut self, other: Self) {
        self.offset_commits += other.offset_commits;
        self.offset_expirations += other.offset_expirations;
        self.offset_deletions += other.offset_deletions;
        self.classic_rebalances += other.classic_rebalances;
        self.consumer_rebalances += other.consumer_rebalances;
        self.share_rebalances += other.share_rebalances;
        self.streams_rebalances += other.streams_rebalances;
    }

    /// Counts the rebalances that these events start or, for a classic group, complete.
    pub(crate) fn for_rebalance(group: Option<&Group>, events: &[RebalanceEvent]) -> Self {
        let count = |predicate: fn(&RebalanceEvent) -> bool| {
            events.iter().filter(|event| predicate(event)).count() as u64
        };
        let started = || count(|event| matches!(event, RebalanceEvent::Started { .. }));
        let ended = || {
            count(|event| matches!(event, RebalanceEvent::Ended { members, .. } if *members > 0))
        };
        match group {
            Some(Group::Consumer(_)) => Self { consumer_rebalances: started(), ..Self::default() },
            Some(Group::Streams(_)) => Self { streams_rebalances: started(), ..Self::default() },
            _ => Self { classic_rebalances: ended(), ..Self::default() },
        }
    }
}

/// A group's recent rebalances.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct RebalanceHistory {
    rebalances: VecDeque<Rebalance>,
    /// Causes of a rebalance that has not started yet.
    pending_causes: Vec<Cause>,
}

impl RebalanceHistory {
    pub(crate) fn rebalances(&self) -> impl Iterator<Item = &Rebalance> {
        self.rebalances.iter()
    }

    pub(crate) fn add(&mut self, event: RebalanceEvent) {
        match event {
            RebalanceEvent::Caused(cause) => {
                if let Some(rebalance) = self.current() {
                    add_cause(rebalance, cause);
                } else if self.pending_causes.len() < CAUSES_MAX {
                    self.pending_causes.push(cause);
                }
            }
            RebalanceEvent::Started { at, causes } => {
                if let Some(superseded) = self.current() {
                    superseded.took_ms = (at.0 - superseded.began_at_ms).max(0);
                    superseded.is_superseded = true;
                }
                if self.rebalances.len() == REBALANCES_MAX {
                    self.rebalances.pop_front();
                }
                let mut rebalance = Rebalance {
                    began_at_ms: at.0,
                    took_ms: -1,
                    generation: -1,
                    ..Rebalance::default()
                };
                let causes = self.pending_causes.drain(..).chain(causes);
                causes.for_each(|cause| add_cause(&mut rebalance, cause));
                self.rebalances.push_back(rebalance);
            }
            RebalanceEvent::Ended { at, generation, members } => {
                self.pending_causes.clear();
                if let Some(rebalance) = self.current() {
                    rebalance.took_ms = (at.0 - rebalance.began_at_ms).max(0);
                    rebalance.generation = generation;
                    rebalance.members = i32::try_from(members).unwrap_or(i32::MAX);
                }
            }
        }
    }

    fn current(&mut self) -> Option<&mut Rebalance> {
        self.rebalances.back_mut().filter(|rebalance| rebalance.took_ms == -1)
    }
}

fn add_cause(rebalance: &mut Rebalance, cause: Cause) {
    rebalance.cause_count = rebalance.cause_count.saturating_add(1);
    if rebalance.causes.len() < CAUSES_MAX {
        rebalance.causes.push(cause);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn started(at: i64, causes: usize) -> RebalanceEvent {
        let cause = CauseKind::MemberLeft.with_member("m", "c", "/h", "closed");
        RebalanceEvent::Started { at: MonotonicMillis(at), causes: vec![cause; causes] }
    }

    /// Returns the start time, duration, generation, superseded flag and cause counts of each
    /// rebalance.
    fn summary(history: &RebalanceHistory) -> Vec<(i64, i64, i32, bool, i32, usize)> {
        let summary = |one: &Rebalance| {
            let Rebalance { began_at_ms, took_ms, generation, is_superseded, cause_count, .. } =
                *one;
            (began_at_ms, took_ms, generation, is_superseded, cause_count, one.causes.len())
        };
        history.rebalances().map(summary).collect()
    }

    #[test]
    fn causes_belong_to_the_current_or_the_next_rebalance() {
        let mut history = RebalanceHistory::default();
        history.add(RebalanceEvent::Caused(CauseKind::TopicsChanged.without_member("t")));
        history.add(started(10, 1));
        history.add(RebalanceEvent::Caused(CauseKind::MemberJoined.without_member("")));
        assert_eq!(summary(&history), [(10, -1, -1, false, 3, 3)]);
        history.add(RebalanceEvent::Ended { at: MonotonicMillis(15), generation: 4, members: 2 });
        // A completed rebalance does not change.
        history.add(RebalanceEvent::Ended { at: MonotonicMillis(19), generation: 5, members: 2 });
        assert_eq!(summary(&history), [(10, 5, 4, false, 3, 3)]);
        history.add(started(20, 0));
        history.add(started(27, 0));
        let last = &summary(&history)[1..];
        assert_eq!(last, [(20, 7, -1, true, 0, 0), (27, -1, -1, false, 0, 0)]);
    }

    #[test]
    fn history_is_bounded() {
        let mut history = RebalanceHistory::default();
        let long = "é".repeat(10_000);
        for at in 0..100 {
            for _ in 0..100 {
                history.add(RebalanceEvent::Caused(
                    CauseKind::MemberLeft.with_member(&long, &long, &long, &long),
                ));
            }
            let cause = CauseKind::MemberLeft.with_member(&long, &long, &long, &long);
            history
                .add(RebalanceEvent::Started { at: MonotonicMillis(at), causes: vec![cause; 100] });
        }
        let kept = summary(&history);
        assert_eq!((kept.len(), kept[0].0), (REBALANCES_MAX, 90), "{kept:?}");
        let causes =
            |one: &Rebalance| one.causes.iter().map(|cause| cause.reason.chars().count()).max();
        assert_eq!(history.rebalances().map(|one| one.causes.len()).max(), Some(CAUSES_MAX));
        assert_eq!(history.rebalances().map(causes).max(), Some(Some(TEXT_CHARS_MAX)));
        assert_eq!(history.pending_causes.len(), 0);
    }
}
