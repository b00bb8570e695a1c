//! Brings the topics up to date with the changes for which the binlog has no rows.
//!
//! When a table loses all its rows, the worker derives their deletes from the topic at the
//! statement's position. Other changes need the table's current rows, which an automatic snapshot
//! reads while streaming continues.

use ottla_connect_api::ConnectError;
use ottla_connectors_cdc::attempts::now_ns;
use ottla_connectors_cdc::envelope::Operation;
use ottla_connectors_cdc::incremental::Refresh;
use ottla_connectors_cdc::removals::{self, Scope};

use super::catalog::to_sql;
use super::config::SourceConfig;
use super::ddl::Statement;
use super::definition::{Definition, TableName};
use super::effects::{self, Effect};
use super::events::{Source, Table};
use super::reader::Reader;
use super::{chunks, server};
use crate::client::{Connection, failed, quoted_name};

/// A statement's effect on a selected table.
pub struct Affected {
    name: TableName,
    effect: Effect,
    /// The table's events before the statement.
    former: Option<Table>,
    /// Whether the name has had a table whose rows were published.
    was_captured: bool,
}

impl Reader {
    /// Returns the effects of a statement that has not been applied to the catalog yet.
    ///
    /// # Errors
    /// The statement has added rows that no snapshot may read, and this is not tolerated.
    pub(super) async fn affected_tables(
        &self,
        statement: &Statement,
    ) -> Result<Vec<Affected>, ConnectError> {
        self.check_partitions(statement).await?;
        let mut effects = effects::of(statement, &self.catalog);
        effects.retain(|(name, _)| self.config.has_table(name));
        let affected = |(name, effect)| {
            let was_captured =
                self.catalog.lineages.contains(&name) && self.config.captures(&name, &self.catalog);
            Affected { former: self.captured(&name), was_captured, name, effect }
        };
        Ok(effects.into_iter().map(affected).collect())
    }

    /// Requests the deletes or the snapshot for a table, once the statement has been applied.
    pub(super) fn follow(&mut self, affected: Affected, source: &Source<'_>) {
        let Affected { name, effect, former, was_captured } = affected;
        self.invalidate_chunk(&name);
        if effect == Effect::Emptied {
            return match former {
                Some(table) => self.add_removal(&table, Scope::All, source),
                None => self.remove_rows(&name, Scope::All, source),
            };
        }
        if was_captured && !self.config.captures(&name, &self.catalog) {
            let message = format!(
                "table {name} is no longer captured, because it has received the rows of an \
                 excluded table; hint: to capture it, write that table's name in \
                 table.exclude.list as a pattern, such as DATABASE[.]TABLE"
            );
            self.report_skipped(&format!("excluded rows in {name}"), &message);
        }
        if !self.may_refresh(&name) {
            return;
        }
        let current = self.captured(&name);
        let new_key = current.as_ref().map(|table| table.events.key_columns()).unwrap_or_default();
        let is_readable = self.catalog.table(&name).is_some_and(|table| chunks::can_order(table));
        let former = former.filter(|_| is_readable);
        let old_key = former.as_ref().map(|table| table.events.key_columns());
        let has_new_keys = old_key.is_some_and(|old_key| !effect.keeps_key(&old_key, &new_key));
        let mut columns = current.iter().flat_map(|table| &table.columns);
        let refresh = match effect {
            _ if has_new_keys => Refresh::Replace,
            Effect::Replaced => Refresh::Replace,
            Effect::Reduced if self.config.cdc.derives_deletes => Refresh::Replace,
            _ if columns.any(|column| effect.changes(&column.name)) => Refresh::Add,
            _ => return,
        };
        self.signals.refresh(&name.to_string(), refresh, None);
    }

    /// Follows a truncation that may have applied to a temporary table with a captured table's name.
    /// Only the captured table's current rows show which of the two it was.
    pub(super) fn follow_uncertain_truncation(&mut self, name: &TableName) {
        let cdc = &self.config.cdc;
        let is_ignored = !cdc.truncates_by_deletes && cdc.skips(Operation::Truncate);
        if is_ignored || self.catalog.table(name).is_none() {
            return;
        }
        if cdc.derives_deletes && self.may_refresh(name) {
            self.signals.refresh(&name.to_string(), Refresh::Replace, None);
        } else {
            let message = format!(
                "a session truncated either table {name} or a temporary table with that name, and \
                 the settings rule out a snapshot that deletes rows, so the topic keeps them"
            );
            self.report_skipped(&format!("unlogged rows of {name}"), &message);
        }
    }

    /// Requests snapshots of the tables and columns that the filters did not select when the offset
    /// was stored, and records the filters in all later offsets.
    pub(super) async fn follow_filters(
        &mut self,
        queries: &mut Connection,
    ) -> Result<(), ConnectError> {
        if !self.config.snapshot_mode.reads_rows() {
            self.signals.cancel_refreshes();
        } else if let Some(former) = &self.former_config {
            let tables = server::tables(queries).await.map_err(failed("cannot list the tables"))?;
            for name in tables.iter().map(|name| self.catalog.folded(name)) {
                if !self.may_refresh(&name) {
                    continue;
                }
                // The table may have been captured before, and have missed deletes since.
                if !former.captures(&name, &self.catalog) {
                    self.signals.refresh(&name.to_string(), Refresh::Replace, None);
                } else if self.has_new_column(former, &name) {
                    self.signals.refresh(&name.to_string(), Refresh::Add, None);
                }
            }
        }
        self.adopt_filters();
        Ok(())
    }

