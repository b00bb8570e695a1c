//! The validator that a broker uses for all its topics.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use ottla_broker::schema_validation::{RequestValidator, SchemaValidator};
use ottla_coordinator_runtime::metrics::MetricsWriter;
use ottla_supervision::JobMonitor;

use crate::lookups::{LookupCounts, Lookups};
use crate::progress::Progress;
use crate::request::Request;
use crate::source::SchemaSource;

/// Validates records against the schemas in a registry. It has no tasks or connections until it
/// validates its first batch, which must happen on a tokio runtime.
pub struct Validator {
    lookups: Arc<Lookups>,
    progress: Progress,
}

impl Validator {
    /// Creates a validator that trusts the registry's answers for `cache_ttl`.
    #[must_use]
    pub fn new(source: Arc<dyn SchemaSource>, cache_ttl: Duration, jobs: &JobMonitor) -> Self {
        Self {
            lookups: Arc::new(Lookups::new(source, cache_ttl, jobs)),
            progress: Progress::default(),
        }
    }
}

impl SchemaValidator for Validator {
    fn begin(&self, timeout: Duration) -> Box<dyn RequestValidator + '_> {
        Box::new(Request::new(&self.lookups, &self.progress, timeout))
    }

    fn clear(&self) {
        self.lookups.clear();
    }

    fn write_metrics(&self, metrics: &mut MetricsWriter<'_>) -> fmt::Result {
        let LookupCounts { found, rejected, failed, throttled } = &self.lookups.counts;
        let counts = [
            ("found", found),
            ("rejected", rejected),
            ("failed", failed),
            ("throttled", throttled),
        ];
        metrics.counters(
            "ottla_schema_validation_lookups",
            "Lookups in the schema registry by result",
            counts.map(|(result, count)| ([("result", result)], count.load(Ordering::Relaxed))),
        )?;
        metrics.gauge(
            "ottla_schema_validation_cache_bytes",
            "Estimated memory of the cached schemas",
            self.lookups.cache_bytes(),
        )
    }
}
