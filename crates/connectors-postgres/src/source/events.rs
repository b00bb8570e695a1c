//! Converts row changes to Debezium events. Performs no I/O.

use std::sync::Arc;

use bytes::Bytes;
use ottla_connect_api::ConnectError;
use ottla_connect_api::data::{Field, Schema, SchemaAndValue, SchemaType, Struct, Value};
use ottla_connect_api::json::Json;
use ottla_connect_api::record::ConnectRecord;
use ottla_connectors_cdc::envelope::{self, Operation, Origin, transaction_schema};
use ottla_connectors_cdc::events::{EventColumn, TableEvents};
use ottla_connectors_cdc::naming::Naming;
use ottla_connectors_cdc::representations::{optional, required};

use super::config::SourceConfig;
use super::pgoutput::{Cell, Lsn};
use super::types::{ColumnConverter, PgTypes};

/// A column in a table definition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Column {
    pub name: String,
    pub type_id: u32,
    /// The type modifier, which encodes the length or precision.
    pub modifier: i32,
    pub is_required: bool,
    /// The default expression.
    pub default: Option<String>,
}

/// A table definition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TableDefinition {
    pub schema: String,
    pub name: String,
    pub columns: Vec<Column>,
    /// Primary key columns, in key order.
    pub key: Vec<String>,
}

/// An event's origin.
#[derive(Clone, Debug)]
pub struct Source {
    /// `topic.prefix`.
    pub server: String,
    pub database: String,
    pub commit_us: i64,
    pub transaction: i64,
    pub lsn: Lsn,
    pub last_commit: Option<Lsn>,
    /// Marker for the row's position in the initial snapshot, or `false`.
    pub snapshot: &'static str,
}

/// A column that appears in events.
struct ReadColumn {
    name: String,
    kind: ColumnConverter,
    is_required: bool,
}

/// A table's event builder and column converters.
pub struct Table {
    pub events: TableEvents,
    columns: Vec<ReadColumn>,
    placeholder: String,
}

impl Table {
    /// Creates the event builder for a table, omitting excluded columns and columns of unsupported
    /// types. An excluded key column still appears in record keys, as in Debezium.
    ///
    /// # Errors
    /// A configured mask cannot be applied to its column.
    pub fn new(
        definition: &TableDefinition,
        types: &PgTypes,
        config: &SourceConfig,
    ) -> Result<Table, ConnectError> {
        let TableDefinition { schema, name, .. } = definition;
        let names = definition.columns.iter().map(|column| column.name.as_str());
        let key = config
            .cdc
            .keys
            .for_table(schema, name, names)
            .unwrap_or_else(|| definition.key.clone());
        let is_included =
            |column: &&Column| config.cdc.filter.has_column(schema, name, &column.name);
        let (included, excluded): (Vec<_>, Vec<_>) =
            definition.columns.iter().partition(is_included);
        let key_only = excluded.into_iter().filter(|column| key.contains(&column.name));
        let mut columns = Vec::new();
        let mut described = Vec::new();
        for column in included.into_iter().chain(key_only) {
            let declared = types.get(&column.type_id).map_or("", |found| found.name.as_str());
            let Some(kind) =
                ColumnConverter::new(types, column.type_id, column.modifier, config.modes)
            else {
                tracing::warn!(
                    table = format!("{schema}.{name}"),
                    column = column.name,
                    "column left out of events: its type {declared} is not supported"
                );
                continue;
            };
            let default = column.default.as_deref();
            let is_text = kind.schema.kind == SchemaType::String;
            described.push(EventColumn {
                name: column.name.clone(),
                schema: Arc::new(Schema {
                    optional: !column.is_required,
                    default: default.and_then(|expression| kind.default(expression, declared)),
                    ..(*kind.schema).clone()
                }),
                length: kind.length(column.modifier),
                placeholder: is_text.then(|| kind.unavailable(&config.placeholder)),
            });
            let kind = kind.with_schema(Arc::clone(&described[columns.len()].schema));
            columns.push(ReadColumn {
                name: column.name.clone(),
                kind,
                is_required: column.is_required,
            });
        }
        let source = Arc::new(source_schema());
        let events = TableEvents::new(&config.cdc, schema, name, described, &key, source)?;
        Ok(Table { events, columns, placeholder: config.placeholder.clone() })
    }

