//! The MySQL and MariaDB sink dialect: statements with inlined values, and queries for columns and
//! indexes.

use std::collections::BTreeMap;

use ottla_connect_api::ConnectError;
use ottla_connect_api::data::{Schema, Value};
use ottla_connectors_mysql::client::{Flavor, MySqlError, Row};

use super::session::{MySql, cell};
use super::{debezium_types, literals, types};
use crate::sink::{
    Action, ColumnChange, ColumnTimes, ExistingColumn, Filling, Index, InsertMode, KeyMode, Run,
    SinkColumn, SinkConfig, SinkDialect, WriteError, statements,
};
use crate::{Dialect as _, Quotes, TableName};

/// Error code for a table that does not exist.
const NO_SUCH_TABLE: u16 = 1146;
/// Error code for a value that a unique index already has.
const DUPLICATE_ENTRY: u16 = 1062;

/// An expression that fails when it is evaluated, and its error code.
const FAILURE: &str = "(SELECT NULL UNION ALL SELECT NULL)";
const FAILURE_CODE: u16 = 1242;

/// Statements that set the session's time zone to its current offset, such as `+02:00`, and restore
/// it afterwards.
const USE_CURRENT_OFFSET: &str = "SET @ottla_zone = @@time_zone, time_zone = \
    CONCAT(IF(NOW() < UTC_TIMESTAMP(), '', '+'), TIME_FORMAT(TIMEDIFF(NOW(), UTC_TIMESTAMP()), '%H:%i'))";
const RESTORE_ZONE: &str = "SET time_zone = @ottla_zone";

/// Column indexes in the result of `SHOW FULL COLUMNS`.
const NAME: usize = 0;
const TYPE: usize = 1;
const COLLATION: usize = 2;
const NULL: usize = 3;
const KEY: usize = 4;
const DEFAULT: usize = 5;
const EXTRA: usize = 6;

/// Column indexes in the result of `SHOW INDEX`.
const INDEX_NON_UNIQUE: usize = 1;
const INDEX_NAME: usize = 2;
const INDEX_COLUMN: usize = 4;

impl SinkDialect for MySql {
    const HAS_TRANSACTIONAL_DDL: bool = false;
    const CHECK_CONSTRAINTS: Option<&'static str> = None;
    const IGNORES_COLUMN_CASE: bool = true;
    const UPSERTS_BY_ANY_INDEX: bool = true;
    const UNLOCK_KEY: Option<&'static str> = Some("DO RELEASE_LOCK('ottla.key.change')");

    fn table(full: &str, _folds_case: bool) -> TableName {
        match TableName::parse(full, Self::QUOTE) {
            (table, ..=2) => table,
            // Debezium's topic names include the source database. Ignore it, or a sink on the same
            // server would write to the source tables.
            (table, _) => TableName { schema: None, ..table },
        }
    }

    fn stored_name(name: &str, _folds_case: bool) -> String {
        name.to_owned()
    }

    fn debezium_type_of(column: &SinkColumn) -> Option<String> {
        debezium_types::type_of(column)
    }

    fn type_of(&self, column: &SinkColumn, all: &[SinkColumn]) -> Option<String> {
        // Keys that differ only in case or trailing spaces must remain distinct.
        let collation = match self.connection.flavor() {
            Flavor::MariaDb => "utf8mb4_nopad_bin",
            Flavor::MySql if self.connection.version() >= (8, 0, 17) => "utf8mb4_0900_bin",
            Flavor::MySql => "utf8mb4_bin",
        };
        types::type_of(column, all, collation)
    }

    fn default_of(
        value: &Value,
        schema: &Schema,
        kind: &str,
    ) -> Result<Option<String>, ConnectError> {
        // A default that MySQL cannot represent, such as infinity, must not block all writes.
        let default = literals::literal(value, schema, kind).ok().flatten();
        Ok(default.map(|sql| if types::is_large(kind) { format!("({sql})") } else { sql }))
    }

    fn times_of(kind: &str) -> ColumnTimes {
        match types::base(kind) {
            "timestamp" => ColumnTimes::Instants,
            "datetime" | "date" | "time" => ColumnTimes::Local,
            _ => ColumnTimes::Other,
        }
    }

    fn parameter(
        value: &Value,
        schema: &Schema,
        kind: &str,
    ) -> Result<Option<String>, ConnectError> {
        literals::literal(value, schema, kind)
    }

    fn truncates_times(&self) -> bool {
        self.connection.flavor() == Flavor::MariaDb
    }

