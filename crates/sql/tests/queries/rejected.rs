//! Records that do not fit a column or a topic. They are skipped and reported, and never altered.

use ottla_sql::datum::Datum;
use ottla_sql::engine::StatementPlan;
use ottla_sql::formats::codec::{Layout, codec};
use ottla_sql::formats::{Format, FormatKind};
use ottla_sql::json::Json;
use ottla_sql::parser::syntax::Expr;
use ottla_sql::types::SqlType;
use ottla_streams_core::record::Header;

use super::*;

/// Writes a value with one column type and reads it with another.
fn read_as(
    kind: FormatKind,
    value: &Datum,
    written: SqlType,
    read: SqlType,
) -> Result<Datum, String> {
    let format = Format::from(kind);
    let schemas: Arc<dyn Schemas> = Arc::new(MemorySchemas::default());
    let [writer, reader] = [written, read].map(|column| {
        let layout = Layout {
            columns: &[("V".to_owned(), column)],
            is_unwrapped: false,
            subject: "t-value",
        };
        if kind.uses_registry() {
            ottla_sql::formats::registered::ensure_registered(
                &format, &layout, "R", &*schemas, false,
            )
            .expect("a schema");
        }
        codec(&format, &layout, &schemas).expect("a codec")
    });
    let bytes = writer.write(std::slice::from_ref(value)).expect("a valid value");
    reader.read(&bytes).map(|mut row| row.remove(0))
}

#[test]
fn no_format_alters_a_value_that_does_not_fit() {
    let small = Datum::Bigint(-7);
    let large = Datum::Bigint(4_294_967_297);
    for kind in
        FormatKind::all().filter(|kind| !matches!(kind, FormatKind::None | FormatKind::Kafka))
    {
        assert_eq!(
            read_as(kind, &small, SqlType::Bigint, SqlType::Integer),
            Ok(Datum::Integer(-7)),
            "{kind}"
        );
        let read = read_as(kind, &large, SqlType::Bigint, SqlType::Integer);
        assert!(read.is_err(), "{kind}: {read:?}");
        if kind != FormatKind::Delimited {
            let [written, read] = [SqlType::Bigint, SqlType::Integer].map(SqlType::array);
            let read = read_as(kind, &Datum::array([large.clone()]), written, read);
            assert!(read.is_err(), "{kind}: {read:?}");
        }
        let read = read_as(kind, &Datum::Double(2.9), SqlType::Double, SqlType::Integer);
        // ksqlDB's own tests require that JSON without a schema drops the fraction.
        assert_eq!(read.ok(), (kind == FormatKind::Json).then_some(Datum::Integer(2)), "{kind}");
    }
    let binary = Datum::Bytes(Bytes::from_static(b"\xff"));
    assert!(read_as(FormatKind::Kafka, &binary, SqlType::Bytes, SqlType::String).is_err());
}

fn header(name: &str, value: impl Into<Bytes>) -> Header {
    (name.to_owned(), Some(value.into()))
}

#[test]
fn schema_id_headers_are_removed_from_rows_and_tombstones() {
    let query = run(&mut engine(), "CREATE TABLE t AS SELECT * FROM users;").expect("a query");
    let mut driver = TopologyTestDriver::new(&query.topology, &query.config, 0).expect("a driver");
    for value in [Some(Bytes::from("{}")), None] {
        let headers = vec![header("__key_schema_id", "id"), header("trace", "1")];
        driver
            .pipe_input("users", (Some(Bytes::from("0001")), value), 0, headers)
            .expect("a record");
    }
    let headers: Vec<_> =
        driver.read_output("T").into_iter().map(|record| record.headers).collect();
    assert_eq!(headers, [[header("trace", "1")], [header("trace", "1")]]);
}

#[test]
fn records_that_the_sink_would_reject_are_skipped() {
    let (mut engine, reported) = reporting_engine();
    engine.limits = Some(Arc::new(|_| {
        let limits = TopicLimits::default();
        limits.set(300, i64::MAX);
        limits.set_past_ms_max(10);
        limits.set_compacted(true);
        Arc::new(limits)
    }));
    let query =
        run(&mut engine, "CREATE STREAM s AS SELECT page, user_id FROM clicks;").expect("a query");
    let mut driver =
        TopologyTestDriver::new(&query.topology, &query.config, 100).expect("a driver");
    let key = Some(Bytes::from("/a"));
    for (key, timestamp, headers) in [
        (None, 100, Vec::new()),
        (key.clone(), 89, Vec::new()),
        (key.clone(), 100, vec![header("trace", vec![0; 300])]),
        (key, 100, Vec::new()),
    ] {
        driver
            .pipe_input("clicks", (key, Some(Bytes::from("{}"))), timestamp, headers)
            .expect("a record");
    }
    assert_eq!(driver.read_output("S").len(), 1);
    let reported = reported.lock().expect("not poisoned");
    assert_eq!(reported.len(), 3, "{reported:?}");
    for (message, reason) in reported.iter().zip(["is compacted", "in the past", "limit is 300"]) {
        assert!(message.contains(reason), "{message}");
    }
}