    /// Converts a row whose cells correspond to `names`. `before` supplies the values that an
    /// update left unchanged.
    ///
    /// # Errors
    /// A value cannot be represented in an event.
    pub fn row(
        &self,
        names: &[String],
        cells: &[Cell],
        before: Option<&[Cell]>,
    ) -> Result<Vec<Value>, ConnectError> {
        let mut values = Vec::with_capacity(self.columns.len());
        for column in &self.columns {
            let index = names.iter().position(|name| *name == column.name);
            let cell = index.and_then(|index| match cells.get(index) {
                Some(Cell::Unchanged) => {
                    let known = before.and_then(|before| before.get(index));
                    known.filter(|cell| matches!(cell, Cell::Text(_))).or(Some(&Cell::Unchanged))
                }
                cell => cell,
            });
            values.push(match cell {
                Some(Cell::Text(text)) => self.value(column, text)?,
                Some(Cell::Unchanged) => column.kind.unavailable(&self.placeholder),
                _ if column.is_required => column.kind.filler(),
                _ => Value::Null,
            });
        }
        Ok(values)
    }

    fn value(&self, column: &ReadColumn, text: &str) -> Result<Value, ConnectError> {
        let index = || format!("{}.{}.{}", self.events.schema, self.events.name, column.name);
        if column.kind.is_non_finite(text) {
            let hint = "set decimal.handling.mode=string";
            if column.is_required {
                let message = format!("column {}: {text} has no decimal form: {hint}", index());
                return Err(ConnectError::data(message));
            }
            tracing::warn!(
                column = index(),
                hint,
                "{text} has no decimal form and is null in its event"
            );
        }
        let read = column.kind.read(text);
        read.map_err(|reason| ConnectError::data(format!("column {}: {reason}", index())))
    }

    /// Builds the `source` field of an event.
    pub fn source(&self, source: &Source) -> Value {
        source.value(self.events.source_schema(), &self.events.schema, &self.events.name)
    }
}

impl Source {
    fn value(&self, schema: &Arc<Schema>, table_schema: &str, table: &str) -> Value {
        let text = |text: &str| Value::String(text.to_owned());
        let position = |lsn: Lsn| Json::String(lsn.0.to_string());
        let last_commit = self.last_commit.map_or(Json::Null, position);
        let sequence = Json::Array(vec![last_commit, position(self.lsn)]).to_string();
        let origin = Origin {
            connector: "postgresql",
            server: &self.server,
            time_us: self.commit_us,
            snapshot: self.snapshot,
            database: &self.database,
            sequence: Value::String(sequence),
        };
        let own = [
            text(table_schema),
            text(table),
            Value::Int64(self.transaction),
            Value::Int64(self.lsn.0 as i64),
            Value::Null,
            Value::Null,
            Value::Null,
        ];
        origin.source(schema, own)
    }
}

fn source_schema() -> Schema {
    let own = vec![
        required("schema", SchemaType::String),
        required("table", SchemaType::String),
        optional("txId", SchemaType::Int64),
        optional("lsn", SchemaType::Int64),
        optional("xmin", SchemaType::Int64),
        optional("origin", SchemaType::String),
        optional("origin_lsn", SchemaType::Int64),
    ];
    envelope::source_schema("postgresql", own)
}

/// Builds events for the messages that applications write with `pg_logical_emit_message`.
pub struct MessageEvents {
    topic: String,
    key: Arc<Schema>,
    value: Arc<Schema>,
}

impl MessageEvents {
    /// Creates the builder for a connector.
    pub fn new(naming: &Naming) -> MessageEvents {
        let named = |fields, name: &str| {
            let schema = Schema::structure(fields);
            let schema = schema.named(&format!("io.debezium.connector.postgresql.{name}"));
            Schema { version: Some(1), ..schema }
        };
        let prefix = || optional("prefix", SchemaType::String);
        let content = optional("content", SchemaType::Bytes);
        let fields = vec![
            required("op", SchemaType::String),
            optional("ts_ms", SchemaType::Int64),
            Field::new("source", source_schema()),
            Field::new("transaction", transaction_schema()),
            Field::new("message", named(vec![prefix(), content], "Message")),
        ];
        MessageEvents {
            topic: naming.topic(&["message"]),
            key: Arc::new(named(vec![prefix()], "MessageKey")),
            value: Arc::new(named(fields, "MessageValue")),
        }
    }