    async fn begin_session(&mut self, config: &SinkConfig) -> Result<(), MySqlError> {
        // Without strict mode, the server truncates long strings. Without NO_AUTO_VALUE_ON_ZERO, a
        // key of 0 would be auto-incremented.
        let has_key = matches!(config.key_mode, KeyMode::RecordKey | KeyMode::RecordValue);
        let zero = if has_key { ",NO_AUTO_VALUE_ON_ZERO" } else { "" };
        self.run(&format!("SET SESSION sql_mode = 'STRICT_ALL_TABLES{zero}'")).await
    }

    async fn existing(
        &mut self,
        table: &str,
    ) -> Result<BTreeMap<String, ExistingColumn>, MySqlError> {
        let rows = match self.connection.query(&format!("SHOW FULL COLUMNS FROM {table}")).await {
            Err(error) if error.code() == NO_SUCH_TABLE => Vec::new(),
            rows => rows?,
        };
        let column = |row: &Row| {
            let is_filled =
                matches!(row.get(DEFAULT), Some(Some(_))) || !cell(row, EXTRA).is_empty();
            // A primary key column cannot be made nullable.
            let is_not_null = cell(row, NULL) == "NO" && cell(row, KEY) != "PRI";
            let kind = cell(row, TYPE).to_lowercase();
            // The other collations ignore at least trailing spaces.
            let is_exact =
                ["_nopad_bin", "_0900_bin"].map(|end| cell(row, COLLATION).ends_with(end));
            let is_text = ["char", "text"].map(|end| types::base(&kind).ends_with(end));
            let column = ExistingColumn {
                is_primary: cell(row, KEY) == "PRI",
                is_required: is_not_null && !is_filled,
                rejects_null: is_not_null && !cell(row, EXTRA).contains("auto_increment"),
                is_loose: is_text.contains(&true) && !is_exact.contains(&true),
                has_row_security: false,
                is_identity: false,
                precision: types::precision_of(&kind),
                kind,
                filling: filling(row),
            };
            (cell(row, NAME).to_owned(), column)
        };
        Ok(rows.iter().map(column).collect())
    }

    async fn indexes(&mut self, table: &str) -> Result<Vec<Index>, MySqlError> {
        let rows = match self.connection.query(&format!("SHOW INDEX FROM {table}")).await {
            Err(error) if error.code() == NO_SUCH_TABLE => Vec::new(),
            rows => rows?,
        };
        Ok(Index::join(rows.iter().map(|row| Index {
            name: cell(row, INDEX_NAME).to_owned(),
            columns: vec![cell(row, INDEX_COLUMN).to_owned()],
            is_unique: cell(row, INDEX_NON_UNIQUE) == "0",
            is_primary: cell(row, INDEX_NAME) == "PRIMARY",
        })))
    }

    async fn description(&mut self, table: &str) -> Result<String, MySqlError> {
        let rows = self.connection.query(&format!("SHOW CREATE TABLE {table}")).await?;
        Ok(rows.first().map(|row| cell(row, 1).to_owned()).unwrap_or_default())
    }

    fn create_with_comment(create: String, _table: &str, comment: &str) -> Vec<String> {
        vec![format!("{create} COMMENT '{comment}'")]
    }

    fn is_indexable(kind: &str) -> bool {
        !["text", "blob"].iter().any(|end| types::base(kind).ends_with(end))
    }

    fn lock_key_sql(_table: &str) -> String {
        "DO GET_LOCK('ottla.key.change', 86400)".to_owned()
    }

    fn drop_key_clause(key: &Index) -> String {
        if key.is_primary {
            "DROP PRIMARY KEY".to_owned()
        } else {
            format!("DROP INDEX {}", key.name)
        }
    }

    fn drop_index_sql(quotes: Quotes, table: &TableName, index: &str) -> String {
        format!("DROP INDEX {index} ON {}", quotes.table(table))
    }

    async fn alter_column_sql(
        &mut self,
        quotes: Quotes,
        table: &str,
        column: &str,
        change: &ColumnChange,
    ) -> Result<String, MySqlError> {
        // MODIFY requires the full column definition.
        let rows = self.connection.query(&format!("SHOW FULL COLUMNS FROM {table}")).await?;
        let found = rows.iter().find(|row| cell(row, NAME) == column);
        // If the column was just dropped, the statement fails and the writer reloads the metadata.
        let kind = found.map_or("INT", |row| cell(row, TYPE));
        let created = self.connection.query(&format!("SHOW CREATE TABLE {table}")).await?;
        let start = format!("  {} {kind}", Quotes(Some(Self::QUOTE)).name(column));
        let mut lines = created.iter().flat_map(|row| cell(row, 1).lines());
        let attributes = lines.find_map(|line| line.strip_prefix(&start)).unwrap_or_default();
        let attributes = attributes.trim_end_matches(',');
        let definition = match change {
            ColumnChange::Nullable => {
                format!("{kind}{}", attributes.replacen(" NOT NULL", " NULL", 1))
            }
            ColumnChange::Type(wider) => format!("{wider}{attributes}"),
        };
        Ok(format!("ALTER TABLE {table} MODIFY {} {definition}", quotes.name(column)))
    }

