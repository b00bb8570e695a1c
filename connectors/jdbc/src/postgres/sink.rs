//! The PostgreSQL sink dialect: one parameterized statement per run of rows, and the query for a
//! table's columns.

use std::collections::BTreeMap;

use ottla_connect_api::ConnectError;
use ottla_connect_api::data::{Schema, Value};
use ottla_connectors_postgres::connection::Row;
use ottla_connectors_postgres::error::PgError;
use ottla_connectors_postgres::source::catalog::literal;

use super::session::RowSecurity;
use super::{Postgres, debezium_types, values};
use crate::precision::{Precision, type_argument};
use crate::sink::{
    Action, ColumnChange, ColumnTimes, ExistingColumn, Filling, Index, InsertMode, Run, SinkColumn,
    SinkConfig, SinkDialect, WriteError, statements,
};
use crate::{Dialect as _, Quotes, TableName};

/// SQLSTATE for a null value in a `NOT NULL` column.
const NOT_NULL_VIOLATION: &str = "23502";
/// SQLSTATE for a value that a unique index already has.
const UNIQUE_VIOLATION: &str = "23505";
/// SQLSTATE with which an upsert fails if it has found the row of another key.
const DIVISION_BY_ZERO: &str = "22012";
/// Length to which the server truncates identifiers.
const NAME_BYTES_MAX: usize = 63;

impl SinkDialect for Postgres {
    const HAS_TRANSACTIONAL_DDL: bool = true;
    const CHECK_CONSTRAINTS: Option<&'static str> = Some("SET CONSTRAINTS ALL IMMEDIATE");
    const IGNORES_COLUMN_CASE: bool = false;
    const UPSERTS_BY_ANY_INDEX: bool = false;
    const UNLOCK_KEY: Option<&'static str> = None;

    fn table(full: &str, folds_case: bool) -> TableName {
        let TableName { schema, name } = TableName::parse(full, Self::QUOTE).0;
        let stored = |name: String| Self::stored_name(&name, folds_case);
        TableName { schema: schema.map(stored), name: stored(name) }
    }

    fn stored_name(name: &str, folds_case: bool) -> String {
        let name = (0..=NAME_BYTES_MAX).rev().find_map(|end| name.get(..end)).unwrap_or(name);
        if folds_case { name.to_ascii_lowercase() } else { name.to_owned() }
    }

    fn debezium_type_of(column: &SinkColumn) -> Option<String> {
        debezium_types::type_of(&column.schema)
    }

    fn type_of(&self, column: &SinkColumn, _all: &[SinkColumn]) -> Option<String> {
        values::type_of(&column.schema)
    }

    fn default_of(
        value: &Value,
        schema: &Schema,
        kind: &str,
    ) -> Result<Option<String>, ConnectError> {
        // For all other types, the field's schema determines the syntax.
        let kind = match kind.split('(').next() {
            Some("bit" | "varbit") => "bit",
            Some("hstore") => "hstore",
            Some("bigint") => "bigint",
            _ => "",
        };
        Ok(values::text(value, schema, kind)?.as_deref().map(literal))
    }

    fn times_of(kind: &str) -> ColumnTimes {
        values::times_of(kind)
    }

    fn parameter(
        value: &Value,
        schema: &Schema,
        kind: &str,
    ) -> Result<Option<String>, ConnectError> {
        values::text(value, schema, kind)
    }

    fn truncates_times(&self) -> bool {
        false
    }

    async fn begin_session(&mut self, _config: &SinkConfig) -> Result<(), PgError> {
        Ok(())
    }

