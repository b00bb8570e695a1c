//! Errors that affect single records. They never stop the writer.

use ottla_registry::decoding::{Mismatch, TooLarge};
use ottla_registry::framing::SchemaId;
use ottla_registry::schema::InvalidSchema;

use super::bounds::FIELDS_MAX;
use super::conversion::DIGITS_MAX;

/// Why a record cannot be converted to a row. The message is stored in the table.
#[derive(Debug, thiserror::Error)]
pub enum RowError {
    #[error("the value does not begin with the id of a schema")]
    NoSchemaId,
    #[error("a deletion without a key names no row")]
    DeletionWithoutKey,
    #[error("it was not looked up")]
    NotLookedUp,
    #[error("{0}")]
    Lookup(String),
    #[error("schema {id}: {source}")]
    InSchema { id: SchemaId, source: Box<Self> },
    #[error("{name}: {source}")]
    InField { name: String, source: Box<Self> },
    #[error(transparent)]
    Schema(#[from] SchemaError),
    #[error(transparent)]
    TooLarge(#[from] TooLarge),
    #[error("{0}")]
    InvalidAvro(Box<Mismatch>),
    #[error("{0}")]
    InvalidProtobuf(String),
    #[error("invalid JSON: {0}")]
    InvalidJson(String),
    #[error(transparent)]
    NotRepresentableAsJson(#[from] serde_json::Error),
    #[error("the value names no message")]
    NoMessageIndexes,
    #[error("the envelope is null")]
    NullEnvelope,
    #[error("operation {operation} has no row, and is not applied")]
    OperationWithoutRow { operation: String },
    #[error("the envelope has no operation and no row")]
    EmptyEnvelope,
    #[error("the value is not of its schema's type")]
    WrongType,
    #[error("field {name} is not of its type")]
    WrongFieldType { name: String },
    #[error("a timestamp is out of range")]
    TimestampOutOfRange,
    #[error("{number} is out of the range of a {name}")]
    OutOfRange { number: i64, name: &'static str },
    #[error("the value is not of its logical type")]
    WrongLogicalType,
    #[error("{text:.100} is not a timestamp with an offset")]
    InvalidTimestamp { text: String },
    #[error("a value does not fit decimal({precision}, {scale})")]
    DecimalOverflow { precision: u8, scale: u8 },
    #[error("{micros} microseconds are out of the range of a time")]
    TimeOutOfRange { micros: i64 },
    #[error("invalid Base64")]
    InvalidBase64,
    #[error("a decimal has more than {DIGITS_MAX} digits")]
    TooManyDigits,
    #[error("{year}-{month}-{day} is not a complete date")]
    IncompleteDate { year: i64, month: i64, day: i64 },
}

impl RowError {
    /// Returns whether the message can contain a part of the record's value.
    pub fn may_quote_value(&self) -> bool {
        match self {
            Self::InSchema { source, .. } => source.may_quote_value(),
            Self::NoSchemaId | Self::Lookup(_) | Self::Schema(_) | Self::TooLarge(_) => false,
            _ => true,
        }
    }

    pub fn in_field(self, name: &str) -> Self {
        Self::InField { name: name.to_owned(), source: Box::new(self) }
    }
}

/// Why a schema cannot be mapped to columns.
#[derive(Clone, Debug, thiserror::Error)]
pub enum SchemaError {
    #[error("the schema has more than {FIELDS_MAX} fields")]
    TooManyFields,
    #[error(transparent)]
    Invalid(#[from] InvalidSchema),
    #[error("the table would have more than {FIELDS_MAX} fields")]
    TooManyColumns,
    #[error("there is no message at {indexes:?}")]
    NoSuchMessage { indexes: Vec<usize> },
    #[error("it is not Debezium's envelope, which has a field {name}")]
    NotAnEnvelope { name: &'static str },
}
