//! Tests for the output formats.

use super::*;

const STEM: &str = "topics/t/partition=0/t+0+0000000000";

#[tokio::test]
async fn keys_and_headers_are_stored_with_values_and_tombstones_separately() {
    let formats = format!("keys.format.class={JSON} headers.format.class={JSON}");
    let mut sink = Sink::new(&format!(
        "store.kafka.keys=true store.kafka.headers=true behavior.on.null.values=write {formats}"
    ));
    let with_header = |value| {
        let headers = vec![Header { key: "h".to_owned(), value }];
        ConnectRecord { key: SchemaAndValue::string("k"), headers, ..record(0, 1, "a") }
    };
    let number = SchemaAndValue::new(Schema::new(SchemaType::Int32), Value::Int32(7));
    let records =
        [with_header(number), with_header(SchemaAndValue::NULL), tombstone(), tombstone()];
    assert_eq!(sink.put(records).await, [1]);
    let mut objects = BTreeMap::new();
    for key in sink.keys() {
        objects.insert(key.replace(STEM, ""), sink.text(&key).await);
    }
    let expected = [
        (".json", "{\"id\":0,\"kind\":\"a\"}\n"),
        (".keys.json", "\"k\"\n"),
        (".headers.json", "{\"headers\":[{\"key\":\"h\",\"value\":\"7\"}]}\n"),
        ("topics/t/tombstone/t+0+0000000002.keys.json", "\"gone\"\n\"gone\"\n"),
        ("topics/t/tombstone/t+0+0000000002.headers.json", "{\"headers\":[]}\n{\"headers\":[]}\n"),
    ];
    assert_eq!(objects, expected.map(|(key, text)| (key.to_owned(), text.to_owned())).into());
}

#[tokio::test]
async fn undeclared_properties_are_stored_as_they_were_in_one_json_file() {
    let mut sink = Sink::new("");
    let with = |(name, json): (&str, &str)| {
        let parameters = vec![(ottla_connect_api::data::UNDECLARED.to_owned(), "true".to_owned())];
        let property = Schema { parameters, ..Schema::optional(SchemaType::String) };
        let schema = Arc::new(Schema::structure(vec![Field::new(name, property)]));
        let values = vec![Value::String(json.to_owned())];
        let row = Value::Struct(Struct { schema: Arc::clone(&schema), values });
        ConnectRecord { value: SchemaAndValue::new(schema, row), ..record(0, 1, "a") }
    };
    assert!(sink.put([("a", "\"x\""), ("b", "[1]"), ("c", "2")].map(with)).await.is_empty());
    let text = sink.text(&format!("{STEM}.json")).await;
    assert_eq!(text, "{\"a\":\"x\"}\n{\"b\":[1]}\n{\"c\":2}\n");
}

#[tokio::test]
async fn null_values_are_rejected_or_ignored() {
    let dlq_settings = "errors.tolerance=all errors.deadletterqueue.topic.name=dead";
    for (behavior, more, rejected) in
        [("fail", "", vec![0]), ("ignore", "", vec![]), ("ignore", dlq_settings, vec![0])]
    {
        let mut sink = Sink::new(&format!("behavior.on.null.values={behavior} {more}"));
        assert_eq!(sink.put([tombstone()]).await, rejected);
        assert_eq!(sink.committable().await, Some(1));
    }
}

#[tokio::test]
async fn bytes_are_separated_and_compressed() {
    let settings = "flush.size=2 format.bytearray.separator=; s3.compression.type=gzip";
    let mut sink = Sink::new(&format!("format.class={BYTES} {settings}"));
    let record = |value| ConnectRecord::new("t", SchemaAndValue { schema: None, value });
    let values = [Value::Bytes("a".into()), text("no bytes"), Value::Bytes("b".into())];
    assert_eq!(sink.put(values.map(record)).await, [1]);
    let object = sink.store.get(&format!("{STEM}.bin.gz")).await.unwrap();
    let mut plain = String::new();
    flate2::read::GzDecoder::new(&*object).read_to_string(&mut plain).unwrap();
    assert_eq!(plain, "a;b;");
}

