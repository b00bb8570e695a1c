//! The share group assignor, which can assign a partition to several members.
//!
//! Each partition goes to the same number of members, ⌈members ÷ partitions⌉, and the members'
//! quotas differ by at most one. Current assignments are preserved as far as these limits allow.

use std::collections::{BTreeMap, BTreeSet};

use ottla_wire::TopicIdPartition;

/// The assignor name reported by ShareGroupDescribe.
pub(crate) const NAME: &str = "simple";

/// Returns the assignment as (member, partition) pairs. `is_current` reports whether a partition is
/// currently assigned to a member.
pub(crate) fn assign<'a>(
    members: &[&'a str],
    partitions: &[TopicIdPartition],
    is_current: impl Fn(&str, TopicIdPartition) -> bool,
) -> Vec<(&'a str, TopicIdPartition)> {
    if members.is_empty() || partitions.is_empty() {
        return Vec::new();
    }
    let sharing = members.len().div_ceil(partitions.len());
    let total = sharing * partitions.len();
    let mut owners: BTreeMap<TopicIdPartition, usize> =
        partitions.iter().map(|partition| (*partition, 0)).collect();
    let mut assigned: Vec<BTreeSet<TopicIdPartition>> = vec![BTreeSet::new(); members.len()];
    // Each member's remaining quota.
    let bound = |index: usize| (total * index).div_ceil(members.len());
    let mut remaining: Vec<usize> =
        (0..members.len()).map(|index| bound(index + 1) - bound(index)).collect();
    for (index, member) in members.iter().enumerate() {
        for (partition, owners) in &mut owners {
            if remaining[index] > 0 && *owners < sharing && is_current(member, *partition) {
                assigned[index].insert(*partition);
                *owners += 1;
                remaining[index] -= 1;
            }
        }
    }
    // Assign round-robin to spread each topic's partitions across members.
    let mut next = 0;
    for (partition, owners) in &mut owners {
        for _ in 0..members.len() {
            if *owners == sharing {
                break;
            }
            if remaining[next] > 0 && assigned[next].insert(*partition) {
                *owners += 1;
                remaining[next] -= 1;
            }
            next = (next + 1) % members.len();
        }
    }
    let pairs = members.iter().zip(assigned);
    pairs
        .flat_map(|(member, partitions)| partitions.into_iter().map(|one| (*member, one)))
        .collect()
}
