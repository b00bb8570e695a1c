//! The sink's destination tables. Their columns are cached, and created if the settings allow it.

mod key_changes;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use ottla_connect_api::ConnectError;
use ottla_connect_api::data::{Schema, SchemaType, Value, logical};
use ottla_connect_api::record::ConnectRecord;
use ottla_connect_api::removal::former_key_reason;

use self::key_changes::TableKeys;
use super::changes::{Change, Operation};
use super::config::SinkConfig;
use super::debezium::schemas;
use super::dialect::{ColumnChange, ExistingColumn, SinkDialect, WriteError};
use super::fields::{self, SinkColumn, SinkColumns};
use super::keys::{PendingKey, owner_comment};
use super::statements;
use crate::precision::Precision;
use crate::{DatabaseError, TableName};

/// Largest scale that all databases support.
const SCALE_MAX: i32 = 30;
/// How long a table's primary key is trusted for the deletes of former keys.
const KEY_LIFETIME: Duration = Duration::from_secs(1);

/// A table's columns by name.
pub type Columns = BTreeMap<String, ExistingColumn>;

/// The columns for the topic and the key and value schemas most recently written to a table.
struct CachedColumns {
    topic: String,
    schemas: [Option<Arc<Schema>>; 2],
    columns: Arc<SinkColumns>,
}

/// A cache of table metadata.
#[derive(Default)]
pub struct TableCache {
    existing: BTreeMap<TableName, Columns>,
    known: BTreeMap<TableName, CachedColumns>,
    /// The columns of the last whole row that was written to each table.
    row_columns: BTreeMap<TableName, Arc<SinkColumns>>,
    /// The columns of each table whose scale the database has refused to change.
    fixed_scales: BTreeMap<TableName, BTreeSet<String>>,
    /// When each table was last looked up for the delete of a former key.
    key_checks: BTreeMap<TableName, Instant>,
    keys: TableKeys,
    /// Whether a transaction is open that DDL would implicitly commit.
    pub is_frozen: bool,
}

impl TableCache {
    /// Clears the cache so that all tables are looked up again.
    pub fn forget(&mut self) {
        self.existing.clear();
        self.known.clear();
        self.keys.forget();
    }

    /// Returns the cached columns if the previous record for this table had the same schemas, and
    /// the columns need not be altered.
    pub fn known(&self, change: &Change<'_>) -> Option<Arc<SinkColumns>> {
        let Change { table, record, .. } = change;
        let same = |left: &Option<Arc<Schema>>, right: &Option<Arc<Schema>>| match (left, right) {
            (Some(left), Some(right)) => Arc::ptr_eq(left, right) || left == right,
            (None, None) => true,
            _ => false,
        };
        let CachedColumns { topic, schemas: [key, value], columns } = self.known.get(table)?;
        (*topic == record.topic
            && former_key_reason(record).is_none()
            && same(key, &record.key.schema)
            && same(value, &record.value.schema)
            && outgrown(columns, change).next().is_none())
        .then(|| Arc::clone(columns))
    }

