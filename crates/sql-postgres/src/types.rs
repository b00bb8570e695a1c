//! PostgreSQL's types, and the SQL types that they correspond to.

use ottla_sql::types::SqlType;

/// The encoding of a type's values.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Scalar {
    Boolean,
    Int2,
    Int4,
    Int8,
    Float4,
    Float8,
    Numeric,
    Text,
    Char,
    Json,
    Jsonb,
    Uuid,
    Bytea,
    Date,
    Time,
    Timestamp,
    TimestampWithZone,
    Interval,
}

impl Scalar {
    fn base_type(self) -> &'static BaseType {
        BASE_TYPES.iter().find(|base| base.scalar == self).expect("every encoding has a type")
    }
}

/// A type that is not an array.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct BaseType {
    pub oid: u32,
    pub array_oid: u32,
    /// The name in `pg_type`.
    pub name: &'static str,
    /// The name in SQL.
    pub title: &'static str,
    /// The size of a value in bytes, or -1 if it varies.
    pub length: i16,
    pub scalar: Scalar,
}

const fn base(
    [oid, array_oid]: [u32; 2],
    name: &'static str,
    title: &'static str,
    length: i16,
    scalar: Scalar,
) -> BaseType {
    BaseType { oid, array_oid, name, title, length, scalar }
}

/// The types that a parameter may have. A result has the first type with its encoding.
pub(crate) static BASE_TYPES: [BaseType; 22] = [
    base([16, 1000], "bool", "boolean", 1, Scalar::Boolean),
    base([21, 1005], "int2", "smallint", 2, Scalar::Int2),
    base([23, 1007], "int4", "integer", 4, Scalar::Int4),
    base([26, 1028], "oid", "oid", 4, Scalar::Int4),
    base([20, 1016], "int8", "bigint", 8, Scalar::Int8),
    base([700, 1021], "float4", "real", 4, Scalar::Float4),
    base([701, 1022], "float8", "double precision", 8, Scalar::Float8),
    base([1700, 1231], "numeric", "numeric", -1, Scalar::Numeric),
    base([25, 1009], "text", "text", -1, Scalar::Text),
    base([18, 1002], "char", "\"char\"", 1, Scalar::Text),
    base([19, 1003], "name", "name", 64, Scalar::Text),
    base([1042, 1014], "bpchar", "character", -1, Scalar::Char),
    base([1043, 1015], "varchar", "character varying", -1, Scalar::Text),
    base([114, 199], "json", "json", -1, Scalar::Json),
    base([3802, 3807], "jsonb", "jsonb", -1, Scalar::Jsonb),
    base([2950, 2951], "uuid", "uuid", 16, Scalar::Uuid),
    base([17, 1001], "bytea", "bytea", -1, Scalar::Bytea),
    base([1082, 1182], "date", "date", 4, Scalar::Date),
    base([1083, 1183], "time", "time without time zone", 8, Scalar::Time),
    base([1114, 1115], "timestamp", "timestamp without time zone", 8, Scalar::Timestamp),
    base([1184, 1185], "timestamptz", "timestamp with time zone", 8, Scalar::TimestampWithZone),
    base([1186, 1187], "interval", "interval", 16, Scalar::Interval),
];

/// A type modifier includes the size of the header of a value with variable length.
const MODIFIER_OFFSET: i32 = 4;

/// A type in the protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct WireType {
    pub base: &'static BaseType,
    pub is_array: bool,
}

impl WireType {
    pub fn from_oid(oid: u32) -> Option<Self> {
        let base = BASE_TYPES.iter().find(|base| base.oid == oid || base.array_oid == oid)?;
        Some(Self { base, is_array: base.array_oid == oid })
    }

