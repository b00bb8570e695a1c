//! Statements that are the same in all dialects except for quoting, types and parameters. Performs
//! no I/O.

use ottla_connect_api::ConnectError;

use super::config::InsertMode;
use super::dialect::{Action, Run, SinkDialect};
use super::fields::{SinkColumn, keys_and_others};
use super::keys::keyless_condition;
use super::zones::DatabaseZone;
use crate::Quotes;

/// Chooses the action for a record that is not a tombstone. `is_partial` means that some columns
/// keep their current values.
///
/// # Errors
/// An upsert has no key columns, or an update has only key columns.
pub(super) fn action(
    mode: InsertMode,
    table: impl Fn() -> String,
    columns: &[SinkColumn],
    is_partial: bool,
) -> Result<Action, ConnectError> {
    let (keys, others) = keys_and_others(columns);
    match mode {
        InsertMode::Insert => Ok(Action::Insert),
        InsertMode::Update if others.is_empty() => Err(ConnectError::connect(format!(
            "Write to table '{}' in UPDATE mode has nothing to set: all fields belong to the key",
            table()
        ))),
        InsertMode::Update => Ok(Action::Update),
        InsertMode::Upsert if keys.is_empty() => Err(ConnectError::connect(format!(
            "Write to table '{}' in UPSERT mode requires key field names to be known, check the primary key \
             configuration",
            table()
        ))),
        InsertMode::Upsert => Ok(if is_partial { Action::Change } else { Action::Upsert }),
    }
}

/// Returns a comma-separated list of column names.
pub fn list(quotes: Quotes, columns: &[SinkColumn]) -> String {
    let names: Vec<String> = columns.iter().map(|column| quotes.name(&column.name)).collect();
    names.join(",")
}

/// Builds the part of an `INSERT` statement that precedes the values.
pub fn insert(quotes: Quotes, run: &Run) -> String {
    format!("INSERT INTO {} ({})", quotes.table(&run.table), list(quotes, &run.columns))
}

/// Builds an `UPDATE` for the row with a given key, or for all rows if there are no key columns.
/// Here and below, `values` holds the SQL expression for each column.
pub fn update(quotes: Quotes, run: &Run, values: &[&str]) -> String {
    let (keys, others) = run.keys_and_others();
    let pairs = pairs(quotes, others, &values[keys.len()..], ", ");
    format!("UPDATE {} SET {pairs}{}", quotes.table(&run.table), condition(quotes, run, values))
}

/// Builds a `DELETE` for the row with a given key.
pub fn delete(quotes: Quotes, run: &Run, values: &[&str]) -> String {
    format!("DELETE FROM {}{}", quotes.table(&run.table), condition(quotes, run, values))
}

/// Builds the `WHERE` clause that selects a row by key.
pub fn condition(quotes: Quotes, run: &Run, values: &[&str]) -> String {
    let (keys, others) = run.keys_and_others();
    if keys.is_empty() {
        return String::new();
    }
    let sql = format!(" WHERE {}", pairs(quotes, keys, values, " AND "));
    match (&run.pending_key, run.action) {
        // No other row may have the key. MySQL reads an updated table only through a derived table.
        (Some(key), Action::Update) => format!(
            "{sql} AND {} AND NOT EXISTS (SELECT 1 FROM (SELECT 1 FROM {} WHERE {} LIMIT 1) AS d)",
            keyless_condition(quotes, &key.columns),
            quotes.table(&run.table),
            pairs(quotes, others, &values[keys.len()..], " AND ")
        ),
        (Some(key), Action::Delete) => {
            format!("{sql} AND {}", keyless_condition(quotes, &key.columns))
        }
        _ => sql,
    }
}

fn pairs(quotes: Quotes, columns: &[SinkColumn], values: &[&str], separator: &str) -> String {
    let pairs = columns
        .iter()
        .zip(values)
        .map(|(column, value)| format!("{} = {value}", quotes.name(&column.name)));
    pairs.collect::<Vec<_>>().join(separator)
}

