//! The `AVRO` format. Generated schemas match those of Kafka Connect.

mod decode;
mod encode;
mod evolution;
mod unions;

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError};

use bytes::Bytes;
use ottla_registry::decoding::Budget;
use ottla_registry::framing::{Framed, SchemaId};
use ottla_registry::model::{LogicalType, Meaning, PREFERRED_CONNECT_NAME};
use ottla_registry::schema::avro::binary::TopLevelBytes;
use ottla_registry::schema::avro::{AvroSchema, Kind, TypeId};

use super::Format;
use super::codec::{Codec, Layout, add_framing, parse_framing};
use super::reader_schema::EarlierVersions;
use super::registered::{VARIABLE_DECIMAL, datum_to_row, row_to_datum, writer_schema};
use super::text_encoding::TextEncoding;
use crate::datum::{Datum, Row};
use crate::error::{Error, Result};
use crate::json::{self, Json};
use crate::schemas::{NO_SCHEMA, RegisteredSchema, Schemas, find};
use crate::types::SqlType;
use decode::decode;
use encode::encode_payload;
use unions::Resolution;

/// Default name of the Avro record for values.
pub const VALUE_RECORD: &str = "io.confluent.ksql.avro_schemas.KsqlDataSourceSchema";

pub(super) fn parse(schema: &RegisteredSchema) -> std::result::Result<AvroSchema, String> {
    AvroSchema::parse(&schema.text, &schema.dependencies, false).map_err(|error| error.to_string())
}

fn meaning(schema: &AvroSchema, id: TypeId) -> Option<Meaning> {
    LogicalType::from_avro(schema.attributes(id)).map(|logical| logical.meaning)
}

/// Like [`meaning`], for PostgreSQL's `timestamp`, which is also inferred for Debezium's timestamps.
fn local_timestamp_meaning(schema: &AvroSchema, id: TypeId) -> Option<Meaning> {
    let named = || LogicalType::from_avro_connect_name(schema.attributes(id));
    meaning(schema, id).or_else(|| Some(named()?.meaning))
}

/// Returns the scale if the type is a decimal.
fn decimal_scale(schema: &AvroSchema, id: TypeId) -> Option<i32> {
    match meaning(schema, id)? {
        Meaning::Decimal { scale, .. } => scale,
        _ => None,
    }
}

/// Generates the Avro schema for the columns.
pub fn generate_schema(layout: &Layout<'_>, record: &str) -> String {
    match layout.columns {
        [(_, kind)] if layout.is_unwrapped => type_json(kind, record).to_string(),
        columns => record_json(columns, record).to_string(),
    }
}

fn record_json(columns: &[(String, SqlType)], full_name: &str) -> Json {
    let (namespace, name) = full_name.rsplit_once('.').unwrap_or(("", full_name));
    let field = |(field, kind): &(String, SqlType)| {
        Json::object([
            ("name", json::text(field)),
            ("type", nullable(kind, &format!("{full_name}_{field}"))),
            ("default", Json::Null),
        ])
    };
    let mut members = vec![("type", json::text("record")), ("name", json::text(name))];
    if !namespace.is_empty() {
        members.push(("namespace", json::text(namespace)));
    }
    members.push(("fields", Json::Array(columns.iter().map(field).collect())));
    members.push(("connect.name", json::text(full_name)));
    Json::object(members)
}

fn nullable(kind: &SqlType, name: &str) -> Json {
    Json::Array(vec![json::text("null"), type_json(kind, name)])
}

fn logical(base: &str, name: &str, logical: &str) -> Json {
    Json::object([
        ("type", json::text(base)),
        ("connect.version", json::number(1)),
        ("connect.name", json::text(format!("org.apache.kafka.connect.data.{name}"))),
        ("logicalType", json::text(logical)),
    ])
}

/// Connect has no such types, so its sinks go by Debezium's names.
fn in_microseconds(logical: &str, connect: &str) -> Json {
    let members = [("type", "long"), ("logicalType", logical), ("connect.name", connect)];
    Json::object(members.map(|(name, value)| (name, json::text(value))))
}

