//! Tests the mapping of schemas to columns, and records that cannot be decoded.

mod json;
mod leaves;

use ottla_registry::schema::{ParsedSchema, SchemaType};
use prost_reflect::DynamicMessage;
use prost_reflect::prost::Message as _;
use serde_json::json;

use super::fixture::{Fixture, longs, record, text};
use crate::maintenance::MaintenanceLimits;
use crate::metadata::Field;
use crate::{Mode, Record, WriteMode};

const TOO_LARGE: &str = "the data decodes to more than 64 MiB; split it into smaller records";

fn schema_fixture() -> Fixture {
    Fixture::new(Mode::Schema, WriteMode::Append)
}

#[test]
fn raw_rows_contain_the_whole_record() {
    let mut fixture = Fixture::new(Mode::Raw, WriteMode::Append);
    let headers = vec![(&b"a"[..], Some(&b"1"[..])), (b"a", None)];
    let key = Some(&b"k"[..]);
    let value = Some(&b"v"[..]);
    fixture
        .append(&Record { partition: 2, offset: 7, timestamp_ms: 5, key, value, headers })
        .unwrap();
    fixture
        .append(&Record { partition: 2, offset: 9, timestamp_ms: -1, ..Record::default() })
        .unwrap();
    fixture.commit();
    let headers = json!([{"key": "a", "value": "1"}, {"key": "a"}]);
    let kafka =
        json!({"partition": 2, "offset": 7, "timestamp": 5000, "key": "k", "headers": headers});
    let tombstone = json!({"kafka": {"partition": 2, "offset": 9, "headers": []}});
    assert_eq!(fixture.rows(), [json!({"kafka": kafka, "value": "v"}), tombstone]);
    assert_eq!((fixture.columns().as_str(), fixture.table.schemas.len()), ("value binary", 1));
}