    /// Builds the event for a message.
    pub fn event(
        &self,
        prefix: &str,
        content: Bytes,
        source: &Source,
        now_ms: i64,
    ) -> ConnectRecord {
        let part = |schema: &Arc<Schema>, values| {
            Value::Struct(Struct { schema: Arc::clone(schema), values })
        };
        let with_schema = |schema: &Arc<Schema>, values| SchemaAndValue {
            schema: Some(Arc::clone(schema)),
            value: part(schema, values),
        };
        let prefix = Value::String(prefix.to_owned());
        let schema = |index: usize| &self.value.fields[index].schema;
        let values = vec![
            Value::String(Operation::Message.code().to_owned()),
            Value::Int64(now_ms),
            source.value(schema(2), "", ""),
            Value::Null,
            part(schema(4), vec![prefix.clone(), Value::Bytes(content)]),
        ];
        let mut record = ConnectRecord::new(&self.topic, with_schema(&self.value, values));
        record.key = with_schema(&self.key, vec![prefix]);
        record
    }
}

#[cfg(test)]
mod tests {
    use ottla_connect_api::config::Properties;

    use super::super::types::PgType;
    use super::*;

    #[test]
    fn unavailable_value_placeholders_are_not_masked() {
        let names = ["cut", "hashed", "starred"].map(str::to_owned);
        let column = |name: &String| Column {
            name: name.clone(),
            type_id: 1,
            modifier: -1,
            is_required: false,
            default: None,
        };
        let definition = TableDefinition {
            schema: "public".to_owned(),
            name: "t".to_owned(),
            columns: names.iter().map(column).collect(),
            key: Vec::new(),
        };
        let types = PgTypes::from([(1, PgType { name: "text".to_owned(), ..PgType::default() })]);
        let settings = [
            ("database.hostname", "h"),
            ("database.user", "u"),
            ("database.dbname", "d"),
            ("topic.prefix", "s"),
            ("unavailable.value.placeholder", "mark"),
            ("column.truncate.to.2.chars", "public.t.cut"),
            ("column.mask.hash.v2.MD5.with.salt.s", "public.t.hashed"),
            ("column.mask.with.3.chars", "public.t.starred"),
        ];
        let settings = settings.map(|(key, value)| (key.to_owned(), value.to_owned()));
        let config = SourceConfig::new(&Properties::from(settings)).expect("valid");
        let table = Table::new(&definition, &types, &config).expect("a table");
        let masked = |cell: Cell| {
            let row = table.row(&names, &[cell.clone(), cell.clone(), cell], None).expect("a row");
            table.events.masked(row).values.iter().map(Value::to_string).collect::<Vec<_>>()
        };
        assert_eq!(masked(Cell::Unchanged), ["mark", "mark", "***"]);
        let sent = masked(Cell::Text("secret".to_owned()));
        assert!(sent[0] == "se" && sent[1].len() == 32 && sent[2] == "***", "{sent:?}");
    }

    #[test]
    fn excluded_key_column_appears_only_in_the_record_key() {
        let names = ["tenant", "id", "secret", "note"].map(str::to_owned);
        let column = |name: &String| Column {
            name: name.clone(),
            type_id: 1,
            modifier: -1,
            is_required: true,
            default: None,
        };
        let definition = TableDefinition {
            schema: "public".to_owned(),
            name: "t".to_owned(),
            columns: names.iter().map(column).collect(),
            key: names[..2].to_vec(),
        };
        let types = PgTypes::from([(1, PgType { name: "text".to_owned(), ..PgType::default() })]);
        let settings = [
            ("database.hostname", "h"),
            ("database.user", "u"),
            ("database.dbname", "d"),
            ("topic.prefix", "s"),
            ("column.exclude.list", "public.t.tenant,public.t.secret"),
        ];
        let settings = settings.map(|(key, value)| (key.to_owned(), value.to_owned()));
        let config = SourceConfig::new(&Properties::from(settings)).expect("valid");
        let table = Table::new(&definition, &types, &config).expect("a table");
        let row = table.row(&names, &names.clone().map(Cell::Text), None).expect("a row");
        let texts = |row: Struct| row.values.iter().map(Value::to_string).collect::<Vec<_>>();
        let Value::Struct(key) = table.events.key(&row).value else { panic!("expected a key") };
        assert_eq!(texts(key), ["tenant", "id"]);
        assert_eq!(texts(table.events.masked(row)), ["id", "note"]);
    }
}
