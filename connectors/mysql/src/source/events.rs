//! Converts rows to Debezium events and builds their `source` field. Performs no I/O.

use std::sync::Arc;

use ottla_connect_api::ConnectError;
use ottla_connect_api::data::{Schema, SchemaType, Value};
use ottla_connectors_cdc::envelope::{Origin, source_schema};
use ottla_connectors_cdc::events::{EventColumn, TableEvents};
use ottla_connectors_cdc::representations::{optional, required};
use ottla_connectors_common::tolerance::Tolerance;

use super::catalog::Catalog;
use super::config::SourceConfig;
use super::coverage::set_warning;
use super::definition::{Column, DataType, Definition, TableName};
use super::labels;
use super::types::ColumnConverter;
use crate::binlog::{TableMap, Value as Cell};
use crate::client::quoted_name;

/// Error class for a column with an unsupported character set.
pub const UNSUPPORTED_COLUMN: &str = "java.io.UnsupportedEncodingException";

/// The position of an event in a snapshot or in the binlog.
#[derive(Clone, Copy)]
pub struct Source<'a> {
    pub time_us: i64,
    /// Marker for the row's position in a snapshot, or `false`.
    pub snapshot: &'static str,
    pub server_id: u32,
    pub gtid: Option<&'a str>,
    pub file: &'a str,
    pub pos: u64,
    /// Index of the row within its binlog event.
    pub row: u64,
    pub thread: Option<u32>,
    pub query: Option<&'a str>,
}

/// Builds the `source` field.
pub struct SourceBuilder {
    connector: &'static str,
    server: String,
    pub schema: Arc<Schema>,
}

impl SourceBuilder {
    pub fn new(config: &SourceConfig) -> SourceBuilder {
        let own = vec![
            optional("table", SchemaType::String),
            required("server_id", SchemaType::Int64),
            optional("gtid", SchemaType::String),
            required("file", SchemaType::String),
            required("pos", SchemaType::Int64),
            required("row", SchemaType::Int32),
            optional("thread", SchemaType::Int64),
            optional("query", SchemaType::String),
        ];
        let schema = Arc::new(source_schema(config.connector, own));
        SourceBuilder { connector: config.connector, server: config.cdc.name.clone(), schema }
    }

    /// Builds the `source` field for an event from `table`.
    pub fn for_table(&self, source: &Source<'_>, table: &Table) -> Value {
        self.value(source, &table.events.schema, Some(&table.events.name))
    }

    /// Builds the `source` field for any event.
    pub fn value(&self, source: &Source<'_>, database: &str, table: Option<&str>) -> Value {
        let text = |text: Option<&str>| text.map_or(Value::Null, |text| Value::String(text.into()));
        let origin = Origin {
            connector: self.connector,
            server: &self.server,
            time_us: source.time_us,
            snapshot: source.snapshot,
            database,
            sequence: Value::Null,
        };
        let own = [
            text(table),
            Value::Int64(source.server_id.into()),
            text(source.gtid),
            text(Some(source.file)),
            Value::Int64(source.pos.cast_signed()),
            Value::Int32(source.row as i32),
            source.thread.map_or(Value::Null, |thread| Value::Int64(thread.into())),
            text(source.query),
        ];
        origin.source(&self.schema, own)
    }
}

/// A column that appears in events.
pub struct ReadColumn {
    pub name: String,
    /// The column's index among all the table's columns.
    pub index: usize,
    pub kind: ColumnConverter,
}

/// A table's event builder and column converters.
pub struct Table {
    pub events: TableEvents,
    /// The columns, in the order of a row's values.
    pub columns: Vec<ReadColumn>,
    /// Labels that may have lost characters, as (column index, label index) pairs. Empty if the
    /// binlog includes the labels.
    pub uncertain_labels: Vec<(usize, usize)>,
    /// The policy for rows that were logged without all their values.
    unreadable: Tolerance,
}

