//! Active controller tasks that need object storage, which the I/O-free controller state machine
//! cannot access.
mod failover;
mod running;
mod sweep;

pub(crate) use running::ControllerTasks;
