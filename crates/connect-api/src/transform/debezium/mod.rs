//! Debezium's transforms for change events.

mod logical_table;
mod new_state;
mod outbox;
mod payload;

pub use logical_table::{
    config as logical_table_config, create as create_logical_table,
    create_topic as create_logical_topic, topic_config as logical_topic_config,
};
pub use new_state::{config as new_state_config, create as create_new_state};
pub use outbox::{config as outbox_config, create as create_outbox};

use crate::config::{ConfigKey, ConfigType, ConfigValue, Settings, invalid};
use crate::data::{Schema, Struct, Value};
use crate::record::ConnectRecord;

/// Returns the record's change event, or `None` for heartbeats, schema changes and plain rows.
fn event(record: &ConnectRecord) -> Option<&Struct> {
    let Value::Struct(event) = &record.value.value else { return None };
    let name = event.schema.name.as_deref()?;
    // The Protobuf converter omits the package from the name by default.
    let is_unqualified =
        name == "Envelope" && ["after", "op"].iter().all(|field| event.get(field).is_some());
    (name.ends_with(".Envelope") || is_unqualified).then_some(event)
}

/// Returns the event's one-letter operation code.
fn operation(event: &Struct) -> &str {
    event.get("op").and_then(Value::as_str).unwrap_or_default()
}

/// Returns a struct field of an event, or `None` if it is null.
fn row<'a>(event: &'a Struct, name: &str) -> Option<&'a Struct> {
    match event.get(name) {
        Some(Value::Struct(row)) => Some(row),
        _ => None,
    }
}

/// Returns the schema and value of a field.
fn field<'a>(row: &'a Struct, name: &str) -> Option<(&'a Schema, &'a Value)> {
    let (index, schema) = row.schema.field(name)?;
    Some((schema, row.values.get(index)?))
}

/// Returns an enumerated setting in lowercase, because Debezium ignores its case.
fn mode(settings: &Settings, name: &str) -> String {
    settings.string(name).to_ascii_lowercase()
}