impl Table {
    /// Creates the event builder for a table. `map` is the table map that precedes the rows, if
    /// they come from the binlog.
    ///
    /// # Errors
    /// The key is incomplete, a configured mask cannot be applied, or a column has an unsupported
    /// character set or the same field name as another column.
    pub fn new(
        config: &SourceConfig,
        sources: &SourceBuilder,
        catalog: &Catalog,
        name: &TableName,
        definition: &Definition,
        map: Option<&TableMap>,
    ) -> Result<Table, ConnectError> {
        let TableName { database, table } = name;
        let key = record_key(config, name, definition)?;
        let aliases = catalog.lineage(name).aliases;
        let is_shown =
            |column: &Column| config.cdc.filter.has_column(database, table, &column.name, &aliases);
        let all = definition.columns.iter().enumerate();
        let (shown, hidden): (Vec<_>, Vec<_>) = all.partition(|(_, column)| is_shown(column));
        let in_key = hidden.into_iter().filter(|(_, column)| key.contains(&column.name));
        let mut columns = Vec::new();
        let mut described = Vec::new();
        for (index, column) in shown.into_iter().chain(in_key) {
            let collation = map.and_then(|map| map.columns.get(index)?.collation);
            let mut kind =
                ColumnConverter::new(name, column, collation, config.modes).map_err(|reason| {
                    let hint = "convert it to utf8mb4, or add it to column.exclude.list";
                    ConnectError::with_class(
                        UNSUPPORTED_COLUMN,
                        format!("column {name}.{}: {reason}; hint: {hint}", column.name),
                    )
                })?;
            if key.contains(&column.name) {
                kind.use_in_key(config.cdc.keys.has_first_format());
            }
            let has_length = matches!(column.data_type, DataType::Char | DataType::VarChar);
            described.push(EventColumn {
                name: column.name.clone(),
                schema: Arc::clone(&kind.schema),
                length: column.length.filter(|_| has_length).map(|length| length as usize),
                placeholder: None,
            });
            columns.push(ReadColumn { name: column.name.clone(), index, kind });
        }
        let source = Arc::clone(&sources.schema);
        let events =
            TableEvents::new(&config.cdc, database, table, &aliases, described, &key, source)?;
        let mut uncertain_labels = labels::uncertain(definition);
        uncertain_labels.retain(|(index, _)| {
            let logged = map.and_then(|map| map.columns.get(*index));
            logged.is_some_and(|logged| logged.labels.is_empty())
                && columns.iter().any(|column| column.index == *index)
        });
        Ok(Table { events, columns, uncertain_labels, unreadable: config.unreadable })
    }

    /// Returns the select expressions whose results [`convert_text_row`](Self::convert_text_row) parses.
    pub fn expressions(&self) -> Vec<String> {
        self.columns
            .iter()
            .map(|column| column.kind.expression(&quoted_name(&column.name)))
            .collect()
    }

