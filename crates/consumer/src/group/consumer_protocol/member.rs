//! Member state for the consumer protocol, and the heartbeats that report it. Performs no I/O.
//!
//! A heartbeat carries only the fields that changed. After a lost response, the next heartbeat
//! carries the full state, because the coordinator may or may not have seen the last change.
//!
//! The owned partitions are reported after every reconciliation, even if they did not change. The
//! coordinator may have assigned and then revoked a partition between two polls, in which case it
//! waits for the member to confirm that it does not own the partition.

use std::collections::{BTreeMap, BTreeSet};

use ottla_wire::Uuid;
use ottla_wire::messages::ConsumerGroupHeartbeatRequest;
use ottla_wire::messages::consumer_group_heartbeat_request::TopicPartitions;

/// Partitions by topic ID.
pub(crate) type Partitions = BTreeMap<Uuid, BTreeSet<i32>>;

/// Topics that a member subscribes to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum TopicSelection {
    /// Topic names.
    Names(BTreeSet<String>),
    /// A regular expression (RE2) that the coordinator evaluates.
    Regex(String),
}

/// A single membership, lasting from the first heartbeat until the member is fenced or leaves.
#[derive(Debug)]
pub(super) struct Member {
    /// Member epoch; 0 until the coordinator has assigned one.
    epoch: i32,
    state: ReportedState,
    /// Target assignment, while it differs from the owned partitions.
    target: Option<Partitions>,
    /// True from the end of a reconciliation until a heartbeat carries the owned partitions.
    must_report_owned: bool,
    /// State that the coordinator has acknowledged.
    acknowledged: Option<ReportedState>,
    /// The state sent in the in-flight heartbeat.
    in_flight: Option<ReportedState>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct ReportedState {
    topics: TopicSelection,
    owned: Partitions,
}

impl Member {
    pub(super) fn new(topics: TopicSelection) -> Self {
        let state = ReportedState { topics, owned: Partitions::new() };
        Self {
            epoch: 0,
            state,
            target: None,
            must_report_owned: false,
            acknowledged: None,
            in_flight: None,
        }
    }

    /// Changes the subscription.
    pub(super) fn subscribe(&mut self, topics: TopicSelection) {
        self.state.topics = topics;
    }

    /// Returns whether the state differs from what the coordinator has acknowledged.
    pub(super) fn has_unreported_changes(&self) -> bool {
        self.must_report_owned || self.acknowledged.as_ref() != Some(&self.state)
    }

    /// Returns the next heartbeat and whether it must also include the constant fields (rebalance
    /// timeout, assignor and rack).
    pub(super) fn next_heartbeat(&mut self) -> (ConsumerGroupHeartbeatRequest, bool) {
        let acknowledged = self.acknowledged.as_ref();
        let mut request = ConsumerGroupHeartbeatRequest {
            member_epoch: self.epoch,
            ..ConsumerGroupHeartbeatRequest::default()
        };
        if acknowledged.is_none_or(|acknowledged| acknowledged.topics != self.state.topics) {
            match &self.state.topics {
                TopicSelection::Names(names) => {
                    request.subscribed_topic_names = Some(names.iter().cloned().collect());
                }
                TopicSelection::Regex(regex) => {
                    request.subscribed_topic_regex = Some(regex.clone())
                }
            }
        }
        if std::mem::take(&mut self.must_report_owned)
            || acknowledged.is_none_or(|acknowledged| acknowledged.owned != self.state.owned)
        {
            let topics = self.state.owned.iter().map(|(topic_id, partitions)| TopicPartitions {
                topic_id: *topic_id,
                partitions: partitions.iter().copied().collect(),
                ..TopicPartitions::default()
            });
            request.topic_partitions = Some(topics.collect());
        }
        let is_full = acknowledged.is_none();
        self.in_flight = Some(self.state.clone());
        (request, is_full)
    }

    /// Applies a response's member epoch and, if it changed, the target assignment.
    pub(super) fn heartbeat_succeeded(&mut self, epoch: i32, assignment: Option<Partitions>) {
        self.acknowledged = self.in_flight.take();
        self.epoch = epoch;
        if assignment.is_some() {
            self.target = assignment;
        }
    }

