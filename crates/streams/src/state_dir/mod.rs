//! An application's local state, stored in `state.dir/application.id` with one subdirectory per
//! task.

mod directory;
mod options;
mod store_rows;
mod task_state;

pub(crate) use directory::StateDirectory;
pub(crate) use options::EngineOptions;
pub(crate) use task_state::{OpenError, Positions, TaskState, TopicIds};
