//! ByLogicalTableRouter, which routes the physical tables of one logical table, such as shards, to
//! a single topic.

use std::sync::Arc;

use fancy_regex::Regex;

use crate::config::{ConfigDef, ConfigKey, ConfigType, Importance, Properties, checks};
use crate::data::{Field, Schema, SchemaAndValue, SchemaType, Struct, Value};
use crate::error::ConnectError;
use crate::record::ConnectRecord;
use crate::transform::Transform;
use crate::transform::routers::{expand, whole_match};
use crate::transform::side::Side;

pub fn config() -> ConfigDef {
    config_with("__dbz__physicalTableIdentifier")
}

/// Returns the settings for ToLogicalTopicRouter, the newer name for the same transform.
pub fn topic_config() -> ConfigDef {
    config_with("__dbz__sourceIdentifier")
}

fn config_with(field: &'static str) -> ConfigDef {
    let key = |name, text| ConfigKey::new(name, ConfigType::String, text);
    ConfigDef::new([
        key("topic.regex", "Regular expression that must match the entire topic name.")
            .importance(Importance::High)
            .check(checks::regex),
        key("topic.replacement", "New topic name; $1 is the first capture group.")
            .importance(Importance::High),
        ConfigKey::new(
            "key.enforce.uniqueness",
            ConfigType::Boolean,
            "Whether to add the original topic to the key, since two tables may contain the \
             same key.",
        )
        .or("true"),
        key("key.field.name", "Name of the field that is added to the key.").or(field),
        key(
            "key.field.regex",
            "Regular expression applied to the original topic to derive the added key field.",
        )
        .or("")
        .check(checks::regex),
        key("key.field.replacement", "Replacement string for key.field.regex.").or(""),
    ])
}

struct LogicalTable {
    regex: Regex,
    replacement: String,
    /// The name of the field that makes keys unique across tables.
    field: Option<String>,
    field_value: Option<(Regex, String)>,
}

pub fn create(_side: Side, properties: &Properties) -> Result<Box<dyn Transform>, ConnectError> {
    create_with(&config(), properties)
}

pub fn create_topic(
    _side: Side,
    properties: &Properties,
) -> Result<Box<dyn Transform>, ConnectError> {
    create_with(&topic_config(), properties)
}

fn create_with(
    config: &ConfigDef,
    properties: &Properties,
) -> Result<Box<dyn Transform>, ConnectError> {
    let settings = config.parse(properties)?;
    let field_regex = settings.string("key.field.regex");
    if !field_regex.is_empty() && settings.string("key.field.replacement").trim().is_empty() {
        return Err(ConnectError::config(
            "key.field.replacement must be non-empty if key.field.regex is set.",
        ));
    }
    let enforces_uniqueness = settings.flag("key.enforce.uniqueness");
    Ok(Box::new(LogicalTable {
        regex: whole_match(&settings.string("topic.regex"))?,
        replacement: settings.string("topic.replacement"),
        field: enforces_uniqueness.then(|| settings.string("key.field.name")),
        field_value: if field_regex.is_empty() {
            None
        } else {
            Some((whole_match(&field_regex)?, settings.string("key.field.replacement")))
        },
    }))
}

fn replaced(regex: &Regex, replacement: &str, text: &str) -> Result<Option<String>, ConnectError> {
    let found = regex.captures(text).map_err(|error| ConnectError::data(error.to_string()))?;
    found.map(|captures| expand(replacement, &captures)).transpose()
}

/// Sanitizes a topic name as `schema.name.adjustment.mode=avro` does in schema names.
fn sanitize(topic: &str) -> String {
    let is_valid = |c: char| c.is_ascii_alphanumeric() || matches!(c, '_' | '.');
    topic.chars().map(|c| if is_valid(c) { c } else { '_' }).collect()
}

/// Recursively replaces the original topic with the new topic at the start of schema names.
fn renamed(schema: &Arc<Schema>, former: &str, topic: &str) -> Arc<Schema> {
    let own = schema.name.as_deref();
    let replaced = |former: &str, topic: &str| {
        let rest = own?.strip_prefix(former).filter(|rest| rest.starts_with('.'))?;
        Some(format!("{topic}{rest}"))
    };
    let name = replaced(former, topic).or_else(|| replaced(&sanitize(former), &sanitize(topic)));
    let fields: Vec<Field> = schema
        .fields
        .iter()
        .map(|field| Field::new(field.name.clone(), renamed(&field.schema, former, topic)))
        .collect();
    if name.is_none() && fields == schema.fields {
        return Arc::clone(schema);
    }
    Arc::new(Schema { name: name.or_else(|| schema.name.clone()), fields, ..(**schema).clone() })
}