    async fn existing(&mut self, table: &str) -> Result<BTreeMap<String, ExistingColumn>, PgError> {
        // A domain over a temporal type is reported as its base type, which determines how values
        // are written.
        let sql = format!(
            "SELECT attname, format_type(CASE WHEN typtype = 'd' AND typcategory = 'D' THEN typbasetype ELSE atttypid END, -1), \
             attnotnull AND NOT atthasdef AND attidentity = '', attidentity = 'a', \
             CASE WHEN typtype = 'd' THEN format_type(typbasetype, typtypmod) ELSE format_type(atttypid, atttypmod) END, \
             attnotnull AND attidentity = '' \
               AND NOT EXISTS (SELECT FROM pg_index WHERE indrelid = attrelid AND indisprimary AND attnum = ANY (indkey)), \
             typname = 'citext' OR format_type(typbasetype, -1) LIKE '%citext' OR attcollation > 100 \
               AND (SELECT to_jsonb(c) ->> 'collisdeterministic' = 'false' FROM pg_collation c WHERE c.oid = attcollation), \
             row_security_active(attrelid), \
             EXISTS (SELECT FROM pg_index WHERE indrelid = attrelid AND indisprimary AND attnum = ANY (indkey)), \
             atthasdef, attidentity <> '' OR EXISTS (SELECT FROM pg_attrdef WHERE adrelid = attrelid AND adnum = attnum \
               AND pg_get_expr(adbin, adrelid) ~ '^[a-z0-9_.]+[(]') \
             FROM pg_attribute JOIN pg_type t ON t.oid = atttypid \
             WHERE attrelid = to_regclass({}) AND attnum > 0 AND NOT attisdropped",
            literal(table)
        );
        let column = |row: Row| {
            let mut cells = row.into_iter().map(Option::unwrap_or_default);
            let name = cells.next()?;
            Some((
                name,
                ExistingColumn {
                    kind: cells.next()?,
                    is_required: cells.next()? == "t",
                    is_identity: cells.next()? == "t",
                    precision: precision_of(&cells.next()?),
                    rejects_null: cells.next()? == "t",
                    is_loose: cells.next()? == "t",
                    has_row_security: cells.next()? == "t",
                    is_primary: cells.next()? == "t",
                    filling: match (cells.next()? == "t", cells.next()? == "t") {
                        (_, true) => Filling::Generated,
                        (true, false) => Filling::Fixed,
                        (false, false) => Filling::Null,
                    },
                },
            ))
        };
        Ok(self.connection.query(&sql).await?.into_iter().filter_map(column).collect())
    }

    async fn indexes(&mut self, table: &str) -> Result<Vec<Index>, PgError> {
        // An index has operator classes only for its key, not for its INCLUDE columns.
        let sql = format!(
            "SELECT relname, attname, indisunique, indisprimary \
             FROM pg_index JOIN pg_class c ON c.oid = indexrelid \
             CROSS JOIN generate_subscripts(indclass::oid[], 1) AS place \
             LEFT JOIN pg_attribute ON attrelid = indrelid AND attnum = indkey[place] \
             WHERE indrelid = to_regclass({}) AND indpred IS NULL ORDER BY place",
            literal(table)
        );
        let part = |row: Row| {
            let mut cells = row.into_iter().map(Option::unwrap_or_default);
            Some(Index {
                name: cells.next()?,
                columns: vec![cells.next()?],
                is_unique: cells.next()? == "t",
                is_primary: cells.next()? == "t",
            })
        };
        Ok(Index::join(self.connection.query(&sql).await?.into_iter().filter_map(part)))
    }

    async fn description(&mut self, table: &str) -> Result<String, PgError> {
        let sql = format!("SELECT obj_description(to_regclass({}), 'pg_class')", literal(table));
        Ok(self.connection.query(&sql).await?.into_iter().flatten().flatten().collect())
    }

    fn create_with_comment(create: String, table: &str, comment: &str) -> Vec<String> {
        vec![create, format!("COMMENT ON TABLE {table} IS '{comment}'")]
    }

    fn is_indexable(_kind: &str) -> bool {
        true
    }

    fn lock_key_sql(table: &str) -> String {
        format!("LOCK TABLE {table}")
    }

    fn drop_key_clause(key: &Index) -> String {
        format!("DROP CONSTRAINT {}", Quotes(Some(Self::QUOTE)).name(&key.name))
    }

    fn drop_index_sql(quotes: Quotes, table: &TableName, index: &str) -> String {
        let index = TableName { schema: table.schema.clone(), name: index.to_owned() };
        format!("DROP INDEX {}", quotes.table(&index))
    }