    /// Converts a query result row, or returns `None` if it is skipped. Extra trailing values are
    /// not consumed.
    ///
    /// # Errors
    /// A value cannot be represented in an event, and such values are not tolerated.
    pub fn convert_text_row<'a>(
        &self,
        mut texts: impl Iterator<Item = Option<&'a [u8]>>,
    ) -> Result<Option<Vec<Value>>, ConnectError> {
        self.complete_row(self.columns.iter().map(|column| {
            texts.next()?.map_or(Some(Value::Null), |text| column.kind.convert_text(text))
        }))
    }

    /// Converts a binlog row, which has a cell for each table column. Returns `None` if the row is
    /// skipped.
    ///
    /// # Errors
    /// A value is missing or cannot be represented in an event, and this is not tolerated.
    pub fn convert_binlog_row(
        &self,
        cells: &[Cell<'_>],
    ) -> Result<Option<Vec<Value>>, ConnectError> {
        let mut values = Vec::with_capacity(self.columns.len());
        for column in &self.columns {
            let cell = cells.get(column.index).copied().unwrap_or(Cell::Absent);
            let value = match column.kind.convert_cell(cell) {
                // Null would overwrite a value that has not changed.
                None if matches!(cell, Cell::Absent) => {
                    return self.skip_partial_row(column).map(|()| None);
                }
                None => self.skip_value(values.len())?,
                value => value,
            };
            let Some(value) = value else { return Ok(None) };
            values.push(value);
        }
        Ok(Some(values))
    }

    /// Builds a row from values in which `None` stands for a failed conversion. Returns `None` if
    /// the row is skipped.
    ///
    /// # Errors
    /// A conversion has failed, and this is not tolerated.
    pub fn complete_row(
        &self,
        converted: impl IntoIterator<Item = Option<Value>>,
    ) -> Result<Option<Vec<Value>>, ConnectError> {
        let mut values = Vec::with_capacity(self.columns.len());
        for value in converted {
            let value = if value.is_some() { value } else { self.skip_value(values.len())? };
            let Some(value) = value else { return Ok(None) };
            values.push(value);
        }
        Ok(Some(values))
    }

    #[cold]
    fn skip_value(&self, index: usize) -> Result<Option<Value>, ConnectError> {
        self.events.skip_value(index, ConnectError::data(self.columns[index].kind.failure_reason()))
    }

    #[cold]
    fn skip_partial_row(&self, column: &ReadColumn) -> Result<(), ConnectError> {
        let TableEvents { schema, name, .. } = &self.events;
        let error = ConnectError::data(format!(
            "column {schema}.{name}.{}: the binary log lacks its value, because a session used a \
             binlog_row_image other than FULL",
            column.name
        ));
        self.unreadable.skip(&format!("a row of {schema}.{name}"), error)
    }
}

/// Returns the record key columns, and warns if the table's own key allows duplicates.
fn record_key(
    config: &SourceConfig,
    name: &TableName,
    definition: &Definition,
) -> Result<Vec<String>, ConnectError> {
    // Debezium's schema history may spell a key column in another case.
    let spelled =
        |part: &String| definition.column(part).map_or(part, |column| &column.name).clone();
    let own: Vec<String> = definition.key().iter().map(spelled).collect();
    let names = definition.columns.iter().map(|column| column.name.as_str());
    let key = config.cdc.keys.key(&name.database, &name.table, names, &own)?;
    let nullable = definition
        .columns
        .iter()
        .find(|column| key == own && column.is_optional && key.contains(&column.name));
    set_warning(
        &format!("key of {name}"),
        nullable.map(|column| {
            format!(
                "table {name} has no primary key, and rows in which {} is null can get the same \
         record key; hint: add a primary key, or list other columns in message.key.columns",
                column.name
            )
        }),
    );
    Ok(key)
}

#[cfg(test)]
mod tests {
    use ottla_connectors_cdc::envelope::Operation;

    use super::super::config::config;
    use super::super::ddl::{Dialect, Statement};
    use super::*;

    /// Formats an event's key and row as Java does.
    fn event(settings: &[(&str, &str)], columns: &str, texts: &[&str]) -> String {
        let mut config = config(settings).expect("valid");
        config.cdc.keys.resume(None);
        let sql = format!("CREATE TABLE t ({columns})");
        let mut catalog = Catalog::default();
        let name = TableName::new("d", "t");
        catalog.apply(Statement::parse(&sql, "d", Dialect::default()), &sql);
        let definition = catalog.table(&name).expect("a table");
        let table =
            Table::new(&config, &SourceBuilder::new(&config), &catalog, &name, definition, None)
                .expect("the table should be supported");
        let row = match table.convert_text_row(texts.iter().map(|text| Some(text.as_bytes()))) {
            Ok(Some(row)) => row,
            Ok(None) => return "skipped".to_owned(),
            Err(error) => return error.message,
        };
        let event = table.events.event(Operation::Read, None, Some(row), Value::Null, 0);
        let Value::Struct(value) = &event.value.value else { panic!("expected an envelope") };
        format!("{} {}", event.key.value, value.values[1])
    }

