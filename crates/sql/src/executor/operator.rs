//! The interface between an operator and the dataflow that runs it.
//!
//! Operators exchange weighted rows: a positive weight adds copies of a row, and a negative weight
//! retracts them. An operator retracts only rows that it has emitted, with exactly the same values.
//! If its output has a key, it retracts a key's old row before it emits the new one. A join is the
//! exception, and relies on a later step to restore that order.

use std::sync::Arc;

use bytes::Bytes;
use ottla_streams_core::Result;

use super::failure::Failure;
use super::progress::Progress;
use crate::batch::Batch;
use crate::dropped_rows::{DropReason, DroppedRows};

/// Creates an operator for each task.
pub(crate) type OperatorFactory = Arc<dyn Fn() -> Box<dyn Operator> + Send + Sync>;

/// A step of a running query.
pub(crate) trait Operator: Send {
    /// Processes rows from the input with this index. The operator may defer its output until
    /// [`flush`](Self::flush), to combine changes.
    fn process(&mut self, input: usize, batch: Batch, context: &mut dyn Context) -> Result<()>;

    /// Tells the operator how far each of its inputs has progressed. Returns true if the operator
    /// stopped to bound its output, and must be called again.
    fn advance(&mut self, _inputs: &[Progress], _context: &mut dyn Context) -> Result<bool> {
        Ok(false)
    }

    /// Returns the earliest [clock time](Context::clock_ms) at which [`advance`](Self::advance) would
    /// change the output without new input. Valid after `advance` has returned false.
    fn due_at(&self) -> Option<i64> {
        None
    }

    /// Returns true if [`flush`](Self::flush) may emit rows.
    fn has_deferred(&self) -> bool {
        false
    }

    /// Returns the highest [`Progress::complete_at`] for the output of an operator that holds rows
    /// back beyond a flush.
    fn complete_at(&self) -> i64 {
        i64::MAX
    }

    /// Returns the duration that the operator adds to [`Progress::session_lag_ms`].
    fn session_lag_ms(&self) -> i64 {
        0
    }

    /// Emits the deferred rows. The cost must not depend on the size of the unchanged state.
    /// An operator may leave rows for [`advance`](Self::advance), if it saves that remaining work.
    fn flush(&mut self, _context: &mut dyn Context) -> Result<()> {
        Ok(())
    }

    /// Writes the changed entries of the cache to the state. Called only directly after a flush.
    fn save(&mut self, _state: &mut dyn State) -> Result<()> {
        Ok(())
    }

    /// Empties the cache and frees its memory. Called only directly after a save.
    fn evict(&mut self) {}

    /// Returns the heap memory of the cache and the deferred rows, in constant time.
    fn memory_bytes(&self) -> usize {
        0
    }
}

/// An operator's durable entries, ordered by key. No other operator sees them.
pub(crate) trait State {
    fn get(&mut self, key: &[u8]) -> Result<Option<Bytes>>;

    /// Writes or deletes an entry. Each call adds a record to the changelog.
    fn put(&mut self, key: &[u8], value: Option<&[u8]>) -> Result<()>;

    /// Returns the first `limit` entries whose keys start with `prefix` and are at least `from`.
    /// This is much slower than `get`, and also steps over recently deleted entries.
    fn scan(&mut self, prefix: &[u8], from: &[u8], limit: usize) -> Result<Vec<(Bytes, Bytes)>>;
}

/// An operator's access to its state, its readers and the processing log.
pub(crate) trait Context: State {
    /// Passes rows to the next operators, which process them before this returns.
    fn emit(&mut self, batch: Batch) -> Result<()>;

    /// Returns the value of `NOW()` in milliseconds since the Unix epoch. It decreases only at a
    /// restart, so an operator that depends on it stores the latest value that it has acted on.
    fn clock_ms(&self) -> i64 {
        unreachable!("the query does not follow the clock")
    }

    /// Returns true if an operation that fails makes its row fail. The operator then leaves the row
    /// out. Otherwise, the operation is NULL.
    fn fails_rows(&self) -> bool {
        false
    }

    /// Counts a failed row or its retraction. Only for a query that [`fails_rows`](Self::fails_rows).
    fn fail(&mut self, _failure: Failure<'_>) {
        unreachable!("the query's rows do not fail")
    }

    /// Writes to the processing log. `origin` is the row's entry in [`Batch::origins`], if any.
    fn log(&mut self, origin: Option<u32>, message: &str);

    /// Reports an operation that has failed for a row that is never retracted.
    fn report(&mut self, origin: Option<u32>, message: &str) {
        if self.fails_rows() {
            self.fail(Failure { origin, ..Failure::lasting(message) });
        } else {
            self.log(origin, message);
        }
    }

    /// Counts rows that the operator drops, and writes to the processing log.
    fn report_dropped(&mut self, _dropped: DroppedRows, message: &str) {
        self.log(None, message);
    }

    /// Counts and logs rows with this time that arrived after their result was final.
    fn report_late(&mut self, rows: i64, time: i64, watermark: i64) {
        let dropped = DroppedRows { reason: DropReason::Late, count: rows };
        let rows = if rows == 1 { "a late row".to_owned() } else { format!("{rows} late rows") };
        let message = format!(
            "Skipping {rows} for a result that is final: the time is {time} and the watermark is {watermark}"
        );
        self.report_dropped(dropped, &message);
    }

    /// Fails if the query was canceled, or if the operator may not use this much memory. This is
    /// checked after every batch, so only an operator whose work per row is unbounded calls it.
    fn check_limits(&self, _bytes: usize) -> Result<()> {
        Ok(())
    }
}
