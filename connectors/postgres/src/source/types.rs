//! Maps columns to Debezium's schemas and values. Performs no I/O.
//!
//! PostgreSQL sends every value as text. A [`ColumnConverter`] holds a type's event schema and parses that
//! text.

mod fallbacks;
mod read;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_connect_api::data::{Field, Schema, SchemaType};
use ottla_connectors_cdc::representations::{self, Unit, decimal_schema, named};
pub use ottla_connectors_cdc::representations::{BinaryMode, DecimalMode, TimeMode};

use super::{geometry, vectors};

/// Settings that select how types are represented.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Modes {
    pub decimal: DecimalMode,
    pub time: TimeMode,
    pub binary: BinaryMode,
    /// `interval.handling.mode=string`.
    pub text_intervals: bool,
    /// `include.unknown.datatypes`.
    pub with_unknown: bool,
    /// `hstore.handling.mode=map`.
    pub maps_hstore: bool,
    /// `money.fraction.digits`
    pub money_digits: i32,
}

/// A type from `pg_type`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PgType {
    pub name: String,
    /// Element type of an array; 0 for other types.
    pub element: u32,
    /// Base type and modifier of a domain; the base type is 0 for other types.
    pub base: (u32, i32),
    /// An enum type's labels.
    pub labels: Vec<String>,
}

/// All types by OID.
pub type PgTypes = BTreeMap<u32, PgType>;

/// A column's schema and the parser for its values.
#[derive(Clone, Debug, PartialEq)]
pub struct ColumnConverter {
    /// The schema of a non-null value, or the field's schema once `within` has been called.
    pub schema: Arc<Schema>,
    form: Conversion,
    /// Name of the type, with domains resolved to their base type.
    name: String,
    modifier: i32,
}

#[derive(Clone, Debug, PartialEq)]
enum Conversion {
    Boolean,
    Int16,
    Int32,
    Int64,
    Float32,
    Float64,
    Text,
    Binary(BinaryMode),
    Decimal(i32),
    VariableDecimal,
    /// Holds the mode and the number of fractional digits.
    Money(DecimalMode, i32),
    Date(Unit),
    Time(Unit),
    Timestamp(Unit),
    ZonedTimestamp(usize),
    ZonedTime,
    Interval,
    IntervalText,
    Bits,
    Geometry,
    Vector,
    Hstore,
    /// An `hstore` represented as a map of strings.
    HstoreMap,
    Array(Box<ColumnConverter>),
}

/// Length reported for an unbounded bit string.
const UNLIMITED: i32 = i32::MAX;

/// Element types for which arrays are supported.
const IN_ARRAYS: [&str; 36] = [
    "int2",
    "int4",
    "int8",
    "oid",
    "char",
    "varchar",
    "text",
    "bpchar",
    "inet",
    "cidr",
    "macaddr",
    "macaddr8",
    "tsrange",
    "tstzrange",
    "daterange",
    "int4range",
    "numrange",
    "int8range",
    "numeric",
    "float4",
    "float8",
    "bool",
    "date",
    "uuid",
    "json",
    "jsonb",
    "time",
    "timetz",
    "timestamp",
    "timestamptz",
    "bytea",
    "citext",
    "ltree",
    "hstore",
    "geometry",
    "geography",
];

fn variable_decimal_schema() -> Schema {
    let fields = vec![
        Field::new("scale", Schema::new(SchemaType::Int32)),
        Field::new("value", Schema::new(SchemaType::Bytes)),
    ];
    Schema {
        version: Some(1),
        doc: Some("Variable scaled decimal".to_owned()),
        ..Schema::structure(fields).named("io.debezium.data.VariableScaleDecimal")
    }
}

impl ColumnConverter {
    /// Creates the converter for a column. Returns `None` for types that are omitted from events.
    pub fn new(types: &PgTypes, id: u32, modifier: i32, modes: Modes) -> Option<ColumnConverter> {
        let mut id = id;
        let mut modifier = modifier;
        let mut found = types.get(&id)?;
        while found.base.0 != 0 {
            id = found.base.0;
            modifier = if modifier == -1 { found.base.1 } else { modifier };
            found = types.get(&id)?;
        }
        let name = found.name.clone();
        let (schema, form) = if !found.labels.is_empty() {
            let mut schema = named(SchemaType::String, "io.debezium.data.Enum");
            schema.parameters.push(("allowed".to_owned(), found.labels.join(",")));
            (schema, Conversion::Text)
        } else if found.element != 0 && name.starts_with('_') {
            let element = types.get(&found.element)?;
            if !IN_ARRAYS.contains(&element.name.as_str()) && element.labels.is_empty() {
                return None;
            }
            let kind = ColumnConverter::new(types, found.element, modifier, modes)?;
            // Debezium declares the elements of enum arrays as non-nullable.
            let optional = element.labels.is_empty();
            let items = Arc::new(Schema { optional, ..(*kind.schema).clone() });
            (
                Schema::array(Arc::clone(&items)),
                Conversion::Array(Box::new(kind.with_schema(items))),
            )
        } else {
            match from_name(&name, modifier, modes) {
                Some(known) => known,
                None if modes.with_unknown => (Schema::new(SchemaType::Bytes), Conversion::Text),
                None => return None,
            }
        };
        Some(ColumnConverter { schema: Arc::new(schema), form, name, modifier })
    }

    /// Returns the same converter for a field with this schema, which its struct values will refer
    /// to.
    pub fn with_schema(self, schema: Arc<Schema>) -> ColumnConverter {
        ColumnConverter { schema, ..self }
    }

