//! The `ms` field of control requests.

use std::time::Duration;

use serde::Deserialize;

/// A number of milliseconds. It may have a fraction, because some languages compute durations as
/// floating-point numbers.
#[derive(Clone, Copy, Debug, Deserialize, PartialEq, Eq)]
#[serde(try_from = "f64")]
pub(crate) struct Millis(pub Duration);

impl TryFrom<f64> for Millis {
    type Error = &'static str;

    fn try_from(ms: f64) -> Result<Self, Self::Error> {
        if ms < 0.0 {
            return Err("the duration must not be negative");
        }
        // The conversion saturates.
        Ok(Self(Duration::from_millis(ms.round() as u64)))
    }
}