    async fn table_warning(
        &mut self,
        config: &SinkConfig,
        table: &str,
        columns: &[SinkColumn],
    ) -> Result<Option<String>, MySqlError> {
        if config.insert_mode != InsertMode::Upsert {
            return Ok(None);
        }
        let indexes = self.indexes(table).await?;
        // A table with a primary key is checked before its first upsert.
        if config.upserts_by_fields() && indexes.iter().any(|index| index.is_primary) {
            return Ok(None);
        }
        Ok(index_warning(&indexes, columns))
    }

    async fn write(&mut self, quotes: Quotes, run: &Run) -> Result<(), WriteError> {
        let is_instant =
            |column: &SinkColumn| Self::times_of(&column.kind) == ColumnTimes::Instants;
        if !run.columns.iter().any(is_instant) {
            return self.write_rows(quotes, run).await;
        }
        // In a zone with daylight saving time, a string cannot identify an instant in the repeated
        // hour. The zone's current fixed offset has no such hour, and gives `NOW()` the same value
        // in defaults and triggers.
        let broken =
            |error| WriteError::from_database_error(error, "cannot set the session's time zone");
        self.run(USE_CURRENT_OFFSET).await.map_err(broken)?;
        let written = self.write_rows(quotes, run).await;
        let restored = self.run(RESTORE_ZONE).await.map_err(broken);
        written.and(restored)
    }
}

impl MySql {
    async fn write_rows(&mut self, quotes: Quotes, run: &Run) -> Result<(), WriteError> {
        // Omit the statement, because row values must not appear in the task's status.
        let rejected = |error: MySqlError| {
            if error.code() == FAILURE_CODE && matches!(run.action, Action::Upsert | Action::Change)
            {
                let hint = format!(
                    "give the key's columns a binary collation, drop the other unique index, or run: \
                     ALTER TABLE {} DROP PRIMARY KEY, ADD PRIMARY KEY ({});",
                    quotes.table(&run.table),
                    statements::list(quotes, run.keys_and_others().0)
                );
                return WriteError::collision(
                    &run.table,
                    "both keys are equal in the column's collation, or both rows in a unique index",
                    &hint,
                );
            }
            let action = format!("cannot write to {}", quotes.table(&run.table));
            WriteError {
                is_collision: error.code() == DUPLICATE_ENTRY && run.action.updates(),
                ..WriteError::from_row_error(error, &action)
            }
        };
        let mut rows = run.rows.as_slice();
        let bytes_max = self.connection.statement_bytes_max();
        while let [row, ..] = rows {
            let values = values(row);
            let update =
                || statements::update(quotes, run, &values) + &exact_key(quotes, run, &values);
            let (sql, count) = match run.action {
                Action::Update => (update(), 1),
                Action::Change if self.has_row(quotes, run, &values).await.map_err(rejected)? => {
                    (update(), 1)
                }
                Action::Change => insert(quotes, run, &rows[..1], bytes_max),
                // Delete row by row. A single statement would choose its own order and could
                // violate foreign keys.
                Action::Delete => {
                    (statements::delete(quotes, run, &values) + &exact_key(quotes, run, &values), 1)
                }
                Action::Insert | Action::Upsert => insert(quotes, run, rows, bytes_max),
            };
            self.run(&sql).await.map_err(rejected)?;
            rows = &rows[count..];
        }
        Ok(())
    }

    /// Returns true if a row with this key exists, and locks it until the transaction ends.
    async fn has_row(
        &mut self,
        quotes: Quotes,
        run: &Run,
        values: &[&str],
    ) -> Result<bool, MySqlError> {
        let table = quotes.table(&run.table);
        let condition =
            statements::condition(quotes, run, values) + &exact_key(quotes, run, values);
        let sql = format!("SELECT 1 FROM {table}{condition} LIMIT 1 FOR UPDATE");
        Ok(!self.connection.query(&sql).await?.is_empty())
    }
}

/// Classifies the default in a row of `SHOW FULL COLUMNS`.
fn filling(row: &Row) -> Filling {
    let extra = cell(row, EXTRA);
    let is_function = cell(row, DEFAULT).ends_with(')') || extra.contains("DEFAULT_GENERATED");
    if is_function || extra.contains("auto_increment") {
        Filling::Generated
    } else if matches!(row.get(DEFAULT), Some(Some(_))) || extra.contains(" GENERATED") {
        Filling::Fixed
    } else {
        Filling::Null
    }
}

fn values(row: &[Option<String>]) -> Vec<&str> {
    row.iter().map(|value| value.as_deref().unwrap_or("NULL")).collect()
}

