use super::*;
use crate::Error;

fn list(element: Field) -> Type {
    Type::List(Box::new(element))
}

fn schema() -> Schema {
    let decimal = |precision| Primitive::Decimal { precision, scale: 2 };
    let milliseconds = TimeUnit::Milliseconds;
    let microseconds = TimeUnit::Microseconds;
    let primitives = [
        Primitive::Boolean,
        Primitive::Int,
        Primitive::Long,
        Primitive::Float,
        Primitive::Double,
        Primitive::String,
        Primitive::Bytes,
        Primitive::Fixed(3),
        Primitive::Uuid,
        decimal(9),
        decimal(18),
        decimal(19),
        decimal(38),
        decimal(64),
        Primitive::Date,
        Primitive::Time { unit: milliseconds, is_utc: true },
        Primitive::Time { unit: microseconds, is_utc: false },
        Primitive::Timestamp { unit: milliseconds, is_utc: true },
        Primitive::Timestamp { unit: microseconds, is_utc: false },
    ];
    let leaves =
        (1..).zip(primitives).map(|(id, leaf)| Field::optional(format!("f{id}"), leaf).with_id(id));
    let pair = Type::Struct(vec![
        Field::required("left", list(Field::required("element", Primitive::Int))),
        Field::optional("right", Primitive::String),
    ]);
    let map = Type::Map(
        Box::new(Field::required("key", Primitive::String).with_id(31)),
        Box::new(Field::optional("value", list(Field::optional("element", pair))).with_id(32)),
    );
    let fields = vec![
        Field::required("id", Primitive::Long),
        Field::optional("leaves", Type::Struct(leaves.collect())),
        Field::optional("map", map).with_id(30),
    ];
    Schema { name: "row".to_owned(), fields }
}

/// Generates a deterministic pseudorandom value for the field.
fn random_value(field: &Field, state: &mut u64) -> Value {
    *state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
    let number = (*state >> 32) as i32;
    if field.is_optional && number % 5 == 0 {
        return Value::Null;
    }
    let items = 0..number.rem_euclid(4);
    match &field.kind {
        Type::Struct(fields) => {
            Value::Struct(fields.iter().map(|field| random_value(field, state)).collect())
        }
        Type::List(element) => Value::List(items.map(|_| random_value(element, state)).collect()),
        Type::Map(key, value) => Value::Map(
            items.map(|_| (random_value(key, state), random_value(value, state))).collect(),
        ),
        Type::Primitive(primitive) => match *primitive {
            Primitive::Boolean => Value::Boolean(number > 0),
            Primitive::Int
            | Primitive::Date
            | Primitive::Time { unit: TimeUnit::Milliseconds, .. } => Value::Int(number),
            Primitive::Long | Primitive::Time { .. } | Primitive::Timestamp { .. } => {
                Value::Long(*state as i64)
            }
            Primitive::Float => Value::Float(number as f32),
            Primitive::Double => Value::Double(number.into()),
            Primitive::String => Value::String("é".repeat(items.len())),
            Primitive::Bytes => Value::Bytes(vec![number as u8; items.len()]),
            Primitive::Fixed(length) => Value::Bytes(vec![number as u8; length as usize]),
            Primitive::Uuid => Value::Bytes(vec![number as u8; 16]),
            Primitive::Decimal { precision, .. } => {
                let largest = 10_i128.pow(precision.min(38)) - 1;
                Value::Decimal([largest, -largest, 0, i128::from(number % 300)][items.len()])
            }
        },
    }
}

fn rows(count: usize) -> Vec<Vec<Value>> {
    let schema = schema();
    let mut state = 1;
    (0..count)
        .map(|_| schema.fields.iter().map(|field| random_value(field, &mut state)).collect())
        .collect()
}