/// Rebuilds a value with the renamed schemas.
fn with_schema(schema: &Arc<Schema>, value: Value) -> Value {
    match value {
        Value::Struct(record) => {
            let fields = schema.fields.iter().zip(record.values);
            let values = fields.map(|(field, value)| with_schema(&field.schema, value)).collect();
            Value::Struct(Struct { schema: Arc::clone(schema), values })
        }
        other => other,
    }
}

impl Transform for LogicalTable {
    fn apply(&self, mut record: ConnectRecord) -> Result<Option<ConnectRecord>, ConnectError> {
        let topic = replaced(&self.regex, &self.replacement, &record.topic)?;
        let Some(topic) = topic.filter(|topic| !topic.is_empty()) else {
            return Ok(Some(record));
        };
        let former = std::mem::replace(&mut record.topic, topic);
        for part in [&mut record.key, &mut record.value] {
            let Some(schema) = part.schema.take() else { continue };
            let schema = renamed(&schema, &former, &record.topic);
            let value = with_schema(&schema, std::mem::replace(&mut part.value, Value::Null));
            *part = SchemaAndValue { schema: Some(schema), value };
        }
        if let (Some(name), Value::Struct(key)) = (&self.field, &record.key.value) {
            let text = match &self.field_value {
                Some((regex, replacement)) => {
                    replaced(regex, replacement, &former)?.unwrap_or(former)
                }
                None => former,
            };
            let mut schema = (*key.schema).clone();
            schema.fields.push(Field::new(name.clone(), Schema::new(SchemaType::String)));
            let schema = Arc::new(schema);
            let mut values = key.values.clone();
            values.push(Value::String(text));
            let value = Value::Struct(Struct { schema: Arc::clone(&schema), values });
            record.key = SchemaAndValue { schema: Some(schema), value };
        }
        Ok(Some(record))
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::{create, row_record};
    use super::*;

    const CLASS: &str = "io.debezium.transforms.ByLogicalTableRouter";

    #[test]
    fn shards_share_a_topic_and_keep_their_keys_apart() {
        let shard = || row_record("s.db.users_shard1", &["id"], "c", None, Some(&["1"]));
        let routed = |pairs: &[(&str, &str)]| {
            let base = [("topic.regex", r"(.*)users_shard(.*)"), ("topic.replacement", "$1users")];
            let transform = create(CLASS, &[&base[..], pairs].concat()).expect("valid");
            transform.apply(shard()).expect("the transform succeeds").expect("a record")
        };
        let record = routed(&[]);
        assert_eq!(record.topic, "s.db.users");
        let expected = "Struct{id=1,__dbz__physicalTableIdentifier=s.db.users_shard1}";
        assert_eq!(record.key.value.to_string(), expected);
        let Value::Struct(event) = &record.value.value else { panic!("expected an event") };
        assert_eq!(event.schema.name.as_deref(), Some("s.db.users.Envelope"));
        assert_eq!(event.schema.fields[1].schema.name.as_deref(), Some("s.db.users.Value"));
        let named = [
            ("key.field.name", "shard"),
            ("key.field.regex", "(.*)shard(.*)"),
            ("key.field.replacement", "$2"),
        ];
        assert_eq!(routed(&named).key.value.to_string(), "Struct{id=1,shard=1}");
        assert_eq!(
            routed(&[("key.enforce.uniqueness", "false")]).key.value.to_string(),
            "Struct{id=1}"
        );
        // The same identifier for every table would make rows from different tables collide.
        let same =
            [("topic.regex", "a(.*)"), ("topic.replacement", "a"), ("key.field.regex", "a(.*)")];
        assert!(create(CLASS, &same).is_err());
        let other = row_record("s.db.orders", &["id"], "c", None, Some(&["1"]));
        let transform =
            create(CLASS, &[("topic.regex", "x"), ("topic.replacement", "y")]).expect("valid");
        assert_eq!(transform.apply(other.clone()), Ok(Some(other)));
    }

    #[test]
    fn names_for_avro_follow_and_the_later_class_has_its_own_field() {
        let mut shard = row_record("my-shop.t_1", &["id"], "c", None, Some(&["1"]));
        let Value::Struct(key) = &shard.key.value else { panic!("expected a key") };
        let schema = Arc::new((*key.schema).clone().named("my_shop.t_1.Key"));
        let value = Value::Struct(Struct { schema: Arc::clone(&schema), ..key.clone() });
        shard.key = SchemaAndValue { schema: Some(schema), value };
        let pairs = [("topic.regex", "(.*)_1"), ("topic.replacement", "$1")];
        let transform = create("io.debezium.transforms.ToLogicalTopicRouter", &pairs);
        let routed = transform.expect("valid").apply(shard).expect("the transform succeeds");
        let key = routed.expect("a record").key;
        let expected = "Struct{id=1,__dbz__sourceIdentifier=my-shop.t_1}";
        assert_eq!(key.value.to_string(), expected);
        assert_eq!(
            key.schema.and_then(|schema| schema.name.clone()).as_deref(),
            Some("my_shop.t.Key")
        );
    }
}
