//! A streams group's tasks, by role.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::modern::GroupEpoch;

/// A task: one partition of a subtopology.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct TaskId {
    pub(crate) subtopology: Arc<str>,
    pub(crate) partition: i32,
}

/// A member's target tasks, or the tasks that it reports owning.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Tasks {
    pub(crate) active: BTreeSet<TaskId>,
    pub(crate) standby: BTreeSet<TaskId>,
    /// Future active tasks whose state is being restored. Kafka 4.4 never assigns any.
    pub(crate) warmup: BTreeSet<TaskId>,
}

/// The tasks that a member owns.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct OwnedTasks {
    /// Each with the epoch in which it was assigned.
    pub(crate) active: BTreeMap<TaskId, GroupEpoch>,
    pub(crate) standby: BTreeSet<TaskId>,
    pub(crate) warmup: BTreeSet<TaskId>,
}

impl Tasks {
    /// Returns true if `owned` has any of these tasks in the same role.
    pub(crate) fn overlaps(&self, owned: &OwnedTasks) -> bool {
        self.active.iter().any(|task| owned.active.contains_key(task))
            || !self.standby.is_disjoint(&owned.standby)
            || !self.warmup.is_disjoint(&owned.warmup)
    }

    /// Returns true if `owned` has the same tasks.
    pub(crate) fn equals(&self, owned: &OwnedTasks) -> bool {
        self.active.iter().eq(owned.active.keys())
            && self.standby == owned.standby
            && self.warmup == owned.warmup
    }

    /// Returns true if `owned` has each task in the same role.
    pub(crate) fn is_within(&self, owned: &OwnedTasks) -> bool {
        self.active.iter().all(|task| owned.active.contains_key(task))
            && self.standby.is_subset(&owned.standby)
            && self.warmup.is_subset(&owned.warmup)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.active.is_empty() && self.standby.is_empty() && self.warmup.is_empty()
    }
}

impl OwnedTasks {
    pub(crate) fn is_empty(&self) -> bool {
        self.active.is_empty() && self.standby.is_empty() && self.warmup.is_empty()
    }
}

/// Expands a subtopology ID and partition list, as used in messages, into task IDs.
pub(crate) fn task_ids<'a>(
    subtopology: &str,
    partitions: impl IntoIterator<Item = &'a i32>,
) -> impl Iterator<Item = TaskId> {
    let subtopology: Arc<str> = Arc::from(subtopology);
    partitions.into_iter().map(move |partition| TaskId {
        subtopology: Arc::clone(&subtopology),
        partition: *partition,
    })
}

/// Groups the tasks' partitions by subtopology, preserving their order.
pub(crate) fn by_subtopology<'a>(
    tasks: impl IntoIterator<Item = &'a TaskId>,
) -> BTreeMap<&'a str, Vec<i32>> {
    let mut subtopologies: BTreeMap<&str, Vec<i32>> = BTreeMap::new();
    for task in tasks {
        subtopologies.entry(&task.subtopology).or_default().push(task.partition);
    }
    subtopologies
}