    /// Returns a record's columns after ensuring that the table has all of them. Returns `None` for
    /// a delete from a table that does not exist, or of a former key that no row can have.
    pub async fn prepare<D: SinkDialect>(
        &mut self,
        connection: &mut D,
        config: &SinkConfig,
        change: &Change<'_>,
    ) -> Result<Option<Arc<SinkColumns>>, WriteError> {
        let table = &change.table;
        let record: &ConnectRecord = &change.record;
        let is_former_key = former_key_reason(record).is_some();
        let mut columns = match fields::columns(config, &table.name, record) {
            // The sink's settings name the fields of the current key.
            Err(_) if is_former_key => return Ok(None),
            columns => columns?,
        };
        for column in &mut columns {
            column.name = column_name::<D>(config, column);
        }
        check_names::<D>(table, &columns)?;
        let name = config.quotes::<D>().table(table);
        let mut editor = TableEditor { connection, config, name, is_frozen: self.is_frozen };
        // A former key follows a migration, which the user may have repeated in this table.
        if is_former_key && self.key_checks.get(table).is_none_or(|at| at.elapsed() > KEY_LIFETIME)
        {
            self.key_checks.insert(table.clone(), Instant::now());
            self.existing.remove(table);
            self.keys.look_up_pending(&mut editor, table).await?;
        }
        if change.is_for_keyless_row() && self.keys.pending(table).is_none() {
            return Ok(None);
        }
        let mut existing = match self.existing.remove(table) {
            Some(existing) => existing,
            None => editor.look_up().await?,
        };
        // A null of unknown type needs no column, and must not determine a new column's type.
        columns.retain(|column| {
            column.is_key || !column.schema.is_untyped() || find(&existing, &column.name).is_some()
        });
        if !config.auto_evolve && !existing.is_empty() {
            omit_undeclared(table, &existing, &mut columns);
        }
        if is_former_key && lacks_key(&existing, &columns) {
            self.existing.insert(table.clone(), existing);
            return Ok(None);
        }
        if change.operation == Operation::Delete && lacks_key(&existing, &columns) {
            // The column may have been renamed since the table was cached.
            existing = editor.look_up().await?;
            if lacks_key(&existing, &columns)
                && let Err(error) = follow_renamed_key(table, &existing, &mut columns)
            {
                if !config.uses_whole_key() {
                    return Err(error.into());
                }
                self.keys.check(&mut editor, &mut existing, &columns, change).await?;
            }
        }
        if change.operation == Operation::Write
            && config.upserts_by_fields()
            && !existing.is_empty()
        {
            self.keys.check(&mut editor, &mut existing, &columns, change).await?;
        }
        // A delete carries only the key, so it says nothing about the other columns.
        let has_row = record.value.schema.is_some();
        let mut defined = if !existing.is_empty() {
            editor.evolve(&mut existing, &columns, has_row).await
        } else if record.value.value.is_null() {
            return Ok(None);
        } else {
            editor.create(&mut existing, &columns, &change.position.topic).await
        };
        let fixed_scales = self.fixed_scales.entry(table.clone()).or_default();
        adopt(config, &existing, fixed_scales, &mut columns);
        if defined.is_ok() {
            defined = editor.widen(&mut existing, fixed_scales, &mut columns, change).await;
        }
        if !existing.is_empty() {
            self.existing.insert(table.clone(), existing);
        }
        defined?;
        // Two names may have matched one existing column.
        check_names::<D>(table, &columns)?;
        let columns = Arc::new(columns);
        if !is_former_key && (has_row || !self.row_columns.contains_key(table)) {
            self.row_columns.insert(table.clone(), Arc::clone(&columns));
        }
        let schemas = [record.key.schema.clone(), record.value.schema.clone()];
        self.known.insert(
            table.clone(),
            CachedColumns { topic: record.topic.clone(), schemas, columns: Arc::clone(&columns) },
        );
        Ok(Some(columns))
    }

    /// Returns the columns that the sink writes to a table.
    pub fn row_columns(&self, table: &TableName) -> Option<&Arc<SinkColumns>> {
        self.row_columns.get(table)
    }

    /// Returns a table's key, if some of its rows have no values for it.
    pub fn pending_key(&self, table: &TableName) -> Option<&Arc<PendingKey>> {
        self.keys.pending(table)
    }

    /// Completes the pending keys if that is due. No transaction may be open.
    pub async fn complete_keys<D: SinkDialect>(
        &mut self,
        connection: &mut D,
        config: &SinkConfig,
    ) -> Result<(), WriteError> {
        for table in self.keys.due() {
            let begun = connection.begin().await;
            begun.map_err(|error| {
                WriteError::from_database_error(error, "cannot begin a transaction")
            })?;
            let name = config.quotes::<D>().table(&table);
            let mut editor = TableEditor { connection, config, name, is_frozen: false };
            self.keys.complete(&mut editor, &table).await?;
            editor.run("COMMIT").await?;
        }
        Ok(())
    }

