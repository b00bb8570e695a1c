//! Records whose schema is older than the columns, and declared columns that resemble those of a union.

use std::sync::Arc;

use ottla_registry::schema::SchemaType;
use ottla_sql::datum::{Datum, Row};
use ottla_sql::formats::codec::{CodecRef, Layout, add_framing};
use ottla_sql::formats::{Format, FormatKind, codec, registered};
use ottla_sql::schemas::{MemorySchemas, Schemas};
use ottla_sql::types::SqlType;
use ottla_sql::version::PlanVersion;

const SUBJECT: &str = "t-value";
const CARD: &str = r#"{"type":"record","name":"Card","fields":[{"name":"no","type":"string"}]}"#;
const BANK: &str = r#"{"type":"record","name":"Bank","fields":[{"name":"iban","type":"string"}]}"#;
const EMAIL: &str =
    r#"{"type":"record","name":"Email","fields":[{"name":"email","type":"string"}]}"#;
const PHONE: &str =
    r#"{"type":"record","name":"Phone","fields":[{"name":"phone","type":"string"}]}"#;

/// Returns a codec for a subject whose versions have the IDs 1, 2 and so on. It uses the declared
/// column `X` if there is one, or else the latest version's columns.
fn codec_for(kind: SchemaType, versions: &[&str], declared: Option<SqlType>) -> CodecRef {
    let schemas: Arc<dyn Schemas> = Arc::new(MemorySchemas::default());
    for version in versions {
        schemas.register(SUBJECT, kind, version).expect("a valid schema");
    }
    let format = Format::from(match kind {
        SchemaType::Avro => FormatKind::Avro,
        SchemaType::Json => FormatKind::JsonSr,
        SchemaType::Protobuf => FormatKind::Protobuf,
    });
    let columns = match declared {
        Some(column) => vec![("X".to_owned(), column)],
        None => {
            let latest = schemas.latest(SUBJECT).expect("a schema");
            let inferred = registered::infer(&format, &latest, false, false, PlanVersion::LATEST);
            let row_type =
                registered::uppercase_fields(SqlType::Struct(inferred.expect("columns")));
            let SqlType::Struct(columns) = row_type else { panic!("expected a struct") };
            columns
        }
    };
    let layout = Layout { columns: &columns, is_unwrapped: false, subject: SUBJECT };
    codec(&format, &layout, &schemas).expect("a codec")
}

/// Returns an Avro record with the field `x`.
fn avro_record(field_type: &str) -> String {
    format!(r#"{{"type":"record","name":"R","fields":[{{"name":"x","type":{field_type}}}]}}"#)
}

fn struct_type(names: &[&str], field_type: &SqlType) -> SqlType {
    SqlType::Struct(names.iter().map(|name| ((*name).to_owned(), field_type.clone())).collect())
}

/// Lists a row's non-null values, with their paths within the columns.
fn leaves(row: Result<Row, String>) -> String {
    fn add(path: &str, value: &Datum, actual: &mut Vec<String>) {
        match value {
            Datum::Null => {}
            Datum::Struct(fields) => {
                for (name, value) in fields.iter() {
                    add(&format!("{path}/{name}"), value, actual);
                }
            }
            Datum::Array(items) => items.iter().for_each(|item| add(path, item, actual)),
            _ => actual.push(format!("{path}={value}")),
        }
    }
    let mut actual = Vec::new();
    for value in row.expect("a row") {
        add("", &value, &mut actual);
    }
    actual.join(" ")
}

/// Reads a value of type `old` into the column inferred from type `new`.
fn read_older_avro(old: &str, new: &str, data: &[u8]) -> String {
    let codec = codec_for(SchemaType::Avro, &[&avro_record(old), &avro_record(new)], None);
    leaves(codec.read(&add_framing(1, data)))
}

fn read_avro(field_type: &str, declared: Option<SqlType>, data: &[u8]) -> String {
    let codec = codec_for(SchemaType::Avro, &[&avro_record(field_type)], declared);
    leaves(codec.read(&add_framing(1, data)))
}

#[test]
fn declared_fields_of_avro_records_are_not_taken_for_branches() {
    let union = format!("[{EMAIL},{PHONE}]");
    for names in [&["EMAIL", "PHONE"][..], &["EMAIL"], &["EMAIL", "PHONE", "FAX"]] {
        let declared = struct_type(names, &SqlType::String);
        assert_eq!(read_avro(&union, Some(declared), b"\x00\x02a"), "/EMAIL=a");
    }
    assert_eq!(read_avro(&union, None, b"\x00\x02a"), "/EMAIL/EMAIL=a");
}

#[test]
fn declared_struct_fields_of_avro_records_are_not_taken_for_branches() {
    let union = format!(
        r#"[{{"type":"record","name":"From","fields":[{{"name":"from","type":{CARD}}}]}},
            {{"type":"record","name":"To","fields":[{{"name":"to","type":"Card"}}]}}]"#
    );
    let declared = struct_type(&["FROM", "TO"], &struct_type(&["NO"], &SqlType::String));
    assert_eq!(read_avro(&union, Some(declared), b"\x02\x02a"), "/TO/NO=a");
    assert_eq!(read_avro(&union, None, b"\x02\x02a"), "/TO/TO/NO=a");
}

