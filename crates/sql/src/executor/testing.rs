//! A context for testing one operator.

use bytes::Bytes;
use ottla_streams_core::Result;

use super::failure::Failure;
use super::operator::{Context, State};
pub(crate) use super::state::MemoryState;
use crate::batch::Batch;

#[derive(Default)]
pub(crate) struct TestContext {
    pub state: MemoryState,
    pub emitted: Vec<Batch>,
    pub reports: Vec<String>,
    /// The number of failed rows, if rows can fail.
    pub failed_rows: Option<i64>,
}

impl MemoryState {
    pub fn len(&self) -> usize {
        self.entries.len()
    }

    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }
}

impl State for TestContext {
    fn get(&mut self, key: &[u8]) -> Result<Option<Bytes>> {
        self.state.get(key)
    }

    fn put(&mut self, key: &[u8], value: Option<&[u8]>) -> Result<()> {
        self.state.put(key, value)
    }

    fn scan(&mut self, prefix: &[u8], from: &[u8], limit: usize) -> Result<Vec<(Bytes, Bytes)>> {
        self.state.scan(prefix, from, limit)
    }
}

impl Context for TestContext {
    fn emit(&mut self, batch: Batch) -> Result<()> {
        self.emitted.push(batch);
        Ok(())
    }

    fn fails_rows(&self) -> bool {
        self.failed_rows.is_some()
    }

    fn fail(&mut self, failure: Failure<'_>) {
        *self.failed_rows.as_mut().expect("rows can fail") += failure.weight;
    }

    fn log(&mut self, _origin: Option<u32>, message: &str) {
        self.reports.push(message.to_owned());
    }
}
