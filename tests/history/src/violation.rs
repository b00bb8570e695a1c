//! The result of a failed check, and the behaviors that the checks excuse.

use std::fmt;

/// A property that a run did not satisfy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// A short, fixed name such as `no lost write`. Shrinking preserves it.
    pub property: &'static str,
    /// The values that contradict the property.
    pub detail: String,
}

impl Violation {
    pub fn new(property: &'static str, detail: impl Into<String>) -> Self {
        Self { property, detail: detail.into() }
    }
}

impl fmt::Display for Violation {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}: {}", self.property, self.detail)
    }
}

impl std::error::Error for Violation {}

/// A behavior that a property excuses. The simulator's `exemptions` module gives the reasons.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Exemption {
    DuplicateAfterDeletion,
    WriteAfterProducerClosed,
    OffsetsOfRecreatedTopic,
    CoordinatorsAfterLoss,
    CompactionBeforeLoss,
}