#[test]
fn avro_branch_may_have_a_field_named_after_another_branch() {
    let union = format!(
        r#"[{CARD},{{"type":"record","name":"Bank","fields":[{{"name":"card","type":"Card"}}]}}]"#
    );
    assert_eq!(read_avro(&union, None, b"\x02\x02a"), "/BANK/CARD/NO=a");
}

#[test]
fn recursive_avro_branch_is_read_as_text() {
    assert_eq!(read_avro(r#"["int","R"]"#, None, b"\x02\x00\x0e"), "/R=Struct{x=7}");
}

#[test]
fn avro_branch_without_a_declared_field_is_null() {
    let declared = struct_type(&["INT"], &SqlType::Integer);
    assert_eq!(read_avro(r#"["int","string"]"#, Some(declared), b"\x02\x02a"), "");
}

#[test]
fn older_avro_value_is_read_into_the_branch_with_its_name() {
    let union = format!(r#"["null",{CARD},{BANK}]"#);
    let nullable = format!(r#"["null",{CARD}]"#);
    assert_eq!(read_older_avro(&nullable, &union, b"\x02\x02a"), "/CARD/NO=a");
    assert_eq!(read_older_avro(&nullable, &union, b"\x00"), "");
    assert_eq!(read_older_avro(CARD, &union, b"\x02a"), "/CARD/NO=a");
    assert_eq!(read_older_avro(r#""int""#, r#"["long","int"]"#, b"\x0e"), "/INT=7");

    let old = r#"{"type":"array","items":"int"}"#;
    let new = r#"{"type":"array","items":["int","string"]}"#;
    assert_eq!(read_older_avro(old, new, b"\x02\x0e\x00"), "/INT=7");
}

#[test]
fn older_avro_value_is_promoted_to_a_branch() {
    let old = r#"["int","string"]"#;
    assert_eq!(read_older_avro(old, r#"["long","string"]"#, b"\x00\x0e"), "/LONG=7");
    assert_eq!(read_older_avro(old, r#"["double","string"]"#, b"\x00\x0e"), "/DOUBLE=7.0");
    assert_eq!(read_older_avro(old, r#"["int","bytes"]"#, b"\x02\x02a"), "/BYTES=YQ==");
    assert_eq!(read_older_avro(r#""bytes""#, old, b"\x02a"), "/STRING=a");
}

#[test]
fn avro_record_that_is_used_twice_is_resolved_for_each_column() {
    let schema = r#"{"type":"record","name":"Pair","fields":[
        {"name":"a","type":{"type":"record","name":"Item","fields":[{"name":"v","type":["int","string"]}]}},
        {"name":"b","type":"Item"}]}"#;
    let declared = SqlType::Struct(vec![
        ("A".to_owned(), struct_type(&["V"], &struct_type(&["INT"], &SqlType::Integer))),
        ("B".to_owned(), struct_type(&["V"], &SqlType::String)),
    ]);
    assert_eq!(read_avro(schema, Some(declared), b"\x00\x02\x00\x04"), "/A/V/INT=1 /B/V=2");
}

#[test]
fn declared_fields_of_avro_records_are_written_as_they_were_read() {
    let schema = avro_record(&format!("[{EMAIL},{PHONE}]"));
    for declared in [Some(struct_type(&["EMAIL", "PHONE"], &SqlType::String)), None] {
        let codec = codec_for(SchemaType::Avro, &[&schema], declared);
        let record = add_framing(1, b"\x02\x02a");
        let row = codec.read(&record).expect("a row");
        assert_eq!(codec.write(&row), Ok(record));
    }
}

#[test]
fn older_json_value_is_read_into_a_branch() {
    let old = r#"{"properties":{"x":{"type":"integer"}}}"#;
    let new = r#"{"properties":{"x":{"oneOf":[{"type":"string"},{"type":"integer"}]}}}"#;
    let codec = codec_for(SchemaType::Json, &[old, new], None);
    assert_eq!(leaves(codec.read(&add_framing(1, br#"{"x":7}"#))), "/CONNECT_UNION_FIELD_1=7");
}

#[test]
fn json_member_named_after_a_branch_is_read_next_to_other_members() {
    let declared = struct_type(&["CONNECT_UNION_FIELD_0"], &SqlType::String);
    let codec = codec_for(SchemaType::Json, &[r#"{"type":"object"}"#], Some(declared));
    let record = add_framing(1, br#"{"x":{"connect_union_field_0":"a","other":1}}"#);
    assert_eq!(leaves(codec.read(&record)), "/CONNECT_UNION_FIELD_0=a");
}

#[test]
fn json_decimal_string_that_is_not_base64_is_read_as_a_number() {
    let schema = r#"{"properties":{"x":{"type":"string","title":"org.apache.kafka.connect.data.Decimal",
        "connect.type":"bytes","connect.parameters":{"scale":"2"}}}}"#;
    let codec = codec_for(SchemaType::Json, &[schema], Some(SqlType::Decimal(6, 2)));
    assert_eq!(leaves(codec.read(&add_framing(1, br#"{"x":"12.50"}"#))), "=12.50");
}

/// Reads a message whose field 1 is "a" into the columns of a later version.
fn read_older_protobuf(old: &str, new: &str) -> String {
    let schema = |fields: &str| format!(r#"syntax = "proto3"; message M {{ {fields} }}"#);
    let codec = codec_for(SchemaType::Protobuf, &[&schema(old), &schema(new)], None);
    leaves(codec.read(&add_framing(1, b"\x00\x0a\x01a")))
}

#[test]
fn older_protobuf_field_is_read_into_the_oneof_that_it_moved_to() {
    let new = "oneof kind { string card = 1; string bank = 2; }";
    assert_eq!(read_older_protobuf("string card = 1;", new), "/CARD=a");
    assert_eq!(read_older_protobuf("oneof method { string card = 1; }", new), "/CARD=a");
}

#[test]
fn protobuf_oneof_is_read_after_its_index_changed() {
    let old = "oneof kind { string card = 1; }";
    let new = "oneof other { string note = 2; } oneof kind { string card = 1; }";
    assert_eq!(read_older_protobuf(old, new), "/CARD=a");
}

#[test]
fn added_protobuf_message_named_like_a_oneof_is_null_in_older_records() {
    let new = "string card = 1; Inner kind_0 = 2; message Inner { string card = 1; }";
    assert_eq!(read_older_protobuf("string card = 1;", new), "=a");
}

#[test]
fn missing_avro_fields_are_found_by_alias_or_get_their_default() {
    let record = |name: &str, fields: &str| {
        format!(r#"{{"type":"record","name":"{name}","fields":[{fields}]}}"#)
    };
    let old_inner = record("I", r#"{"name":"a","type":"int"}"#);
    let new_inner = record(
        "I",
        r#"{"name":"b","type":"long","aliases":["a"]},{"name":"c","type":"string","default":"x"}"#,
    );
    let old = record("R", &format!(r#"{{"name":"i","type":["null",{old_inner}]}}"#));
    let new = record(
        "R",
        &format!(
            r#"{{"name":"j","aliases":["i"],"type":["null",{new_inner}]}},
               {{"name":"day","type":{{"type":"int","logicalType":"date"}},"default":1}},
               {{"name":"price","default":"\u0001\u0000",
                 "type":{{"type":"bytes","logicalType":"decimal","precision":4,"scale":2}}}},
               {{"name":"either","type":["int","string"],"default":7}},
               {{"name":"list","type":{{"type":"array","items":"double"}},"default":[1.5]}},
               {{"name":"none","type":["null","int"],"default":null}}"#
        ),
    );
    let codec = codec_for(SchemaType::Avro, &[&old, &new], None);
    assert_eq!(
        leaves(codec.read(&add_framing(1, &[2, 10]))),
        "/B=5 /C=x =1970-01-02 =2.56 /INT=7 =1.5"
    );

    let renamed = record("R", r#"{"name":"y","type":"int","aliases":["x"]}"#);
    let versions = [&avro_record(r#""int""#)[..], &renamed];
    let codec = codec_for(SchemaType::Avro, &versions, Some(SqlType::Integer));
    assert_eq!(leaves(codec.read(&add_framing(2, &[10]))), "=5", "a writer newer than its column");
}

#[test]
fn missing_protobuf_fields_are_found_by_number_or_are_unset() {
    let old = r#"syntax = "proto3"; message R { int32 a = 1; int32 gone = 2; }"#;
    let new = r#"syntax = "proto3";
        message R { int64 b = 1; string reused = 2; int32 added = 3; optional int32 absent = 4; }"#;
    let codec = codec_for(SchemaType::Protobuf, &[old, new], None);
    assert_eq!(leaves(codec.read(&add_framing(1, &[0, 8, 5, 16, 6]))), "=5 = =0");
}

#[test]
fn a_column_outlives_the_name_of_its_field() {
    let versions = ["int32 x = 1;", "int32 y = 1;", "int32 y = 1; int32 z = 2;"]
        .map(|fields| format!(r#"syntax = "proto3"; message R {{ {fields} }}"#));
    let versions = versions.each_ref().map(String::as_str);
    let codec = codec_for(SchemaType::Protobuf, &versions, Some(SqlType::Integer));
    for id in 1..=3 {
        assert_eq!(leaves(codec.read(&add_framing(id, &[0, 8, 5]))), "=5", "schema {id}");
    }

    // The records' message is not the first one.
    let versions = ["int32 x = 1;", "int32 y = 1;"]
        .map(|fields| format!(r#"syntax = "proto3"; message A {{ }} message R {{ {fields} }}"#));
    let versions = versions.each_ref().map(String::as_str);
    let codec = codec_for(SchemaType::Protobuf, &versions, Some(SqlType::Integer));
    assert_eq!(leaves(codec.read(&add_framing(2, &[2, 2, 8, 5]))), "=5");

    // No version has both names.
    let versions =
        ["int32 a = 1;", "int32 c = 1; int32 b = 2;", "int32 c = 1; int32 d = 2;"].map(|fields| {
            format!(r#"syntax = "proto3"; message R {{ S x = 1; message S {{ {fields} }} }}"#)
        });
    let versions = versions.each_ref().map(String::as_str);
    let column = struct_type(&["A", "B"], &SqlType::Integer);
    let codec = codec_for(SchemaType::Protobuf, &versions, Some(column));
    let row = leaves(codec.read(&add_framing(3, &[0, 10, 4, 8, 5, 16, 6])));
    assert!(row.contains("A=5") && row.contains("B=6"), "{row}");

    let old = r#"{"type":"record","name":"R","fields":[{"name":"x","type":"int","default":7}]}"#;
    let new = r#"{"type":"record","name":"R","fields":[{"name":"y","type":"int"}]}"#;
    let codec = codec_for(SchemaType::Avro, &[old, new], Some(SqlType::Integer));
    assert_eq!(leaves(codec.read(&add_framing(2, &[10]))), "=7");
}

#[test]
fn a_widened_value_matters_only_if_its_column_is_used() {
    let protobuf = r#"syntax = "proto3"; message R { int64 x = 1; }"#;
    let json = r#"{"type":"object","properties":{"x":{"type":"integer"}}}"#;
    for (kind, schema, data) in [
        (SchemaType::Avro, &avro_record(r#""long""#)[..], &b"\x80\x80\x80\x80\x40"[..]),
        (SchemaType::Protobuf, protobuf, b"\0\x08\x80\x80\x80\x80\x40"),
        (SchemaType::Json, json, br#"{"x":8589934592}"#),
    ] {
        let codec = codec_for(kind, &[schema], Some(SqlType::Integer));
        let read = |is_used| codec.read_used(None, &add_framing(1, data), &[is_used]);
        assert!(read(true).is_err(), "{schema}");
        assert_eq!(read(false), Ok(Row::new()), "{schema}");
    }
}
