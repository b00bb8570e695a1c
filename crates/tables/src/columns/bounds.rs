//! Bounds on the size of schemas and rows. A few bytes of either can stand for very much.

/// Fields of a table, nested ones included.
pub const FIELDS_MAX: usize = 4000;

/// Types inside each other that are columns. Deeper ones are JSON texts.
pub const DEPTH_MAX: usize = 16;

/// Values of one row, nulls and nested ones included.
const VALUES_MAX: usize = 2_000_000;

/// A count that must not be passed.
#[derive(Debug)]
pub struct Budget {
    left: usize,
    limit: usize,
    /// The one that counts, and the things that are counted.
    words: (&'static str, &'static str),
}

impl Budget {
    pub fn of_schema() -> Self {
        Self { left: FIELDS_MAX, limit: FIELDS_MAX, words: ("schema", "fields") }
    }

    pub fn of_row() -> Self {
        Self { left: VALUES_MAX, limit: VALUES_MAX, words: ("row", "values") }
    }

    pub fn unlimited() -> Self {
        Self { left: usize::MAX, limit: usize::MAX, ..Self::of_row() }
    }

    pub fn spend(&mut self, count: usize) -> Result<(), String> {
        let Self { limit, words: (whole, parts), .. } = *self;
        let left = self.left.checked_sub(count);
        self.left = left.ok_or_else(|| format!("the {whole} has more than {limit} {parts}"))?;
        Ok(())
    }
}
