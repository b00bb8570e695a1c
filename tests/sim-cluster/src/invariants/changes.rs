//! Reports metadata changes to the trace and to the coverage counters.

use ottla_metadata::{MetadataImage, PartitionImage};

use crate::scenario::QUIET_TOPIC;
use crate::{coverage, trace};

/// Reports the differences between two consecutive samples of the committed metadata.
pub(super) fn report(before: &MetadataImage, after: &MetadataImage) {
    for broker in after.brokers.values().filter(|broker| broker.fenced) {
        if before.broker(broker.id).is_some_and(|known| !known.fenced) {
            coverage::hit("broker fenced");
            trace::event(format_args!("broker {} is fenced", broker.id));
        }
    }
    for topic in after.topics.iter() {
        for (index, new) in &topic.partitions {
            let old = before.partition(topic.id, *index);
            let Some(old) = old.filter(|old| old.partition_epoch != new.partition_epoch) else {
                continue;
            };
            count_branches(old, new);
            // These topics would crowd the other events out of the failure report.
            if !topic.name.starts_with("__") && *topic.name != *QUIET_TOPIC {
                trace::event(format_args!(
                    "{}-{index} has leader {} in epoch {}, ISR {:?}, ELR {:?}",
                    topic.name, new.leader, new.leader_epoch, new.isr, new.elr
                ));
            }
        }
    }
}

fn count_branches(old: &PartitionImage, new: &PartitionImage) {
    if !old.has_leader() && new.has_leader() {
        if old.elr.contains(&new.leader) {
            coverage::hit("leader elected from the ELR");
        } else if !old.isr.contains(&new.leader) {
            coverage::hit("leader elected outside the ISR and ELR");
        }
    }
    let has_new_replica = old.adding.iter().any(|replica| new.isr.contains(replica));
    if has_new_replica && !new.is_reassigning() {
        coverage::hit("reassignment completed");
    }
}
