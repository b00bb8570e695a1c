//! State stores for input tables. Their options depend on the step that reads the table.

use ottla_streams_core::dsl::Materialized;
use ottla_streams_core::error::Result;
use ottla_streams_core::serde::SerdeRef;

use super::TopologyBuilder;
use crate::catalog::KeyWindow;
use crate::environment::serdes::{PartitionedKeySerde, windowed};
use crate::plan::Partitioning;
use crate::stored::RowSerde;

/// How the next step uses a table.
#[derive(Clone, Copy)]
pub(super) enum TableUse<'a> {
    /// The step either looks up rows or receives updates, so the store may be cached.
    Rows,
    /// The step does both, or repartitions the updates. A cache makes an update visible to lookups
    /// before forwarding it. In a table-table join, each side would then pair its old row with the
    /// other side's new row (KAFKA-4609).
    Join,
    /// The table is the right side of a foreign-key join whose subscriptions have this partitioning.
    Subscribed(&'a Partitioning),
}

impl TopologyBuilder<'_> {
    pub(super) fn table_store(
        &self,
        name: String,
        window: Option<KeyWindow>,
        value_serde: SerdeRef,
        table_use: TableUse<'_>,
    ) -> Result<Materialized> {
        // Kafka Streams writes subscriptions with the right-hand table's key serde.
        let key_serde = match table_use {
            TableUse::Subscribed(Partitioning::Format(source)) => {
                PartitionedKeySerde::shared(self.environment.key_serde(source)?)
            }
            _ => windowed(RowSerde::shared(), window),
        };
        Ok(Materialized {
            key_serde: Some(key_serde),
            value_serde: Some(value_serde),
            caching_disabled: !matches!(table_use, TableUse::Rows),
            ..Materialized::named(name)
        })
    }
}
