//! The names and types that PostgreSQL's language infers for a topic, and changes of its schema.

use ottla_sql::types::column_list;
use ottla_sql::undeclared::{InferredSource, Sample, TopicDescription};

use super::*;

const SAMPLE: [&str; 2] = [
    r#"{"anonymousId":"a","at":"2024-01-01T10:00:00.000001+02:00","local":"2024-01-01T10:00:00","Page":{"URL":"/"}}"#,
    r#"{"anonymousID":"b","at":"2024-01-01T08:00:00Z"}"#,
];

fn records(values: &[&str]) -> Vec<(String, TestRecord)> {
    values.iter().map(|value| test_record(&("events", b"k", value, 0))).collect()
}

fn inferred(values: &[&str], language: Language) -> InferredSource {
    inferred_from(&records(values), &MemorySchemas::default(), language)
}

fn inferred_from(
    records: &[(String, TestRecord)],
    schemas: &dyn Schemas,
    language: Language,
) -> InferredSource {
    let mut sample = Sample::default();
    input_records(records).for_each(|record| sample.add(&record));
    let topic = TopicDescription {
        name: "events".to_owned(),
        partitions: 1,
        replicas: 1,
        is_compacted: Some(false),
    };
    InferredSource::new("EVENTS", &topic, sample, schemas, language).expect("a source")
}

/// Runs a query over `values`, with the columns of [`SAMPLE`].
fn rows(select: &str, values: &[&str]) -> Result<Vec<String>, String> {
    let mut engine = engine();
    engine
        .catalog
        .sources
        .insert("EVENTS".to_owned(), inferred(&SAMPLE, Language::Postgresql).source);
    select_rows(&engine, select, &records(values))
}

