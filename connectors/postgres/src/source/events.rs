//! Table definitions, the `source` field of events, and events for logical decoding messages.
//! Performs no I/O.

use std::sync::Arc;

use ottla_connect_api::data::{Field, Schema, SchemaAndValue, SchemaType, Struct, Value};
use ottla_connect_api::json::Json;
use ottla_connect_api::record::ConnectRecord;
use ottla_connectors_cdc::envelope::{self, Operation, Origin, transaction_schema};
use ottla_connectors_cdc::naming::Naming;
use ottla_connectors_cdc::representations::{BinaryMode, optional, required};

use super::pgoutput::Lsn;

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
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TableDefinition {
    pub schema: String,
    pub name: String,
    pub columns: Vec<Column>,
    /// Primary key columns, in key order.
    pub key: Vec<String>,
}

/// An event's origin.
#[derive(Clone, Debug, Default)]
pub struct Source {
    /// `topic.prefix`.
    pub server: String,
    pub database: String,
    pub commit_us: i64,
    /// The transaction's ID, or 0 if there is none.
    pub transaction: i64,
    pub lsn: Lsn,
    pub last_commit: Option<Lsn>,
    /// Marker for the row's position in the initial snapshot, or `false`.
    pub snapshot: &'static str,
}

impl Source {
    /// Builds the `source` field of an event.
    pub fn value(&self, schema: &Arc<Schema>, table_schema: &str, table: &str) -> Value {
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
            if self.transaction == 0 { Value::Null } else { Value::Int64(self.transaction) },
            Value::Int64(self.lsn.0 as i64),
            Value::Null,
            Value::Null,
            Value::Null,
        ];
        origin.source(schema, own)
    }
}

/// Returns the schema of the `source` field.
pub fn source_schema() -> Schema {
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
    binary: BinaryMode,
}

impl MessageEvents {
    /// Creates the builder for a connector.
    pub fn new(naming: &Naming, binary: BinaryMode) -> MessageEvents {
        let named = |fields, name: &str| {
            let schema = Schema::structure(fields);
            let schema = schema.named(&format!("io.debezium.connector.postgresql.{name}"));
            Schema { version: Some(1), ..schema }
        };
        let prefix = || optional("prefix", SchemaType::String);
        let content = optional("content", binary.kind());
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
            binary,
        }
    }

    /// Builds the event for a message.
    pub fn event(
        &self,
        prefix: &str,
        content: &[u8],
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
            part(schema(4), vec![prefix.clone(), self.binary.value(content)]),
        ];
        let mut record = ConnectRecord::new(&self.topic, with_schema(&self.value, values));
        record.key = with_schema(&self.key, vec![prefix]);
        record
    }
}