    async fn alter_column_sql(
        &mut self,
        quotes: Quotes,
        table: &str,
        column: &str,
        change: &ColumnChange,
    ) -> Result<String, PgError> {
        let change = match change {
            ColumnChange::Nullable => "DROP NOT NULL".to_owned(),
            ColumnChange::Type(wider) => format!("TYPE {wider}"),
        };
        Ok(format!("ALTER TABLE {table} ALTER {} {change}", quotes.name(column)))
    }

    async fn table_warning(
        &mut self,
        config: &SinkConfig,
        table: &str,
        _columns: &[SinkColumn],
    ) -> Result<Option<String>, PgError> {
        // An upsert fails if no index matches its key, or if the existing row is hidden.
        let searches_rows = config.deletes || config.insert_mode == InsertMode::Update;
        let warning = "updates and deletes miss the rows that row-level security hides; \
                       hint: give the user BYPASSRLS";
        let may_miss = searches_rows && self.row_security(table).await? == RowSecurity::Filtered;
        Ok(may_miss.then(|| warning.to_owned()))
    }

    async fn write(&mut self, quotes: Quotes, run: &Run) -> Result<(), WriteError> {
        let sql = statement(quotes, run);
        let written = self.connection.execute(&sql, &run.rows).await;
        let affected = written.map_err(|error| rejection(error, run, &sql))?;
        let may_be_blocked = matches!(run.action, Action::Update | Action::Delete)
            && affected < run.rows.len() as u64
            && run.columns[0].has_row_security;
        if !may_be_blocked {
            return Ok(());
        }
        let table = quotes.table(&run.table);
        let is_blocked = self.is_blocked(quotes, run, affected).await;
        let failed =
            |error| WriteError::from_database_error(error, &format!("cannot read {table}"));
        if is_blocked.map_err(failed)? {
            return Err(ConnectError::data(format!(
                "row-level security keeps this user from changing a row of {table}; hint: give \
                 the user BYPASSRLS or a policy"
            ))
            .into());
        }
        Ok(())
    }
}

impl Postgres {
    /// Returns true if updates or deletes have missed rows because of a policy, and not because the
    /// rows do not exist.
    async fn is_blocked(
        &mut self,
        quotes: Quotes,
        run: &Run,
        affected: u64,
    ) -> Result<bool, PgError> {
        let table = quotes.table(&run.table);
        if self.row_security(&table).await? == RowSecurity::Denied {
            return Ok(true);
        }
        let count = run.keys_and_others().0.len();
        let placeholders = placeholders(count);
        let placeholders: Vec<&str> = placeholders.iter().map(String::as_str).collect();
        let condition = statements::condition(quotes, run, &placeholders) + &exact_key(quotes, run);
        let keys: Vec<_> = run.rows.iter().map(|row| row[..count].to_vec()).collect();
        let visible =
            self.connection.execute(&format!("SELECT FROM {table}{condition}"), &keys).await?;
        Ok(visible > if run.action == Action::Delete { 0 } else { affected })
    }
}

/// Classifies the error of a run's statement.
fn rejection(error: PgError, run: &Run, sql: &str) -> WriteError {
    let has_guard = run.keys_and_others().0.iter().any(|column| column.is_loose);
    if has_guard && error.code() == DIVISION_BY_ZERO {
        let cause = "both keys are equal in the column's type or collation";
        return WriteError::collision(&run.table, cause, "give the key the type text");
    }
    WriteError {
        lacks_unavailable_value: matches!(run.action, Action::Change | Action::Insert)
            && error.code() == NOT_NULL_VIOLATION,
        is_collision: error.code() == UNIQUE_VIOLATION && run.action.updates(),
        ..WriteError::from_row_error(error, &format!("cannot run {sql}"))
    }
}

fn placeholders(count: usize) -> Vec<String> {
    (1..=count).map(|index| format!("${index}")).collect()
}