fn write(rows: &[Vec<Value>], codec: Codec, is_taken_early: bool) -> Vec<u8> {
    let metadata = vec![("owner".to_owned(), "test".to_owned())];
    let mut writer =
        Writer::new(schema(), &Options { codec, row_group_bytes: 100_000, metadata }).unwrap();
    let mut file = Vec::new();
    for row in rows {
        writer.append(row).unwrap();
        if is_taken_early {
            file.extend(writer.take());
            assert!(writer.buffered_bytes() < 100_000);
        }
    }
    let (rest, summary) = writer.finish().unwrap();
    file.extend(rest);
    assert_eq!((summary.row_count, summary.bytes), (rows.len() as u64, file.len() as u64));
    file
}

fn read(file: Vec<u8>) -> Vec<Vec<Value>> {
    Reader::new(file.into()).unwrap().map(Result::unwrap).collect()
}

#[test]
fn rows_of_all_types_round_trip_with_each_codec() {
    let rows = rows(1_000);
    for codec in [Codec::None, Codec::Snappy, Codec::Gzip, Codec::Zstd] {
        let file = write(&rows, codec, true);
        assert!(file == write(&rows, codec, false));
        let reader = Reader::new(file.clone().into()).unwrap();
        assert_eq!((reader.schema(), reader.metadata("owner")), (&schema(), Some("test")));
        assert!(read(file) == rows, "{codec:?}");
    }
}

#[test]
fn empty_file_is_valid() {
    assert!(read(write(&[], Codec::Snappy, false)).is_empty());
}

#[test]
fn rejected_row_leaves_no_trace() {
    let rows = rows(2);
    let options = Options::default();
    let mut plain = Writer::new(schema(), &options).unwrap();
    let mut tried = Writer::new(schema(), &options).unwrap();
    let entries = vec![(Value::String("a".to_owned()), Value::Null), (Value::Null, Value::Null)];
    let bad = [Value::Long(i64::MIN), Value::Null, Value::Map(entries)];
    for row in &rows {
        let error = Error::Row { path: "map.key".to_owned(), reason: "it is required and null" };
        assert_eq!(tried.append(&bad), Err(error));
        assert!(tried.append(&row[1..]).is_err());
        tried.append(row).unwrap();
        plain.append(row).unwrap();
    }
    assert_eq!(tried.finish(), plain.finish());
}

#[test]
fn summary_counts_nulls_and_bounds_all_but_nan() {
    let fields = vec![
        Field::optional("number", Primitive::Double).with_id(1),
        Field::required("texts", list(Field::required("element", Primitive::String))),
    ];
    let mut writer =
        Writer::new(Schema { name: "row".to_owned(), fields }, &Options::default()).unwrap();
    let text = |text: &str| Value::String(text.to_owned());
    writer
        .append(&[Value::Double(f64::NAN), Value::List(vec![text("z"), text("é"), text("a")])])
        .unwrap();
    for number in [Value::Double(2.0), Value::Null, Value::Double(-1.0)] {
        writer.append(&[number, Value::List(Vec::new())]).unwrap();
    }
    let info = |leaf: LeafSummary| {
        (leaf.id, leaf.is_repeated, leaf.value_count, leaf.null_count, leaf.nan_count, leaf.bounds)
    };
    let leaves: Vec<_> = writer.finish().unwrap().1.leaves.into_iter().map(info).collect();
    assert_eq!(
        leaves[0],
        (Some(1), false, 4, 1, 1, Some((Value::Double(-1.0), Value::Double(2.0))))
    );
    assert_eq!(leaves[1], (None, true, 6, 3, 0, Some((text("a"), text("é")))));
}

#[test]
fn schemas_that_parquet_cannot_hold_are_rejected() {
    let deep = (0..100)
        .fold(Primitive::Int.into(), |inner: Type, _| list(Field::required("element", inner)));
    let twice = Type::Struct(vec![Field::required("a", Primitive::Int); 2]);
    let scale = Primitive::Decimal { precision: 2, scale: 3 }.into();
    for kind in [Type::Struct(Vec::new()), deep, twice, scale, Primitive::Fixed(0).into()] {
        let schema =
            Schema { name: "row".to_owned(), fields: vec![Field::required("field", kind)] };
        assert!(matches!(Writer::new(schema, &Options::default()), Err(Error::Schema { .. })));
    }
}