    #[test]
    fn excluded_columns_stay_in_the_key() {
        let settings = [("column.exclude.list", "d.t.a"), ("column.mask.with.2.chars", "d.t.c")];
        let columns = "a INT, b INT, c TEXT, PRIMARY KEY (a, b)";
        assert_eq!(event(&settings, columns, &["2", "x", "1"]), "Struct{a=1,b=2} Struct{b=2,c=**}");
    }

    #[test]
    fn settings_select_value_representations() {
        let columns =
            "a BIGINT UNSIGNED, b DECIMAL(6,2) ZEROFILL, c BINARY(2), d TIME(1), e TIMESTAMP(2)";
        let texts =
            ["18446744073709551615", "0001.50", "a", "-00:00:01.5", "2024-02-29 01:02:03.4"];
        let settings = [
            ("bigint.unsigned.handling.mode", "precise"),
            ("decimal.handling.mode", "string"),
            ("binary.handling.mode", "hex"),
        ];
        assert_eq!(
            event(&settings, columns, &texts),
            "null Struct{a=18446744073709551615,b=1.50,c=6100,d=-1500000,e=2024-02-29T01:02:03.40Z}"
        );
    }

    #[test]
    fn inexact_values_follow_the_tolerance() {
        let strict = [("time.precision.mode", "CONNECT")];
        let tolerant = [strict[0], ("errors.tolerance", "all")];
        for (kind, text) in [
            ("BIGINT UNSIGNED", "9223372036854775808"),
            ("DATE", "2024-02-30"),
            ("DATETIME", "2024-04-31 00:00:00"),
            ("TIME", "-01:00:00"),
        ] {
            let column = format!("a {kind}");
            assert!(event(&strict, &column, &[text]).starts_with("cannot convert"), "{text}");
            assert_eq!(event(&tolerant, &column, &[text]), "null Struct{}");
            assert_eq!(event(&tolerant, &format!("{column} NOT NULL"), &[text]), "skipped");
        }
        let wrapping = [("bigint.unsigned.handling.mode", "long")];
        assert_eq!(
            event(&wrapping, "a BIGINT UNSIGNED", &["18446744073709551615"]),
            "null Struct{a=-1}"
        );
    }

    #[test]
    fn a_key_rejects_the_values_that_would_merge_rows() {
        for (kind, text, is_rejected) in [
            ("DATE", "2024-00-00", true),
            ("DATETIME", "2024-03-00 00:00:00", true),
            ("BOOLEAN", "2", true),
            ("BOOLEAN", "1", false),
            ("DATETIME", "0000-00-00 00:00:00", false),
        ] {
            let outcome = event(&[], &format!("a {kind} PRIMARY KEY"), &[text]);
            assert_eq!(outcome.contains("message.key.columns"), is_rejected, "{outcome}");
        }
    }

    #[test]
    fn debeziums_conversions_apply_unless_they_lose_data_in_strict_mode() {
        let strict = [("event.converting.failure.handling.mode", "fail")];
        for (column, text, converted, is_lossy) in [
            ("a DATE", "0000-00-00", "", false),
            ("a DATE NOT NULL", "0000-00-00", "a=0", false),
            ("a DATETIME NOT NULL", "0000-00-00 00:00:00", "a=0", false),
            ("a DATE", "2024-00-00", "", true),
            ("a DATETIME NOT NULL", "2024-05-00 00:00:00", "a=0", true),
            ("a BOOLEAN", "2", "a=true", true),
        ] {
            assert_eq!(event(&[], column, &[text]), format!("null Struct{{{converted}}}"));
            let is_rejected = event(&strict, column, &[text]).starts_with("cannot convert");
            assert_eq!(is_rejected, is_lossy, "{column} {text}");
        }
    }
}
