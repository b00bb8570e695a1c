//! Debezium's schema change events, which go to the topic `PREFIX`. Performs no I/O.

use std::sync::Arc;

use ottla_connect_api::data::{Field, Schema, SchemaAndValue, SchemaType, Struct, Value};
use ottla_connect_api::json::Json;
use ottla_connect_api::record::ConnectRecord;
use ottla_connectors_cdc::representations::{optional, required};

use super::catalog::SchemaChange;
use super::config::SourceConfig;
use super::events::{Source, SourceBuilder};
use super::history_record::table_change;

/// The event schemas.
pub struct SchemaEvents {
    topic: String,
    key: Arc<Schema>,
    value: Arc<Schema>,
}

impl SchemaEvents {
    pub fn new(config: &SourceConfig, sources: &SourceBuilder) -> SchemaEvents {
        let name = |name: &str| format!("{}.SchemaChange{name}", config.connector);
        let fields = vec![
            Field::new("source", Arc::clone(&sources.schema)),
            required("ts_ms", SchemaType::Int64),
            optional("databaseName", SchemaType::String),
            optional("schemaName", SchemaType::String),
            optional("ddl", SchemaType::String),
            Field::new("tableChanges", Schema::array(change_schema().into())),
        ];
        SchemaEvents {
            topic: config.cdc.naming.topic(&[]),
            key: structure(&name("Key"), vec![required("databaseName", SchemaType::String)]).into(),
            value: structure(&name("Value"), fields).into(),
        }
    }

    /// Builds the event for a schema change.
    pub fn event(
        &self,
        change: &SchemaChange,
        sources: &SourceBuilder,
        source: &Source<'_>,
        now_ms: i64,
    ) -> ConnectRecord {
        let whole = |schema: &Arc<Schema>, values| {
            let value = Value::Struct(Struct { schema: Arc::clone(schema), values });
            SchemaAndValue::new(Arc::clone(schema), value)
        };
        let table = change.table.as_ref();
        // Do not report a table as dropped just because its definition is unknown.
        let reported = table.filter(|table| table.definition.is_some() || table.kind == "DROP");
        let changes = Json::Array(reported.map(table_change).into_iter().collect());
        let database = Value::String(change.database.clone());
        let values = vec![
            sources.value(source, &change.database, table.map(|table| table.name.table.as_str())),
            Value::Int64(now_ms),
            database.clone(),
            Value::Null,
            Value::String(change.ddl.clone()),
            value(&self.value.fields[5].schema, "", &changes),
        ];
        let mut record = ConnectRecord::new(&self.topic, whole(&self.value, values));
        record.key = whole(&self.key, vec![database]);
        record.partition = Some(0);
        record
    }
}

/// Converts a field of a schema history record to the event field of the same name.
fn value(schema: &Arc<Schema>, name: &str, json: &Json) -> Value {
    match (json, &schema.element) {
        (Json::Boolean(flag), _) => Value::Boolean(*flag),
        (Json::Integer(number), _) => Value::Int32(i32::try_from(*number).unwrap_or(i32::MAX)),
        (Json::String(text), _) => Value::String(text.clone()),
        (Json::Array(items), Some(element)) if !items.is_empty() || name != "enumValues" => {
            Value::Array(items.iter().map(|item| value(element, "", item)).collect())
        }
        (Json::Object(_), _) => {
            let field = |Field { name, schema }: &Field| {
                json.get(name).map_or(Value::Null, |member| value(schema, name, member))
            };
            let values = schema.fields.iter().map(field).collect();
            Value::Struct(Struct { schema: Arc::clone(schema), values })
        }
        _ => Value::Null,
    }
}

fn structure(name: &str, fields: Vec<Field>) -> Schema {
    let name = format!("io.debezium.connector.{name}");
    Schema { version: Some(1), ..Schema::structure(fields).named(&name) }
}

fn change_schema() -> Schema {
    use SchemaType::{Boolean, Int32, String};
    let texts = |name: &str| {
        Field::new(name, Schema { optional: true, ..Schema::array(Schema::new(String).into()) })
    };
    let column = vec![
        required("name", String),
        required("jdbcType", Int32),
        optional("nativeType", Int32),
        required("typeName", String),
        optional("typeExpression", String),
        optional("charsetName", String),
        optional("length", Int32),
        optional("scale", Int32),
        required("position", Int32),
        optional("optional", Boolean),
        optional("autoIncremented", Boolean),
        optional("generated", Boolean),
        optional("comment", String),
        optional("defaultValueExpression", String),
        texts("enumValues"),
    ];
    let table = vec![
        optional("defaultCharsetName", String),
        texts("primaryKeyColumnNames"),
        Field::new("columns", Schema::array(structure("schema.Column", column).into())),
        optional("comment", String),
    ];
    let table = Schema { optional: true, ..structure("schema.Table", table) };
    let fields = vec![required("type", String), required("id", String), Field::new("table", table)];
    structure("schema.Change", fields)
}
