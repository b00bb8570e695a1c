//! Compares a log with its history.
mod compacted;
mod indexes;
mod producers;
mod survivors;

use ottla_log::Log;
use ottla_sim_support::SimRng;

use crate::batches::{Batch, read_all};
use crate::history::History;

pub use compacted::{Evidence, last_write_per_key};

/// The guarantees that a log must meet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Guarantees {
    /// The offset up to which all records must be present.
    pub end: i64,
    /// Whether the node has stayed up, in which case the log must match the history exactly.
    pub is_alive: bool,
    /// Whether directory operations become durable in the order in which they were made.
    pub ordered_directory_ops: bool,
    /// Current time.
    pub now_ms: i64,
}

/// Compares a log with its history, and updates the history to match the log. Returns the log's
/// batches, or a description of the violation.
pub fn check(
    log: &Log,
    history: &mut History,
    guarantees: Guarantees,
    rng: &SimRng,
) -> Result<Vec<Batch>, String> {
    let found = read_all(log, rng.pick(&[1, 500, 1 << 20]))?;
    let lost = survivors::check(log, history, &found, guarantees)?;
    history.has_holes |= !lost.is_empty();
    history.sent.retain(|sent| !lost.contains(&sent.batch.base_offset));
    history.adopt_offsets(log.log_start_offset(), log.log_end_offset());
    history.mark_compacted(&found);
    if !guarantees.is_alive {
        history.mark_hidden_as_uncertain(guarantees.end);
    }
    indexes::check(log, &found, rng)?;
    producers::check(log, history, &found, guarantees.now_ms)?;
    Ok(found)
}
