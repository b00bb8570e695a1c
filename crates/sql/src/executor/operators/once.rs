//! Passes on the row that a task of a continuous query creates at every start, but only once.
//!
//! # Stored encoding
//!
//! The state key 0 has the value 1 after the row has been passed on.

use std::sync::Arc;

use ottla_streams_core::Result;

use crate::batch::Batch;
use crate::executor::operator::{Context, Operator, OperatorFactory};

const KEY: &[u8] = &[0];

pub(crate) fn once() -> OperatorFactory {
    Arc::new(|| Box::new(Once))
}

struct Once;

impl Operator for Once {
    fn process(&mut self, _input: usize, batch: Batch, context: &mut dyn Context) -> Result<()> {
        if context.get(KEY)?.is_some() {
            return Ok(());
        }
        context.put(KEY, Some(&[1]))?;
        context.emit(batch)
    }
}