    /// Returns true if a column of one of these tables no longer has its cached type, or has joined or
    /// left the primary key.
    pub async fn is_stale<D: SinkDialect>(
        &self,
        connection: &mut D,
        config: &SinkConfig,
        tables: &BTreeSet<&TableName>,
    ) -> Result<bool, WriteError> {
        for &table in tables {
            let Some(cached) = self.existing.get(table) else { continue };
            let name = config.quotes::<D>().table(table);
            let current =
                connection.existing(&name).await.map_err(|error| read_error(error, &name))?;
            let has_changed = current.iter().any(|(name, new)| {
                cached.get(name).is_some_and(|old| {
                    (&old.kind, old.precision, old.is_loose, old.has_row_security)
                        != (&new.kind, new.precision, new.is_loose, new.has_row_security)
                        || old.is_primary != new.is_primary
                })
            });
            if has_changed {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Makes all of a table's columns nullable, except those in `kept`.
    pub async fn make_nullable<D: SinkDialect>(
        &mut self,
        connection: &mut D,
        config: &SinkConfig,
        table: &TableName,
        kept: &[SinkColumn],
    ) -> Result<(), WriteError> {
        let Some(existing) = self.existing.get_mut(table) else { return Ok(()) };
        let name = config.quotes::<D>().table(table);
        TableEditor { connection, config, name, is_frozen: self.is_frozen }
            .make_nullable(existing, kept)
            .await
    }
}

/// Returns the message for a table that the sink may not create.
pub fn missing_table(config: &SinkConfig, name: &str) -> String {
    let setting =
        if config.debezium.is_some() { "schema.evolution=basic" } else { "auto.create=true" };
    format!(
        "Table {name} is missing and auto-creation is disabled; hint: create it, or set {setting}"
    )
}

/// Returns the name under which a field's column would be created.
fn column_name<D: SinkDialect>(config: &SinkConfig, column: &SinkColumn) -> String {
    if config.debezium.is_none() {
        return D::stored_name(&column.name, config.folds_case);
    }
    let name =
        schemas::parameter(&column.schema, "__debezium.source.column.name").unwrap_or(&column.name);
    // Debezium uses lowercase names in every database.
    let name = if config.folds_case { name.to_lowercase() } else { name.to_owned() };
    D::stored_name(&name, config.folds_case)
}

/// Rejects fields that would share a column.
fn check_names<D: SinkDialect>(
    table: &TableName,
    columns: &[SinkColumn],
) -> Result<(), ConnectError> {
    let mut names = BTreeSet::new();
    for SinkColumn { name, .. } in columns {
        if !names.insert(if D::IGNORES_COLUMN_CASE { name.to_lowercase() } else { name.clone() }) {
            return Err(ConnectError::connect(format!(
                "two fields would both be written to column {name} of {}; \
                 hint: rename one with the ReplaceField transform",
                table.full_name()
            )));
        }
    }
    Ok(())
}

/// Finds a column by name, falling back to a case-insensitive match.
pub fn find<'a>(
    existing: &'a Columns,
    column_name: &str,
) -> Option<(&'a String, &'a ExistingColumn)> {
    let is_same =
        |(name, _): &(&String, &ExistingColumn)| name.to_lowercase() == column_name.to_lowercase();
    existing.get_key_value(column_name).or_else(|| existing.iter().find(is_same))
}

/// Returns true if the table exists, but lacks one of the key's columns.
fn lacks_key(existing: &Columns, columns: &[SinkColumn]) -> bool {
    let is_missing = |column: &SinkColumn| column.is_key && find(existing, &column.name).is_none();
    !existing.is_empty() && columns.iter().any(is_missing)
}

/// Maps the one key field that has no column to the one primary key column that has no field.
///
/// # Errors
/// The key and the primary key differ in any other way.
fn follow_renamed_key(
    table: &TableName,
    existing: &Columns,
    columns: &mut [SinkColumn],
) -> Result<(), ConnectError> {
    let mut free: Vec<&String> =
        existing.iter().filter(|(_, column)| column.is_primary).map(|(name, _)| name).collect();
    let width = free.len();
    let keys = columns.iter().filter(|column| column.is_key).count();
    let mut missing = Vec::new();
    for column in columns.iter_mut().filter(|column| column.is_key) {
        match find(existing, &column.name) {
            Some((name, _)) => free.retain(|other| *other != name),
            None => missing.push(&mut column.name),
        }
    }
    if let ([old], [new]) = (missing.as_mut_slice(), free.as_slice())
        && keys == width
    {
        (*new).clone_into(old);
        return Ok(());
    }
    let missing: Vec<&str> = missing.iter().map(|name| name.as_str()).collect();
    Err(ConnectError::connect(format!(
        "cannot delete a row, because table {} lacks the key columns ({}); hint: give the columns \
         these names, or rename the key's fields with the ReplaceField transform",
        table.full_name(),
        missing.join(", ")
    )))
}

/// Removes the properties that neither the record's schema nor the table declares.
fn omit_undeclared(table: &TableName, existing: &Columns, columns: &mut SinkColumns) {
    let count = columns.len();
    columns.retain(|column| !column.is_undeclared || find(existing, &column.name).is_some());
    if columns.len() < count {
        let message = format!(
            "{} has no columns for some properties that the records' schema does not declare; \
             hint: add them and restart the task, or set preserve.additional.properties=false on \
             the converter",
            table.full_name()
        );
        ottla_connect_warnings::skipped(&message, &message);
    }
}

/// Copies each column's type and exact name from the table, because quoted names are
/// case-sensitive.
fn adopt(
    config: &SinkConfig,
    existing: &Columns,
    fixed_scales: &BTreeSet<String>,
    columns: &mut SinkColumns,
) {
    for column in columns {
        if let Some((name, found)) = find(existing, &column.name) {
            column.name.clone_from(name);
            column.kind.clone_from(&found.kind);
            column.is_identity = found.is_identity;
            column.precision = found.precision.filter(|precision| column.can_exceed(*precision));
            column.is_rescalable = has_larger_scale(config, column) && !fixed_scales.contains(name);
            column.is_loose = found.is_loose && column.schema.kind == SchemaType::String;
            column.has_row_security = found.has_row_security;
            let is_filled = config.fills_defaults && column.schema.default.is_some();
            column.awaits_null =
                config.auto_evolve && found.rejects_null && column.is_optional() && !is_filled;
            column.integer_bits = integer_bits(&found.kind).filter(|bits| {
                let field_bits = match column.schema.kind {
                    SchemaType::Int16 => 16,
                    SchemaType::Int32 => 32,
                    SchemaType::Int64 => 64,
                    _ => 0,
                };
                config.widens_columns() && column.schema.name.is_none() && field_bits > *bits
            });
        }
    }
}

/// Returns the size of an integer type that the sink creates and that has a wider type.
fn integer_bits(kind: &str) -> Option<u32> {
    match kind.trim_end_matches(|letter: char| letter.is_ascii_digit() || "()".contains(letter)) {
        "tinyint" => Some(8),
        "smallint" => Some(16),
        "int" | "integer" => Some(32),
        _ => None,
    }
}

/// Returns the columns that must be altered before a change can be written.
fn outgrown<'a>(
    columns: &'a [SinkColumn],
    change: &'a Change<'_>,
) -> impl Iterator<Item = &'a SinkColumn> {
    let is_write = change.operation == Operation::Write;
    columns
        .iter()
        .filter(move |column| (is_write || column.is_key) && column.is_outgrown_by(&change.record))
}