#[test]
fn only_postgresql_keeps_spellings_and_infers_times() {
    let columns = |values: &[&str], language| {
        column_list(&inferred(values, language).source.columns).replace('`', "")
    };
    assert_eq!(
        columns(&SAMPLE, Language::Postgresql),
        "rowkey STRING KEY, anonymousId STRING, at TIMESTAMPTZ, local STRING, Page STRUCT<URL STRING>"
    );
    assert_eq!(
        columns(&SAMPLE, Language::Ksqldb),
        "ROWKEY STRING KEY, ANONYMOUSID STRING, AT STRING, LOCAL STRING, PAGE STRUCT<URL STRING>"
    );
    let mixed = [SAMPLE[1], r#"{"at":"soon"}"#];
    assert!(columns(&mixed, Language::Postgresql).ends_with("at STRING"));
}

#[test]
fn unquoted_names_find_fields_in_any_case() {
    let select = "SELECT anonymousid, page->url, at::text FROM events ORDER BY at;";
    assert_eq!(
        rows(select, &SAMPLE).expect(select),
        ["b|null|2024-01-01 08:00:00+00", "a|/|2024-01-01 08:00:00.000001+00"]
    );
}

#[test]
fn later_value_that_is_no_time_with_an_offset_fails_the_queries_that_read_it() {
    for value in [r#""2024-01-01T10:00:00""#, r#""2024-01-01""#, r#""soon""#, "1704103200000"] {
        let record = format!(r#"{{"anonymousId":"c","at":{value}}}"#);
        let error = rows("SELECT at FROM events;", &[&record]).expect_err(value);
        assert!(error.contains("does not fit the inferred type TIMESTAMPTZ"), "{error}");
        assert_eq!(rows("SELECT anonymousId FROM events;", &[&record]).expect(value), ["c"]);
    }
}

#[test]
fn declaration_reads_the_same_rows() {
    let declaration = inferred(&SAMPLE, Language::Postgresql).declaration();
    let mut engine = engine();
    engine.topics.insert("events".to_owned(), TopicSize { partitions: 1, replicas: 1 });
    run(&mut engine, &declaration);
    let select = "SELECT rowkey, anonymousId, at, local, page->url FROM events;";
    let sampled = &SAMPLE[..1];
    assert_eq!(
        select_rows(&engine, select, &records(sampled)).expect(&declaration),
        rows(select, sampled).expect(select)
    );
}

/// A schema, and the body of a record that has it.
type Version<'a> = (&'a str, &'a [u8]);

fn register(
    engine: &Engine,
    kind: SchemaType,
    (schema, body): Version<'_>,
) -> (String, TestRecord) {
    let id = engine.schemas.register("events-value", kind, schema).expect(schema);
    let value = ottla_sql::formats::codec::add_framing(id, body);
    ("events".to_owned(), (None, Some(value), 0))
}

/// Creates a view while the topic has `first`. Returns its row for `later`, unless that fails.
fn row_after_change(
    kind: SchemaType,
    first: Version<'_>,
    later: Version<'_>,
    select: &str,
) -> Option<String> {
    let (mut engine, reported) = reporting_engine();
    // A later version has the lower ID if another subject had it first.
    engine.schemas.register("other-value", kind, later.0).expect(later.0);
    let first = register(&engine, kind, first);
    let source = inferred_from(&[first], &*engine.schemas, Language::Postgresql).source;
    engine.topics.insert("events".to_owned(), TopicSize { partitions: 1, replicas: 1 });
    engine.inferred.insert(source.name.clone(), source);
    let create = format!("CREATE MATERIALIZED VIEW v AS {select};");
    let view = run_planned(&mut engine, &create).expect("a query");
    let row = texts(&view_output(&view, &[register(&engine, kind, later)])).pop();
    let reported = reported.lock().expect("not poisoned").join("\n");
    assert_eq!(row.is_none(), reported.contains("CREATE OR REPLACE"), "{select}: {reported}");
    row.map(|row| row.trim_start_matches("null ").to_owned())
}

#[test]
fn view_follows_a_later_schema_or_fails() {
    let protobuf = |n: &str, a: &str| {
        format!(
            "syntax = \"proto3\"; message R {{ {n} A a = 2; }} message A {{ int32 x = 1; {a} }}"
        )
    };
    let avro = |n: &str, a: &str| {
        let a =
            format!(r#"{{"type":"record","name":"A","fields":[{{"name":"x","type":"int"}}{a}]}}"#);
        format!(r#"{{"type":"record","name":"R","fields":[{n}{{"name":"a","type":{a}}}]}}"#)
    };
    let json = |n: &str, a: &str| {
        let a = format!(r#"{{"type":"object","properties":{{"x":{{"type":"integer"}}{a}}}}}"#);
        format!(r#"{{"type":"object","properties":{{{n}"a":{a}}}}}"#)
    };
    let check = |kind, first: Version<'_>, later: Version<'_>, expected: [Option<&str>; 3]| {
        for (column, expected) in ["n", "a->x", "a->y"].into_iter().zip(expected) {
            let select = format!("SELECT {column} AS c FROM (SELECT * FROM events) e");
            let expected = expected.map(|value| format!(r#"{{"c":{value}}}"#));
            assert_eq!(
                row_after_change(kind, first, later, &select),
                expected,
                "{column}: {}",
                later.0
            );
        }
        let whole = row_after_change(kind, first, later, "SELECT * FROM events");
        assert_eq!(whole.is_some(), expected.iter().all(Option::is_some), "{}", later.0);
    };
    let all = [Some("1"), Some("2"), Some("3")];
    let without_n = [None, Some("2"), Some("3")];
    let without_y = [Some("1"), Some("2"), None];

    let body = b"\0\x08\x01\x12\x04\x08\x02\x10\x03";
    let first = protobuf("int32 n = 1;", "int32 y = 2;");
    for (n, y, body, expected) in [
        ("int64 n = 1;", "int64 renamed = 2; bool z = 3;", &body[..], all),
        ("", "int32 y = 2;", b"\0\x12\x04\x08\x02\x10\x03", without_n),
        ("string n = 1;", "int32 y = 2;", b"\0\x0a\x0201\x12\x04\x08\x02\x10\x03", without_n),
        ("int32 n = 1;", "", b"\0\x08\x01\x12\x02\x08\x02", without_y),
    ] {
        check(SchemaType::Protobuf, (&first, b"\0"), (&protobuf(n, y), body), expected);
    }

    let n = r#"{"name":"n","type":"int"},"#;
    let first = avro(n, r#",{"name":"y","type":"int","default":0}"#);
    for (y, expected) in [
        (r#",{"name":"z","type":"long","aliases":["y"]}"#, all),
        (r#",{"name":"y","type":["int","string"]}"#, without_y),
        (r#",{"name":"z","type":"int"}"#, without_y),
        (r#",{"name":"y","type":{"type":"int","logicalType":"date"}}"#, without_y),
    ] {
        let body = if y.contains("string") { &[2, 4, 0, 6][..] } else { &[2, 4, 6] };
        check(SchemaType::Avro, (&first, &[0; 3]), (&avro(n, y), body), expected);
    }

    let n = r#""n":{"type":"integer"},"#;
    let first = json(n, r#","y":{"type":"integer"}"#);
    let later = json(n, r#","z":{"type":"integer"}"#);
    check(SchemaType::Json, (&first, b"{}"), (&later, br#"{"n":1,"a":{"x":2,"z":3}}"#), without_y);
}

#[test]
fn view_fails_instead_of_converting_an_added_branch() {
    let record = |name: &str, kind: &str| {
        format!(
            r#"{{"type":"record","name":"{name}","fields":[{{"name":"{name}x","type":{kind}}}]}}"#
        )
    };
    let [a, b, c] = ["A", "B", "C"].map(|name| record(name, r#""int""#));
    for (first, later, is_readable) in [
        (r#""int","string""#.to_owned(), r#""long","string""#.to_owned(), false),
        (format!(r#"{a},"null""#), format!(r#"{a},"null",{b}"#), false),
        (format!("{a},{b}"), format!("{a},{b},{c}"), true),
    ] {
        let [first, later] = [first, later].map(|branches| record("R", &format!("[{branches}]")));
        let select = "SELECT * FROM events";
        let row = row_after_change(SchemaType::Avro, (&first, &[0, 2]), (&later, &[0, 2]), select);
        assert_eq!(row.is_some(), is_readable, "{later}");
    }
}

#[test]
fn earlier_schema_may_lack_a_column_whatever_its_id() {
    let mut engine = engine();
    let kind = SchemaType::Protobuf;
    let later = "syntax = \"proto3\"; message R { int32 n = 1; optional int32 m = 2; }";
    engine.schemas.register("other-value", kind, later).expect(later);
    let earlier = "syntax = \"proto3\"; message R { int32 n = 1; }";
    let records = [(earlier, &b"\0\x08\x01"[..]), (later, b"\0\x10\x02")]
        .map(|version| register(&engine, kind, version));
    let source = inferred_from(&records, &*engine.schemas, Language::Postgresql).source;
    engine.catalog.sources.insert(source.name.clone(), source);
    let select = "SELECT n, m FROM events;";
    assert_eq!(select_rows(&engine, select, &records).expect(select), ["1|null", "0|2"]);
}

#[test]
fn debezium_times_keep_their_unit() {
    let mut engine = engine();
    let field = |name: &str, kind: &str| {
        format!(
            r#"{{"name":"{name}","type":{{"type":"long","connect.name":"io.debezium.time.{kind}"}}}}"#
        )
    };
    let fields = [field("a", "MicroTimestamp"), field("b", "Timestamp")].join(",");
    let schema = format!(r#"{{"type":"record","name":"R","fields":[{fields}]}}"#);
    let records = [register(&engine, SchemaType::Avro, (&schema, &[2, 2]))];
    let source = inferred_from(&records, &*engine.schemas, Language::Postgresql).source;
    engine.catalog.sources.insert(source.name.clone(), source);
    let select = "SELECT a::text, b::text FROM events;";
    let expected = "1970-01-01 00:00:00.000001|1970-01-01 00:00:00.001";
    assert_eq!(select_rows(&engine, select, &records).expect(select), [expected]);
}
