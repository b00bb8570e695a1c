//! An application's local state, stored in `state.dir/application.id` with one subdirectory per
//! task.
//!
//! # Layout
//! - `directory`: locking, the process ID, and cleanup after migrated tasks
//! - `store_rows`: the rows of one store, with keys of any length
//! - `task_state`: the persistent stores of a task

mod directory;
mod store_rows;
mod task_state;

pub(crate) use directory::StateDirectory;
pub(crate) use task_state::{OpenError, Positions, TaskState, TopicIds};
