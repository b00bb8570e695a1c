//! Warns about tables in which a write could miss the row with the matching key, for as long as the
//! cause lasts.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ottla_connect_warnings::{resolve, warn};
use tokio::time::Instant;

use super::config::SinkConfig;
use super::dialect::SinkDialect;
use super::fields::SinkColumns;
use crate::TableName;

/// Minimum time between two checks of a table.
const INTERVAL: Duration = Duration::from_secs(5);

/// The tables that have a warning, or that have been written since their last check.
#[derive(Default)]
pub struct TableWarnings {
    watched: BTreeMap<TableName, Arc<SinkColumns>>,
    checked_at: Option<Instant>,
}

impl TableWarnings {
    /// Includes a table in the next check.
    pub fn watch(&mut self, table: &TableName, columns: &Arc<SinkColumns>) {
        self.watched.insert(table.clone(), Arc::clone(columns));
    }

    /// Checks the tables if that is due. No transaction may be open.
    pub async fn update<D: SinkDialect>(
        &mut self,
        connection: &mut D,
        config: &SinkConfig,
    ) -> Result<(), D::Error> {
        if self.watched.is_empty() || self.checked_at.is_some_and(|at| at.elapsed() < INTERVAL) {
            return Ok(());
        }
        self.checked_at = Some(Instant::now());
        connection.begin().await?;
        for (table, columns) in self.watched.clone() {
            let name = config.quotes::<D>().table(&table);
            let subject = format!("table {name}");
            if let Some(warning) = connection.table_warning(config, &name, &columns).await? {
                warn(&subject, format_args!("{subject}: {warning}"));
            } else {
                resolve(&subject);
                self.watched.remove(&table);
            }
        }
        connection.run("COMMIT").await
    }
}