    /// Returns the type in which a client receives values. A struct or a map is JSON, and so is an
    /// array of them.
    pub fn from_sql(kind: &SqlType) -> Self {
        let scalar = match kind {
            SqlType::Array(element)
                if !element.any(&|part| matches!(part, SqlType::Map(..) | SqlType::Struct(_))) =>
            {
                return Self { is_array: true, ..Self::from_sql(element) };
            }
            SqlType::Boolean => Scalar::Boolean,
            SqlType::Smallint => Scalar::Int2,
            SqlType::Real => Scalar::Float4,
            SqlType::Char(_) => Scalar::Char,
            SqlType::Integer => Scalar::Int4,
            SqlType::Bigint => Scalar::Int8,
            SqlType::Double => Scalar::Float8,
            SqlType::Decimal(..) | SqlType::Numeric => Scalar::Numeric,
            SqlType::Uuid => Scalar::Uuid,
            SqlType::Jsonb => Scalar::Jsonb,
            SqlType::String => Scalar::Text,
            SqlType::Bytes => Scalar::Bytea,
            SqlType::Date => Scalar::Date,
            SqlType::Time | SqlType::LocalTime => Scalar::Time,
            SqlType::LocalTimestamp => Scalar::Timestamp,
            SqlType::Timestamp | SqlType::Timestamptz => Scalar::TimestampWithZone,
            SqlType::Interval => Scalar::Interval,
            SqlType::Json | SqlType::Array(_) | SqlType::Map(..) | SqlType::Struct(_) => {
                Scalar::Json
            }
        };
        Self { base: scalar.base_type(), is_array: false }
    }

    /// Returns the type of an array's elements.
    pub fn element(self) -> Self {
        Self { is_array: false, ..self }
    }

    /// Returns the type of a parameter's value. A UUID is a string, which fits a column of either type.
    pub fn to_sql(self) -> SqlType {
        let kind = match self.base.scalar {
            Scalar::Boolean => SqlType::Boolean,
            Scalar::Int2 | Scalar::Int4 => SqlType::Integer,
            Scalar::Int8 => SqlType::Bigint,
            Scalar::Float4 => SqlType::Real,
            Scalar::Float8 => SqlType::Double,
            Scalar::Char => SqlType::Char(0),
            Scalar::Numeric => SqlType::Numeric,
            Scalar::Uuid if self.is_array => SqlType::Uuid,
            Scalar::Text | Scalar::Uuid => SqlType::String,
            Scalar::Json => SqlType::Json,
            Scalar::Jsonb => SqlType::Jsonb,
            Scalar::Bytea => SqlType::Bytes,
            Scalar::Date => SqlType::Date,
            Scalar::Time => SqlType::LocalTime,
            Scalar::Timestamp => SqlType::LocalTimestamp,
            Scalar::TimestampWithZone => SqlType::Timestamptz,
            Scalar::Interval => SqlType::Interval,
        };
        if self.is_array { SqlType::array(kind) } else { kind }
    }

    pub fn oid(self) -> u32 {
        if self.is_array { self.base.array_oid } else { self.base.oid }
    }

    pub fn length(self) -> i16 {
        if self.is_array { -1 } else { self.base.length }
    }

    /// Returns the name in SQL, such as `numeric(10,2)[]`.
    pub fn title(self, modifier: i32) -> String {
        let digits = match modifier.saturating_sub(MODIFIER_OFFSET) {
            digits @ 0.. if self.base.scalar == Scalar::Numeric => {
                format!("({},{})", digits >> 16, digits & 0xffff)
            }
            length @ 0.. if self.base.scalar == Scalar::Char => format!("({length})"),
            _ => String::new(),
        };
        format!("{}{digits}{}", self.base.title, if self.is_array { "[]" } else { "" })
    }
}

/// Returns the type modifier, which has a decimal's precision and scale, a `CHAR`'s length, or -1.
pub(crate) fn modifier(kind: &SqlType) -> i32 {
    match kind {
        SqlType::Decimal(precision, scale) => {
            i32::try_from(precision << 16 | scale).map_or(-1, |digits| digits + MODIFIER_OFFSET)
        }
        SqlType::Char(length @ 1..) => {
            i32::try_from(*length).map_or(-1, |length| length + MODIFIER_OFFSET)
        }
        SqlType::Array(element) if !element.is_nested() => modifier(element),
        _ => -1,
    }
}