#[test]
fn tombstone_that_is_too_large_for_the_changelog_is_skipped() {
    let (mut engine, reported) = limited_engine(300, i64::MAX);
    let statements = "CREATE TABLE pages (page STRING PRIMARY KEY, n INT) WITH (KAFKA_TOPIC='clicks', VALUE_FORMAT='JSON');
                      CREATE TABLE t AS SELECT * FROM pages;";
    let query = run(&mut engine, statements).expect("a query");
    let mut driver = TopologyTestDriver::new(&query.topology, &query.config, 0).expect("a driver");
    driver
        .pipe_input("clicks", (Some(vec![b'x'; 300].into()), None), 0, Vec::new())
        .expect("a record");
    assert_eq!(driver.produced_topic_names(), Vec::<String>::new());
    assert_eq!(reported.lock().expect("not poisoned").len(), 1);
}

#[test]
fn size_limits_follow_the_querys_producer_settings() {
    let written = |setting: (&str, &str), keys: [Vec<u8>; 2]| {
        let (mut engine, _) = limited_engine(1000, i64::MAX);
        engine.settings.insert(setting.0.to_owned(), setting.1.to_owned());
        // Only runs of `x` can be compressed.
        engine.compressed_size =
            Some(|_, content| Some(content.iter().filter(|byte| **byte != b'x').count()));
        let query = run(&mut engine, "CREATE STREAM s AS SELECT page, user_id FROM clicks;")
            .expect("a query");
        let record =
            |key: Vec<u8>| ("clicks".to_owned(), (Some(key.into()), Some(Bytes::from("{}")), 0));
        output(&query, keys.map(record))
            .into_iter()
            .map(|(key, ..)| key.expect("a key")[0])
            .collect::<Vec<_>>()
    };
    assert_eq!(
        written(("producer.max.request.size", "300"), [vec![b'x'; 400], vec![b'y'; 10]]),
        b"y"
    );
    assert_eq!(written(("compression.type", "lz4"), [vec![b'x'; 2000], vec![b'y'; 2000]]), b"x");
}

#[test]
fn size_limits_follow_the_topics_codec() {
    for (topic_codec, expected) in [("producer", 1), ("gzip", 1), ("uncompressed", 0), ("lz4", 0)] {
        let (mut engine, _) = reporting_engine();
        engine.limits = Some(Arc::new(move |_| {
            let limits = TopicLimits::default();
            limits.set(1000, i64::MAX);
            limits.set_codec(topic_codec);
            Arc::new(limits)
        }));
        engine.settings.insert("compression.type".to_owned(), "gzip".to_owned());
        engine.compressed_size =
            Some(|codec, content| Some(if codec == "gzip" { 10 } else { content.len() }));
        let query = run(&mut engine, "CREATE STREAM s AS SELECT page, user_id FROM clicks;")
            .expect("a query");
        let record = (Some(vec![b'x'; 2000].into()), Some(Bytes::from("{}")), 0);
        assert_eq!(
            output(&query, [("clicks".to_owned(), record)]).len(),
            expected,
            "{topic_codec}"
        );
    }
}

fn declare(format: &str, name: &str, columns: &str) -> String {
    format!(
        "CREATE OR REPLACE STREAM {name} ({columns}) WITH (KAFKA_TOPIC='t', VALUE_FORMAT='{format}', PARTITIONS=1);"
    )
}

#[test]
fn generated_schemas_follow_appended_and_widened_columns() {
    for kind in [FormatKind::Avro, FormatKind::Protobuf] {
        let mut engine = engine();
        run(&mut engine, &declare(kind.name(), "s", "v INT"));
        run(&mut engine, &declare(kind.name(), "s", "v BIGINT, x STRING"));
        run(&mut engine, "ALTER STREAM s ADD COLUMN y INT;");
        let columns = [("V", SqlType::Bigint), ("X", SqlType::String), ("Y", SqlType::Integer)]
            .map(|(name, kind)| (name.to_owned(), kind));
        let layout = Layout { columns: &columns, is_unwrapped: false, subject: "t-value" };
        let codec = codec(&kind.into(), &layout, &engine.schemas).expect("a codec");
        let row = [Datum::Bigint(1 << 32), Datum::string("kept"), Datum::Integer(1)];
        assert_eq!(codec.read(&codec.write(&row).expect("a valid row")).expect("a row"), row);
    }
}

