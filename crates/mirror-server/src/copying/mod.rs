//! Copies the records of the mirrored partitions that this broker leads.
//!
//! ```text
//! table ──► router ──► fetcher (alignment, then batches) ──► reporter ──► controller
//!   └─────► local (truncations and stops) ─────────────────────┘
//! ```
//!
//! Each entry of the table lasts for one leader epoch. A report ends the work on an entry, because
//! the controller responds with a new epoch.

mod alignment;
mod batches;
mod fetcher;
mod local;
mod offsets;
mod partition;
mod probe;
mod reporter;
mod router;
mod session;
mod table;
mod throttle;

use std::sync::Arc;

use tokio::sync::watch;
use tokio::task::JoinSet;

pub(crate) use self::partition::{PartitionCopy, Step, blocking};
pub(crate) use self::probe::{SourceEnds, probe};
pub(crate) use self::table::Copies;
pub(crate) use self::throttle::Throttle;
use crate::link::Link;

/// Starts a mirror's tasks for copying records.
pub(crate) fn spawn(
    tasks: &mut JoinSet<()>,
    link: &Arc<Link>,
    throttle: &Arc<Throttle>,
    metadata: watch::Receiver<()>,
) {
    tasks.spawn(table::run(Arc::clone(link), metadata));
    tasks.spawn(router::run(Arc::clone(link), Arc::clone(throttle)));
    tasks.spawn(local::run(Arc::clone(link)));
    tasks.spawn(reporter::run(Arc::clone(link)));
    tasks.spawn(probe::run(Arc::clone(link)));
}
