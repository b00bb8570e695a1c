//! The log levels of this process, which operators can change at runtime (KIP-412).

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

/// Kafka's level names, which come from Log4j.
pub const LEVELS: [&str; 6] = ["DEBUG", "ERROR", "FATAL", "INFO", "TRACE", "WARN"];

/// The logger that all others inherit from.
pub const ROOT: &str = "root";

/// The process-wide log filter.
pub trait LogLevels: Send + Sync {
    /// Returns every known logger, including [`ROOT`], with its level from [`LEVELS`].
    fn all(&self) -> BTreeMap<String, String>;

    /// Returns true if `target` names a logger in this process.
    fn exists(&self, target: &str) -> bool;

    /// Sets a logger's level. `None` makes the logger inherit its level.
    fn set(&self, target: &str, level: Option<&str>);
}

/// A handle to the process's log filter, which is installed after construction.
#[derive(Clone, Default)]
pub struct Logging(Arc<OnceLock<Arc<dyn LogLevels>>>);

impl Logging {
    /// Installs the filter. Later calls have no effect.
    pub fn install(&self, levels: Arc<dyn LogLevels>) {
        let _ = self.0.set(levels);
    }

    pub(crate) fn all(&self) -> BTreeMap<String, String> {
        self.0.get().map(|levels| levels.all()).unwrap_or_default()
    }

    pub(crate) fn exists(&self, target: &str) -> bool {
        self.0.get().is_some_and(|levels| levels.exists(target))
    }

    pub(crate) fn set(&self, target: &str, level: Option<&str>) {
        if let Some(levels) = self.0.get() {
            levels.set(target, level);
            tracing::info!(target, level, "log level changed");
        }
    }
}