/// Returns true if a field's scale exceeds that of a column that the sink may have created.
/// Confluent's sink limits the scale only in MySQL, where it uses the maximum precision.
fn has_larger_scale(config: &SinkConfig, column: &SinkColumn) -> bool {
    let is_own_type = if config.debezium.is_some() {
        column.kind == "numeric" || column.kind.starts_with("decimal(")
    } else {
        column.kind.starts_with("decimal(65,")
    };
    is_own_type
        && config.widens_columns()
        && column.schema.is(logical::DECIMAL)
        && column.schema.scale().is_some_and(|scale| scale <= SCALE_MAX)
        && matches!(column.precision, Some(Precision::Scale(_)))
}

/// Returns true if a default may stand for a function such as `now()`, whose result the source
/// cannot know. The table's existing rows then have other values.
fn has_placeholder_default(schema: &Schema) -> bool {
    let name = schema.name.as_deref().unwrap_or_default();
    let is_time = name.contains("Time") || name.ends_with("Date");
    match &schema.default {
        Some(Value::Date(0) | Value::Int32(0) | Value::Int64(0)) => is_time,
        Some(Value::String(text)) if is_time => text.starts_with("1970-01-01T00:00:00"),
        Some(Value::String(text)) => text == "00000000-0000-0000-0000-000000000000",
        _ => false,
    }
}

