//! An application's local state, stored in `state.dir/application.id` with one subdirectory per
//! task.

mod directory;
mod divergence;
mod frozen;
mod memtables;
mod options;
mod snapshots;
mod staleness;
mod store_rows;
mod task_state;

pub(crate) use directory::StateDirectory;
pub(crate) use divergence::{LeaderEpochs, has_diverged};
pub(crate) use options::EngineOptions;
pub(crate) use staleness::topic_with_expired_tombstones;
pub(crate) use task_state::{OpenError, Positions, TaskState, TopicIds};
