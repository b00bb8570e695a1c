//! Maps columns to Debezium's schemas and values. Performs no I/O.
//!
//! The binlog has values in binary formats, whereas queries return them as text. Both must produce
//! the same value.

mod logged;
mod selected;

use std::sync::{Arc, Once};

use ottla_connect_api::data::{Schema, SchemaType};
use ottla_connectors_cdc::representations::{
    self, BinaryMode, DecimalMode, TimeMode, Unit, decimal_schema, named,
};

use super::definition::{Column, DataType, TableName};
use crate::binlog::Charset;

/// Settings that select how types are represented.
#[derive(Clone, Copy, Debug)]
pub struct Modes {
    pub decimal: DecimalMode,
    pub time: TimeMode,
    pub binary: BinaryMode,
    pub unsigned: UnsignedMode,
    /// Whether the user rejects Debezium's lossy conversions: of a partly zero date like a zero
    /// date, and of any nonzero `BOOLEAN` to true.
    pub is_strict: bool,
}

/// `bigint.unsigned.handling.mode`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UnsignedMode {
    /// An int64. Larger values cannot be converted.
    Checked,
    /// An int64 in which larger values become negative.
    Wrapping,
    Precise,
}

/// A column's schema and the conversion for its values.
#[derive(Debug)]
pub struct ColumnConverter {
    pub schema: Arc<Schema>,
    form: Conversion,
    wraps_unsigned: bool,
    is_strict: bool,
    /// Whether the column is part of the record key.
    is_in_key: bool,
    /// The column's qualified name, and whether a substituted value has been reported. `None` while
    /// the column's default is converted.
    substitution: Option<(String, Once)>,
}

#[derive(Clone, Debug)]
enum Conversion {
    Boolean,
    Integer {
        is_unsigned: bool,
    },
    Float,
    /// Holds the mode and the scale.
    Decimal(DecimalMode, i32),
    /// Holds the size in bytes; zero for a boolean.
    Bits(usize),
    Date(Unit),
    Time(Unit),
    DateTime(Unit),
    /// Holds the number of fractional digits.
    Timestamp(usize),
    Text(Charset),
    /// Values are zero-padded to the given length.
    Binary(BinaryMode, usize),
    Enum(Vec<String>),
    Set(Vec<String>),
    Json,
    Geometry {
        is_point: bool,
    },
    Vector,
    Uuid,
    Inet4,
    Inet6,
}

impl ColumnConverter {
    /// Creates the converter for a column. `collation` is the column's collation, if the binlog
    /// provides it.
    ///
    /// # Errors
    /// The column's character set is not supported.
    pub fn new(
        table: &TableName,
        column: &Column,
        collation: Option<u16>,
        modes: Modes,
    ) -> Result<ColumnConverter, String> {
        let (schema, form) = match column.stored_type() {
            DataType::Char | DataType::VarChar | DataType::Text => {
                let declared =
                    || Charset::from_name(column.charset.as_deref().unwrap_or("utf8mb4"));
                let charset = collation
                    .map_or_else(declared, Charset::from_collation)
                    .map_err(|error| error.to_string())?;
                (Schema::new(SchemaType::String), Conversion::Text(charset))
            }
            data_type => described(column, data_type, modes),
        };
        let schema = Arc::new(Schema { optional: column.is_optional, ..schema });
        let wraps_unsigned = modes.unsigned == UnsignedMode::Wrapping;
        let mut kind = ColumnConverter {
            schema,
            form,
            wraps_unsigned,
            is_strict: modes.is_strict,
            is_in_key: false,
            substitution: None,
        };
        if let Some(text) = &column.default {
            let default = kind.default(text);
            Arc::make_mut(&mut kind.schema).default = default.filter(|value| !value.is_null());
        }
        kind.substitution = Some((format!("{table}.{}", column.name), Once::new()));
        Ok(kind)
    }

    /// Makes the column part of the record key, where a lossy conversion would merge rows. A
    /// connector that has written keys in the first format keeps converting them.
    pub fn use_in_key(&mut self, has_first_format: bool) {
        self.is_in_key = true;
        self.is_strict |= !has_first_format;
    }

    /// Explains why a value of this column could not be converted.
    pub fn failure_reason(&self) -> &'static str {
        match self.form {
            Conversion::Integer { is_unsigned: true } if self.schema.kind == SchemaType::Int64 => {
                "the value is 2^63 or more; hint: set bigint.unsigned.handling.mode=precise"
            }
            Conversion::Boolean if self.is_in_key => {
                "the value is neither 0 nor 1, so its row would get another row's key; hint: list \
                 other columns in message.key.columns"
            }
            Conversion::Date(_) | Conversion::DateTime(_) if self.is_in_key => {
                "the date does not exist, so its row cannot get a unique key; hint: list \
                 other columns in message.key.columns"
            }
            Conversion::Boolean => "the value is neither 0 nor 1",
            Conversion::Date(_) | Conversion::DateTime(_) => "the date does not exist",
            Conversion::Time(Unit::Connect) => {
                "the time is outside a day; hint: use a time.precision.mode other than connect"
            }
            Conversion::Text(_) => "the value is not valid in the column's character set",
            _ => {
                "the value does not match the column's definition, which snapshot.mode=recovery \
                 with a new schema.history.internal.kafka.topic reloads"
            }
        }
    }

    /// Warns once that the column has a value for which Debezium's format prescribes a substitute.
    fn report_substitution(&self, description: &str) {
        let Some((column, reported)) = &self.substitution else { return };
        reported.call_once(|| {
            let risk = if self.is_in_key { ", so different rows can share a key" } else { "" };
            let message = format!("column {column} has {description}{risk}");
            ottla_connect_warnings::warn(&format!("values of {column}"), message);
        });
    }
}

