//! Resolves `Materialized` options into the stores that back tables and aggregations.

use super::{Materialized, StoreType, check_name};
use crate::error::{Error, Result};
use crate::plan::Plan;
use crate::serde::SerdeRef;
use crate::store::{KeyLayout, StoreShape, StoreSpec, StoreSupplier, Stores, segment_interval};
use crate::windows::{EmitStrategy, FixedWindows, SessionWindows, SlidingWindows};

/// Store options with an explicit or generated name.
pub(crate) struct NamedStore {
    pub name: String,
    pub is_queryable: bool,
    pub options: Materialized,
    /// True if the store is kept in memory.
    in_memory: bool,
}

impl Plan {
    /// Resolves a store's name. Generating a name consumes an index.
    pub fn materialize(&mut self, options: Materialized, prefix: &str) -> Result<NamedStore> {
        let explicit_name = options.name().map(str::to_owned);
        let is_queryable = explicit_name.is_some();
        let name = match explicit_name {
            Some(name) => {
                check_name(&name)?;
                name
            }
            None => {
                let name = self.new_store_name(prefix);
                self.record_unnamed("store", &name);
                name
            }
        };
        let in_memory = match options.store_type {
            Some(store_type) => store_type == StoreType::InMemory,
            None => self.config.stores_in_memory(),
        };
        Ok(NamedStore { name, is_queryable, options, in_memory })
    }

    /// Consumes a name index if `options` is present but has no name, to match Kafka's numbering.
    pub fn skip_store_name(&mut self, options: Option<&Materialized>, prefix: &str) {
        if options.is_some_and(|options| options.name().is_none()) {
            self.new_store_name(prefix);
        }
    }
}

impl NamedStore {
    pub fn is_versioned(&self) -> bool {
        let supplier = self.options.store_supplier.as_ref();
        supplier.is_some_and(|supplier| matches!(supplier.shape, StoreShape::Versioned { .. }))
    }

    pub fn queryable_name(&self) -> Option<String> {
        self.is_queryable.then(|| self.name.clone())
    }

    /// Fills in the serdes that the options do not specify.
    pub fn inherit(&mut self, key: Option<&SerdeRef>, value: Option<&SerdeRef>) {
        let options = &mut self.options;
        options.key_serde = options.key_serde.take().or_else(|| key.cloned());
        options.value_serde = options.value_serde.take().or_else(|| value.cloned());
    }

    fn spec(&self, supplier: StoreSupplier, is_cached: bool) -> StoreSpec {
        let supplier = self.options.store_supplier.clone().unwrap_or(supplier);
        let is_versioned = matches!(supplier.shape, StoreShape::Versioned { .. });
        let is_session = matches!(supplier.shape, StoreShape::Session { .. });
        let serdes = (self.options.key_serde.clone(), self.options.value_serde.clone());
        StoreSpec {
            is_timestamped: !is_versioned && !is_session,
            is_cached: is_cached && !is_versioned && !self.options.caching_disabled,
            is_logged: !self.options.logging_disabled,
            changelog_configs: self.options.changelog_configs.clone(),
            ..StoreSpec::new(supplier, serdes.0, serdes.1)
        }
    }

    /// Returns the key-value store for a table.
    pub fn row_store(&self) -> StoreSpec {
        let supplier = if self.in_memory {
            Stores::in_memory_key_value_store(&self.name)
        } else {
            Stores::persistent_timestamped_key_value_store(&self.name)
        };
        self.spec(supplier, true)
    }

    /// Returns the store for fixed-size windows.
    pub fn window_store(&self, windows: &FixedWindows, emit: EmitStrategy) -> Result<StoreSpec> {
        let needed = windows.size().saturating_add(windows.grace());
        let retention = self.retention(needed, "window size plus the grace period")?;
        let layout = self.layout(retention, emit);
        let supplier =
            Stores::window_store(self.name.clone(), retention, windows.size(), false, layout)?;
        Ok(self.spec(supplier, true))
    }

    /// Returns the store for sliding windows.
    pub fn sliding_store(&self, windows: &SlidingWindows, emit: EmitStrategy) -> Result<StoreSpec> {
        let needed = 2 * windows.difference + windows.grace;
        let retention = self.retention(needed, "2 * time difference plus the grace period")?;
        let layout = self.layout(retention, emit);
        let supplier =
            Stores::window_store(self.name.clone(), retention, windows.difference, false, layout)?;
        Ok(self.spec(supplier, emit == EmitStrategy::OnWindowUpdate))
    }

    /// Returns the store for session windows.
    pub fn session_store(&self, windows: &SessionWindows, emit: EmitStrategy) -> Result<StoreSpec> {
        let needed = windows.gap + windows.grace;
        let retention = self.retention(needed, "session inactivity gap plus the grace period")?;
        let layout = self.layout(retention, emit);
        let supplier = Stores::session_store(self.name.clone(), retention, layout)?;
        Ok(self.spec(supplier, emit == EmitStrategy::OnWindowUpdate))
    }

    fn retention(&self, needed: i64, what: &str) -> Result<i64> {
        match self.options.retention {
            Some(retention) if retention < needed => Err(Error::argument(format!(
                "The retention period of the store {} must be no smaller than its {what}. \
                 Got needed=[{needed}], retention=[{retention}]",
                self.name
            ))),
            Some(retention) => Ok(retention),
            None => Ok(needed),
        }
    }

    /// Chooses the key layout. Emitting on window close scans by time, so it needs time-ordered
    /// keys.
    fn layout(&self, retention: i64, emit: EmitStrategy) -> KeyLayout {
        let segment = segment_interval(retention);
        match emit {
            _ if self.in_memory => KeyLayout::Memory,
            EmitStrategy::OnWindowClose => KeyLayout::TimeFirst { segment },
            EmitStrategy::OnWindowUpdate => KeyLayout::KeyFirst { segment },
        }
    }
}
