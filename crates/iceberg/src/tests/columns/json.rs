//! Tests JSON Schemas whose members have several possible types or forms.

use ottla_registry::schema::SchemaType;
use serde_json::{Value as Json, json};

use super::{json_decimal, schema_fixture};
use crate::metadata::{Field, Primitive};
use crate::tests::fixture::Fixture;

/// Commits the values with this schema, and restarts the writer.
fn write(fixture: &mut Fixture, schema: &Json, values: &[Json]) {
    let prefix = fixture.register(SchemaType::Json, &schema.to_string());
    for value in values {
        fixture.send_parts(&[&prefix, value.to_string().as_bytes()]);
    }
    fixture.commit();
    assert_eq!(fixture.writer.bad_records(), (0, None));
    fixture.restart();
}

fn object(properties: Json) -> Json {
    json!({"type": "object", "properties": properties})
}

#[test]
fn field_that_becomes_a_decimal_gets_a_new_column() {
    let mut fixture = schema_fixture();
    let plain = object(json!({"a": {"type": "string"}, "b": {"type": "number"}}));
    write(&mut fixture, &plain, &[json!({"a": "12.34", "b": 1.5})]);
    let decimal = |kind| json_decimal(kind, json!({"scale": "2"}));
    let decimals = object(json!({"a": decimal("string"), "b": decimal("number")}));
    write(&mut fixture, &decimals, &[json!({"a": "BNI=", "b": 1.25})]);
    assert_eq!(fixture.columns(), "a string, b double, a__2 decimal(38, 2), b__2 decimal(38, 2)");
    assert_eq!(fixture.values()[1], json!({"a__2": "1234", "b__2": "125"}));
    assert_eq!(fixture.table.properties["ottla.last-legacy-column-id"], "9");
}

/// Returns a table that has legacy string columns with these names.
fn legacy_fixture(names: &[&str]) -> Fixture {
    let mut fixture = schema_fixture();
    for name in names {
        fixture.table.last_column_id += 1;
        let id = fixture.table.last_column_id;
        fixture.table.schemas[0]
            .fields
            .push(Field { id, ..Field::optional(name, Primitive::String) });
    }
    fixture.restart();
    fixture
}

#[test]
fn json_text_and_plain_strings_share_only_legacy_columns() {
    let mut fixture = legacy_fixture(&["old"]);
    let plain = json!({"type": "string"});
    let mixed = json!({"type": ["string", "integer"]});
    let first = object(json!({"old": mixed, "x": plain, "y": mixed}));
    let second = object(json!({"old": mixed, "x": mixed, "y": plain}));
    for schema in [first, second] {
        write(&mut fixture, &schema, &[json!({"old": 1, "x": "a", "y": "b"})]);
    }
    let rows = json!([
        {"old": "1", "x": "a", "y": "\"b\""},
        {"old": "1", "x__2": "\"a\"", "y__2": "b"},
    ]);
    assert_eq!(fixture.values(), rows);
    assert_eq!(fixture.table.current_schema().unwrap().fields[3].other["doc"], "JSON text");
}

#[test]
fn conditional_member_of_another_type_is_kept_as_an_additional_member() {
    let zip = json!({"properties": {"zip": {"type": "integer"}}});
    let is_us = json!({"properties": {"country": {"const": "US"}}});
    for mut schema in [
        json!({"if": is_us, "then": zip}),
        json!({"if": is_us, "then": zip, "required": ["zip"]}),
        json!({"if": zip}),
        json!({"dependencies": {"state": zip}}),
        json!({"anyOf": [zip, {"required": ["country"]}]}),
    ] {
        schema["type"] = json!("object");
        schema["properties"] = json!({"country": {"type": "string"}});
        let mut fixture = schema_fixture();
        let us = json!({"country": "US", "zip": 10001});
        write(&mut fixture, &schema, &[us.clone(), json!({"country": "CA", "zip": "K1A 0B1"})]);
        let canada = json!({"country": "CA", "additional_properties": r#"{"zip":"K1A 0B1"}"#});
        assert_eq!(fixture.values(), json!([us, canada]), "{schema}");
    }
}

#[test]
fn conditional_member_that_cannot_be_converted_is_kept_as_an_additional_member() {
    let mut fixture = schema_fixture();
    let zoned = json!({"type": "string", "title": "io.debezium.time.ZonedTimestamp"});
    let mut schema = object(json!({"id": {"type": "integer"}}));
    schema["if"] = object(json!({"at": {"type": "array", "items": zoned}}));
    write(
        &mut fixture,
        &schema,
        &[json!({"at": ["1970-01-01T00:00:01Z"]}), json!({"at": ["soon"]})],
    );
    let rows = json!([{"at": [1_000_000]}, {"additional_properties": r#"{"at":["soon"]}"#}]);
    assert_eq!(fixture.values(), rows);
}

fn payment_schema() -> Json {
    let card = object(json!({"card": {"type": "string"}, "kind": {"const": "card"}}));
    let iban = object(json!({"iban": {"type": "string"}, "kind": {"const": "iban"}}));
    json!({"type": "object", "oneOf": [card, iban]})
}

fn strings_schema() -> Json {
    let formats = ["date", "date-time"].map(|format| json!({"type": "string", "format": format}));
    object(json!({
        "c": {"oneOf": [{"const": "A"}, {"const": "B"}]}, "d": {"anyOf": formats}, "k": {"const": "K"},
    }))
}

#[test]
fn unions_of_objects_are_merged_and_unions_of_strings_are_plain() {
    let mut fixture = schema_fixture();
    let payments = [json!({"card": "4111", "kind": "card"}), json!({"iban": "AT", "kind": "iban"})];
    let strings = json!({"c": "A", "d": "2020-01-01", "k": "K"});
    write(&mut fixture, &payment_schema(), &payments);
    write(&mut fixture, &strings_schema(), std::slice::from_ref(&strings));
    assert_eq!(fixture.values(), json!([payments[0], payments[1], strings]));
}

#[test]
fn legacy_columns_of_unions_and_constants_keep_json_text() {
    let mut fixture = legacy_fixture(&["value", "c", "k"]);
    write(&mut fixture, &payment_schema(), &[json!({"card": "4111"})]);
    write(&mut fixture, &strings_schema(), &[json!({"c": "A", "d": "2020-01-01", "k": "K"})]);
    assert_eq!(fixture.columns(), "value string, c string, k string, d string");
    let strings = json!({"c": "\"A\"", "d": "2020-01-01", "k": "\"K\""});
    assert_eq!(fixture.values(), json!([{"value": r#"{"card":"4111"}"#}, strings]));
}

#[test]
fn recursive_union_of_objects_is_json_text_inside_itself() {
    let mut fixture = schema_fixture();
    let leaf = object(json!({"n": {"type": "integer"}}));
    let schema = json!({"oneOf": [leaf, object(json!({"not": {"$ref": "#"}}))]});
    write(&mut fixture, &schema, &[json!({"not": {"n": 1}})]);
    assert_eq!(fixture.values(), json!([{"not": r#"{"n":1}"#}]));
}