#[tokio::test]
async fn avro_has_the_converters_schema_and_the_same_bytes_each_time() {
    let mut objects = Vec::new();
    for _ in 0..2 {
        let mut sink = Sink::new(&format!("format.class={AVRO} avro.codec=snappy"));
        sink.put(plain(0..3)).await;
        objects.push(sink.store.get(&format!("{STEM}.avro")).await.unwrap());
    }
    assert_eq!(objects[0], objects[1]);
    let mut reader = avro::Reader::new(&objects[0], 1000).unwrap();
    let fields = r#"[{"name":"id","type":"int"},{"name":"kind","type":"string"}]"#;
    let schema = format!(
        r#"{{"type":"record","name":"Row","fields":{fields},"connect.version":1,"connect.name":"Row"}}"#
    );
    assert_eq!(reader.schema(), schema);
    assert_eq!(
        reader.next(),
        Some(Ok(avro::Block { count: 3, bytes: b"\0\x02a\x02\x02a\x04\x02a".to_vec() }))
    );
}

#[tokio::test]
async fn parquet_has_logical_types_and_rejects_non_structs() {
    use parquet::Value as Cell;
    let mut sink = Sink::new(&format!("format.class={PARQUET} flush.size=1"));
    let int = || Arc::new(Schema::new(SchemaType::Int8));
    let priced = |scale| {
        let fields = vec![
            ("day", Schema::logical(logical::DATE, 0), Value::Date(-86_400_000)),
            (
                "price",
                Schema::logical(logical::DECIMAL, 2),
                Value::Decimal(Decimal { unscaled: -150, scale }),
            ),
            (
                "counts",
                Schema::map(int(), int()),
                Value::Map(vec![(Value::Int8(1), Value::Int8(2))]),
            ),
        ];
        record_of(1, fields)
    };
    let records = [priced(2), priced(3), ConnectRecord::new("t", SchemaAndValue::string("text"))];
    assert_eq!(sink.put(records).await, [1, 2]);
    let reader =
        parquet::Reader::new(sink.store.get(&format!("{STEM}.snappy.parquet")).await.unwrap())
            .unwrap();
    assert_eq!(
        reader.schema().fields[1].kind,
        parquet::Primitive::Decimal { precision: 64, scale: 2 }.into()
    );
    let counts = Cell::List(vec![Cell::Struct(vec![Cell::Int(1), Cell::Int(2)])]);
    assert_eq!(Vec::from_iter(reader), [Ok(vec![Cell::Int(-1), Cell::Decimal(-150), counts])]);
}

