//! The PostgreSQL sink dialect: one parameterized statement per run of rows, and the query for a
//! table's columns.

use std::collections::BTreeMap;

use ottla_connect_api::ConnectError;
use ottla_connect_api::data::{Schema, Value};
use ottla_connectors_postgres::connection::Row;
use ottla_connectors_postgres::error::PgError;
use ottla_connectors_postgres::source::catalog::literal;

use super::{Postgres, debezium_types, values};
use crate::precision::{Precision, type_argument};
use crate::sink::{
    Action, ColumnTimes, ExistingColumn, InsertMode, Run, SinkColumn, SinkConfig, SinkDialect,
    WriteError, statements,
};
use crate::{Dialect as _, Quotes, TableName};

/// SQLSTATE for a null value in a `NOT NULL` column.
const NOT_NULL_VIOLATION: &str = "23502";
/// Length to which the server truncates identifiers.
const NAME_BYTES_MAX: usize = 63;

impl SinkDialect for Postgres {
    const HAS_TRANSACTIONAL_DDL: bool = true;
    const CHECK_CONSTRAINTS: Option<&'static str> = Some("SET CONSTRAINTS ALL IMMEDIATE");
    const IGNORES_COLUMN_CASE: bool = false;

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

    async fn begin_session(&mut self, _config: &SinkConfig) -> Result<(), PgError> {
        Ok(())
    }

    async fn existing(&mut self, table: &str) -> Result<BTreeMap<String, ExistingColumn>, PgError> {
        // A domain over a temporal type is reported as its base type, which determines how values
        // are written.
        let sql = format!(
            "SELECT attname, format_type(CASE WHEN typtype = 'd' AND typcategory = 'D' THEN typbasetype ELSE atttypid END, -1), \
             attnotnull AND NOT atthasdef AND attidentity = '', attidentity = 'a', \
             CASE WHEN typtype = 'd' THEN format_type(typbasetype, typtypmod) ELSE format_type(atttypid, atttypmod) END \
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
                },
            ))
        };
        Ok(self.connection.query(&sql).await?.into_iter().filter_map(column).collect())
    }

    async fn drop_not_null_sql(
        &mut self,
        quotes: Quotes,
        table: &str,
        column: &str,
    ) -> Result<String, PgError> {
        Ok(format!("ALTER TABLE {table} ALTER {} DROP NOT NULL", quotes.name(column)))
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
        Ok((searches_rows && self.has_row_filter(table).await?).then(|| warning.to_owned()))
    }

    async fn write(&mut self, quotes: Quotes, run: &Run) -> Result<(), WriteError> {
        let sql = statement(quotes, run);
        let written = self.connection.execute(&sql, &run.rows).await;
        written.map(drop).map_err(|error| WriteError {
            lacks_unavailable_value: matches!(run.action, Action::Change | Action::Insert)
                && error.code() == NOT_NULL_VIOLATION,
            ..WriteError::from_row_error(error, &format!("cannot run {sql}"))
        })
    }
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
    let placeholders: Vec<String> =
        (1..=run.columns.len()).map(|index| format!("${index}")).collect();
    let placeholders: Vec<&str> = placeholders.iter().map(String::as_str).collect();
    let mut insert = statements::insert(quotes, run);
    if run.columns.iter().any(|column| column.is_identity) {
        insert.push_str(" OVERRIDING SYSTEM VALUE");
    }
    match run.action {
        Action::Insert => format!("{insert} VALUES ({})", placeholders.join(",")),
        Action::Upsert => {
            format!("{insert} VALUES ({}) {}", placeholders.join(","), conflict(quotes, run))
        }
        Action::Update => statements::update(quotes, run, &placeholders),
        Action::Delete => statements::delete(quotes, run, &placeholders),
        Action::Change => {
            let values = placeholders
                .iter()
                .zip(run.columns.iter())
                .map(|(placeholder, column)| format!("CAST({placeholder} AS {})", column.kind));
            format!(
                "WITH changed AS ({} RETURNING 1) {insert} SELECT {} WHERE NOT EXISTS (SELECT FROM changed) {}",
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
    let keys = statements::list(quotes, keys);
    let set = |column: &SinkColumn| format!("{0}=EXCLUDED.{0}", quotes.name(&column.name));
    match others.iter().map(set).collect::<Vec<_>>().join(",") {
        sets if sets.is_empty() => format!("ON CONFLICT ({keys}) DO NOTHING"),
        sets => format!("ON CONFLICT ({keys}) DO UPDATE SET {sets}"),
    }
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
