//! JSON Schemas whose members have several possible types or forms.

use ottla_registry::schema::SchemaType;
use serde_json::{Value as Json, json};

use super::{bench, json_decimal};
use crate::tests::bench::Bench;

/// Commits the values with this schema, and restarts the writer.
fn write(bench: &mut Bench, schema: &Json, values: &[Json]) {
    let prefix = bench.register(SchemaType::Json, &schema.to_string());
    for value in values {
        bench.send_parts(&[&prefix, value.to_string().as_bytes()]);
    }
    bench.commit();
    assert_eq!(bench.writer.bad_records(), (0, None));
    bench.restart();
}

fn object(properties: Json) -> Json {
    json!({"type": "object", "properties": properties})
}

#[test]
fn field_that_becomes_a_decimal_gets_a_new_column() {
    let mut bench = bench();
    let plain = object(json!({"a": {"type": "string"}, "b": {"type": "number"}}));
    write(&mut bench, &plain, &[json!({"a": "12.34", "b": 1.5})]);
    let decimal = |kind| json_decimal(kind, json!({"scale": "2"}));
    let decimals = object(json!({"a": decimal("string"), "b": decimal("number")}));
    write(&mut bench, &decimals, &[json!({"a": "BNI=", "b": 1.25})]);
    assert_eq!(bench.columns(), "a string, b double, a__2 decimal(38, 2), b__2 decimal(38, 2)");
    assert_eq!(bench.values()[1], json!({"a__2": "1234", "b__2": "125"}));
    assert_eq!(bench.table.properties["ottla.last-legacy-column-id"], "9");
}