#[test]
fn top_level_bytes_have_a_length_in_tables_of_earlier_releases_or_by_setting() {
    let cases = [
        (false, None, "\u{2}a"),
        (false, Some(true), "a"),
        (true, None, "a"),
        (true, Some(false), "\u{2}a"),
    ];
    for (is_old, setting, expected) in cases {
        let mut fixture = schema_fixture();
        if is_old {
            fixture.table.properties.clear();
        }
        let prefix = fixture.register(SchemaType::Avro, r#""bytes""#);
        // The table keeps its encoding when the setting is removed.
        for setting in [setting, None] {
            fixture.options.legacy_avro_bytes = setting;
            fixture.restart();
            fixture.send_parts(&[&prefix, b"\x02a"]);
            fixture.commit();
        }
        let row = json!({"value": expected});
        assert_eq!(fixture.values(), json!([row, row]), "{is_old} {setting:?}");
    }
}

#[test]
fn avro_types_become_columns() {
    let mut fixture = schema_fixture();
    let logical = |kind: &str, name: &str| json!({"type": kind, "logicalType": name});
    let prefix = fixture.avro(&[
        ("flag", json!("boolean")),
        ("note", json!(["null", "string"])),
        ("either", json!(["null", "int", record("Point", &[("x", json!("long"))])])),
        ("state", json!({"type": "enum", "name": "State", "symbols": ["ON", "OFF"]})),
        ("price", json!({"type": "bytes", "logicalType": "decimal", "precision": 5, "scale": 2})),
        ("day", logical("int", "date")),
        ("time", logical("int", "time-millis")),
        ("at", logical("long", "timestamp-millis")),
        ("local", json!({"type": "long", "connect.name": "io.debezium.time.MicroTimestamp"})),
        ("tags", json!({"type": "map", "values": {"type": "array", "items": "int"}})),
        ("nothing", record("Nothing", &[])),
        (
            "next",
            json!([
                "null",
                record("Link", &[("n", json!("int")), ("next", json!(["null", "Link"]))])
            ]),
        ),
    ]);
    let twice = [longs(&[2]), text("a"), longs(&[0]), text("a"), longs(&[1, 4, 0, 0])].concat();
    let price = [4, 0xff, 0x38];
    let links = longs(&[1, 1, 1, 2, 0]);
    let moments = longs(&[3, 4, 5, 6]);
    fixture.send_parts(&[&prefix, &[1], &longs(&[0, 2, 9, 1]), &price, &moments, &twice, &links]);
    fixture.commit();
    assert_eq!(
        fixture.columns(),
        "flag boolean, note string, either {int int, Point {x long}}, state string, price decimal(5, 2), day date, \
         time long, at timestamptz, local timestamp, tags <string: [int]>, nothing string, next {n int, next string}"
    );
    let row = json!({
        "flag": true, "either": {"Point": {"x": 9}}, "state": "OFF", "price": "-200", "day": 3, "time": 4000, "at": 5000,
        "local": 6, "tags": [["a", [4]]], "nothing": "{}", "next": {"n": 1, "next": r#"{"n":2,"next":null}"#},
    });
    assert_eq!(fixture.values(), json!([row]));
}

#[test]
fn postgresqls_infinite_dates_keep_their_order() {
    let mut fixture = schema_fixture();
    let date = json!({"type": "int", "connect.name": "io.debezium.time.Date"});
    let schema = record("Row", &[("first", date.clone()), ("last", date)]);
    let prefix = fixture.register(SchemaType::Avro, &schema.to_string());
    fixture.send_parts(&[&prefix, &longs(&[2_146_033_980, 2_146_033_979])]);
    fixture.commit();
    assert_eq!(fixture.values(), json!([{"first": -i32::MAX, "last": 2_146_033_979}]));
}

#[test]
fn protobuf_types_become_columns() {
    let text = r#"syntax = "proto3";
        import "google/protobuf/timestamp.proto"; import "google/protobuf/wrappers.proto"; import "google/protobuf/struct.proto";
        message Other { bool flag = 1; }
        message Row {
            uint32 small = 1; uint64 large = 2; optional string note = 3; int32 zero = 4; State state = 5;
            google.protobuf.Timestamp at = 6; google.protobuf.Int32Value maybe = 7; google.protobuf.Struct any = 8;
            map<int32, Other> others = 9; repeated Row children = 10; oneof pick { bytes left = 11; float right = 12; }
            enum State { ON = 0; OFF = 1; }
        }"#;
    let mut fixture = schema_fixture();
    let prefix = fixture.register(SchemaType::Protobuf, text);
    let Ok(ParsedSchema::Protobuf(schema)) =
        ParsedSchema::parse(SchemaType::Protobuf, text, &[], false)
    else {
        panic!("expected a Protobuf schema");
    };
    let row = json!({
        "small": u32::MAX, "large": u64::MAX, "state": "OFF", "at": "1970-01-01T00:00:01.000002003Z", "maybe": 0,
        "any": {"a": true}, "others": {"5": {"flag": true}}, "children": [{"zero": 1}], "right": 0.5,
    });
    let row = DynamicMessage::deserialize(schema.message_at(&[1]).unwrap(), row).unwrap();
    fixture.send_parts(&[&prefix, &longs(&[1, 1]), &row.encode_to_vec()]);
    fixture.send_parts(&[&prefix, &[0]]);
    fixture.commit();
    assert_eq!(
        fixture.columns(),
        "small long, large decimal(20, 0), note string, zero int, state string, at timestamptz, maybe int, any string, \
         others <int: {flag boolean}>, children [string], left binary, right float, flag boolean"
    );
    let row = json!({
        "small": u32::MAX, "large": u64::MAX.to_string(), "zero": 0, "state": "OFF", "at": 1_000_002, "maybe": 0,
        "any": r#"{"a":true}"#, "others": [[5, {"flag": true}]], "children": [r#"{"zero":1}"#], "right": 0.5,
    });
    assert_eq!(fixture.values(), json!([row, {"flag": false}]));
}

#[test]
fn protobuf_views_keep_their_nulls_and_local_timestamps() {
    let text = r#"syntax = "proto3"; import "google/protobuf/timestamp.proto"; import "confluent/meta.proto";
        message Row {
            OttlaArray2 a = 1;
            google.protobuf.Timestamp t = 2
                [(confluent.field_meta) = { params: [{ key: "connect.name", value: "io.debezium.time.MicroTimestamp" }] }];
            message OttlaArray2 { repeated OttlaElement2 value = 1; message OttlaElement2 { optional int32 value = 1; } }
        }"#;
    let mut fixture = schema_fixture();
    let prefix = fixture.register(SchemaType::Protobuf, text);
    for body in [&b"\x0a\x06\x0a\0\x0a\x02\x08\0\x12\x03\x10\xe8\x07"[..], b"\x0a\0", b""] {
        fixture.send_parts(&[&prefix, &[0], body]);
    }
    fixture.commit();
    assert_eq!(fixture.columns(), "a [int], t timestamp");
    assert_eq!(fixture.values(), json!([{"a": [null, 0], "t": 1}, {"a": []}, {}]));
}

#[test]
fn json_schema_types_become_columns() {
    let mut fixture = schema_fixture();
    let schema = r##"{"type": "object", "allOf": [{"properties": {"more": {"type": "boolean"}}}], "properties": {
        "id": {"type": "integer"}, "rate": {"type": ["null", "number"]}, "state": {"enum": ["on", "off"]},
        "either": {"type": ["string", "integer"]}, "child": {"$ref": "#"},
        "place": {"oneOf": [{"type": "null"}, {"$ref": "#/definitions/place"}]},
        "counts": {"type": "object", "additionalProperties": {"type": "array", "items": {"type": "integer"}}}},
        "definitions": {"place": {"properties": {"zip.code": {"type": "string"}}}}}"##;
    let prefix = fixture.register(SchemaType::Json, schema);
    let row = br#"{"id": 1.0, "rate": 2, "state": "on", "either": "x", "child": {"id": 2}, "place": {"zip.code": "z"},
        "counts": {"a": [1, null]}, "more": true}"#;
    fixture.send_parts(&[&prefix, row]);
    fixture.commit();
    assert_eq!(
        fixture.columns(),
        "id long, rate double, state string, either string, child string, place {zip_code string}, \
         counts <string: [long]>, more boolean"
    );
    let row = json!({
        "id": 1, "rate": 2.0, "state": "on", "either": "\"x\"", "child": r#"{"id":2}"#, "place": {"zip_code": "z"},
        "counts": [["a", [1, null]]], "more": true,
    });
    assert_eq!(fixture.values(), json!([row]));
}

