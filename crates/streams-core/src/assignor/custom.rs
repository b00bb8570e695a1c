//! Custom task assignors (KIP-924).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::client::{Client, ClientState};
use super::{GroupedTasks, ProcessId};
use crate::error::{Error, ErrorKind, Result};
use crate::task::TaskId;

/// A custom strategy for assigning tasks to processes, like Kafka's interface of the same name.
///
/// Register it with `StreamsConfig::register_task_assignor` and select it with
/// `task.assignor.class`. It runs on the group leader.
pub trait TaskAssignor: Send + Sync {
    /// Assigns tasks to processes. Every task must be active on exactly one process.
    fn assign(&self, state: &ApplicationState<'_>) -> Result<Vec<ProcessAssignment>>;
}

/// A shared reference to a custom assignor.
pub type TaskAssignorRef = Arc<dyn TaskAssignor>;

/// An application's tasks and processes.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct ApplicationState<'a> {
    /// All tasks, with their partitions and changelogs.
    pub tasks: &'a GroupedTasks,
    /// All processes.
    pub processes: BTreeMap<ProcessId, ProcessState>,
}

/// A process that tasks can be assigned to.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct ProcessState {
    /// Number of stream threads.
    pub threads: usize,
    /// The process's `client.tag.` settings.
    pub tags: BTreeMap<String, String>,
    /// Tasks that were active on the process before this rebalance.
    pub previous_active_tasks: BTreeSet<TaskId>,
    /// Number of changelog records that the process would have to restore, by task.
    pub lags: BTreeMap<TaskId, i64>,
}

/// The tasks assigned to a process.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ProcessAssignment {
    /// The process that receives the tasks.
    pub process_id: ProcessId,
    /// Tasks that process records.
    pub active_tasks: BTreeSet<TaskId>,
    /// Tasks that only keep their stores up to date.
    pub standby_tasks: BTreeSet<TaskId>,
}

/// Runs a custom assignor, validates its result, and applies it to `clients`.
pub(super) fn assign(
    assignor: &dyn TaskAssignor,
    tasks: &GroupedTasks,
    states: &[&ClientState],
    clients: &mut [Client],
) -> Result<()> {
    let process = |(state, client): (&&ClientState, &Client)| {
        let process = ProcessState {
            threads: client.threads,
            tags: client.tags.clone(),
            previous_active_tasks: client.previous_active.clone(),
            lags: client.lags.iter().map(|(task, lag)| (*task, (*lag).max(0))).collect(),
        };
        (state.process_id, process)
    };
    let processes = states.iter().zip(&*clients).map(process).collect();
    let mut active = BTreeSet::new();
    for chosen in assignor.assign(&ApplicationState { tasks, processes })? {
        let index = states.iter().position(|state| state.process_id == chosen.process_id);
        let Some(index) = index else {
            return Err(assignment_error(format!("there is no process {}", chosen.process_id)));
        };
        for task in chosen.active_tasks.iter().chain(&chosen.standby_tasks) {
            if !tasks.tasks.contains_key(task) {
                return Err(assignment_error(format!("there is no task {task}")));
            }
        }
        if let Some(task) = chosen.active_tasks.iter().find(|task| !active.insert(**task)) {
            return Err(assignment_error(format!("task {task} is active in two processes")));
        }
        if let Some(task) =
            chosen.standby_tasks.iter().find(|task| !tasks.tasks[task].is_stateful())
        {
            return Err(assignment_error(format!(
                "task {task} is stateless and cannot have a standby"
            )));
        }
        clients[index].active.extend(chosen.active_tasks);
        clients[index].standby.extend(chosen.standby_tasks);
    }
    match tasks.tasks.keys().find(|task| !active.contains(task)) {
        Some(task) => Err(assignment_error(format!("task {task} is not assigned to any process"))),
        None => Ok(()),
    }
}

fn assignment_error(reason: String) -> Error {
    Error::new(
        ErrorKind::TaskAssignment,
        format!("the task assignor returned an invalid assignment: {reason}"),
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::assignor::{
        Assignment, AssignmentConfig, GroupedTask, Member, SubscriptionInfo, assign_with,
    };

    /// Assigns all tasks except the listed ones to the last process.
    struct LastProcessAssignor(Vec<TaskId>);

    impl TaskAssignor for LastProcessAssignor {
        fn assign(&self, state: &ApplicationState<'_>) -> Result<Vec<ProcessAssignment>> {
            let process_id = *state.processes.keys().last().expect("a process");
            let is_included = |task: &&TaskId| !self.0.contains(task);
            let active_tasks = state.tasks.tasks.keys().filter(is_included).copied().collect();
            Ok(vec![ProcessAssignment { process_id, active_tasks, ..ProcessAssignment::default() }])
        }
    }

    fn assigned(excluded: Vec<TaskId>) -> Result<Assignment> {
        let mut tasks = GroupedTasks::default();
        for partition in 0..3 {
            let partitions = vec![("in".into(), partition)];
            let task = GroupedTask { partitions, ..GroupedTask::default() };
            tasks.tasks.insert(TaskId::new(0, partition), task);
        }
        let members = [1, 2].map(|id| Member {
            id: id.to_string(),
            owned: Vec::new(),
            subscription: SubscriptionInfo::new(ProcessId([id; 16])),
        });
        let clients = ClientState::of_members(members.into());
        let assignor: TaskAssignorRef = Arc::new(LastProcessAssignor(excluded));
        assign_with(&tasks, &clients, &AssignmentConfig::default(), Some(&*assignor))
    }

    #[test]
    fn custom_assignor_chooses_the_processes() {
        let assignment = assigned(Vec::new()).expect("valid");
        assert!(assignment.members["1"].partitions.is_empty());
        assert_eq!(assignment.members["2"].partitions.len(), 3);
        let error = assigned(vec![TaskId::new(0, 1)]).expect_err("a task is missing");
        assert!(error.message().contains("task 0_1 is not assigned to any process"), "{error}");
    }
}
