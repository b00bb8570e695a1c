//! The sink's destination tables. Their columns are looked up once, and created if the settings
//! allow it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ottla_connect_api::ConnectError;
use ottla_connect_api::data::Schema;
use ottla_connect_api::record::ConnectRecord;

use super::config::{InsertMode, SinkConfig};
use super::dialect::{Existing, Failure, SinkDialect};
use super::fields::{self, SinkColumn, SinkColumns};
use super::statements;
use crate::{DatabaseError, TableName};

/// A table's columns by name.
type Columns = BTreeMap<String, Existing>;

/// The columns for the key and value schemas most recently written to a table.
struct Known {
    schemas: [Option<Arc<Schema>>; 2],
    columns: Arc<SinkColumns>,
}

/// A cache of table metadata.
#[derive(Default)]
pub struct Tables {
    existing: BTreeMap<TableName, Columns>,
    known: BTreeMap<TableName, Known>,
    /// Tables whose indexes have been checked for upserts.
    examined: BTreeSet<TableName>,
    /// Whether a transaction is open that DDL would implicitly commit.
    pub is_frozen: bool,
}

impl Tables {
    /// Clears the cache so that all tables are looked up again.
    pub fn forget(&mut self) {
        self.existing.clear();
        self.known.clear();
    }

    /// Returns the cached columns if the previous record for this table had the same schemas.
    pub fn known(&self, table: &TableName, record: &ConnectRecord) -> Option<Arc<SinkColumns>> {
        let same = |left: &Option<Arc<Schema>>, right: &Option<Arc<Schema>>| match (left, right) {
            (Some(left), Some(right)) => Arc::ptr_eq(left, right) || left == right,
            (None, None) => true,
            _ => false,
        };
        let Known { schemas: [key, value], columns } = self.known.get(table)?;
        (same(key, &record.key.schema) && same(value, &record.value.schema))
            .then(|| Arc::clone(columns))
    }

    /// Returns a record's columns after ensuring that the table has all of them. Returns `None` for
    /// a delete from a table that does not exist.
    pub async fn prepare<D: SinkDialect>(
        &mut self,
        connection: &mut D,
        config: &SinkConfig,
        table: &TableName,
        record: &ConnectRecord,
    ) -> Result<Option<Arc<SinkColumns>>, Failure> {
        let mut columns = fields::columns(config, &table.name, record)?;
        let name = config.quotes::<D>().table(table);
        let mut definer = Definer { connection, config, name, is_frozen: self.is_frozen };
        let mut existing = match self.existing.remove(table) {
            Some(existing) => existing,
            None => definer.look_up().await?,
        };
        // A delete carries only the key, so it says nothing about the other columns.
        let has_row = record.value.schema.is_some();
        let defined = if !existing.is_empty() {
            definer.evolve(&mut existing, &columns, has_row).await
        } else if record.value.value.is_null() {
            return Ok(None);
        } else {
            definer.create(&mut existing, &columns).await
        };
        adopt(&existing, &mut columns);
        if !existing.is_empty() {
            self.existing.insert(table.clone(), existing);
        }
        defined?;
        if config.insert_mode == InsertMode::Upsert && has_row && !self.examined.contains(table) {
            definer.examine(&columns).await?;
            self.examined.insert(table.clone());
        }
        let columns = Arc::new(columns);
        let schemas = [record.key.schema.clone(), record.value.schema.clone()];
        self.known.insert(table.clone(), Known { schemas, columns: Arc::clone(&columns) });
        Ok(Some(columns))
    }

    /// Makes every column of a table nullable except for the columns in `kept`.
    pub async fn relax<D: SinkDialect>(
        &mut self,
        connection: &mut D,
        config: &SinkConfig,
        table: &TableName,
        kept: &[SinkColumn],
    ) -> Result<(), Failure> {
        let Some(existing) = self.existing.get_mut(table) else { return Ok(()) };
        let name = config.quotes::<D>().table(table);
        Definer { connection, config, name, is_frozen: self.is_frozen }.relax(existing, kept).await
    }
}

/// Finds a column by name, falling back to a case-insensitive match.
fn find<'a>(existing: &'a Columns, wanted: &str) -> Option<(&'a String, &'a Existing)> {
    let is_same = |(name, _): &(&String, &Existing)| name.to_lowercase() == wanted.to_lowercase();
    existing.get_key_value(wanted).or_else(|| existing.iter().find(is_same))
}

/// Copies each column's type and exact name from the table, because quoted names are
/// case-sensitive.
fn adopt(existing: &Columns, columns: &mut SinkColumns) {
    for column in columns {
        if let Some((name, found)) = find(existing, &column.name) {
            column.name.clone_from(name);
            column.kind.clone_from(&found.kind);
        }
    }
}

/// Reads and changes the definition of one table.
struct Definer<'a, D> {
    connection: &'a mut D,
    config: &'a SinkConfig,
    /// Name of the table in SQL.
    name: String,
    is_frozen: bool,
}

