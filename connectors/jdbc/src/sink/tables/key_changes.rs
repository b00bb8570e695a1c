//! Gives a table the [key](crate::sink::keys) of its records, or reports the statements that do so.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use ottla_connect_api::ConnectError;
use ottla_connect_warnings::{resolve, warn};
use ottla_connectors_cdc::attempts::now_ns;

use super::{Columns, TableEditor, find, read_error};
use crate::TableName;
use crate::sink::changes::Change;
use crate::sink::dialect::{Index, SinkDialect, WriteError};
use crate::sink::fields::{SinkColumn, keys_and_others};
use crate::sink::keys::{self, KeyStatements, Mismatch, PendingKey};

/// Minimum time between two attempts to complete the pending keys.
const COMPLETION_INTERVAL: Duration = Duration::from_secs(5);

/// The state of the keys of a task's tables.
#[derive(Default)]
pub struct TableKeys {
    /// The key that has been compared with a table's indexes, for each of its topics.
    checked: BTreeMap<(TableName, Arc<str>), Vec<String>>,
    pending: BTreeMap<TableName, Arc<PendingKey>>,
    completed_at: Option<Instant>,
}

impl TableKeys {
    /// Makes the next record of each table check its key again.
    pub fn forget(&mut self) {
        self.checked.clear();
    }

    pub fn pending(&self, table: &TableName) -> Option<&Arc<PendingKey>> {
        self.pending.get(table)
    }

    /// Ensures that an upsert finds the row of a record's key in a table that exists.
    ///
    /// # Errors
    /// The table has another key, which the sink may not or cannot change.
    pub(super) async fn check<D: SinkDialect>(
        &mut self,
        editor: &mut TableEditor<'_, D>,
        existing: &mut Columns,
        columns: &[SinkColumn],
        change: &Change<'_>,
    ) -> Result<(), WriteError> {
        let names = keys_and_others(columns).0.iter().map(|key| key.name.clone()).collect();
        let origin = (change.table.clone(), Arc::clone(&change.position.topic));
        if self.checked.get(&origin) == Some(&names) {
            return Ok(());
        }
        let may_alter = editor.config.migrates_keys() && !change.is_table_shared;
        *existing = editor.look_up().await?;
        if keys::mismatch::<D>(&editor.indexes().await?, existing, columns, may_alter).is_some() {
            let found = editor.connection.description(&editor.name).await;
            let description = found.map_err(|error| read_error(error, &editor.name))?;
            let may_alter = may_alter && description.contains(&keys::owner_comment(&origin.1));
            // Another task may be at the same point.
            editor.lock_key(may_alter).await?;
            *existing = editor.look_up().await?;
            editor.change_key(existing, columns, change, &description, may_alter).await?;
            editor.unlock_key().await?;
            *existing = editor.look_up().await?;
        }
        self.look_up_pending(editor, &change.table).await?;
        self.checked.insert(origin, names);
        Ok(())
    }

    /// Finds out whether a table's key is pending.
    pub(super) async fn look_up_pending<D: SinkDialect>(
        &mut self,
        editor: &mut TableEditor<'_, D>,
        table: &TableName,
    ) -> Result<(), WriteError> {
        match PendingKey::of(&editor.indexes().await?) {
            Some(key) => drop(self.pending.insert(table.clone(), Arc::new(key))),
            None => self.remove_pending(table),
        }
        Ok(())
    }

    /// Returns the tables whose pending keys are due for an attempt to [complete](Self::complete) them.
    pub(super) fn due(&mut self) -> Vec<TableName> {
        if self.completed_at.is_some_and(|at| at.elapsed() < COMPLETION_INTERVAL) {
            return Vec::new();
        }
        self.completed_at = Some(Instant::now());
        self.pending.keys().cloned().collect()
    }

    /// Makes a pending key the primary key if all rows have its values, and otherwise warns.
    pub(super) async fn complete<D: SinkDialect>(
        &mut self,
        editor: &mut TableEditor<'_, D>,
        table: &TableName,
    ) -> Result<(), WriteError> {
        self.look_up_pending(editor, table).await?;
        let Some(key) = self.pending(table) else { return Ok(()) };
        let quotes = editor.config.quotes::<D>();
        let statements = KeyStatements { quotes, table, columns: &key.columns };
        if editor.finds(&statements.find_keyless_row()).await? {
            let message = format!(
                "some rows of {} have no values for its new key ({}), so deletes miss them until the \
                 source sends them again; hint: if no snapshot is running, request one",
                editor.name,
                key.columns.join(", ")
            );
            warn(&subject(table), message);
            return Ok(());
        }
        if editor.config.migrates_keys() {
            editor.lock_key(true).await?;
            let indexes = editor.indexes().await?;
            let is_same = |index: &&Index| !index.is_primary && index.columns == key.columns;
            if let Some(index) = keys::table_key(&indexes).filter(is_same) {
                editor.run_ddl(&statements.complete::<D>(index)).await?;
            }
            editor.unlock_key().await?;
        }
        self.remove_pending(table);
        Ok(())
    }

    fn remove_pending(&mut self, table: &TableName) {
        if self.pending.remove(table).is_some() {
            resolve(&subject(table));
        }
    }
}

/// Returns the subject of the warning about a pending key.
fn subject(table: &TableName) -> String {
    format!("key of {}", table.full_name())
}