fn type_json(kind: &SqlType, name: &str) -> Json {
    match kind {
        SqlType::Boolean => json::text("boolean"),
        SqlType::Integer => json::text("int"),
        SqlType::Bigint => json::text("long"),
        SqlType::Double => json::text("double"),
        SqlType::Smallint => {
            Json::object([("type", json::text("int")), ("connect.type", json::text("int16"))])
        }
        SqlType::Real => json::text("float"),
        SqlType::LocalTime => in_microseconds("time-micros", "io.debezium.time.MicroTime"),
        SqlType::LocalTimestamp => {
            in_microseconds("local-timestamp-micros", "io.debezium.time.MicroTimestamp")
        }
        SqlType::Timestamptz => {
            let mut schema = in_microseconds("timestamp-micros", "io.debezium.time.MicroTimestamp");
            // A sink would take a `MicroTimestamp` for a local time.
            if let Json::Object(members) = &mut schema {
                let zoned = json::text("io.debezium.time.ZonedTimestamp");
                members.push((PREFERRED_CONNECT_NAME.to_owned(), zoned));
            }
            schema
        }
        SqlType::String | SqlType::Char(_) | SqlType::Interval => json::text("string"),
        SqlType::Uuid => Json::object([
            ("type", json::text("string")),
            ("connect.name", json::text("io.debezium.data.Uuid")),
            ("logicalType", json::text("uuid")),
        ]),
        SqlType::Json | SqlType::Jsonb => Json::object([
            ("type", json::text("string")),
            ("connect.name", json::text("io.debezium.data.Json")),
        ]),
        SqlType::Numeric => {
            let field = |(name, kind)| {
                Json::object([("name", json::text(name)), ("type", json::text(kind))])
            };
            Json::object([
                ("type", json::text("record")),
                ("name", json::text(VARIABLE_DECIMAL)),
                // A schema may define each full name only once.
                ("namespace", json::text(name)),
                ("fields", Json::Array([("scale", "int"), ("value", "bytes")].map(field).into())),
                ("connect.name", json::text(format!("io.debezium.data.{VARIABLE_DECIMAL}"))),
            ])
        }
        SqlType::Bytes => json::text("bytes"),
        SqlType::Decimal(precision, scale) => Json::object([
            ("type", json::text("bytes")),
            ("scale", json::number(scale)),
            ("precision", json::number(precision)),
            ("connect.version", json::number(1)),
            (
                "connect.parameters",
                Json::object([
                    ("scale", json::text(scale.to_string())),
                    ("connect.decimal.precision", json::text(precision.to_string())),
                ]),
            ),
            ("connect.name", json::text("org.apache.kafka.connect.data.Decimal")),
            ("logicalType", json::text("decimal")),
        ]),
        SqlType::Date => logical("int", "Date", "date"),
        SqlType::Time => logical("int", "Time", "time-millis"),
        SqlType::Timestamp => logical("long", "Timestamp", "timestamp-millis"),
        SqlType::Array(element) => {
            Json::object([("type", json::text("array")), ("items", nullable(element, name))])
        }
        SqlType::Map(key, value) => {
            let fields =
                [("key".to_owned(), (**key).clone()), ("value".to_owned(), (**value).clone())];
            let mut entry = record_json(&fields, name);
            if let Json::Object(members) = &mut entry {
                members.retain(|(member, _)| member != "connect.name");
                members.push(("connect.internal.type".to_owned(), json::text("MapEntry")));
            }
            Json::object([
                ("type", json::text("array")),
                ("items", entry),
                ("connect.internal.type", json::text("Map")),
            ])
        }
        SqlType::Struct(fields) => record_json(fields, name),
    }
}

/// A writer schema, resolved against the codec's columns.
struct ReaderSchema {
    schema: AvroSchema,
    resolution: Option<Arc<Resolution>>,
}

/// Codec for the `AVRO` format.
pub struct AvroCodec {
    columns: Vec<(String, SqlType)>,
    is_unwrapped: bool,
    top_level_bytes: TopLevelBytes,
    encoding: TextEncoding,
    writer: Option<(u32, AvroSchema)>,
    /// The schema that records are resolved against, if it is not the writer schema.
    earlier: Option<AvroSchema>,
    /// Why the writer schema cannot be used for writing, if applicable.
    write_error: Option<String>,
    schemas: Arc<dyn Schemas>,
    readers: Mutex<HashMap<SchemaId, Arc<ReaderSchema>>>,
}

