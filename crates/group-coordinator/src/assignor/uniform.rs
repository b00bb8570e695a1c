//! The uniform assignor for members with the same subscription. Assignment sizes differ by at most
//! one partition, and as few partitions as possible are moved.

use std::collections::{BTreeMap, BTreeSet};

use ottla_wire::{TopicIdPartition, Uuid};

use super::{GroupSpec, Subscriber};
use crate::modern::Assignment;

/// The partition quotas that remain to be allocated.
struct Quotas {
    per_member: usize,
    /// Number of members that can still get an extra partition.
    extra: usize,
    /// Number of members that have no quota yet.
    members_left: usize,
}

pub(super) fn assign(spec: &GroupSpec) -> BTreeMap<String, Assignment> {
    let Some(first) = spec.members.values().next() else { return BTreeMap::new() };
    let topics = &first.topics;
    let all: Vec<TopicIdPartition> = topics
        .iter()
        .flat_map(|topic| {
            (0..spec.partition_count(topic))
                .map(move |partition| TopicIdPartition::new(*topic, partition))
        })
        .collect();
    let count = all.len();
    let members = spec.members.len();
    let mut quotas =
        Quotas { per_member: count / members, extra: count % members, members_left: members };
    let mut free: BTreeSet<TopicIdPartition> = all.into_iter().collect();
    for (topic, partitions) in spec.members.values().flat_map(|member| member.current.iter()) {
        for partition in partitions {
            free.remove(&TopicIdPartition::new(*topic, *partition));
        }
    }
    let mut assignments = BTreeMap::new();
    let mut unfilled = Vec::new();
    for (id, member) in &spec.members {
        let (kept, remaining) = keep_current(member, topics, &mut quotas, &mut free);
        if remaining > 0 {
            unfilled.push((id, remaining));
        }
        assignments.insert(id.clone(), kept);
    }
    let mut free = free.into_iter();
    for (id, remaining) in unfilled {
        let Some(assignment) = assignments.get_mut(id) else { continue };
        for TopicIdPartition { topic_id, partition } in free.by_ref().take(remaining) {
            assignment.entry(topic_id).or_default().insert(partition);
        }
    }
    assignments
}

/// Returns the partitions that a member keeps and its remaining quota.
fn keep_current(
    member: &Subscriber,
    topics: &BTreeSet<Uuid>,
    quotas: &mut Quotas,
    free: &mut BTreeSet<TopicIdPartition>,
) -> (Assignment, usize) {
    let mut has_extra = quotas.extra > 0;
    let mut remaining = quotas.per_member + usize::from(has_extra);
    let mut kept = Assignment::new();
    for (topic, partitions) in member.current.iter().filter(|(topic, _)| topics.contains(topic)) {
        for partition in partitions {
            if remaining > 0 {
                remaining -= 1;
                kept.entry(*topic).or_default().insert(*partition);
            } else {
                free.insert(TopicIdPartition::new(*topic, *partition));
            }
        }
    }
    // A member that does not already fill the larger quota leaves the extra partition to a later
    // member, unless too few members remain.
    if remaining > 0 && has_extra && quotas.members_left > quotas.extra {
        remaining -= 1;
        has_extra = false;
    }
    quotas.extra -= usize::from(has_extra);
    quotas.members_left -= 1;
    (kept, remaining)
}