/// Reads and alters a table's definition.
struct TableEditor<'a, D> {
    connection: &'a mut D,
    config: &'a SinkConfig,
    /// The table name as written in SQL.
    name: String,
    is_frozen: bool,
}

impl<D: SinkDialect> TableEditor<'_, D> {
    async fn look_up(&mut self) -> Result<Columns, WriteError> {
        let found = self.connection.existing(&self.name).await;
        found.map_err(|error| read_error(error, &self.name))
    }

    async fn create(
        &mut self,
        existing: &mut Columns,
        all: &[SinkColumn],
        topic: &str,
    ) -> Result<(), WriteError> {
        if !self.config.auto_create {
            return Err(ConnectError::connect(missing_table(self.config, &self.name)).into());
        }
        let specifications = self.specify(all, all)?;
        let quotes = self.config.quotes::<D>();
        let keys = fields::keys_and_others(all).0;
        let sql = statements::create(quotes, &self.name, specifications, keys);
        let steps = if self.config.migrates_keys() {
            D::create_with_comment(sql, &self.name, &owner_comment(topic))
        } else {
            vec![sql]
        };
        for sql in steps {
            self.run_ddl(&sql).await?;
        }
        *existing = self.look_up().await?;
        Ok(())
    }

    async fn evolve(
        &mut self,
        existing: &mut Columns,
        all: &[SinkColumn],
        has_row: bool,
    ) -> Result<(), WriteError> {
        if self.config.auto_evolve && has_row {
            self.make_nullable(existing, all).await?;
        }
        let is_missing = |column: &&SinkColumn| find(existing, &column.name).is_none();
        let mut missing: Vec<SinkColumn> = all.iter().filter(is_missing).cloned().collect();
        if missing.is_empty() {
            return Ok(());
        }
        let name = &self.name;
        if let Some(column) = missing.iter().find(|column| column.is_key && column.is_required()) {
            return Err(ConnectError::connect(format!(
                "Cannot ALTER TABLE {name} to add missing field {}, as the field is part of the key; hint: add \
                 the column, or rename it if the source has done so",
                column.name
            ))
            .into());
        }
        if !self.config.auto_evolve {
            let names: Vec<&str> = missing.iter().map(|column| column.name.as_str()).collect();
            return Err(ConnectError::connect(format!(
                "Table {name} is missing fields ({}) and auto-evolution is disabled",
                names.join(", ")
            ))
            .into());
        }
        // The existing rows have no value for these columns.
        for column in &mut missing {
            if column.is_required() || has_placeholder_default(&column.schema) {
                let schema = Schema { optional: true, default: None, ..(*column.schema).clone() };
                column.schema = Arc::new(schema);
            }
        }
        let specifications = self.specify(&missing, all)?;
        let sql = statements::alter(name, &specifications);
        self.run_ddl(&sql).await?;
        *existing = self.look_up().await?;
        Ok(())
    }

    /// Alters the columns that cannot store a change's values, as after a migration of the source.
    async fn widen(
        &mut self,
        existing: &mut Columns,
        fixed_scales: &mut BTreeSet<String>,
        all: &mut SinkColumns,
        change: &Change<'_>,
    ) -> Result<(), WriteError> {
        if self.column_changes(all, change).is_empty() {
            return Ok(());
        }
        // The table may have been altered since it was cached.
        *existing = self.look_up().await?;
        adopt(self.config, existing, fixed_scales, all);
        for (column, change) in self.column_changes(all, change) {
            if !column.is_rescalable || change == ColumnChange::Nullable {
                self.alter_column(&column.name, &change).await?;
            } else if !self.try_to_alter_column(&column.name, &change).await? {
                fixed_scales.insert(column.name.clone());
            }
        }
        *existing = self.look_up().await?;
        adopt(self.config, existing, fixed_scales, all);
        Ok(())
    }

    fn column_changes(
        &self,
        all: &[SinkColumn],
        change: &Change<'_>,
    ) -> Vec<(SinkColumn, ColumnChange)> {
        let needed = |column: &SinkColumn| {
            let needed = if column.awaits_null && fields::value(column, &change.record).is_null() {
                ColumnChange::Nullable
            } else {
                ColumnChange::Type(self.connection.type_of(column, all)?)
            };
            Some((column.clone(), needed))
        };
        outgrown(all, change).filter_map(needed).collect()
    }

    async fn alter_column(
        &mut self,
        column: &str,
        change: &ColumnChange,
    ) -> Result<(), WriteError> {
        let quotes = self.config.quotes::<D>();
        let sql = self.connection.alter_column_sql(quotes, &self.name, column, change).await;
        let sql = sql.map_err(|error| read_error(error, &self.name))?;
        self.run_ddl(&sql).await
    }

    /// Returns false if the database refuses the change, for example because a view uses the column.
    async fn try_to_alter_column(
        &mut self,
        column: &str,
        change: &ColumnChange,
    ) -> Result<bool, WriteError> {
        self.run_if_transactional("SAVEPOINT altered").await?;
        match self.alter_column(column, change).await {
            Ok(()) => Ok(true),
            Err(failure) if failure.error.is_retriable() => Err(failure),
            Err(failure) => {
                tracing::warn!(error = %failure.error, "the column keeps its type");
                self.run_if_transactional("ROLLBACK TO SAVEPOINT altered").await.map(|()| false)
            }
        }
    }

    async fn run_if_transactional(&mut self, sql: &str) -> Result<(), WriteError> {
        if !D::HAS_TRANSACTIONAL_DDL {
            return Ok(());
        }
        self.run(sql).await
    }

    async fn run(&mut self, sql: &str) -> Result<(), WriteError> {
        let result = self.connection.run(sql).await;
        result.map_err(|error| WriteError::from_database_error(error, &format!("cannot run {sql}")))
    }

    /// Makes columns nullable if the source has dropped them or this connector does not write them.
    async fn make_nullable(
        &mut self,
        existing: &mut Columns,
        all: &[SinkColumn],
    ) -> Result<(), WriteError> {
        for (name, column) in existing {
            if column.is_required && !all.iter().any(|item| item.name.eq_ignore_ascii_case(name)) {
                self.alter_column(name, &ColumnChange::Nullable).await?;
                column.is_required = false;
                column.rejects_null = false;
            }
        }
        Ok(())
    }

    /// Returns the SQL definitions of new columns.
    fn specify(&self, new: &[SinkColumn], all: &[SinkColumn]) -> Result<Vec<String>, ConnectError> {
        let mut specifications = Vec::new();
        for column in new {
            let kind = self.type_of(column, all)?;
            let quotes = self.config.quotes::<D>();
            let mut sql =
                statements::specification::<D>(quotes, column, &kind, self.config.zone.as_ref())?;
            // Unlike Confluent's sink, Debezium's keeps the constraint of a column with a default.
            if self.config.debezium.is_some() && !column.is_optional() && !sql.ends_with("NULL") {
                sql.push_str(" NOT NULL");
            }
            specifications.push(sql);
        }
        Ok(specifications)
    }

    /// Returns the SQL type of a new column.
    fn type_of(&self, column: &SinkColumn, all: &[SinkColumn]) -> Result<String, ConnectError> {
        let own = self.config.debezium.and_then(|_| D::debezium_type_of(column));
        own.or_else(|| self.connection.type_of(column, all)).ok_or_else(|| {
            ConnectError::connect(format!(
                "{} ({}) type doesn't have a mapping to the SQL database column type",
                column.schema.name.as_deref().unwrap_or("null"),
                column.schema.kind.name()
            ))
        })
    }

    fn check_not_frozen(&self) -> Result<(), WriteError> {
        if self.is_frozen {
            let message = format!("table {} changed while a batch was being written", self.name);
            return Err(ConnectError::retriable(message).into());
        }
        Ok(())
    }

    /// Runs a DDL statement.
    async fn run_ddl(&mut self, sql: &str) -> Result<(), WriteError> {
        self.check_not_frozen()?;
        tracing::info!(sql, "changing the database schema");
        self.connection.run(sql).await.map_err(|error| {
            if error.is_already_exists() {
                // Another task created the table or column first. The next attempt will find it.
                return ConnectError::retriable(error.to_string()).into();
            }
            WriteError::from_database_error(error, &format!("cannot run {sql}"))
        })
    }
}

