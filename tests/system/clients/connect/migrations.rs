//! Tests that the registry converters follow a table's migrations.

use std::sync::Arc;

use ottla_connect::api::ConnectError;
use ottla_connect::api::convert::{Converter, ConverterPlugin};
use ottla_connect::api::data::{Field, Schema, SchemaAndValue, SchemaType, Struct, Value};
use ottla_registry_converters::CONVERTERS;

use crate::clients::node::Node;
use crate::clients::registry::Registry;

/// The columns after each migration. `?` marks a nullable column, `=` a default, and `#` an integer.
const MIGRATIONS: [&str; 8] = [
    "#id note? #total?=",
    "#id note #total?=",
    "#id title #total?=",
    "#id title #total?= state=",
    "#id title #total?= state",
    "#id title #total?= state #rank",
    "#id #total?= state #rank",
    "#id #total?= state",
];

/// Returns a row in which the nullable columns are null.
fn row(columns: &str) -> SchemaAndValue {
    let column = |spec: &str| {
        let name = spec.trim_matches(['#', '?', '=']);
        let (kind, value) = if spec.starts_with('#') {
            (SchemaType::Int32, Value::Int32(name.len().try_into().expect("a short name")))
        } else {
            (SchemaType::String, Value::String(name.to_uppercase()))
        };
        let optional = spec.contains('?');
        let default = spec.contains('=').then(|| value.clone());
        let field = Field::new(name, Schema { optional, default, ..Schema::new(kind) });
        (field, if optional { Value::Null } else { value })
    };
    let (fields, values) = columns.split(' ').map(column).unzip();
    let schema = Arc::new(Schema::structure(fields).named("shop.orders.Value"));
    SchemaAndValue::new(Arc::clone(&schema), Value::Struct(Struct { schema, values }))
}

fn converter(plugin: &ConverterPlugin, registry: &Registry) -> Box<dyn Converter> {
    let url = ("schema.registry.url".to_owned(), format!("http://{}", registry.address));
    plugin.create(&[url].into()).expect("the settings are valid")
}

/// Writes a row and reads it back. Returns its schema ID.
async fn copy(
    converter: &dyn Converter,
    topic: &str,
    columns: &str,
) -> Result<Vec<u8>, ConnectError> {
    let row = row(columns);
    if let Some(registration) = converter.prepare_to_bytes(topic, &row) {
        registration.await?;
    }
    let bytes = converter.to_bytes(topic, &row)?.expect("the row is not null");
    if let Some(lookup) = converter.prepare_to_value(topic, Some(&bytes)) {
        lookup.await?;
    }
    let read = converter.to_value(topic, Some(&bytes))?;
    assert_eq!(read.value.to_string(), row.value.to_string(), "{topic}: {columns}");
    Ok(bytes[1..5].to_vec())
}

#[tokio::test]
async fn ordinary_migrations_pass_with_the_default_settings() {
    let node = Node::start();
    let registry = Registry::start(&node, &[]).expect("startup succeeds");
    for plugin in &CONVERTERS {
        let running = converter(plugin, &registry);
        for columns in MIGRATIONS {
            let copied = copy(&*running, plugin.class, columns).await;
            let id = copied.unwrap_or_else(|error| panic!("{columns}: {}", error.trace()));
            let restarted = converter(plugin, &registry);
            assert_eq!(copy(&*restarted, plugin.class, columns).await, Ok(id), "{columns}");
        }
        let error = copy(&*running, plugin.class, "id #total?= state").await.unwrap_err();
        assert!(error.trace().contains("incompatible"), "{}", error.trace());
        let config = registry.request("GET", &format!("/config/{}-value", plugin.class), "").await;
        assert!(config.starts_with("404"), "{config}");
    }
}

#[tokio::test]
async fn a_level_that_a_user_has_set_still_applies() {
    const BACKWARD: &str = r#"{"compatibility":"BACKWARD"}"#;
    let [avro, json_schema, _] = &CONVERTERS;
    let node = Node::start();
    let registry = Registry::start(&node, &[]).expect("startup succeeds");
    let settings = [
        "schema.compatibility.level=backward",
        "kafkastore.topic=other",
        "schema.registry.group.id=other",
    ];
    let configured = Registry::start(&node, &settings).expect("startup succeeds");
    for (plugin, registry, topic, config) in [
        (avro, &registry, "a", Some(("/config/a-value", r#"{"compatibility":"FULL"}"#))),
        (json_schema, &registry, "b", Some(("/config/b-value", BACKWARD))),
        (json_schema, &registry, "c", Some(("/config", BACKWARD))),
        (json_schema, &configured, "d", None),
    ] {
        if let Some((path, body)) = config {
            assert!(registry.request("PUT", path, body).await.starts_with("200"));
        }
        let converter = converter(plugin, registry);
        copy(&*converter, topic, "#id note").await.expect("the first version is accepted");
        let error = copy(&*converter, topic, "#id title").await.expect_err(topic);
        assert!(error.trace().contains("incompatible"), "{}", error.trace());
    }
}
