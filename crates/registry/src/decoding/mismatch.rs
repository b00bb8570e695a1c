//! The error for data that is not valid for its schema.

use std::fmt::{self, Display};

/// The number of path segments, and the bytes of each segment, that an error shows.
const SEGMENTS_MAX: usize = 12;
const SEGMENT_BYTES_MAX: usize = 64;

/// The result of validating or decoding data. The error is boxed to keep the result in one register.
pub type Checked<T = ()> = Result<T, Box<Mismatch>>;

/// The place and the reason where data violates its schema. A validator never puts a
/// field's value in it.
#[derive(Debug)]
pub struct Mismatch {
    reason: String,
    /// Field names and item indexes, innermost first.
    path: Vec<String>,
}

impl Mismatch {
    #[cold]
    pub fn new(reason: impl Display) -> Box<Self> {
        Box::new(Self { reason: reason.to_string(), path: Vec::new() })
    }

    /// Records the field or item of the enclosing value in which the mismatch was found.
    #[cold]
    #[must_use]
    pub fn within(mut self: Box<Self>, segment: impl Display) -> Box<Self> {
        self.path.push(format!("{segment:.SEGMENT_BYTES_MAX$}"));
        self
    }
}

impl Display for Mismatch {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.reason)?;
        if !self.path.is_empty() {
            formatter.write_str(" at ")?;
        }
        for segment in self.path.iter().rev().take(SEGMENTS_MAX) {
            write!(formatter, "/{segment}")?;
        }
        if self.path.len() > SEGMENTS_MAX { formatter.write_str("/...") } else { Ok(()) }
    }
}