fn described(column: &Column, data_type: DataType, modes: Modes) -> (Schema, Conversion) {
    let plain = |kind, form| (Schema::new(kind), form);
    let text = |name: &str, form| (named(SchemaType::String, &format!("io.debezium.{name}")), form);
    let timed = |(schema, unit): (Schema, Unit), form: fn(Unit) -> Conversion| (schema, form(unit));
    let labelled = |name: &str, form: fn(Vec<String>) -> Conversion| {
        let (mut schema, form) = text(name, form(column.labels.clone()));
        let allowed: Vec<_> = column.labels.iter().map(|label| label.replace(',', "\\,")).collect();
        schema.parameters.push(("allowed".to_owned(), allowed.join(",")));
        (schema, form)
    };
    let size = column.length.unwrap_or(0);
    let length = size.cast_signed();
    let scale = column.scale.unwrap_or(0).cast_signed();
    let is_unsigned = column.is_unsigned();
    match data_type {
        DataType::Boolean => plain(SchemaType::Boolean, Conversion::Boolean),
        DataType::Integer(8) if is_unsigned && modes.unsigned == UnsignedMode::Precise => {
            (decimal_schema(0, Some(20)), Conversion::Decimal(DecimalMode::Precise, 0))
        }
        DataType::Integer(bytes) => {
            let kind = match bytes + u8::from(is_unsigned) {
                1 => SchemaType::Int8,
                2 => SchemaType::Int16,
                3 | 4 => SchemaType::Int32,
                _ => SchemaType::Int64,
            };
            plain(kind, Conversion::Integer { is_unsigned })
        }
        DataType::Float if column.scale.is_none() => plain(SchemaType::Float32, Conversion::Float),
        DataType::Float | DataType::Double => plain(SchemaType::Float64, Conversion::Float),
        DataType::Decimal => {
            let schema = match modes.decimal {
                DecimalMode::Precise => decimal_schema(scale, Some(length)),
                DecimalMode::Double => Schema::new(SchemaType::Float64),
                DecimalMode::String => Schema::new(SchemaType::String),
            };
            (schema, Conversion::Decimal(modes.decimal, scale))
        }
        DataType::Bit if size <= 1 => plain(SchemaType::Boolean, Conversion::Bits(0)),
        DataType::Bit => {
            (representations::bits_schema(length), Conversion::Bits(size.div_ceil(8) as usize))
        }
        DataType::Year => {
            (named(SchemaType::Int32, "io.debezium.time.Year"), Conversion::Integer { is_unsigned })
        }
        DataType::Date => timed(modes.time.date(), Conversion::Date),
        DataType::Time => timed(modes.time.time(length), Conversion::Time),
        DataType::DateTime => timed(modes.time.timestamp(length), Conversion::DateTime),
        DataType::Timestamp => text("time.ZonedTimestamp", Conversion::Timestamp(size as usize)),
        DataType::Binary => plain(
            modes.binary.kind(),
            Conversion::Binary(modes.binary, size.clamp(1, 255) as usize),
        ),
        DataType::VarBinary | DataType::Blob => {
            plain(modes.binary.kind(), Conversion::Binary(modes.binary, 0))
        }
        DataType::Char | DataType::VarChar | DataType::Text => {
            plain(SchemaType::String, Conversion::Text(Charset::Utf8))
        }
        DataType::Enum => labelled("data.Enum", Conversion::Enum),
        DataType::Set => labelled("data.EnumSet", Conversion::Set),
        DataType::Json => text("data.Json", Conversion::Json),
        DataType::Point => {
            (representations::point_schema(), Conversion::Geometry { is_point: true })
        }
        DataType::Geometry => {
            (representations::geometry_schema(), Conversion::Geometry { is_point: false })
        }
        DataType::Vector => {
            let element = Some(Arc::new(Schema::new(SchemaType::Float32)));
            let schema = named(SchemaType::Array, "io.debezium.data.FloatVector");
            (Schema { element, ..schema }, Conversion::Vector)
        }
        DataType::Uuid => text("data.Uuid", Conversion::Uuid),
        DataType::Inet4 => plain(SchemaType::String, Conversion::Inet4),
        DataType::Inet6 => plain(SchemaType::String, Conversion::Inet6),
    }
}
