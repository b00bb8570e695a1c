//! The output formats. A record is fully encoded before it is appended, so a rejected record leaves
//! no partial data. Performs no I/O.

use std::io::{Read as _, Write as _};
use std::mem;
use std::sync::Arc;

use bytes::Bytes;
use flate2::Compression;
use flate2::read::GzDecoder;
use flate2::write::GzEncoder;
use md5::{Digest as _, Md5};
use ottla_connect_api::ConnectError;
use ottla_connect_api::config::{Properties, Settings};
use ottla_connect_api::convert::JsonConverter;
use ottla_connect_api::data::{Schema, SchemaAndValue, Value};
use ottla_file_formats::{avro, parquet};
use ottla_registry_converters::AvroEncoder;

use crate::{columns, keys};

/// The estimated memory use of a compressor, and of a Parquet column excluding its values.
const GZIP_BYTES: usize = 400 << 10;
const COLUMN_BYTES: usize = 1 << 10;

/// The maximum size of an Avro block that is read back.
const AVRO_BLOCK_BYTES_MAX: usize = 64 << 20;

pub struct Format {
    /// For example, `.json.gz`.
    pub extension: String,
    kind: Kind,
    keeps_nulls: bool,
}

enum Kind {
    Json { has_numeric_decimals: bool, gzip: Option<Compression> },
    Bytes { separator: String, gzip: Option<Compression> },
    Avro { settings: Properties, codec: avro::Codec },
    Parquet(parquet::Codec),
}

/// A format bound to one schema.
pub enum Encoder {
    Json(Box<JsonConverter>, Option<Compression>),
    Bytes(String, Option<Compression>),
    Avro(Box<AvroEncoder>, avro::Codec),
    Parquet { schema: parquet::Schema, codec: parquet::Codec, keeps_nulls: bool },
}

/// An encoded value, for a writer created by the same encoder.
pub enum Datum {
    Bytes(Vec<u8>),
    Row(Vec<parquet::Value>),
}

/// Builds an object's contents.
pub enum Writer {
    Plain(Vec<u8>),
    Gzip(Box<GzEncoder<Vec<u8>>>),
    Avro(avro::Writer),
    Parquet(Box<parquet::Writer>),
}

impl Format {
    /// Creates the format whose class is named by the `key` setting.
    pub fn new(
        key: &str,
        properties: &Properties,
        settings: &Settings,
    ) -> Result<Self, ConnectError> {
        let keeps_nulls = !settings.flag("replace.null.with.default");
        let level = settings.number("s3.compression.level").and_then(|level| level.try_into().ok());
        let gzip = (settings.string("s3.compression.type") == "gzip")
            .then(|| level.map_or_else(Compression::default, Compression::new));
        let compressed = |extension: &str| format!("{extension}{}", gzip.map_or("", |_| ".gz"));
        let (extension, kind) = match settings.string(key).as_str() {
            keys::JSON => {
                let has_numeric_decimals =
                    settings.string("json.decimal.format").eq_ignore_ascii_case("NUMERIC");
                (compressed(".json"), Kind::Json { has_numeric_decimals, gzip })
            }
            keys::BYTES => {
                // Parsed settings are trimmed, but a separator may be whitespace.
                let separator = properties
                    .get("format.bytearray.separator")
                    .map_or("\n", String::as_str)
                    .to_owned();
                (
                    compressed(&settings.string("format.bytearray.extension")),
                    Kind::Bytes { separator, gzip },
                )
            }
            _ if gzip.is_some() => {
                return Err(ConnectError::config(format!(
                    "s3.compression.type is for JSON and bytes, and {key} is neither: see avro.codec and parquet.codec"
                )));
            }
            keys::AVRO => (".avro".to_owned(), avro_kind(settings, keeps_nulls)),
            _ => {
                let (infix, codec) =
                    match settings.string("parquet.codec").to_ascii_lowercase().as_str() {
                        "snappy" => (".snappy", parquet::Codec::Snappy),
                        "gzip" => (".gz", parquet::Codec::Gzip),
                        "zstd" => (".zstd", parquet::Codec::Zstd),
                        _ => ("", parquet::Codec::None),
                    };
                (format!("{infix}.parquet"), Kind::Parquet(codec))
            }
        };
        Ok(Self { extension, kind, keeps_nulls })
    }

    pub fn is_json(&self) -> bool {
        matches!(self.kind, Kind::Json { .. })
    }

    pub fn is_parquet(&self) -> bool {
        matches!(self.kind, Kind::Parquet(_))
    }

    /// Creates an encoder for a schema.
    ///
    /// # Errors
    /// Fails if the format cannot represent the schema.
    pub fn encoder(&self, schema: Option<&Arc<Schema>>) -> Result<Encoder, ConnectError> {
        Ok(match &self.kind {
            Kind::Json { has_numeric_decimals, gzip } => {
                let converter =
                    JsonConverter::without_schemas(*has_numeric_decimals).embedding_undeclared();
                Encoder::Json(Box::new(converter.keeping_nulls(self.keeps_nulls)), *gzip)
            }
            Kind::Bytes { separator, gzip } => Encoder::Bytes(separator.clone(), *gzip),
            Kind::Avro { settings, codec } => {
                Encoder::Avro(Box::new(AvroEncoder::new(settings, schema)?), *codec)
            }
            Kind::Parquet(codec) => Encoder::Parquet {
                schema: columns::schema(schema.map(Arc::as_ref))?,
                codec: *codec,
                keeps_nulls: self.keeps_nulls,
            },
        })
    }
}