impl<D: SinkDialect> Definer<'_, D> {
    async fn look_up(&mut self) -> Result<Columns, Failure> {
        let found = self.connection.existing(&self.name).await;
        found.map_err(|error| unread(error, &self.name))
    }

    async fn create(&mut self, existing: &mut Columns, all: &[SinkColumn]) -> Result<(), Failure> {
        if !self.config.creates {
            let message = format!("Table {} is missing and auto-creation is disabled", self.name);
            return Err(ConnectError::connect(message).into());
        }
        let (specifications, made) = self.specify(all, all)?;
        let quotes = self.config.quotes::<D>();
        let keys = fields::keys_and_others(all).0;
        let sql = statements::create(quotes, &self.name, specifications, keys);
        self.define(&sql).await?;
        *existing = made;
        Ok(())
    }

    async fn evolve(
        &mut self,
        existing: &mut Columns,
        all: &[SinkColumn],
        has_row: bool,
    ) -> Result<(), Failure> {
        if self.config.evolves && has_row {
            self.relax(existing, all).await?;
        }
        let is_missing = |column: &&SinkColumn| find(existing, &column.name).is_none();
        let missing: Vec<SinkColumn> = all.iter().filter(is_missing).cloned().collect();
        if missing.is_empty() {
            return Ok(());
        }
        let name = &self.name;
        if let Some(column) = missing.iter().find(|column| column.is_required()) {
            return Err(ConnectError::connect(format!(
                "Cannot ALTER TABLE {name} to add missing field {}, as the field is not optional and does not have a \
                 default value",
                column.name
            ))
            .into());
        }
        if !self.config.evolves {
            let names: Vec<&str> = missing.iter().map(|column| column.name.as_str()).collect();
            return Err(ConnectError::connect(format!(
                "Table {name} is missing fields ({}) and auto-evolution is disabled",
                names.join(", ")
            ))
            .into());
        }
        let (specifications, made) = self.specify(&missing, all)?;
        let sql = statements::alter(name, &specifications);
        self.define(&sql).await?;
        existing.extend(made);
        Ok(())
    }

    /// Makes columns nullable if the source has dropped them or this connector does not write them.
    async fn relax(&mut self, existing: &mut Columns, all: &[SinkColumn]) -> Result<(), Failure> {
        let quotes = self.config.quotes::<D>();
        for (name, column) in existing {
            if column.is_required && !all.iter().any(|one| one.name.eq_ignore_ascii_case(name)) {
                let sql = self
                    .connection
                    .relaxation(quotes, &self.name, name)
                    .await
                    .map_err(|error| unread(error, &self.name))?;
                self.define(&sql).await?;
                column.is_required = false;
            }
        }
        Ok(())
    }

    /// Warns if the table's indexes could make an upsert miss the row with its key.
    async fn examine(&mut self, all: &[SinkColumn]) -> Result<(), Failure> {
        let warning = self.connection.upsert_flaw(&self.name, all).await;
        if let Some(warning) = warning.map_err(|error| unread(error, &self.name))? {
            tracing::warn!(table = self.name, "{warning}");
        }
        Ok(())
    }

    /// Returns the SQL definitions of new columns, and their metadata once created.
    fn specify(
        &self,
        new: &[SinkColumn],
        all: &[SinkColumn],
    ) -> Result<(Vec<String>, Columns), ConnectError> {
        let mut specifications = Vec::new();
        let mut made = Columns::new();
        for column in new {
            let kind = self.connection.type_of(column, all).ok_or_else(|| {
                ConnectError::connect(format!(
                    "{} ({}) type doesn't have a mapping to the SQL database column type",
                    column.schema.name.as_deref().unwrap_or("null"),
                    column.schema.kind.name()
                ))
            })?;
            let quotes = self.config.quotes::<D>();
            specifications.push(statements::specification::<D>(
                quotes,
                column,
                &kind,
                self.config.zone.as_ref(),
            )?);
            let existing =
                Existing { kind: kind.to_lowercase(), is_required: column.is_required() };
            made.insert(column.name.clone(), existing);
        }
        Ok((specifications, made))
    }

    /// Runs a DDL statement.
    async fn define(&mut self, sql: &str) -> Result<(), Failure> {
        if self.is_frozen {
            let message = format!("table {} changed while a batch was being written", self.name);
            return Err(ConnectError::retriable(message).into());
        }
        tracing::info!(sql, "changing the database schema");
        self.connection.run(sql).await.map_err(|error| {
            if error.is_made_already() {
                // Another task created the table or column first. The next attempt will find it.
                return ConnectError::retriable(error.to_string()).into();
            }
            Failure::broken(error, &format!("cannot run {sql}"))
        })
    }
}

fn unread(error: impl DatabaseError, table: &str) -> Failure {
    Failure::broken(error, &format!("cannot read the columns of {table}"))
}
