//! Checks that compatibility verdicts for JSON Schema and Protobuf match Confluent's. Both
//! directions are tested, because a compatibility level may require either.

use ottla_registry::compatibility::{Level, Policy, check};
use ottla_registry::schema::{ParsedSchema, SchemaType};

/// Checks whether the second schema can read data written with the first, and vice versa.
fn check_case(kind: SchemaType, rows: &[(&str, &str, bool, bool)]) {
    for (old, new, forth, back) in rows {
        let parse = |text: &str| {
            let parsed = ParsedSchema::parse(kind, text, &[], true);
            parsed.unwrap_or_else(|error| panic!("{text}: {error}"))
        };
        let reads = |reader: &str, writer: &str| {
            check(Level::Backward, Policy::Strict, &parse(reader), &parse(writer))
        };
        for (reader, writer, expected) in [(new, old, forth), (old, new, back)] {
            let found = reads(reader, writer);
            assert_eq!(
                found.is_empty(),
                *expected,
                "reader: {reader}\nwriter: {writer}\n{found:?}"
            );
        }
    }
}

#[test]
fn changes_of_json_schemas() {
    let list = r#"{"type":"array","items":{"type":"integer"}}"#;
    let tuple = r#"{"type":"array","items":[{"type":"integer"}]}"#;
    let closed = r#"{"type":"array","items":[{"type":"integer"}],"additionalItems":false}"#;
    let object = r#"{"type":"object"}"#;
    let names = r#"{"type":"object","propertyNames":{"maxLength":3}}"#;
    let array = r#"{"type":"array"}"#;
    let contains = r#"{"type":"array","contains":{"type":"integer"}}"#;
    check_case(
        SchemaType::Json,
        &[
            (list, tuple, false, false),
            (closed, list, false, false),
            (object, names, true, true),
            (array, contains, true, true),
        ],
    );
}

#[test]
fn changes_of_protobuf_files() {
    const PROTO3: &str = "syntax = \"proto3\"; ";
    let three = |fields: &str| format!("{PROTO3}message M {{ {fields} }}");
    let two = |fields: &str| format!("message M {{ optional int32 a = 1; {fields} }}");
    let rows = [
        (three("repeated int32 b = 1;"), three("int32 b = 1;"), true, true),
        (three("repeated int32 b = 1;"), three("optional int32 b = 1;"), false, false),
        (
            three("oneof o { int32 a = 1; int32 b = 2; int32 c = 3; }"),
            three("int32 a = 1; int32 b = 2;"),
            false,
            false,
        ),
        (two("optional group G = 2 { optional int32 b = 3; }"), two(""), true, true),
        (
            two("optional group G = 2 { optional int32 b = 3; }"),
            two("optional group G = 2 { optional string b = 3; }"),
            true,
            true,
        ),
    ];
    let rows = rows.each_ref().map(|(old, new, forth, back)| (&**old, &**new, *forth, *back));
    check_case(SchemaType::Protobuf, &rows);
}