impl AvroCodec {
    /// Creates a codec for the given columns.
    pub fn new(layout: &Layout<'_>, format: &Format, schemas: &Arc<dyn Schemas>) -> Result<Self> {
        let writer = writer_schema(format, layout.subject, &**schemas)?;
        let write_error = writer.as_ref().and_then(|schema| schema.restrictions.writes.clone());
        let earlier = match &writer {
            Some(latest) => EarlierVersions::find(format, layout, latest, &**schemas)?.widest,
            None => None,
        };
        let writer = writer
            .map(|schema| Ok((schema.id, parse(&schema).map_err(Error::new)?)))
            .transpose()?;
        Ok(Self {
            columns: layout.columns.to_vec(),
            is_unwrapped: layout.is_unwrapped && layout.columns.len() == 1,
            top_level_bytes: TopLevelBytes::from_legacy(format.has_legacy_bytes()),
            encoding: TextEncoding::for_format(format),
            writer,
            earlier: earlier.and_then(|schema| parse(&schema).ok()),
            write_error,
            schemas: schemas.clone(),
            readers: Mutex::default(),
        })
    }

    fn reader(&self, id: SchemaId) -> std::result::Result<Arc<ReaderSchema>, String> {
        let mut readers = self.readers.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(reader) = readers.get(&id) {
            return Ok(reader.clone());
        }
        let schema = parse(&find(&*self.schemas, id)?)?;
        let latest = self.writer.as_ref().map_or(&schema, |(_, latest)| latest);
        let current = self.earlier.as_ref().unwrap_or(latest);
        let resolution = unions::resolve(&schema, current, &self.columns, self.is_unwrapped);
        let reader = Arc::new(ReaderSchema { schema, resolution });
        readers.insert(id, reader.clone());
        Ok(reader)
    }
}

impl Codec for AvroCodec {
    fn write(&self, row: &[Datum]) -> std::result::Result<Bytes, String> {
        let (id, schema) = self.writer.as_ref().ok_or(NO_SCHEMA)?;
        self.write_error.clone().map_or(Ok(()), Err)?;
        let value = row_to_datum(row, &self.columns, self.is_unwrapped);
        let body = encode_payload(schema, &value, self.top_level_bytes, self.encoding)?;
        Ok(add_framing(*id, &body))
    }

    fn has_field(&self, column: &str) -> bool {
        let writer = self.writer.as_ref().filter(|_| !self.is_unwrapped);
        writer.is_none_or(|(_, schema)| match schema.kind(schema.root()) {
            Kind::Union(branches) => branches.iter().any(|id| {
                unions::has_field(schema, *id, column)
                    || schema.kind(*id).simple_name().eq_ignore_ascii_case(column)
            }),
            Kind::Record(..) => unions::has_field(schema, schema.root(), column),
            _ => true,
        })
    }

    fn read(&self, bytes: &Bytes) -> std::result::Result<Row, String> {
        self.read_with_id(None, bytes)
    }

    fn read_with_id(&self, id: Option<&[u8]>, bytes: &Bytes) -> std::result::Result<Row, String> {
        self.read_columns(id, bytes, &|_| true)
    }

    fn read_columns(
        &self,
        id: Option<&[u8]>,
        bytes: &Bytes,
        is_used: &dyn Fn(usize) -> bool,
    ) -> std::result::Result<Row, String> {
        let framed = parse_framing(id, bytes)?;
        let reader = self.reader(framed.id)?;
        let resolution = reader.resolution.as_deref();
        let value = decode(&reader.schema, resolution, framed.data(), self.top_level_bytes)?;
        let mut budget = Budget::for_input(bytes.len());
        let (columns, encoding) = (&self.columns, self.encoding);
        datum_to_row(value, columns, is_used, self.is_unwrapped, encoding, &mut budget)
    }
}

/// Serializes a value with a registered schema, without framing.
/// As in JSON, a string for a `bytes` field is in Base64.
pub fn encode_with(
    schema: &RegisteredSchema,
    value: &Datum,
) -> std::result::Result<Vec<u8>, String> {
    encode_payload(&parse(schema)?, value, TopLevelBytes::Raw, TextEncoding::Base64)
}