    /// Records that the heartbeat failed or its response was lost.
    pub(super) fn heartbeat_failed(&mut self) {
        self.acknowledged = None;
        self.in_flight = None;
    }

    /// Returns the target assignment, or `None` once it has been reconciled.
    pub(super) fn target(&self) -> Option<&Partitions> {
        self.target.as_ref()
    }

    /// Sets the partitions that the member currently owns.
    pub(super) fn set_owned(&mut self, owned: Partitions) {
        if self.target.as_ref() == Some(&owned) {
            self.target = None;
            self.must_report_owned = true;
        }
        self.state.owned = owned;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(names: &[&str]) -> TopicSelection {
        TopicSelection::Names(names.iter().map(|name| (*name).to_owned()).collect())
    }

    fn partitions(topic: u8, indexes: &[i32]) -> Partitions {
        let id = Uuid::from_bytes([topic; 16]);
        [(id, indexes.iter().copied().collect())].into()
    }

    /// Formats the next heartbeat's epoch, topic names and owned partitions, with `-` for absent
    /// fields.
    fn next(member: &mut Member) -> String {
        let (request, is_full) = member.next_heartbeat();
        let names = request.subscribed_topic_names.map_or("-".to_owned(), |names| names.join(","));
        let owned = request.topic_partitions.map_or("-".to_owned(), |topics| {
            let format_topic = |topic: &TopicPartitions| format!("{:?}", topic.partitions);
            format!("{{{}}}", topics.iter().map(format_topic).collect::<String>())
        });
        format!("{} {names} {owned}{}", request.member_epoch, if is_full { " full" } else { "" })
    }

    #[test]
    fn heartbeats_carry_only_changes_until_one_fails() {
        let mut member = Member::new(names(&["a"]));
        assert!(member.has_unreported_changes());
        assert_eq!(next(&mut member), "0 a {} full");
        member.heartbeat_succeeded(1, Some(partitions(1, &[0, 1])));
        assert!(!member.has_unreported_changes());
        assert_eq!(member.target(), Some(&partitions(1, &[0, 1])));
        assert_eq!(next(&mut member), "1 - -");
        member.heartbeat_succeeded(1, None);

        member.set_owned(partitions(1, &[0, 1]));
        assert_eq!(member.target(), None);
        assert!(member.has_unreported_changes(), "the assignment is not acknowledged yet");
        assert_eq!(next(&mut member), "1 - {[0, 1]}");
        member.heartbeat_failed();
        assert_eq!(next(&mut member), "1 a {[0, 1]} full");
        member.subscribe(names(&["a", "b"]));
        member.heartbeat_succeeded(2, None);
        assert!(member.has_unreported_changes(), "the response was for an older subscription");
        assert_eq!(next(&mut member), "2 a,b -");
    }

    #[test]
    fn partition_assigned_and_revoked_between_two_polls_is_reported_as_not_owned() {
        let mut member = Member::new(names(&["a"]));
        member.set_owned(partitions(1, &[0]));
        for target in [&[0, 1][..], &[0]] {
            member.next_heartbeat();
            member.heartbeat_succeeded(2, Some(partitions(1, target)));
        }
        member.set_owned(partitions(1, &[0]));
        assert!(member.has_unreported_changes());
        assert_eq!(next(&mut member), "2 - {[0]}");
        member.heartbeat_succeeded(3, None);
        assert!(!member.has_unreported_changes());
        assert_eq!(next(&mut member), "3 - -");
    }

    #[test]
    fn assignment_received_while_reconciling_stays_the_target() {
        let mut member = Member::new(TopicSelection::Regex("a.*".to_owned()));
        let (request, _) = member.next_heartbeat();
        assert_eq!(request.subscribed_topic_regex.as_deref(), Some("a.*"));
        assert_eq!(request.subscribed_topic_names, None);
        member.heartbeat_succeeded(1, Some(partitions(1, &[0])));
        member.next_heartbeat();
        member.heartbeat_succeeded(2, Some(partitions(2, &[0])));
        member.set_owned(partitions(1, &[0]));
        assert_eq!(member.target(), Some(&partitions(2, &[0])));
    }
}
