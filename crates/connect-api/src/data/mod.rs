//! Schemas and values, as in Kafka's package `org.apache.kafka.connect.data`.

pub mod calendar;
mod decimal;
pub mod instants;
pub mod java_text;
pub mod long_decimal;
pub mod long_number;
pub mod repeated;
mod schema;
pub mod text;
mod value;

pub use decimal::Decimal;
pub(crate) use schema::OPTIONAL_STRING;
pub use schema::{
    Field, NAME_REQUIRED, SCALE, Schema, SchemaType, TYPES, UNDECLARED, UNTYPED, logical,
};
pub use value::{SchemaAndValue, Struct, Value};