/// Defines an unsupported Debezium setting that is rejected, because ignoring it would change the
/// records.
fn unsupported_setting(name: &'static str) -> ConfigKey {
    ConfigKey::new(name, ConfigType::String, "Not supported.").or("").check(|name, value| {
        match value {
            ConfigValue::Text(text) if !text.is_empty() => {
                Err(invalid(name, text, "it is not supported"))
            }
            _ => Ok(()),
        }
    })
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::config::Properties;
    use crate::data::{Field, SchemaAndValue, SchemaType};
    use crate::error::ConnectError;
    use crate::transform::{Found, Transform, find};

    /// Creates a transform by class name.
    pub fn create(class: &str, pairs: &[(&str, &str)]) -> Result<Box<dyn Transform>, ConnectError> {
        let Found::Transform(plugin) = find(class) else { panic!("{class} is missing") };
        let pairs = pairs.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned()));
        plugin.create(&pairs.collect::<Properties>())
    }

    /// Builds a change event with the given rows.
    pub fn record(
        operation: &str,
        before: Option<[&str; 2]>,
        after: Option<[&str; 2]>,
    ) -> ConnectRecord {
        let names = ["id", "note"];
        row_record(
            "s.public.t",
            &names,
            operation,
            before.as_ref().map(|row| &row[..]),
            after.as_ref().map(|row| &row[..]),
        )
    }

    pub fn row_record(
        topic: &str,
        names: &[&str],
        operation: &str,
        before: Option<&[&str]>,
        after: Option<&[&str]>,
    ) -> ConnectRecord {
        let text = || Schema::optional(SchemaType::String);
        let fields = names.iter().map(|name| Field::new(*name, text())).collect();
        let row = Schema::structure(fields).named(&format!("{topic}.Value"));
        let row = Arc::new(Schema { optional: true, ..row });
        let value = |texts: Option<&[&str]>| {
            texts.map_or(Value::Null, |texts| {
                let values = texts.iter().map(|text| Value::String((*text).to_owned())).collect();
                Value::Struct(Struct { schema: Arc::clone(&row), values })
            })
        };
        let source = Schema::structure(vec![
            Field::new("table", Schema::new(SchemaType::String)),
            Field::new("ts_ms", Schema::new(SchemaType::Int64)),
        ]);
        let source = Arc::new(source);
        let origin = vec![Value::String("t".to_owned()), Value::Int64(5)];
        let origin = Value::Struct(Struct { schema: Arc::clone(&source), values: origin });
        let envelope = Schema::structure(vec![
            Field::new("before", Arc::clone(&row)),
            Field::new("after", Arc::clone(&row)),
            Field::new("source", source),
            Field::new("op", Schema::new(SchemaType::String)),
            Field::new("ts_ms", Schema::optional(SchemaType::Int64)),
        ]);
        let envelope = Arc::new(envelope.named(&format!("{topic}.Envelope")));
        let values = vec![
            value(before),
            value(after),
            origin,
            Value::String(operation.to_owned()),
            Value::Int64(7),
        ];
        let event = Value::Struct(Struct { schema: Arc::clone(&envelope), values });
        let mut record =
            ConnectRecord::new(topic, SchemaAndValue { schema: Some(envelope), value: event });
        let key = Schema::structure(vec![Field::new("id", Schema::new(SchemaType::String))]);
        let key = Arc::new(key.named(&format!("{topic}.Key")));
        let id = after.or(before).map_or("", |row| row[0]).to_owned();
        let values = vec![Value::String(id)];
        let value = Value::Struct(Struct { schema: Arc::clone(&key), values });
        record.key = SchemaAndValue { schema: Some(key), value };
        record
    }

    #[test]
    fn columns_are_masked_and_excluded_inside_events() {
        let json = crate::convert::JsonConverter::without_schemas(false);
        let event = record("u", Some(["1", "xyzzy"]), Some(["1", "xyzzy"]));
        let plain = json.to_json(event.value.schema.as_deref(), &event.value.value).unwrap();
        let schemaless = ConnectRecord::new("t", json.read(&plain).unwrap());
        for (class, setting, expected) in [
            ("MaskField$Value", "fields", r#"{"id":"1","note":""}"#),
            ("ReplaceField$Value", "exclude", r#"{"id":"1"}"#),
            ("ReplaceField$Value", "blacklist", r#"{"id":"1"}"#),
        ] {
            let class = format!("org.apache.kafka.connect.transforms.{class}");
            let qualified = create(&class, &[(setting, "after.note")]).unwrap();
            assert!(!shown(&*qualified, event.clone()).unwrap().contains("xyzzy"));
            let transform = create(&class, &[(setting, "note")]).unwrap();
            for (document, fails) in [(r#"{"note":1}"#, true), (r#"{"a":"note"}"#, false)] {
                let source = ("source", crate::json::Json::Object(Vec::new()));
                let text = crate::json::Json::object([("after", document.into()), source]);
                let record = ConnectRecord::new("t", json.read(&text).unwrap());
                assert_eq!(transform.apply(record).is_err(), fails, "{document}");
            }
            for record in [&event, &schemaless, &record("c", None, Some(["1", "xyzzy"]))] {
                let hidden = transform.apply(record.clone()).unwrap().unwrap().value;
                let written = json.to_json(hidden.schema.as_deref(), &hidden.value).unwrap();
                let after = crate::json::Json::parse(expected.as_bytes()).unwrap();
                for (name, value) in after.members() {
                    assert_eq!(written.get("after").unwrap().get(name), Some(value));
                }
                assert!(!written.to_string().contains("xyzzy"), "{written}");
            }
        }
    }

    /// Returns the transformed value as a string, or `None` if the record was dropped.
    pub fn shown(transform: &dyn Transform, record: ConnectRecord) -> Option<String> {
        transform
            .apply(record)
            .expect("the transform succeeds")
            .map(|record| record.value.value.to_string())
    }
}
