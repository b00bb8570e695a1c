//! Decides which tasks to stop, start, pause and resume. Performs no I/O.

use std::collections::BTreeMap;

use ottla_connect_api::config::Properties;

use super::TaskTarget;
use crate::store::TaskId;
use crate::validation::keys::CONNECTOR_CLASS;

/// A task's configuration.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TaskSpec {
    /// The connector's configuration: converters, transforms, errors.
    pub config: Properties,
    pub task_config: Properties,
    /// How many times the connector's tasks have been configured. A change restarts all of them.
    pub generation: u64,
    pub is_paused: bool,
}

impl TaskSpec {
    /// Returns the connector's class.
    pub fn class(&self) -> &str {
        self.config.get(CONNECTOR_CLASS).map(String::as_str).unwrap_or_default()
    }

    fn has_same_config(&self, other: &TaskSpec) -> bool {
        (&self.config, &self.task_config, self.generation)
            == (&other.config, &other.task_config, other.generation)
    }
}

/// The steps that turn the running tasks into the desired tasks.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct TaskPlan {
    pub stop: Vec<TaskId>,
    pub switch: Vec<(TaskId, TaskTarget)>,
    pub start: Vec<TaskId>,
}

/// Plans the steps. A task continues undisturbed while its configuration stays the same.
pub fn plan(
    running: &BTreeMap<TaskId, TaskSpec>,
    desired: &BTreeMap<TaskId, TaskSpec>,
) -> TaskPlan {
    let mut plan = TaskPlan::default();
    for (id, spec) in running {
        match desired.get(id) {
            Some(new) if new.has_same_config(spec) => {
                if new.is_paused != spec.is_paused {
                    plan.switch.push((
                        id.clone(),
                        if new.is_paused { TaskTarget::Pause } else { TaskTarget::Run },
                    ));
                }
            }
            _ => plan.stop.push(id.clone()),
        }
    }
    let is_fresh = |id: &&TaskId| !running.contains_key(*id) || plan.stop.contains(*id);
    plan.start = desired.keys().filter(is_fresh).cloned().collect();
    plan
}

#[cfg(test)]
mod tests {
    use super::*;

    fn spec(config: &str, is_paused: bool) -> TaskSpec {
        let config = Properties::from([("file".to_owned(), config.to_owned())]);
        TaskSpec { task_config: config.clone(), config, generation: 1, is_paused }
    }

    #[test]
    fn unchanged_tasks_keep_running() {
        let task = |number| TaskId::new("c", number);
        let running =
            [(task(0), spec("a", false)), (task(1), spec("a", false)), (task(2), spec("a", false))];
        let desired =
            [(task(0), spec("a", true)), (task(1), spec("b", false)), (task(3), spec("a", false))];
        let plan = plan(&running.into(), &desired.into());
        assert_eq!(plan.stop, [task(1), task(2)]);
        assert_eq!(plan.switch, [(task(0), TaskTarget::Pause)]);
        assert_eq!(plan.start, [task(1), task(3)]);
    }
}