#[test]
fn fields_find_their_columns_through_changes_and_restarts() {
    let mut fixture = schema_fixture();
    let items = |fields: &[_]| json!({"type": "array", "items": record("Item", fields)});
    let first = fixture.avro(&[("n", json!("int")), ("items", items(&[("a", json!("int"))]))]);
    let wider = items(&[("b", json!("int")), ("a", json!("long"))]);
    let second = fixture.avro(&[("items", wider), ("n", json!("long"))]);
    let third = fixture.avro(&[("n", json!("string")), ("N", json!("int"))]);
    for _ in 0..2 {
        fixture.send_parts(&[&first, &longs(&[1, 1, 2, 0])]);
        fixture.send_parts(&[&second, &longs(&[1, 3, 1 << 40, 0, 1 << 41])]);
        fixture.send_parts(&[&third, &text("x"), &longs(&[4])]);
        fixture.commit();
        fixture.restart();
    }
    assert_eq!(fixture.columns(), "n long, items [{a long, b int}], n__2 string, N__3 int");
    let rows = [
        json!({"n": 1, "items": [{"a": 2}]}),
        json!({"n": 1_i64 << 41, "items": [{"a": 1_i64 << 40, "b": 3}]}),
        json!({"n__2": "x", "N__3": 4}),
    ];
    assert_eq!(fixture.values(), json!([rows.clone(), rows].concat()));
    assert_eq!(fixture.table.schemas.len(), 2);
}

