//! Work of the active controller that needs the store, which the pure controller can't reach.
//!
//! # Layout
//! - `running`: both tasks, and the changes of metadata that wake them
//! - `take_over`: diskless partitions without a leader go to other brokers
//! - `sweep`: snapshots and journals that nothing needs are deleted
mod running;
mod sweep;
mod take_over;

pub(crate) use running::ControllerDuties;