impl<D: SinkDialect> TableEditor<'_, D> {
    async fn change_key(
        &mut self,
        existing: &Columns,
        columns: &[SinkColumn],
        change: &Change<'_>,
        description: &str,
        may_alter: bool,
    ) -> Result<(), WriteError> {
        let indexes = self.indexes().await?;
        let Some(mismatch) = keys::mismatch::<D>(&indexes, existing, columns, may_alter) else {
            return Ok(());
        };
        let quotes = self.config.quotes::<D>();
        let keys = keys_and_others(columns).0;
        if D::UPSERTS_BY_ANY_INDEX
            && let Mismatch::OtherKey(current) = mismatch
            && keys::is_extended_by_partitions(current, keys, description)
        {
            let message = format!(
                "the partitioned table {} has the key ({}), so an upsert adds a row if one of these \
                 values has changed",
                self.name,
                current.columns.join(", ")
            );
            warn(&format!("partitions of {}", change.table.full_name()), message);
            return Ok(());
        }
        let mut names = Vec::new();
        let mut additions = Vec::new();
        let mut steps = Vec::new();
        for key in keys {
            let found = find(existing, &key.name);
            let name = found.map_or(&key.name, |(name, _)| name);
            let definition = format!("{} {}", quotes.name(name), self.type_of(key, columns)?);
            match found {
                // A default would give the rows values that they may not have in the source.
                None => additions.push(format!("ADD {definition}")),
                Some((_, column)) if !D::is_indexable(&column.kind) => {
                    steps.push(format!("ALTER TABLE {} MODIFY {definition}", self.name));
                }
                Some(_) => {}
            }
            names.push(name.clone());
        }
        let statements = KeyStatements { quotes, table: &change.table, columns: &names };
        let Mismatch::OtherKey(current) = mismatch else {
            steps.push(statements.add_index(additions));
            return Err(self.key_error(&names, "generates its primary key", &steps));
        };
        if let Some((old, new)) = keys::renamed_column(current, existing, columns)
            && let Some((_, column)) = find(existing, old)
            && keys::is_similar_type(&column.kind, &self.type_of(new, columns)?)
        {
            let [old, new] = [old, &new.name].map(|name| quotes.name(name));
            steps = vec![format!("ALTER TABLE {} RENAME COLUMN {old} TO {new}", self.name)];
        } else {
            let has_columns = additions.is_empty();
            let any_row = format!("SELECT 1 FROM {} LIMIT 1", self.name);
            let keyless = if has_columns { statements.find_keyless_row() } else { any_row };
            let is_pending = self.finds(&keyless).await?;
            if may_alter && has_columns {
                // The columns' new types determine which values are equal.
                for sql in std::mem::take(&mut steps) {
                    self.run_ddl(&sql).await?;
                }
                self.check_duplicates(&statements).await?;
            }
            steps.extend(statements.replace::<D>(&indexes, additions, is_pending, now_ns()));
        }
        if !may_alter {
            let reason = if change.is_table_shared {
                ", which other topics may use"
            } else if self.config.migrates_keys() {
                ", and is not marked as created for this topic"
            } else {
                ""
            };
            let cause = format!("has the key ({}){reason}", current.columns.join(", "));
            return Err(self.key_error(&names, &cause, &steps));
        }
        for sql in steps {
            self.run_ddl(&sql).await?;
        }
        Ok(())
    }

    /// Fails if two rows share their values of a new key. The sink does not delete these rows, because
    /// they may be from another writer, which would not send them again.
    async fn check_duplicates(&mut self, statements: &KeyStatements<'_>) -> Result<(), WriteError> {
        if !self.finds(&format!("{} LIMIT 1", statements.find_duplicates())).await? {
            return Ok(());
        }
        let cause =
            "has rows that share their values of that key, which the source must send again";
        Err(self.key_error(statements.columns, cause, &[statements.delete_duplicates()]))
    }

    fn key_error(&self, key: &[String], cause: &str, steps: &[String]) -> WriteError {
        WriteError::from_task_error(ConnectError::connect(format!(
            "the records have the key ({}), but table {} {cause}; hint: restart the task after you \
             run: {};",
            key.join(", "),
            self.name,
            steps.join("; ")
        )))
    }

    /// Keeps other tasks from changing the table's key, if this task may change it.
    async fn lock_key(&mut self, may_alter: bool) -> Result<(), WriteError> {
        if !may_alter {
            return Ok(());
        }
        self.check_not_frozen()?;
        self.run(&D::lock_key_sql(&self.name)).await
    }

    /// A failure instead closes the connection, which also releases the lock.
    async fn unlock_key(&mut self) -> Result<(), WriteError> {
        match D::UNLOCK_KEY {
            Some(sql) => self.run(sql).await,
            None => Ok(()),
        }
    }

    async fn indexes(&mut self) -> Result<Vec<Index>, WriteError> {
        let found = self.connection.indexes(&self.name).await;
        found.map_err(|error| read_error(error, &self.name))
    }

    /// Returns true if a query has a result.
    async fn finds(&mut self, sql: &str) -> Result<bool, WriteError> {
        match self.connection.query(sql).await {
            Ok(rows) => Ok(!rows.is_empty()),
            Err(error) => Err(WriteError::from_database_error(error, &format!("cannot run {sql}"))),
        }
    }
}
