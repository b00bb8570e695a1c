//! Checks that data is valid for its schema.

pub mod json;

use crate::decoding::{Checked, Mismatch};

/// The steps that any key or value may take.
const BASE_STEPS: usize = 4 << 20;

/// The additional steps per byte of validated data.
const STEPS_PER_BYTE: usize = 64;

/// The upper bound on the steps, regardless of the size of the data.
const STEPS_MAX: usize = 256 << 20;

/// Limits the CPU time for one key or value. The size of the data is no bound: a few bytes of Avro
/// can hold a million nulls, and a JSON Schema can apply many subschemas to each value.
#[derive(Debug)]
pub struct Steps {
    used: usize,
    allowed: usize,
}

impl Steps {
    /// Returns the limit for data of this length.
    #[inline]
    #[must_use]
    pub fn for_input(length: usize) -> Self {
        let allowed = length.saturating_mul(STEPS_PER_BYTE).saturating_add(BASE_STEPS);
        Self { used: 0, allowed: allowed.min(STEPS_MAX) }
    }

    /// Charges for work.
    ///
    /// # Errors
    /// Fails if the limit is exceeded.
    #[inline]
    pub fn spend(&mut self, steps: usize) -> Checked {
        self.used += steps;
        if self.is_exhausted() {
            return Err(Mismatch::new(
                "the data takes too many steps to validate; split it into smaller records or \
                 simplify the schema",
            ));
        }
        Ok(())
    }

    #[inline]
    #[must_use]
    pub fn used(&self) -> usize {
        self.used
    }

    #[inline]
    #[must_use]
    pub fn is_exhausted(&self) -> bool {
        self.used > self.allowed
    }
}