fn avro_kind(settings: &Settings, keeps_nulls: bool) -> Kind {
    let flags = ["connect.meta.data", "enhanced.avro.schema.support"]
        .map(|key| (key, settings.flag(key)))
        .into_iter()
        .chain([("ignore.default.for.nullables", keeps_nulls)]);
    Kind::Avro {
        settings: flags.map(|(key, flag)| (key.to_owned(), flag.to_string())).collect(),
        codec: avro::Codec::from_name(&settings.string("avro.codec")).unwrap_or(avro::Codec::Null),
    }
}

impl Encoder {
    /// Encodes a value.
    ///
    /// # Errors
    /// Fails if the value does not match its schema or the format.
    pub fn encode(&self, value: &SchemaAndValue) -> Result<Datum, ConnectError> {
        Ok(match (self, &value.value) {
            (Self::Json(converter, _), _) => {
                let json = converter.to_json(value.schema.as_deref(), &value.value)?;
                Datum::Bytes(format!("{json}\n").into_bytes())
            }
            (Self::Bytes(separator, _), Value::Bytes(bytes)) => {
                Datum::Bytes([bytes, separator.as_bytes()].concat())
            }
            (Self::Bytes(..), other) => {
                return Err(ConnectError::data(format!(
                    "ByteArrayFormat requires bytes, as produced by ByteArrayConverter, and \
                     not {}",
                    other.java_class()
                )));
            }
            (Self::Avro(encoder, _), _) => Datum::Bytes(encoder.encode(value)?),
            (Self::Parquet { schema, keeps_nulls, .. }, value) => {
                let row = columns::row(value, *keeps_nulls)?;
                schema.check_row(&row).map_err(|error| ConnectError::data(error.to_string()))?;
                Datum::Row(row)
            }
        })
    }

    /// Returns whether `datum` is the first record of an object in this format.
    pub fn starts_with(&self, object: &Bytes, datum: &Datum) -> bool {
        match (self, datum) {
            (_, Datum::Row(row)) => parquet::Reader::new(object.clone())
                .is_ok_and(|mut rows| matches!(rows.next(), Some(Ok(first)) if first == *row)),
            (Self::Avro(..), Datum::Bytes(bytes)) => avro::Reader::new(object, AVRO_BLOCK_BYTES_MAX)
                .is_ok_and(|mut blocks| matches!(blocks.next(), Some(Ok(first)) if first.bytes.starts_with(bytes))),
            (Self::Json(_, Some(_)) | Self::Bytes(_, Some(_)), Datum::Bytes(bytes)) => {
                let mut start = vec![0; bytes.len()];
                GzDecoder::new(&object[..]).read_exact(&mut start).is_ok() && start == *bytes
            }
            (_, Datum::Bytes(bytes)) => object.starts_with(bytes),
        }
    }

    /// Starts the object with the given key. Its bytes depend only on the key and the data.
    pub fn writer(&self, key: &str) -> Result<Writer, ConnectError> {
        Ok(match self {
            Self::Json(_, None) | Self::Bytes(_, None) => Writer::Plain(Vec::new()),
            Self::Json(_, Some(level)) | Self::Bytes(_, Some(level)) => {
                Writer::Gzip(Box::new(GzEncoder::new(Vec::new(), *level)))
            }
            Self::Avro(encoder, codec) => Writer::Avro(avro::Writer::new(
                encoder.schema_text(),
                &[],
                *codec,
                Md5::digest(key).into(),
            )),
            Self::Parquet { schema, codec, .. } => {
                let options = parquet::Options { codec: *codec, ..parquet::Options::default() };
                Writer::Parquet(Box::new(
                    parquet::Writer::new(schema.clone(), &options).map_err(encoding_error)?,
                ))
            }
        })
    }
}

impl Writer {
    /// Appends an encoded value.
    ///
    /// # Errors
    /// Fails if compression fails, which leaves the object unusable.
    pub fn append(&mut self, datum: &Datum) -> Result<(), ConnectError> {
        match (self, datum) {
            (Self::Plain(out), Datum::Bytes(bytes)) => out.write_all(bytes).map_err(encoding_error),
            (Self::Gzip(out), Datum::Bytes(bytes)) => out.write_all(bytes).map_err(encoding_error),
            (Self::Avro(writer), Datum::Bytes(bytes)) => {
                writer.append(bytes).map_err(encoding_error)
            }
            (Self::Parquet(writer), Datum::Row(row)) => writer.append(row).map_err(encoding_error),
            _ => unreachable!("the writer and datum come from the same encoder"),
        }
    }

    /// Removes and returns the bytes that are ready to upload.
    pub fn take(&mut self) -> Vec<u8> {
        match self {
            Self::Plain(out) => mem::take(out),
            Self::Gzip(out) => mem::take(out.get_mut()),
            Self::Avro(writer) => writer.take(),
            Self::Parquet(writer) => writer.take(),
        }
    }

    /// Finishes the object and returns its remaining bytes.
    pub fn finish(self) -> Result<Vec<u8>, ConnectError> {
        match self {
            Self::Plain(out) => Ok(out),
            Self::Gzip(out) => out.finish().map_err(encoding_error),
            Self::Avro(writer) => writer.finish().map_err(encoding_error),
            Self::Parquet(writer) => writer.finish().map(|(rest, _)| rest).map_err(encoding_error),
        }
    }

    pub fn memory_bytes(&self) -> usize {
        match self {
            Self::Plain(out) => out.len(),
            Self::Gzip(out) => GZIP_BYTES + out.get_ref().len(),
            Self::Avro(writer) => writer.buffered_bytes(),
            Self::Parquet(writer) => COLUMN_BYTES * writer.leaf_count() + writer.buffered_bytes(),
        }
    }
}

fn encoding_error(error: impl std::fmt::Display) -> ConnectError {
    ConnectError::connect(format!("cannot encode an object: {error}"))
}