/// Deserializes a record's data, keeping the types and names of its writer schema.
pub fn decode_with(
    schemas: &dyn Schemas,
    framed: Framed<'_>,
    top_level_bytes: TopLevelBytes,
) -> std::result::Result<Datum, String> {
    let schema = find(schemas, framed.id)?;
    let parsed = parse(&schema)?;
    decode(&parsed, None, framed.data(), top_level_bytes)
}

#[cfg(test)]
mod tests {
    use ottla_java::decimal::Decimal;
    use ottla_registry::schema::SchemaType;

    use super::*;
    use crate::formats::FormatKind;
    use crate::schemas::MemorySchemas;

    const PRICE: &str = r#"{"type":"bytes","logicalType":"decimal","precision":4,"scale":2}"#;

    /// Returns the codec for an unwrapped column. The schema has the ID 1.
    fn codec(schema: &str, kind: SqlType, is_legacy: bool) -> AvroCodec {
        let schemas: Arc<dyn Schemas> = Arc::new(MemorySchemas::default());
        schemas.register("t-key", SchemaType::Avro, schema).unwrap();
        let mut format = Format::from(FormatKind::Avro);
        if is_legacy {
            format.use_legacy_bytes();
        }
        let columns = [("K".to_owned(), kind)];
        let layout = Layout { columns: &columns, is_unwrapped: true, subject: "t-key" };
        AvroCodec::new(&layout, &format, &schemas).unwrap()
    }

    fn decimal(text: &str) -> Datum {
        Datum::Decimal(Decimal::parse(text).unwrap())
    }

    #[test]
    fn top_level_bytes_have_a_length_only_in_legacy_sources() {
        let cases = [
            (r#""bytes""#, SqlType::Bytes, Datum::Bytes(vec![2, 7].into())),
            (PRICE, SqlType::Decimal(4, 2), decimal("5.19")),
        ];
        for (schema, kind, value) in cases {
            for (is_legacy, data) in [(false, &[2, 7][..]), (true, &[4, 2, 7])] {
                let codec = codec(schema, kind.clone(), is_legacy);
                let row = std::slice::from_ref(&value);
                assert_eq!(codec.write(row).unwrap(), add_framing(1, data));
                assert_eq!(codec.read(&add_framing(1, data)).unwrap(), row);
            }
        }
    }

    #[test]
    fn times_in_other_units_are_read_as_they_were_written() {
        for (logical, kind, value) in [
            ("timestamp-micros", SqlType::Timestamp, Datum::Timestamp(-7)),
            ("local-timestamp-millis", SqlType::Timestamp, Datum::Timestamp(7)),
            ("time-micros", SqlType::Time, Datum::Time(7)),
            ("timestamp-micros", SqlType::Bigint, Datum::Bigint(7)),
        ] {
            let schema = format!(r#"["null",{{"type":"long","logicalType":"{logical}"}}]"#);
            let codec = codec(&schema, kind, false);
            let row = [value];
            assert_eq!(codec.read(&codec.write(&row).unwrap()).unwrap(), row, "{logical}");
        }
    }

    #[test]
    fn values_are_not_altered() {
        let read = |codec: AvroCodec, data: &[u8]| codec.read(&add_framing(1, data));
        assert!(read(codec(r#""string""#, SqlType::String, false), &[2, 0xff]).is_err());
        assert!(read(codec(r#""boolean""#, SqlType::Boolean, false), &[2]).is_err());
        assert!(read(codec(r#""bytes""#, SqlType::Bytes, true), &[2, 7, 8]).is_err());
        for (schema, kind, value) in [
            (r#""int""#, SqlType::Bigint, Datum::Bigint(1 << 32)),
            (r#""long""#, SqlType::Decimal(4, 2), decimal("1.50")),
            (r#""float""#, SqlType::Double, Datum::Double(1e300)),
            (PRICE, SqlType::Decimal(4, 3), decimal("1.005")),
        ] {
            assert!(codec(schema, kind, false).write(&[value]).is_err(), "{schema}");
        }
    }

    #[test]
    fn strings_and_bytes_keep_their_branch_of_a_union() {
        for (schema, kind, value) in [
            (r#"["bytes","string"]"#, SqlType::String, Datum::string("a")),
            (r#"["string","bytes"]"#, SqlType::Bytes, Datum::Bytes("a".into())),
        ] {
            assert_eq!(
                codec(schema, kind, false).write(&[value]),
                Ok(add_framing(1, b"\x02\x02a"))
            );
        }
    }
}
