//! Pure. Plans and runs SQL: standard queries, and ksqlDB statements as Kafka Streams topologies.
//!
//! # Layout
//! The language is in `ottla-sql-language`, whose modules this crate re-exports. Each line below
//! depends only on the lines before it, which `tests/layers.rs` checks.
//! - [`version`]: the versions of the planning rules
//! - [`row`], [`schemas`], [`limits`], `windows`: rows, the registry's interface, topic limits and windows
//! - [`stored`]: serdes for state stores and internal topics
//! - [`batch`], [`cuts`]: weighted rows in typed columns, and the offsets at which views stop
//! - [`formats`]: serialization formats such as JSON, DELIMITED, KAFKA, AVRO and PROTOBUF
//! - [`catalog`]: streams, tables and custom types
//! - [`undeclared`]: infers the columns of a topic that has no declaration
//! - [`processing_errors`]: reports the records that a query skips
//! - `environment`, [`planner`]: the codecs and the inputs that both kinds of query share
//! - [`plan`], [`standard`]: the planners for ksqlDB queries and for standard queries
//! - [`executor`]: runs standard plans a batch at a time, in Streams tasks or in memory
//! - `topology`: translates ksqlDB plans to the operators of Kafka Streams
//! - [`engine`]: executes statements
pub mod batch;
pub mod catalog;
pub mod cuts;
pub mod dropped_rows;
pub mod engine;
mod environment;
pub mod executor;
pub mod formats;
pub mod limits;
pub mod plan;
pub mod planner;
pub mod processing_errors;
pub mod row;
pub mod schemas;
pub mod standard;
pub mod stored;
mod topology;
pub mod undeclared;
pub mod version;
mod windows;

pub use engine::{Engine, StatementOutcome};
pub use error::{Error, ErrorKind, Result, SqlState};
use ottla_sql_language::stack;
pub use ottla_sql_language::{
    budget, datetime, datum, error, expression, functions, interval, json, jsonb, names, numeric,
    parser, row_error, rules, text_form, time, types,
};
pub use time::set_server_zone;
