//! Active controller tasks that need object storage, which the I/O-free controller state machine
//! cannot access.
//!
//! # Layout
//! - `running`: starts the tasks and wakes them on metadata changes
//! - `failover`: fails over leaderless diskless partitions to other brokers
//! - `sweep`: deletes unused snapshots and journals
mod failover;
mod running;
mod sweep;

pub(crate) use running::ControllerTasks;