    /// Records that the topics have, or will get, everything that the filters select.
    pub(super) fn adopt_filters(&mut self) {
        self.former_config = None;
        self.signals.set_inventory(Some(&self.config.filters));
    }

    /// Returns true if the settings let a snapshot read all of a table's rows.
    pub(super) fn may_refresh(&self, name: &TableName) -> bool {
        self.config.snapshot_mode.reads_rows()
            && self.config.captures(name, &self.catalog)
            && self.is_in_snapshot(name)
            && !self.config.cdc.selects.contains_key(&name.to_string())
            && !self.config.is_signal_table(name, &self.catalog)
    }

    /// Asks the worker to delete rows of a table, if it is captured.
    pub(super) fn remove_rows(&mut self, name: &TableName, scope: Scope, source: &Source<'_>) {
        let Reader { config, sources, catalog, .. } = &*self;
        let name = catalog.folded(name);
        // Without columns, the worker takes the schema of the deletes from the topic.
        let bare =
            || Table::new(config, sources, catalog, &name, &Definition::default(), None).ok();
        if config.captures(&name, catalog)
            && let Some(table) = self.captured(&name).or_else(bare)
        {
            self.add_removal(&table, scope, source);
        }
    }

    fn add_removal(&mut self, table: &Table, scope: Scope, source: &Source<'_>) {
        let Table { events, columns, .. } = table;
        let source = self.sources.for_table(source, table);
        let tables = self.catalog.names().filter(|name| self.config.has_table(name));
        let tables = tables.map(|name| (&*name.database, &*name.table));
        let cdc = &self.config.cdc;
        let row = columns.iter().map(|column| column.kind.placeholder()).collect();
        let record = removals::record(cdc, events, row, scope, source, now_ns(), tables);
        if let Some(record) = record {
            self.add(record, self.position.compact());
        }
    }

    /// Returns the event builder of a table, unless the table cannot have events. A definition that
    /// is not supported fails the task when it has a row.
    fn captured(&self, name: &TableName) -> Option<Table> {
        let is_captured = self.config.captures(name, &self.catalog);
        let definition = self.catalog.table(name).filter(|_| is_captured)?;
        Table::new(&self.config, &self.sources, &self.catalog, name, definition, None).ok()
    }

    fn has_new_column(&self, former: &SourceConfig, name: &TableName) -> bool {
        let aliases = self.catalog.lineage(name).aliases;
        let shows = |config: &SourceConfig, column: &str| {
            config.cdc.filter.has_column(&name.database, &name.table, column, &aliases)
        };
        let mut columns = self.catalog.table(name).into_iter().flat_map(|table| &table.columns);
        columns.any(|column| shows(&self.config, &column.name) && !shows(former, &column.name))
    }

    /// Reports partition and tablespace operations on tables that no snapshot may read. They fail
    /// the task by default only if the altered table has received rows, because routine maintenance
    /// removes or archives rows.
    async fn check_partitions(&self, statement: &Statement) -> Result<(), ConnectError> {
        let Some((altered, operation)) = statement.unlogged_rows() else { return Ok(()) };
        for name in [altered].into_iter().chain(&operation.other_table) {
            let folded = self.catalog.folded(name);
            if !self.config.captures(&folded, &self.catalog) || self.may_refresh(&folded) {
                continue;
            }
            if name == altered
                && operation.adds_rows
                && self.may_have_rows(name, operation.partition.as_deref()).await?
            {
                self.skip_unreadable(ConnectError::connect(format!(
                    "a partition or tablespace operation has added rows to table {name} without \
                     logging them, and the snapshot settings rule out reading them"
                )))?;
            } else {
                let message = format!(
                    "a partition or tablespace operation has moved or removed rows of table {name} \
                     without logging them, and the snapshot settings rule out finding them"
                );
                let is_skipped =
                    operation.is_truncation && self.config.cdc.skips(Operation::Truncate);
                if self.config.unreadable.is_strict() && !is_skipped {
                    self.skip_unreadable(ConnectError::connect(&message))?;
                }
                self.report_skipped(&format!("unlogged rows of {name}"), &message);
            }
        }
        Ok(())
    }

    /// Returns false if a table or its partition is now empty, or no longer exists.
    async fn may_have_rows(
        &self,
        name: &TableName,
        partition: Option<&str>,
    ) -> Result<bool, ConnectError> {
        let partition = partition.map(|name| format!(" PARTITION ({})", quoted_name(name)));
        let sql =
            format!("SELECT 1 FROM {}{} LIMIT 1", to_sql(name), partition.unwrap_or_default());
        let mut queries = self.connect().await?;
        let rows = queries.query(&sql).await;
        queries.close().await;
        match rows {
            Ok(rows) => Ok(!rows.is_empty()),
            Err(error) if error.is_transient() => {
                Err(error.into_connect("cannot read a partition"))
            }
            Err(error) => Ok(server::is_denied(&error)),
        }
    }
}
