//! The range assignor: every member gets a contiguous range of partitions from each topic that it
//! subscribes to.
//!
//! Members are sorted by instance ID, then by member ID, so that static members keep their ranges
//! and topics with the same partition count are co-partitioned.

use std::collections::BTreeMap;

use ottla_wire::Uuid;

use super::{GroupSpec, Subscriber};
use crate::modern::Assignment;

/// The assignment progress for a topic.
struct RangeAllocator {
    partitions: i32,
    per_member: i32,
    /// Number of members that still get an extra partition.
    extra: i32,
    next: i32,
}

pub(super) fn assign(spec: &GroupSpec) -> BTreeMap<String, Assignment> {
    let mut members: Vec<(&String, &Subscriber)> = spec.members.iter().collect();
    members.sort_by_key(|(id, member)| (member.instance_id.is_none(), &member.instance_id, *id));
    let mut subscribers: BTreeMap<&Uuid, i32> = BTreeMap::new();
    for topic in members.iter().flat_map(|(_, member)| member.topics.iter()) {
        *subscribers.entry(topic).or_default() += 1;
    }
    let mut shares: BTreeMap<&Uuid, RangeAllocator> = subscribers
        .into_iter()
        .map(|(topic, count)| {
            let partitions = spec.partition_count(topic);
            let per_member = partitions / count;
            let extra = partitions % count;
            (topic, RangeAllocator { partitions, per_member, extra, next: 0 })
        })
        .collect();
    let mut assignments = BTreeMap::new();
    for (id, member) in members {
        let mut assignment = Assignment::new();
        for topic in member.topics.iter() {
            let Some(shares) = shares.get_mut(topic) else { continue };
            let range = shares.take();
            if !range.is_empty() {
                assignment.insert(*topic, range.collect());
            }
        }
        assignments.insert(id.clone(), assignment);
    }
    assignments
}

impl RangeAllocator {
    fn take(&mut self) -> std::ops::Range<i32> {
        let start = self.next;
        self.next = (start + self.per_member + i32::from(self.extra > 0)).min(self.partitions);
        self.extra -= i32::from(self.extra > 0);
        start..self.next
    }
}