/// Builds the end of a `WHERE` clause that excludes keys that are equal only in their collation.
fn exact_key(quotes: Quotes, run: &Run) -> String {
    let mut sql = String::new();
    for (column, number) in run.keys_and_others().0.iter().zip(1..).filter(|(key, _)| key.is_loose)
    {
        sql +=
            &format!(r#" AND {}::text COLLATE "C" = ${number}::text"#, quotes.name(&column.name));
    }
    sql
}

/// Returns the precision of a declared type. Integer types reject fractions by themselves.
fn precision_of(declared: &str) -> Option<Precision> {
    Some(match declared.split(['(', ' ', '[']).next()? {
        "numeric" => Precision::Scale(type_argument(declared, 1)?),
        "money" => Precision::Scale(2),
        "time" | "timestamp" => Precision::Scale(type_argument(declared, 0).unwrap_or(6)),
        "date" => Precision::Day,
        "real" => Precision::Float,
        "double" => Precision::Double,
        _ => return None,
    })
}

/// Builds the statement that is executed for each row of a run.
fn statement(quotes: Quotes, run: &Run) -> String {
    let placeholders = placeholders(run.columns.len());
    let placeholders: Vec<&str> = placeholders.iter().map(String::as_str).collect();
    let exact_key = exact_key(quotes, run);
    let mut insert = statements::insert(quotes, run);
    if run.columns.iter().any(|column| column.is_identity) {
        insert.push_str(" OVERRIDING SYSTEM VALUE");
    }
    match run.action {
        Action::Insert => format!("{insert} VALUES ({})", placeholders.join(",")),
        Action::Upsert => {
            format!("{insert} VALUES ({}) {}", placeholders.join(","), conflict(quotes, run))
        }
        Action::Update => statements::update(quotes, run, &placeholders) + &exact_key,
        Action::Delete => statements::delete(quotes, run, &placeholders) + &exact_key,
        Action::Change => {
            let values = placeholders
                .iter()
                .zip(run.columns.iter())
                .map(|(placeholder, column)| format!("CAST({placeholder} AS {})", column.kind));
            format!(
                "WITH changed AS ({}{exact_key} RETURNING 1) {insert} SELECT {} WHERE NOT EXISTS (SELECT FROM changed) {}",
                statements::update(quotes, run, &placeholders),
                values.collect::<Vec<_>>().join(","),
                conflict(quotes, run)
            )
        }
    }
}

/// Builds the `ON CONFLICT` clause of an upsert.
fn conflict(quotes: Quotes, run: &Run) -> String {
    let (keys, others) = run.keys_and_others();
    let target = format!("ON CONFLICT ({})", statements::list(quotes, keys));
    let table = quotes.name(&run.table.name);
    let is_same = |column: &SinkColumn| {
        format!(r#"{table}.{0}::text COLLATE "C" = EXCLUDED.{0}::text"#, quotes.name(&column.name))
    };
    let conditions: Vec<String> = keys.iter().filter(|key| key.is_loose).map(is_same).collect();
    if others.is_empty() && conditions.is_empty() {
        return format!("{target} DO NOTHING");
    }
    let set = |column: &SinkColumn| format!("{0}=EXCLUDED.{0}", quotes.name(&column.name));
    let sets: Vec<String> = if others.is_empty() { keys } else { others }.iter().map(set).collect();
    let update = format!("{target} DO UPDATE SET {}", sets.join(","));
    if conditions.is_empty() {
        return update;
    }
    // The division fails if the row has another key.
    format!("{update} WHERE 1 / ({})::int = 1", conditions.join(" AND "))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn statements_follow_action_and_key() {
        let sql = |action, quote| statement(Quotes(quote), &statements::example(action, &[]));
        assert_eq!(
            sql(Action::Insert, Some('"')),
            r#"INSERT INTO "s"."t" ("id","a","b") VALUES ($1,$2,$3)"#
        );
        assert!(
            sql(Action::Upsert, Some('"'))
                .ends_with(r#"ON CONFLICT ("id") DO UPDATE SET "a"=EXCLUDED."a","b"=EXCLUDED."b""#)
        );
        assert_eq!(sql(Action::Update, None), "UPDATE s.t SET a = $2, b = $3 WHERE id = $1");
        assert_eq!(sql(Action::Delete, None), "DELETE FROM s.t WHERE id = $1");
    }
}
