//! Change data capture as Debezium's: everything that the sources for PostgreSQL and MySQL share.
//!
//! Knows no protocol and no dialect. A table is named by schema and name; MySQL's schemas are its databases.
//!
//! # Layout
//! - `keys`, `config`: pure: common keys with Debezium's names, and their values
//! - `filters`, `masks`, `naming`: pure: tables and columns that are read, columns that are masked, names of topics and schemas
//! - `events`, `envelope`: pure: records of a table's changes, and the parts that all have
//! - `forms`: pure: schemas and values of numbers, times, bytes and shapes
//! - `time`: pure: texts of dates and times as numbers
//! - `marks`: pure: large values that the server did not send, between source and sink
//! - `signals`: requests to a running source; `incremental`: pure: the snapshots that they ask for
//! - `attempts`: pauses between the connections of a reader

pub mod attempts;
pub mod config;
pub mod envelope;
pub mod events;
pub mod filters;
pub mod forms;
pub mod incremental;
pub mod keys;
pub mod marks;
pub mod masks;
pub mod naming;
pub mod signals;
pub mod time;