    /// Returns the setting that rounds the values of a column with this modifier, if any.
    pub(crate) fn rounded_by(&self, modifier: i32) -> Option<&'static str> {
        let fits_double = numeric(modifier).is_some_and(|(digits, _)| digits <= f64::DIGITS as i32);
        match self.form {
            Conversion::Float64 | Conversion::Money(DecimalMode::Double, _)
                if self.name != "float8" && !fits_double =>
            {
                Some("decimal.handling.mode")
            }
            Conversion::Time(Unit::Connect) | Conversion::Timestamp(Unit::Connect)
                if !(0..=3).contains(&modifier) =>
            {
                Some("time.precision.mode")
            }
            _ => None,
        }
    }

    /// Returns the maximum string length of a column with this modifier.
    pub fn length(&self, modifier: i32) -> Option<usize> {
        let has_length = matches!(self.name.as_str(), "varchar" | "bpchar");
        usize::try_from(modifier - 4).ok().filter(|_| has_length)
    }
}

fn from_name(name: &str, modifier: i32, modes: Modes) -> Option<(Schema, Conversion)> {
    let plain = |kind, form| Some((Schema::new(kind), form));
    let text = |name: &str| Some((named(SchemaType::String, name), Conversion::Text));
    let precision = if modifier < 0 { 6 } else { modifier };
    match name {
        "bool" => plain(SchemaType::Boolean, Conversion::Boolean),
        "int2" => plain(SchemaType::Int16, Conversion::Int16),
        "int4" => plain(SchemaType::Int32, Conversion::Int32),
        "int8" | "oid" => plain(SchemaType::Int64, Conversion::Int64),
        "float4" => plain(SchemaType::Float32, Conversion::Float32),
        "float8" => plain(SchemaType::Float64, Conversion::Float64),
        "text" | "varchar" | "bpchar" | "char" | "name" | "citext" | "inet" | "cidr"
        | "macaddr" | "macaddr8" | "int4range" | "int8range" | "numrange" | "tsrange"
        | "tstzrange" | "daterange" | "isbn" => plain(SchemaType::String, Conversion::Text),
        "uuid" => text("io.debezium.data.Uuid"),
        "json" | "jsonb" => text("io.debezium.data.Json"),
        "xml" => text("io.debezium.data.Xml"),
        "ltree" => text("io.debezium.data.Ltree"),
        "tsvector" => text("io.debezium.data.Tsvector"),
        "hstore" if modes.maps_hstore => {
            let texts = Schema::map(
                Arc::new(Schema::new(SchemaType::String)),
                Arc::new(Schema::optional(SchemaType::String)),
            );
            Some((texts, Conversion::HstoreMap))
        }
        "hstore" => Some((named(SchemaType::String, "io.debezium.data.Json"), Conversion::Hstore)),
        "bytea" => plain(modes.binary.kind(), Conversion::Binary(modes.binary)),
        "numeric" => match modes.decimal {
            DecimalMode::Double => plain(SchemaType::Float64, Conversion::Float64),
            DecimalMode::String => plain(SchemaType::String, Conversion::Text),
            DecimalMode::Precise => Some(match numeric(modifier) {
                Some((precision, scale)) => {
                    (decimal_schema(scale, Some(precision)), Conversion::Decimal(scale))
                }
                None => (variable_decimal_schema(), Conversion::VariableDecimal),
            }),
        },
        "money" => {
            let schema = match modes.decimal {
                DecimalMode::Precise => decimal_schema(modes.money_digits, None),
                DecimalMode::Double => Schema::new(SchemaType::Float64),
                DecimalMode::String => Schema::new(SchemaType::String),
            };
            Some((schema, Conversion::Money(modes.decimal, modes.money_digits)))
        }
        "date" => {
            let (schema, unit) = modes.time.date();
            Some((schema, Conversion::Date(unit)))
        }
        "time" => {
            let (schema, unit) = modes.time.time(precision);
            Some((schema, Conversion::Time(unit)))
        }
        "timestamp" => {
            let (schema, unit) = modes.time.timestamp(precision);
            Some((schema, Conversion::Timestamp(unit)))
        }
        "timestamptz" => Some((
            named(SchemaType::String, "io.debezium.time.ZonedTimestamp"),
            Conversion::ZonedTimestamp(precision as usize),
        )),
        "timetz" => {
            Some((named(SchemaType::String, "io.debezium.time.ZonedTime"), Conversion::ZonedTime))
        }
        "interval" if modes.text_intervals => {
            Some((named(SchemaType::String, "io.debezium.time.Interval"), Conversion::IntervalText))
        }
        "interval" => {
            Some((named(SchemaType::Int64, "io.debezium.time.MicroDuration"), Conversion::Interval))
        }
        "bit" | "varbit" if modifier == 1 => plain(SchemaType::Boolean, Conversion::Boolean),
        "bit" | "varbit" => {
            let len = if modifier < 0 { UNLIMITED } else { modifier };
            Some((representations::bits_schema(len), Conversion::Bits))
        }
        "vector" | "halfvec" | "sparsevec" => Some((vectors::schema(name)?, Conversion::Vector)),
        _ => Some((geometry::schema(name)?, Conversion::Geometry)),
    }
}

/// Returns the declared precision and scale of a `numeric` column, if any.
pub fn numeric(modifier: i32) -> Option<(i32, i32)> {
    // The modifier packs a 16-bit precision and an 11-bit signed scale, and is offset by 4.
    let packed = modifier.checked_sub(4).filter(|packed| *packed >= 0)?;
    Some((packed >> 16, ((packed & 0x7ff) ^ 0x400) - 0x400))
}