#[test]
fn floats_and_decimals_are_widened_also_in_merged_files() {
    let mut fixture = schema_fixture();
    let decimal = |precision: u8, scale: u8| json!({"type": "bytes", "logicalType": "decimal", "precision": precision, "scale": scale});
    let narrow = fixture.avro(&[("rate", json!("float")), ("price", decimal(4, 2))]);
    let wide = fixture.avro(&[("rate", json!("double")), ("price", decimal(30, 2))]);
    let finer = fixture.avro(&[("price", decimal(4, 3))]);
    fixture.send_parts(&[&narrow, &0.5_f32.to_le_bytes(), &[2, 0xff]]);
    fixture.send_parts(&[&wide, &0.1_f64.to_le_bytes(), &[32], &(1_i128 << 80).to_be_bytes()]);
    fixture.send_parts(&[&narrow, &1.5_f32.to_le_bytes(), &[2, 3]]);
    fixture.send_parts(&[&finer, &[2, 4]]);
    fixture.send_parts(&[&finer, &[2, 40]]);
    fixture.commit();
    assert_eq!(fixture.columns(), "rate double, price decimal(30, 2), price__2 decimal(4, 3)");
    let rows = json!([
        {"rate": 0.5, "price": "-1"}, {"rate": 0.1, "price": (1_i128 << 80).to_string()},
        {"rate": 1.5, "price": "3"}, {"price__2": "4"}, {"price": "4", "price__2": "40"},
    ]);
    assert_eq!((fixture.values(), fixture.live().len()), (rows.clone(), 3));
    fixture.merge(&MaintenanceLimits {
        file_bytes: 3 << 12,
        files_per_merge: 3,
        ..MaintenanceLimits::default()
    });
    assert_eq!((fixture.values(), fixture.live().len()), (rows, 1));
}

#[test]
fn table_with_too_many_fields_keeps_records_of_further_schemas_as_bad() {
    let mut fixture = schema_fixture();
    let lists = (0..15).fold(json!("int"), |inner, _| json!({"type": "array", "items": inner}));
    let names: Vec<_> = (0..300).map(|number| format!("f{number}")).collect();
    let fields: Vec<_> = names.iter().map(|name| (name.as_str(), lists.clone())).collect();
    let prefix = fixture.avro(&fields);
    fixture.send_parts(&[&prefix, &[0; 300]]);
    assert_eq!(
        fixture.writer.bad_records(),
        (1, Some("the table would have more than 4000 fields"))
    );
}

#[test]
fn built_in_column_names_and_mode_changes_cause_no_collisions() {
    let mut fixture = Fixture::new(Mode::Raw, WriteMode::Append);
    fixture.send_parts(&[b"raw"]);
    fixture.commit();
    fixture.source.mode = Mode::Schema;
    fixture.restart();
    let named = fixture.avro(&[("kafka", json!("int")), ("kafka_error", json!("int"))]);
    let plain = fixture.register(SchemaType::Avro, "\"string\"");
    fixture.send_parts(&[&named, &longs(&[1, 2])]);
    fixture.send_parts(&[&plain, &text("text")]);
    fixture.send(Some("gone"), None);
    fixture.commit();
    let rows =
        json!([{"value": "raw"}, {"kafka__2": 1, "kafka_error__2": 2}, {"value__2": "text"}, {}]);
    assert_eq!(fixture.values(), rows);
}

#[test]
fn id_in_a_header_names_the_schema() {
    let mut fixture = schema_fixture();
    let id = fixture.avro(&[("n", json!("int"))]);
    let headers = vec![(&b"__value_schema_id"[..], Some(&id[..]))];
    fixture.append(&Record { value: Some(&longs(&[8])), headers, ..Record::default() }).unwrap();
    fixture.commit();
    assert_eq!(fixture.values(), json!([{"n": 8}]));
}