/// Builds a `CREATE TABLE` statement from the [`specification`]s of its columns.
pub(super) fn create(
    quotes: Quotes,
    table: &str,
    mut specifications: Vec<String>,
    keys: &[SinkColumn],
) -> String {
    if !keys.is_empty() {
        specifications.push(format!("PRIMARY KEY({})", list(quotes, keys)));
    }
    format!("CREATE TABLE {table} ({})", specifications.join(", "))
}

/// Builds a statement that adds columns to a table.
pub(super) fn alter(table: &str, specifications: &[String]) -> String {
    format!("ALTER TABLE {table} ADD {}", specifications.join(", ADD "))
}

/// Builds the definition of a new column: its name, type, and default or nullability.
pub(super) fn specification<D: SinkDialect>(
    quotes: Quotes,
    column: &SinkColumn,
    kind: &str,
    zone: Option<&DatabaseZone>,
) -> Result<String, ConnectError> {
    let rest = match &column.schema.default {
        Some(default) => {
            let kind = kind.to_lowercase();
            let converted = zone.and_then(|zone| {
                zone.convert(&column.name, default, &column.schema, D::times_of(&kind))
            });
            match D::default_of(converted.as_ref().unwrap_or(default), &column.schema, &kind)? {
                Some(default) => format!("DEFAULT {default}"),
                None => "NULL".to_owned(),
            }
        }
        None if column.is_optional() => "NULL".to_owned(),
        None => "NOT NULL".to_owned(),
    };
    Ok(format!("{} {kind} {rest}", quotes.name(&column.name)))
}

/// Builds rows for dialect tests, in a table `s.t` with the key `id`.
#[cfg(test)]
pub fn example(action: Action, rows: &[[&str; 3]]) -> Run {
    use ottla_connect_api::data::{Schema, SchemaType};

    let column = |name| SinkColumn::example(name, Schema::new(SchemaType::Int32), name == "id");
    let row = |row: &[&str; 3]| row.iter().map(|text| Some((*text).to_owned())).collect();
    Run {
        action,
        table: crate::TableName::parse("s.t", '"').0,
        columns: Vec::from(["id", "a", "b"].map(column)).into(),
        rows: rows.iter().map(row).collect(),
        pending_key: None,
    }
}

#[cfg(test)]
mod tests {
    use ottla_connect_api::data::{Schema, SchemaType, Value};

    use super::*;
    use crate::postgres::Postgres;

    #[test]
    fn new_columns_declare_a_default_or_nullability() {
        let quotes = Quotes(Some('"'));
        let default = Some(Value::String("it's".to_owned()));
        let columns = [
            SinkColumn::example("id", Schema::optional(SchemaType::Int64), true),
            SinkColumn::example("a", Schema::optional(SchemaType::Float64), false),
            SinkColumn::example("b", Schema { default, ..Schema::new(SchemaType::String) }, false),
        ];
        let specify =
            |column| specification::<Postgres>(quotes, column, "T", None).expect("a default");
        let all: Vec<String> = columns.iter().map(specify).collect();
        assert_eq!(
            alter("t", &all[1..]),
            r#"ALTER TABLE t ADD "a" T NULL, ADD "b" T DEFAULT 'it''s'"#
        );
        assert_eq!(
            create(quotes, "t", all, &columns[..1]),
            r#"CREATE TABLE t ("id" T NOT NULL, "a" T NULL, "b" T DEFAULT 'it''s', PRIMARY KEY("id"))"#
        );
    }

    #[test]
    fn modes_are_rejected_without_the_columns_that_they_need() {
        let columns = example(Action::Insert, &[]).columns;
        let action = |mode, columns| action(mode, String::new, columns, true).ok();
        assert_eq!(action(InsertMode::Upsert, &columns[..]), Some(Action::Change));
        assert_eq!(action(InsertMode::Upsert, &columns[1..]), None);
        assert_eq!(action(InsertMode::Update, &columns[..1]), None);
    }
}
