//! Generates standard SQL queries with their input, and computes their results with SQLite.
//!
//! The grammar and the rules for a result's kind and key follow the SQL reference. This crate must
//! not depend on the SQL engine, so that it cannot share the planner's mistakes.
//!
//! A [`Pipeline`] has views, which must equal SQLite's result whatever their input.
//!
//! The query of every [`Case`] is valid, is not valid in ksqlDB, and has exactly one correct result in
//! each form. The results can differ, because only the one-time form has the rules of standard SQL.

mod case;
mod compare;
mod construct;
mod dialect;
mod expression;
#[cfg(all(test, unix))]
mod flink;
mod oracle;
mod pipeline;
mod query;
mod random;
mod source;
mod timeline;
mod value;

pub use case::{Case, Registry};
pub use compare::{Changes, compare_rows};
pub use oracle::Expected;
pub use pipeline::{Pipeline, View};
pub use query::Query;
pub use source::{Kind, Record, Source, Window};
pub use value::{Row, Type, Value};