#[test]
fn bad_records_are_kept_with_their_reasons_and_add_no_other_column() {
    let mut fixture = schema_fixture();
    let avro = fixture.avro(&[("n", json!("int"))]);
    let price = json!({"type": "bytes", "logicalType": "decimal", "precision": 2});
    let decimal = fixture.avro(&[("price", price)]);
    let nulls = fixture.register(SchemaType::Avro, r#"{"type": "array", "items": "null"}"#);
    let json = fixture.register(SchemaType::Json, r#"{"properties": {"n": {"type": "integer"}}}"#);
    let doubled = (0..20).fold(record("R0", &[("n", json!("int"))]), |inner, level| {
        record(&format!("R{}", level + 1), &[("a", inner), ("b", json!(format!("R{level}")))])
    });
    let huge = fixture.register(SchemaType::Avro, &doubled.to_string());
    let cases: [(&[u8], &[u8], &str); 8] = [
        (b"", b"plain", "the value does not begin with the id of a schema"),
        (&[0, 0, 0, 0, 99], b"", "schema 99: not found"),
        (&avro, b"", "schema 1: a number is truncated or too long at /n"),
        (&avro, b"\x02xy", "schema 1: bytes are left over (2)"),
        (&decimal, &[2, 100], "schema 2: a decimal has more than 2 digits at /price"),
        (&nulls, &longs(&[1 << 40, 0]), "schema 3: the data has too many values"),
        (&json, br#"{"n": "1"}"#, "schema 4: n: the value is not of its schema's type"),
        (&huge, b"", "schema 5: the schema has more than 4000 fields"),
    ];
    let mut rows = Vec::new();
    for (prefix, data, reason) in cases {
        fixture.send_parts(&[prefix, data]);
        let value = String::from_utf8_lossy(&[prefix, data].concat()).into_owned();
        rows.push(json!({"kafka_error": {"reason": reason, "value": value}}));
    }
    fixture.commit();
    assert_eq!(fixture.values(), json!(rows));
    assert_eq!(fixture.columns(), "kafka_error {reason string, value binary}");
    assert_eq!(fixture.writer.bad_records(), (8, Some(cases[7].2)));
}

#[test]
fn deepest_columns_leave_the_metadata_readable() {
    let mut fixture = schema_fixture();
    let deep =
        (0..30).fold(json!("int"), |inner, level| record(&format!("R{level}"), &[("a", inner)]));
    let prefix = fixture.register(SchemaType::Avro, &deep.to_string());
    fixture.send_parts(&[&prefix, &longs(&[1])]);
    fixture.commit();
    let rest = format!("{}1{}", r#"{"a":"#.repeat(14), "}".repeat(14));
    assert_eq!(fixture.values()[0].pointer(&"/a".repeat(16)), Some(&json!(rest)));
}

const DECIMAL: &str = "org.apache.kafka.connect.data.Decimal";

fn json_decimal(kind: &str, parameters: serde_json::Value) -> serde_json::Value {
    json!({"type": kind, "connect.type": "bytes", "title": DECIMAL, "connect.parameters": parameters})
}

/// Sends a row containing every logical type from Connect's JSON Schema converter that needs a
/// conversion.
fn send_logical_types(fixture: &mut Fixture) {
    let bytes = json!({"type": "string", "connect.type": "bytes"});
    let variable = json!({
        "title": "io.debezium.data.VariableScaleDecimal", "properties": {"scale": {"type": "integer"}, "value": bytes},
    });
    let schema = json!({"properties": {
        "a": json_decimal("string", json!({"scale": "2", "connect.decimal.precision": "10"})),
        "b": json_decimal("number", json!({"scale": "2"})),
        "c": json_decimal("string", json!({"scale": "30", "connect.decimal.precision": "65"})),
        "d": variable,
        "e": {"type": "array", "items": {"type": "string", "title": "io.debezium.time.ZonedTimestamp"}},
        "f": {"type": "integer", "title": "io.debezium.time.Time"},
        "g": bytes,
    }});
    let prefix = fixture.register(SchemaType::Json, &schema.to_string());
    let row = br#"{"a": "BNI=", "b": 1234567890123456.78, "c": "AQ==", "d": {"scale": 2, "value": "BNI="},
        "e": ["1970-01-01T01:00:01+01:00"], "f": 5, "g": "aGk="}"#;
    fixture.send_parts(&[&prefix, row]);
    fixture.commit();
}

#[test]
fn logical_types_of_connect_and_debezium_become_typed_columns() {
    let mut fixture = schema_fixture();
    send_logical_types(&mut fixture);
    fixture.restart();
    send_logical_types(&mut fixture);
    assert_eq!(
        fixture.columns(),
        "a decimal(10, 2), b decimal(38, 2), c string, d string, e [timestamptz], f long, g binary"
    );
    let row = json!({
        "a": "1234", "b": "123456789012345678", "c": format!("0.{}1", "0".repeat(29)), "d": "12.34",
        "e": [1_000_000], "f": 5000, "g": "hi",
    });
    assert_eq!(fixture.values(), json!([row, row]));
}

#[test]
fn columns_of_an_earlier_release_keep_their_types_and_values() {
    let mut fixture = schema_fixture();
    let column = |id: i32, name: &str, kind| json!({"id": id, "name": name, "required": false, "type": kind});
    let parts = [column(15, "scale", json!("long")), column(16, "value", json!("string"))];
    let list =
        json!({"type": "list", "element-id": 18, "element-required": false, "element": "string"});
    let columns = [
        column(11, "a", json!("string")),
        column(12, "b", json!("double")),
        column(13, "c", json!("string")),
        column(14, "d", json!({"type": "struct", "fields": parts})),
        column(17, "e", list),
        column(19, "f", json!("time")),
        column(20, "g", json!("string")),
        column(21, "_deleted", json!("int")),
    ];
    let columns = columns.map(|column| serde_json::from_value::<Field>(column).unwrap());
    fixture.table.schemas[0].fields.extend(columns);
    fixture.table.last_column_id = 21;
    fixture.restart();
    let before = fixture.columns();
    send_logical_types(&mut fixture);
    let reserved = fixture.avro(&[("_deleted", json!("int"))]);
    fixture.send_parts(&[&reserved, &longs(&[1])]);
    fixture.commit();
    assert_eq!(fixture.columns(), before);
    let row = json!({
        "a": "BNI=", "b": 1_234_567_890_123_456.8, "c": "AQ==", "d": {"scale": 2, "value": "BNI="},
        "e": ["1970-01-01T01:00:01+01:00"], "f": 5000, "g": "aGk=",
    });
    assert_eq!(fixture.values(), json!([row, {"_deleted": 1}]));
}

#[test]
fn new_columns_avoid_the_names_and_types_that_spark_rejects() {
    let mut fixture = schema_fixture();
    let times = json!({"type": "array", "items": {"type": "int", "logicalType": "time-millis"}});
    let nested = record("Nested", &[("_file", json!("int"))]);
    let first = fixture.avro(&[("_deleted", json!("int")), ("_POS", nested), ("t", times)]);
    let second = fixture.avro(&[("t", json!({"type": "array", "items": "long"}))]);
    fixture.send_parts(&[&first, &longs(&[1, 2, 1, 86_400_000, 0])]);
    fixture.send_parts(&[&second, &longs(&[1, 3, 0])]);
    fixture.commit();
    assert_eq!(fixture.columns(), "_deleted__2 int, _POS__2 {_file int}, t [long], t__2 [long]");
    let row = json!({"_deleted__2": 1, "_POS__2": {"_file": 2}, "t": [86_400_000_000_i64]});
    assert_eq!(fixture.values(), json!([row, {"t__2": [3]}]));
}

#[test]
fn members_of_branches_and_unnamed_members_have_columns() {
    let mut fixture = schema_fixture();
    let schema = r#"{"properties": {"id": {"type": "integer"}}, "patternProperties": {"^x-": {"type": "string"}}, "oneOf": [
        {"properties": {"kind": {"const": "card"}, "number": {"type": "integer"}, "at": {"properties": {"a": {"type": "number"}}}}},
        {"properties": {"kind": {"const": "iban"}, "number": {"type": "string"}, "at": {"properties": {"b": {"type": "boolean"}}}}}]}"#;
    let prefix = fixture.register(SchemaType::Json, schema);
    fixture.send_parts(&[
        &prefix,
        br#"{"id": 1, "kind": "iban", "number": "AT61", "at": {"b": true}, "x-a": "y"}"#,
    ]);
    fixture.commit();
    assert_eq!(
        fixture.columns(),
        "id long, kind string, number string, at {a double, b boolean, additional_properties string}, \
         additional_properties string"
    );
    let row = json!({
        "id": 1, "kind": "iban", "number": "\"AT61\"", "at": {"b": true}, "additional_properties": r#"{"x-a":"y"}"#,
    });
    assert_eq!(fixture.values(), json!([row]));
}

#[test]
fn records_that_expand_excessively_are_bad_records() {
    let mut fixture = schema_fixture();
    let long = "A".repeat(4000);
    let symbols = json!({"type": "enum", "name": "E", "symbols": [long]});
    let avro = fixture.avro(&[("a", json!({"type": "array", "items": symbols}))]);
    let protobuf =
        format!(r#"syntax = "proto3"; message M {{ repeated E e = 1; }} enum E {{ {long} = 0; }}"#);
    let protobuf = fixture.register(SchemaType::Protobuf, &protobuf);
    fixture.send_parts(&[&avro, &longs(&[50_000]), &[0; 50_001]]);
    fixture.send_parts(&[&protobuf, &[0], &[8, 0].repeat(50_000)]);
    assert_eq!(fixture.writer.bad_records().0, 2);
    fixture.commit();
    assert_eq!(fixture.rows()[1]["kafka_error"]["reason"], format!("schema 2: {TOO_LARGE}"));
}

#[test]
fn placeholder_of_unchanged_values_survives_conversions() {
    let mut fixture = schema_fixture();
    let placeholder = "__debezium_unavailable_value";
    let zoned = json!({"type": "string", "connect.name": "io.debezium.time.ZonedTimestamp"});
    let long = json!({"type": "bytes", "logicalType": "decimal", "precision": 1000});
    let prefix = fixture.avro(&[("at", json!({"type": "array", "items": zoned})), ("n", long)]);
    fixture.send_parts(&[&prefix, &longs(&[1]), &text(placeholder), &[0], &text(placeholder)]);
    fixture.commit();
    assert_eq!(fixture.values(), json!([{"at": placeholder.as_bytes(), "n": placeholder}]));
}

#[test]
fn logical_types_of_protobuf_become_typed_columns() {
    let text = r#"syntax = "proto3";
        import "confluent/meta.proto"; import "confluent/type/decimal.proto";
        import "google/type/date.proto"; import "google/type/timeofday.proto";
        message Row {
            google.type.Date day = 1; google.type.TimeOfDay time = 2; confluent.type.Decimal any = 3;
            confluent.type.Decimal price = 4 [(confluent.field_meta) = {params: [{key: "scale", value: "2"}]}];
        }"#;
    let mut fixture = schema_fixture();
    let prefix = fixture.register(SchemaType::Protobuf, text);
    let day = [0x0a, 7, 8, 0xb2, 0x0f, 16, 1, 24, 3];
    let time = [0x12, 2, 24, 4];
    let one_and_a_half = [5, 0x0a, 1, 15, 24, 1];
    fixture.send_parts(&[
        &prefix,
        &[0],
        &day,
        &time,
        &[0x1a],
        &one_and_a_half,
        &[0x22],
        &one_and_a_half,
    ]);
    fixture.commit();
    assert_eq!(fixture.columns(), "day date, time long, any string, price decimal(38, 2)");
    assert_eq!(
        fixture.values(),
        json!([{"day": 2, "time": 4_000_000, "any": "1.5", "price": "150"}])
    );
}
