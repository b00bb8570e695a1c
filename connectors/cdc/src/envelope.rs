//! Heartbeats and the parts common to all Debezium events: operation, envelope and `source`.
//! Performs no I/O.

use std::sync::Arc;

use ottla_connect_api::data::{Field, Schema, SchemaAndValue, SchemaType, Struct, Value};
use ottla_connect_api::record::ConnectRecord;

use crate::representations::{named, optional, required};

/// Debezium version whose event format is reproduced.
const DEBEZIUM: &str = "3.7.1.Final";

/// Kind of change that an event describes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Operation {
    Read,
    Create,
    Update,
    Delete,
    Truncate,
    Message,
}

impl Operation {
    /// Returns the code used in the `op` field of events.
    pub fn code(self) -> &'static str {
        match self {
            Operation::Read => "r",
            Operation::Create => "c",
            Operation::Update => "u",
            Operation::Delete => "d",
            Operation::Truncate => "t",
            Operation::Message => "m",
        }
    }

    /// Returns the name used in offsets.
    pub fn name(self) -> &'static str {
        match self {
            Operation::Read => "READ",
            Operation::Create => "INSERT",
            Operation::Update => "UPDATE",
            Operation::Delete => "DELETE",
            Operation::Truncate => "TRUNCATE",
            Operation::Message => "MESSAGE",
        }
    }
}

/// The `source` fields common to all databases.
pub struct Origin<'a> {
    pub connector: &'static str,
    /// `topic.prefix`.
    pub server: &'a str,
    pub time_us: i64,
    /// Marker for the row's position in a snapshot, or `false`.
    pub snapshot: &'a str,
    pub database: &'a str,
    pub sequence: Value,
}

impl Origin<'_> {
    /// Builds the `source` field: the common values followed by the database-specific values.
    pub fn source<const N: usize>(self, schema: &Arc<Schema>, own: [Value; N]) -> Value {
        let text = |text: &str| Value::String(text.to_owned());
        let common = [
            text(DEBEZIUM),
            text(self.connector),
            text(self.server),
            Value::Int64(self.time_us.div_euclid(1000)),
            text(self.snapshot),
            text(self.database),
            self.sequence,
            Value::Int64(self.time_us),
            Value::Int64(self.time_us.saturating_mul(1000)),
        ];
        let mut values = Vec::with_capacity(common.len() + N);
        values.extend(common);
        values.extend(own);
        Value::Struct(Struct { schema: Arc::clone(schema), values })
    }
}

/// Returns the schema of `source`: the common fields followed by the database-specific fields.
pub fn source_schema(connector: &str, own: Vec<Field>) -> Schema {
    let mut snapshot = named(SchemaType::String, "io.debezium.data.Enum");
    snapshot.optional = true;
    snapshot.default = Some(Value::String("false".to_owned()));
    snapshot.parameters.push((
        "allowed".to_owned(),
        "true,first,first_in_data_collection,last_in_data_collection,last,false,incremental"
            .to_owned(),
    ));
    let mut fields = vec![
        required("version", SchemaType::String),
        required("connector", SchemaType::String),
        required("name", SchemaType::String),
        required("ts_ms", SchemaType::Int64),
        Field::new("snapshot", snapshot),
        required("db", SchemaType::String),
        optional("sequence", SchemaType::String),
        optional("ts_us", SchemaType::Int64),
        optional("ts_ns", SchemaType::Int64),
    ];
    fields.extend(own);
    let name = format!("io.debezium.connector.{connector}.Source");
    Schema { version: Some(1), ..Schema::structure(fields).named(&name) }
}

/// Returns the schema of the `transaction` field.
pub fn transaction_schema() -> Schema {
    let transaction = Schema::structure(vec![
        required("id", SchemaType::String),
        required("total_order", SchemaType::Int64),
        required("data_collection_order", SchemaType::Int64),
    ]);
    Schema { optional: true, version: Some(1), ..transaction.named("event.block") }
}

/// Returns the event schema for a table whose rows have the schema `row`.
pub(crate) fn envelope_schema(name: &str, row: &Arc<Schema>, source: Arc<Schema>) -> Schema {
    let fields = vec![
        Field::new("before", Arc::clone(row)),
        Field::new("after", Arc::clone(row)),
        Field::new("source", source),
        Field::new("transaction", transaction_schema()),
        required("op", SchemaType::String),
        optional("ts_ms", SchemaType::Int64),
        optional("ts_us", SchemaType::Int64),
        optional("ts_ns", SchemaType::Int64),
    ];
    Schema { version: Some(2), ..Schema::structure(fields).named(name) }
}

/// Whether a row is the first, or the last, in its table and in the whole snapshot.
#[derive(Clone, Copy)]
pub struct Boundary {
    pub in_table: bool,
    pub in_snapshot: bool,
}

/// Returns the `source.snapshot` marker for a row of the initial snapshot.
pub fn snapshot_marker(is_first: Boundary, is_last: Boundary) -> &'static str {
    if is_last.in_snapshot {
        "last"
    } else if is_first.in_snapshot {
        "first"
    } else if is_last.in_table {
        "last_in_data_collection"
    } else if is_first.in_table {
        "first_in_data_collection"
    } else {
        "true"
    }
}

/// Builds a heartbeat record, which shows the connector's progress while the tables are idle.
pub fn heartbeat(topic: &str, server: &str, now_ms: i64) -> ConnectRecord {
    let record = |name: &str, field: &str, kind, value| {
        let schema = Schema::structure(vec![Field::new(field, Schema::new(kind))]);
        let schema = schema.named(&format!("io.debezium.connector.common.{name}"));
        let schema = Arc::new(Schema { version: Some(1), ..schema });
        let value = Struct { schema: Arc::clone(&schema), values: vec![value] };
        SchemaAndValue { schema: Some(schema), value: Value::Struct(value) }
    };
    let value = record("Heartbeat", "ts_ms", SchemaType::Int64, Value::Int64(now_ms));
    let mut beat = ConnectRecord::new(topic, value);
    let server = Value::String(server.to_owned());
    beat.key = record("ServerNameKey", "serverName", SchemaType::String, server);
    beat.partition = Some(0);
    beat
}
