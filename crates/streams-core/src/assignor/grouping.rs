//! The tasks to assign, with their input and changelog partitions.

use std::collections::BTreeMap;

use super::Partition;
use crate::task::TaskId;
use crate::topology::{TaskPartitions, TaskPlan};

/// An application's tasks.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct GroupedTasks {
    /// Tasks by ID.
    pub tasks: BTreeMap<TaskId, GroupedTask>,
}

impl GroupedTasks {
    /// Collects the tasks in a plan. The changelog end offsets are left unset.
    pub fn of_plan(plan: &TaskPlan) -> Self {
        let tasks = plan.tasks.iter().map(|(id, task)| (*id, GroupedTask::new(task)));
        Self { tasks: tasks.collect() }
    }
}

/// A task's partitions.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct GroupedTask {
    /// Input partitions, sorted.
    pub partitions: Vec<Partition>,
    /// Changelog partitions for the task's stores.
    pub changelogs: Vec<Partition>,
    /// Sum of the task's changelog end offsets, or `None` if they could not be fetched.
    pub end_offset_sum: Option<i64>,
}

impl GroupedTask {
    fn new(task: &TaskPartitions) -> Self {
        Self {
            partitions: task.sources.iter().cloned().collect(),
            changelogs: task.changelogs.values().cloned().collect(),
            end_offset_sum: None,
        }
    }

    /// Returns true if the task has logged stores, which must be restored when it moves.
    pub fn is_stateful(&self) -> bool {
        !self.changelogs.is_empty()
    }
}
