//! Removes old windows from the store that pull queries read.
//!
//! As in a windowed table, a row expires when its task has written a window that is newer by the
//! retention. No tombstone is written, because the topic has the same retention.
//!
//! # Stored encoding
//!
//! Each row has an empty entry in the stage's own namespace. Its key is [`PREFIX`], the row's time as
//! eight big-endian bytes, and the row's key in the result store.

use std::sync::Arc;

use bytes::BufMut;
use ottla_streams_core::Result;
use ottla_streams_core::task::InputRecord;
use ottla_streams_core::task::batch::BatchContext;
use ottla_streams_core::value::Value;

use super::entries::{malformed_state, read_integers};
use super::failure_log::FailureLog;
use super::result::RESULT_STORE;
use super::{ResultSink, ResultWriter};
use crate::batch::{Batch, ROWS_MAX};
use crate::standard::Plan;

const PREFIX: [u8; 3] = [0, 0, 3];
const HEADER_BYTES: usize = PREFIX.len() + size_of::<i64>();

/// Makes the rows of a table of final windows expire.
pub(crate) fn with_expiry(sink: ResultSink, plan: &Plan, retention_ms: Option<i64>) -> ResultSink {
    let Some(retention_ms) = retention_ms else { return sink };
    let key = plan.result().key.clone().unwrap_or_default();
    let new_writer = sink.writer;
    let writer = move || -> Box<dyn ResultWriter> {
        Box::new(ExpiringWriter { inner: new_writer(), key: key.clone(), retention_ms, oldest: 0 })
    };
    ResultSink { writer: Arc::new(writer), ..sink }
}

struct ExpiringWriter {
    inner: Box<dyn ResultWriter>,
    key: Vec<usize>,
    retention_ms: i64,
    /// No entry has a lower time. Scans start here, because they are slow over deleted entries.
    oldest: i64,
}

impl ResultWriter for ExpiringWriter {
    fn write(
        &mut self,
        batch: &Batch,
        records: &[InputRecord],
        output: usize,
        failures: Option<&mut FailureLog>,
        context: &mut BatchContext<'_>,
    ) -> Result<()> {
        self.inner.write(batch, records, output, failures, context)?;
        let mut newest = 0;
        for row in 0..batch.len() {
            let time = batch.times[row].max(0);
            let mut entry = entry_prefix(time);
            entry.put_u32(u32::try_from(self.key.len()).expect("a statement limits its columns"));
            batch.write_key(row, &self.key, &mut entry);
            context.put(&entry, Some(&[]))?;
            self.oldest = self.oldest.min(time);
            newest = newest.max(time);
        }
        // A window in the future must not expire the current windows.
        let horizon = newest.min(context.now()) - self.retention_ms;
        self.expire(horizon, batch.len() + ROWS_MAX, context)
    }
}

impl ExpiringWriter {
    /// Removes up to `limit` rows whose times are below the horizon.
    fn expire(&mut self, horizon: i64, limit: usize, context: &mut BatchContext<'_>) -> Result<()> {
        if horizon <= self.oldest {
            return Ok(());
        }
        let now = context.now();
        let entries = context.scan(&PREFIX, &entry_prefix(self.oldest), limit)?;
        for (entry, _) in entries {
            let (header, key) = entry.split_at_checked(HEADER_BYTES).ok_or_else(malformed_state)?;
            [self.oldest] = read_integers(&header[PREFIX.len()..])?.0;
            if self.oldest >= horizon {
                break;
            }
            let key = Value::new(key.to_vec());
            context.stores().key_value_store(RESULT_STORE)?.put(&key, None, now)?;
            context.put(&entry, None)?;
        }
        Ok(())
    }
}

fn entry_prefix(time: i64) -> Vec<u8> {
    [&PREFIX[..], &time.to_be_bytes()].concat()
}