fn read_error(error: impl DatabaseError, table: &str) -> WriteError {
    WriteError::from_database_error(error, &format!("cannot read the columns of {table}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::mysql::MySql;
    use crate::postgres::Postgres;

    fn collide<D: SinkDialect>(names: [&str; 2], folds_case: bool) -> bool {
        let columns = names.map(|name| {
            SinkColumn::example(
                &D::stored_name(name, folds_case),
                Schema::new(SchemaType::Int32),
                false,
            )
        });
        check_names::<D>(&D::table("t", false), &columns).is_err()
    }

    #[test]
    fn a_renamed_key_is_followed_only_if_it_is_unambiguous() {
        let existing = [("a", true), ("b", true), ("c", false)];
        let existing = Columns::from(
            existing.map(|(name, is_key)| (name.into(), ExistingColumn::example(is_key))),
        );
        for (key, expected) in
            [("x a", Some("ba")), ("x y", None), ("x", None), ("x c", None), ("x a c", None)]
        {
            let column = |name| SinkColumn::example(name, Schema::new(SchemaType::String), true);
            let mut columns: SinkColumns = key.split(' ').map(column).collect();
            let result = follow_renamed_key(&Postgres::table("t", false), &existing, &mut columns);
            let names: String = columns.iter().map(|column| column.name.as_str()).collect();
            assert_eq!(result.ok().map(|()| names.as_str()), expected, "{key}");
        }
    }

    #[test]
    fn only_undeclared_properties_without_a_column_are_omitted() {
        let column = |(name, is_undeclared)| {
            let mut column = SinkColumn::example(name, Schema::new(SchemaType::String), false);
            column.is_undeclared = is_undeclared;
            column
        };
        let mut columns = [("a", false), ("b", true), ("c", true)].map(column).to_vec();
        let existing = Columns::from([("b".to_owned(), ExistingColumn::example(false))]);
        omit_undeclared(&Postgres::table("t", false), &existing, &mut columns);
        assert_eq!(columns, [("a", false), ("b", true)].map(column));
    }

    #[test]
    fn fields_do_not_share_a_column() {
        assert!(!collide::<Postgres>(["a", "A"], false));
        assert!(collide::<Postgres>(["a", "A"], true));
        assert!(collide::<Postgres>([&"é".repeat(31), &"é".repeat(32)], false));
        assert!(collide::<MySql>(["a", "A"], false));
    }
}