#[test]
fn column_that_another_owners_schema_lacks_is_not_written() {
    for format in ["AVRO", "PROTOBUF"] {
        let mut engine = engine();
        run(&mut engine, &declare(format, "owner", "v INT, w INT"));
        let schema = engine.schemas.latest("t-value");
        run(&mut engine, &declare(format, "s", "v INT"));
        run(&mut engine, &declare(format, "s", "v INT, x INT"));
        assert_eq!(engine.schemas.latest("t-value"), schema);

        let insert = |column: &str| {
            let values = [Expr::Literal(Datum::Integer(1))];
            engine.build_insert_record("S", &[column.to_owned()], &values, &engine.settings, 0)
        };
        assert!(insert("V").is_ok());
        assert!(insert("X").is_err_and(|error| error.message.contains("has no such field")));
        let parsed =
            engine.parse("INSERT INTO s SELECT v, w AS x FROM owner;").expect("a statement");
        assert!(
            engine
                .execute(&parsed[0])
                .is_err_and(|error| error.message.contains("has no such field"))
        );
    }
}

/// Inserts JSON rows into a stream whose subject has this schema. Returns the number of records
/// that were written, and the reported errors.
fn insert_into_schema(
    (format, kind, schema): (&str, SchemaType, &str),
    columns: &str,
    is_validated: bool,
    rows: &[&'static str],
) -> (usize, Vec<String>) {
    let (mut engine, reported) = reporting_engine();
    engine.limits = Some(Arc::new(move |_| {
        let limits = TopicLimits::default();
        limits.set_validated(false, is_validated);
        Arc::new(limits)
    }));
    engine.schemas.register("t-value", kind, schema).expect("a valid schema");
    let statements = format!(
        "{} CREATE STREAM input ({columns}) WITH (KAFKA_TOPIC='clicks', VALUE_FORMAT='JSON');
         INSERT INTO s SELECT * FROM input;",
        declare(format, "s", columns)
    );
    let query = run(&mut engine, &statements).expect("a query");
    let record = |row: &&'static str| ("clicks".to_owned(), (None, Some(Bytes::from(*row)), 0));
    let written = output(&query, rows.iter().map(record)).len();
    let reported = reported.lock().expect("not poisoned").clone();
    (written, reported)
}

#[test]
fn row_with_a_nested_value_that_the_schema_lacks_is_skipped() {
    let avro = r#"{"type":"record","name":"R","fields":[{"name":"v","type":["null",
        {"type":"record","name":"Inner","fields":[{"name":"a","type":["null","int"]}]}]}]}"#;
    let protobuf =
        r#"syntax = "proto3"; message R { Inner v = 1; } message Inner { int32 a = 1; }"#;
    for schema in [("AVRO", SchemaType::Avro, avro), ("PROTOBUF", SchemaType::Protobuf, protobuf)] {
        let rows = [r#"{"v":{"a":1,"b":2}}"#, r#"{"v":{"a":1}}"#];
        let (written, reported) =
            insert_into_schema(schema, "v STRUCT<a INT, b INT>", false, &rows);
        assert_eq!((written, reported.len()), (1, 1), "{reported:?}");
        assert!(reported[0].contains("Inner has no field B"), "{reported:?}");
    }
}

