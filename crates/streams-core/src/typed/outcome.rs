//! Lets user functions return either a plain value or a `Result`.

use std::any::Any;
use std::fmt::Display;

use super::Data;
use crate::error::{Error, Result};

/// The return type of a function that produces keys or values: a plain value, or a `Result` whose
/// error implements `Display`.
///
/// Errors go to the `processing.exception.handler`.
pub trait Outcome {
    /// The type of the successful value.
    type Value;

    /// Converts to this crate's `Result`.
    fn outcome(self) -> Result<Self::Value>;
}

impl<T: Data> Outcome for T {
    type Value = T;

    fn outcome(self) -> Result<T> {
        Ok(self)
    }
}

impl<K: Data, V: Data> Outcome for (K, V) {
    type Value = (K, V);

    fn outcome(self) -> Result<(K, V)> {
        Ok(self)
    }
}

impl<T: Outcome, E: Display + 'static> Outcome for std::result::Result<T, E> {
    type Value = T::Value;

    fn outcome(self) -> Result<T::Value> {
        match self {
            Ok(value) => value.outcome(),
            Err(error) => Err((&error as &dyn Any)
                .downcast_ref::<Error>()
                .cloned()
                .unwrap_or_else(|| Error::streams(error.to_string()))),
        }
    }
}
