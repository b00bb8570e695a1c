//! Generates SQL queries with their input, and computes their results with SQLite.
//!
//! The grammar follows the SQL reference. This crate must not depend on the SQL engine, so that it
//! cannot share the planner's mistakes.
//!
//! A [`Pipeline`] has views that read each other, and must equal SQLite's result whatever their input.
//!
//! A [`Case`] has one query, which has exactly one correct result as a view or a subscription, and one
//! as a one-time query. The two differ only if the view has `EMIT FINAL` or `FOR SYSTEM_TIME`.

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
