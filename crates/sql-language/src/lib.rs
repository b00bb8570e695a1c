//! Pure. The SQL language. It knows nothing about topics, formats, plans or state.
//!
//! # Layout
//! Each module depends only on those before it.
//! - [`error`], [`stack`], [`json`]: statement errors, deep recursion and JSON helpers
//! - [`row_error`]: the error for a row that cannot be computed
//! - [`budget`]: the memory that queries and filters may hold
//! - [`names`]: the spellings of a name
//! - [`time`], [`interval`], [`numeric`], [`jsonb`], [`types`], [`datum`]: SQL types and values
//! - [`encoding`]: the encoding of values in state stores, internal topics and requests between servers
//! - [`datetime`], [`text_form`]: PostgreSQL's dates and times, and its text forms of values
//! - [`rules`]: the two languages, and the differences between their expressions
//! - [`parser`]: parses text into statements
//! - [`functions`]: the built-in functions
//! - [`expression`]: type-checks and compiles expressions
pub mod budget;
pub mod datetime;
pub mod datum;
pub mod encoding;
pub mod error;
pub mod expression;
pub mod functions;
pub mod interval;
pub mod json;
pub mod jsonb;
pub mod names;
pub mod numeric;
pub mod parser;
pub mod row_error;
pub mod rules;
mod sql_state;
pub mod stack;
pub mod text_form;
pub mod time;
pub mod types;