/// Builds the end of a `WHERE` clause that excludes keys that are equal only in their collation.
fn exact_key(quotes: Quotes, run: &Run, values: &[&str]) -> String {
    let mut sql = String::new();
    for (column, value) in
        run.keys_and_others().0.iter().zip(values).filter(|(key, _)| key.is_loose)
    {
        let name = quotes.name(&column.name);
        // A CHAR column does not store trailing spaces.
        let trim = if types::base(&column.kind) == "char" { "RTRIM" } else { "" };
        sql += &format!(
            " AND CAST(CONVERT({name} USING utf8mb4) AS BINARY) = CAST({trim}({value}) AS BINARY)"
        );
    }
    sql
}

/// Builds the assignment that makes an upsert fail if it has found the row of another key. An
/// upsert cannot specify its key: it updates the first row that any unique index matches.
fn key_guard(quotes: Quotes, keys: &[SinkColumn]) -> String {
    let is_same = |column: &SinkColumn| {
        let name = quotes.name(&column.name);
        if column.is_loose {
            format!("CAST({name} AS BINARY)<=>CAST(VALUES({name}) AS BINARY)")
        } else {
            format!("{name}<=>VALUES({name})")
        }
    };
    let conditions: Vec<String> = keys.iter().map(is_same).collect();
    format!("{0}=IF({1},{0},{FAILURE})", quotes.name(&keys[0].name), conditions.join(" AND "))
}

/// Builds an `INSERT` for as many rows as fit in `bytes_max`, but at least one. Returns the
/// statement and the row count.
fn insert(
    quotes: Quotes,
    run: &Run,
    rows: &[Vec<Option<String>>],
    bytes_max: usize,
) -> (String, usize) {
    let end = match run.action {
        Action::Insert => String::new(),
        _ => {
            let (keys, others) = run.keys_and_others();
            let set = |column: &SinkColumn| format!("{0}=VALUES({0})", quotes.name(&column.name));
            let sets: Vec<String> =
                [key_guard(quotes, keys)].into_iter().chain(others.iter().map(set)).collect();
            format!(" ON DUPLICATE KEY UPDATE {}", sets.join(","))
        }
    };
    let mut sql = format!("{} VALUES ", statements::insert(quotes, run));
    let mut count = 0;
    for row in rows {
        let row = format!("{}({})", if count == 0 { "" } else { "," }, values(row).join(","));
        if count > 0 && sql.len() + row.len() + end.len() > bytes_max {
            break;
        }
        sql.push_str(&row);
        count += 1;
    }
    sql.push_str(&end);
    (sql, count)
}

/// Checks that a unique index finds the row of a key.
fn index_warning(indexes: &[Index], columns: &[SinkColumn]) -> Option<String> {
    let is_key = |name: &String| {
        columns.iter().any(|column| column.is_key && column.name.eq_ignore_ascii_case(name))
    };
    let has_key = indexes.iter().any(|index| index.is_unique && index.columns.iter().all(is_key));
    (!has_key)
        .then(|| "there is no unique index on the key columns: each upsert adds a row".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn statements_take_the_rows_that_fit_into_a_packet() {
        let run = statements::example(
            Action::Upsert,
            &[["1", "2", "3"], ["4", "5", "6"], ["7", "8", "9"]],
        );
        let sql = |bytes_max| insert(Quotes(Some('`')), &run, &run.rows, bytes_max);
        let two = "INSERT INTO `s`.`t` (`id`,`a`,`b`) VALUES (1,2,3),(4,5,6) \
                   ON DUPLICATE KEY UPDATE `id`=IF(`id`<=>VALUES(`id`),`id`,(SELECT NULL UNION ALL SELECT NULL)),\
                   `a`=VALUES(`a`),`b`=VALUES(`b`)";
        assert_eq!(sql(two.len()), (two.to_owned(), 2));
        assert_eq!([0, two.len() - 1, 1000].map(|bytes_max| sql(bytes_max).1), [1, 1, 3]);
    }

    #[test]
    fn debezium_topics_do_not_select_a_database() {
        let name = |full| MySql::table(full, false).full_name();
        assert_eq!(
            ["srv.shop.orders", "shop.orders", "`a.b.c`"].map(name),
            ["orders", "shop.orders", "a.b.c"]
        );
    }

    #[test]
    fn keys_without_a_unique_index_are_reported() {
        let columns = statements::example(Action::Upsert, &[]).columns;
        let warning = |names: Vec<&str>| {
            let names = names.into_iter().map(str::to_owned).collect();
            let index =
                Index { name: String::new(), columns: names, is_unique: true, is_primary: false };
            index_warning(&[index], &columns)
        };
        assert_eq!(warning(vec!["ID"]), None);
        assert!(warning(vec!["id", "a"]).is_some());
    }
}