#[test]
fn row_that_is_not_a_valid_message_is_skipped() {
    let text = r#"syntax = "proto2";
        message R { required int32 id = 1; oneof kind { int32 a = 2; int32 b = 3; } }"#;
    let rows = [r#"{"a":1}"#, r#"{"id":1,"a":1,"b":2}"#, r#"{"id":1,"b":2}"#];
    let schema = ("PROTOBUF", SchemaType::Protobuf, text);
    let (written, reported) = insert_into_schema(schema, "id INT, a INT, b INT", false, &rows);
    assert_eq!((written, reported.len()), (1, 2), "{reported:?}");
    assert!(reported[0].contains("required field R.id"), "{reported:?}");
    assert!(reported[1].contains("more than one value"), "{reported:?}");
}

#[test]
fn row_that_a_validated_topic_would_reject_is_skipped() {
    let text = r#"{"type":"object","properties":{"V":{"type":"integer","minimum":0}}}"#;
    let schema = ("JSON_SR", SchemaType::Json, text);
    let rows = [r#"{"v":-1}"#, r#"{"v":1}"#];
    assert_eq!(insert_into_schema(schema, "v INT", false, &rows), (2, Vec::new()));
    let (written, reported) = insert_into_schema(schema, "v INT", true, &rows);
    assert_eq!((written, reported.len()), (1, 1), "{reported:?}");
    assert!(reported[0].contains("not valid for schema ID"), "{reported:?}");
}

#[test]
fn fraction_that_json_drops_from_a_used_column_is_reported() {
    let (mut engine, reported) = reporting_engine();
    let statements =
        "CREATE STREAM input (a INT, b INT) WITH (KAFKA_TOPIC='clicks', VALUE_FORMAT='JSON');
                      CREATE STREAM s AS SELECT a FROM input;";
    let query = run(&mut engine, statements).expect("a query");
    let rows = [r#"{"a":2.9,"b":1}"#, r#"{"a":3.0,"b":1.5}"#];
    let record = |row| ("clicks".to_owned(), (None, Some(Bytes::from(row)), 0));
    assert_eq!(output(&query, rows.map(record)).len(), 2);
    let reported = reported.lock().expect("not poisoned");
    assert_eq!(reported.len(), 1, "{reported:?}");
    assert!(reported[0].contains("fraction of the number 2.9"), "{reported:?}");
}

#[test]
fn value_is_written_in_the_unit_and_range_of_an_existing_avro_field() {
    let written = |avro: &str, kind: SqlType, value: Datum| {
        let schemas: Arc<dyn Schemas> = Arc::new(MemorySchemas::default());
        let schema =
            format!(r#"{{"type":"record","name":"R","fields":[{{"name":"v","type":{avro}}}]}}"#);
        schemas.register("t-value", SchemaType::Avro, &schema).expect("a valid schema");
        let [writer, reader] = [kind, SqlType::String].map(|kind| {
            let columns = &[("V".to_owned(), kind)];
            let layout = Layout { columns, is_unwrapped: false, subject: "t-value" };
            codec(&FormatKind::Avro.into(), &layout, &schemas).expect("a codec")
        });
        let bytes = writer.write(&[value]).ok()?;
        Some(reader.read(&bytes).expect("a row")[0].to_string())
    };
    let micros = r#"{"type":"long","logicalType":"timestamp-micros"}"#;
    let decimal = r#"{"type":"bytes","logicalType":"decimal","precision":4,"scale":2}"#;
    for (avro, kind, value, expected) in [
        (micros, SqlType::Timestamp, Datum::Timestamp(5), Some("5000")),
        (micros, SqlType::Bigint, Datum::Bigint(5), Some("5")),
        (micros, SqlType::Time, Datum::Time(5), None),
        (decimal, SqlType::Bigint, Datum::Bigint(99), Some("99.00")),
        (decimal, SqlType::Bigint, Datum::Bigint(100), None),
        (r#""float""#, SqlType::Bigint, Datum::Bigint(16_777_217), None),
        (r#""double""#, SqlType::Bigint, Datum::Bigint((1 << 53) + 1), None),
    ] {
        assert_eq!(written(avro, kind, value).as_deref(), expected, "{avro}");
    }
}

#[test]
fn stored_query_whose_schema_lacks_a_column_keeps_writing_rows() {
    let (mut engine, reported) = reporting_engine();
    run(&mut engine, &declare("AVRO", "owner", "v INT"));
    run(&mut engine, &declare("AVRO", "s", "v INT, x INT"));
    run(
        &mut engine,
        "CREATE STREAM input (v INT, x INT) WITH (KAFKA_TOPIC='clicks', VALUE_FORMAT='JSON');",
    );
    let parsed = engine.parse("INSERT INTO s SELECT * FROM input;").expect("a statement");
    // This statement is rejected today, so its plan is derived from one with the same schema.
    let valid = engine.parse("INSERT INTO owner SELECT v FROM input;").expect("a statement");
    let stored = engine.clone().plan(&valid[0]).expect("a plan").to_json().to_string();
    let stored = Json::parse_exact(stored.replace("OWNER", "S")).expect("JSON");
    let plan = StatementPlan::from_json(&stored).expect("a plan");
    let executed = engine.execute_plan(&parsed[0], &plan).expect("a stored query");
    let StatementOutcome::Query(query) = executed.outcome else { panic!("expected a query") };
    let record = |row| ("clicks".to_owned(), (None, Some(Bytes::from(row)), 0));
    assert_eq!(output(&query, [r#"{"v":1,"x":2}"#, r#"{"v":1}"#].map(record)).len(), 2);
    let reported = reported.lock().expect("not poisoned");
    assert_eq!(reported.len(), 1, "{reported:?}");
    assert!(reported[0].contains("Column `X` was not written"), "{reported:?}");
}
