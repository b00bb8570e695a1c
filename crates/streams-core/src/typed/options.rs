//! Options for the typed API. Omitted serdes are derived from the types.

use std::sync::Arc;

use super::Data;
use crate::dsl::{Consumed, Materialized, Produced};
use crate::error::Result;
use crate::extractor::{ConsumedRecord, TimestampExtractor, TimestampExtractorRef};
use crate::serde::SerdeRef;

macro_rules! with_serdes {
    ($($options:ident)*) => {$(
        impl $options {
            /// Creates options with the serdes for `K` and `V`, for use with the untyped `Topology`
            /// methods.
            pub fn with<K: Data, V: Data>() -> Self {
                let (key_serde, value_serde) = (Some(K::serde()), Some(V::serde()));
                Self { key_serde, value_serde, ..Self::default() }
            }
        }
    )*};
}

with_serdes!(Consumed Produced Materialized);

/// Creates a timestamp extractor from a function that receives the key, the value and the embedded
/// timestamp.
pub fn timestamp_extractor<K: Data, V: Data>(
    function: impl Fn(K::Ref<'_>, V::Ref<'_>, i64) -> i64 + Send + Sync + 'static,
) -> TimestampExtractorRef {
    Arc::new(Extractor(move |record: &ConsumedRecord| {
        let key = K::view(record.key.as_ref())?;
        let value = V::view(record.value.as_ref())?;
        Ok(function(key, value, record.timestamp))
    }))
}

struct Extractor<F>(F);

impl<F> TimestampExtractor for Extractor<F>
where
    F: Fn(&ConsumedRecord) -> Result<i64> + Send + Sync,
{
    fn extract(&self, record: &ConsumedRecord, _partition_time: i64) -> Result<i64> {
        (self.0)(record)
    }
}

/// Fills in the serdes that the store options do not specify.
pub(super) fn with_default_serdes(
    options: Materialized,
    key: Option<&SerdeRef>,
    value: Option<&SerdeRef>,
) -> Option<Materialized> {
    Some(Materialized {
        key_serde: options.key_serde.or_else(|| key.cloned()),
        value_serde: options.value_serde.or_else(|| value.cloned()),
        ..options
    })
}

/// Returns the name from the options, falling back to the name set with `named`.
pub(super) fn name_of(options: Option<String>, name: Option<&str>) -> Option<String> {
    options.or_else(|| name.map(str::to_owned))
}

/// Options for printing a stream's records.
#[derive(Clone)]
pub struct Printed {
    pub(super) write: Arc<dyn Fn(&str) + Send + Sync>,
    /// The label printed in brackets before each record. `None` uses the name of the parent node.
    pub label: Option<String>,
}

impl Printed {
    /// Passes each line to `write`, such as `|line| println!("{line}")`.
    pub fn to(write: impl Fn(&str) + Send + Sync + 'static) -> Self {
        Self { write: Arc::new(write), label: None }
    }
}