#[tokio::test]
async fn a_projection_never_changes_or_drops_a_value() {
    let number = |name, value| (name, Schema::optional(SchemaType::Int32), value);
    let with_default = Schema { default: Some(Value::Int32(7)), ..Schema::new(SchemaType::Int32) };
    let float = ("a", Schema::new(SchemaType::Float32), Value::Float32(0.0));
    let cases = [
        (number("a", Value::Null), number("b", Value::Int32(1)), r#"{"b":1}"#),
        (("a", with_default, Value::Int32(1)), number("a", Value::Null), r#"{"a":null}"#),
        (float, number("a", Value::Int32(16_777_217)), r#"{"a":16777217}"#),
    ];
    for (mode, version) in [("BACKWARD", 1), ("BACKWARD", 2), ("FORWARD", 2), ("FORWARD", 3)] {
        for (first, second, expected) in cases.clone() {
            let mut sink = Sink::new(&format!("flush.size=2 schema.compatibility={mode}"));
            let second = record_of(version, vec![second]);
            sink.put([record_of(2, vec![first]), second.clone(), second]).await;
            let stored = sink.text("topics/t/partition=0/t+0+0000000001.json").await;
            assert_eq!(Vec::from_iter(stored.lines()), [expected; 2]);
        }
    }
}

#[tokio::test]
async fn null_becomes_the_default_only_on_request() {
    for format in [JSON, AVRO, PARQUET] {
        let mut counts = Vec::new();
        for setting in ["", "replace.null.with.default=true"] {
            let mut sink = Sink::new(&format!(
                "format.class={format} parquet.codec=none flush.size=1 {setting}"
            ));
            sink.put([record(0, 2, "a")]).await;
            counts.push(sink.text(&sink.keys()[0]).await.matches("none").count());
        }
        assert!(counts[0] < counts[1], "{format}: {counts:?}");
    }
}

/// Returns a record with the number 19.99, timestamps and a date in Debezium's types.
fn precise_record() -> ConnectRecord {
    let parts = [("scale", SchemaType::Int32), ("value", SchemaType::Bytes)];
    let parts = parts.map(|(name, kind)| Field::new(name, Schema::new(kind)));
    let variable = Schema::structure(parts.into()).named("io.debezium.data.VariableScaleDecimal");
    let values = vec![Value::Int32(2), Value::Bytes(vec![7, 207].into())];
    let price = Value::Struct(Struct { schema: Arc::new(variable.clone()), values });
    let local = Schema::new(SchemaType::Int64).named("io.debezium.time.MicroTimestamp");
    let zoned = Schema::new(SchemaType::String).named("io.debezium.time.ZonedTimestamp");
    let coarse = Schema::new(SchemaType::Int64).named("io.debezium.time.Timestamp");
    let day = Schema::new(SchemaType::Int32).named("io.debezium.time.Date");
    let fields = vec![
        ("price", variable, price),
        ("at", local, Value::Int64(1_709_210_096_123_456)),
        ("sent", zoned, Value::String("1970-01-01T00:00:00.000001Z".to_owned())),
        ("seen", coarse, Value::Int64(2)),
        ("day", day, Value::Int32(19_782)),
    ];
    record_of(1, fields)
}

#[tokio::test]
async fn only_a_new_archive_stores_a_variable_scale_decimal_as_a_number() {
    for (is_new, expected) in [(true, "19.99"), (false, r#"{"scale":2,"value":"B88="}"#)] {
        let mut sink = Sink::new("flush.size=1");
        if !is_new {
            sink.store.put("topics/t/partition=1/old.json", "{}".into()).await.unwrap();
        }
        assert!(sink.put([precise_record()]).await.is_empty());
        let text = sink.text(&format!("{STEM}.json")).await;
        assert!(text.starts_with(&format!(r#"{{"price":{expected},"#)), "{text}");
        assert_eq!(sink.store.keys().contains(&"topics/_native-types/t".to_owned()), is_new);
    }
}

#[tokio::test]
async fn a_decimal_that_is_added_to_a_new_archive_is_a_number() {
    let mut first = Sink::new("flush.size=1");
    first.put(plain(0..1)).await;
    let restarted = Sink::on(&first.store, "flush.size=1", 2);
    for (offset, mut sink) in [(1, first), (2, restarted)] {
        assert!(sink.put([precise_record()]).await.is_empty());
        let text = sink.text(&format!("topics/t/partition=0/t+0+{offset:010}.json")).await;
        assert!(text.starts_with(r#"{"price":19.99,"#), "{text}");
    }
}

#[tokio::test]
async fn parquet_and_directories_understand_precise_types() {
    use parquet::Value as Cell;
    let by_day = "partitioner.class=io.confluent.connect.storage.partitioner.DailyPartitioner \
        locale=en timezone=UTC timestamp.extractor=RecordField timestamp.field=at flush.size=1";
    let stem = "topics/t/year=2024/month=02/day=29/t+0+0000000000";
    let mut sink = Sink::new(&format!("format.class={AVRO} {by_day} timestamp.field=day"));
    assert!(sink.put([precise_record()]).await.is_empty());
    assert!(sink.text(&format!("{stem}.avro")).await.contains("19.99"));

    let mut sink = Sink::new(&format!("format.class={PARQUET} {by_day}"));
    assert!(sink.put([precise_record()]).await.is_empty());
    let object = sink.store.get(&format!("{stem}.snappy.parquet")).await.unwrap();
    let reader = parquet::Reader::new(object).unwrap();
    for (index, is_utc) in [(1, false), (2, true)] {
        let kind = parquet::Primitive::Timestamp { unit: parquet::TimeUnit::Microseconds, is_utc };
        assert_eq!(reader.schema().fields[index].kind, kind.into());
    }
    let unit = parquet::TimeUnit::Milliseconds;
    let coarse = parquet::Primitive::Timestamp { unit, is_utc: false };
    assert_eq!(reader.schema().fields[3].kind, coarse.into());
    assert_eq!(reader.schema().fields[4].kind, parquet::Primitive::Date.into());
    let mut row = vec![Cell::String("19.99".into()), Cell::Long(1_709_210_096_123_456)];
    row.extend([Cell::Long(1), Cell::Long(2), Cell::Int(19_782)]);
    assert_eq!(Vec::from_iter(reader), [Ok(row)]);
}
