//! Parses the parts of binlog statements that affect columns and keys. Performs no I/O.
//!
//! The server has already accepted every statement, so the parser does not validate them and skips
//! everything else.
//!
//! # Layout
//! - `tokens`: keywords, identifiers, strings and parentheses
//! - `statement`: statement types and the tables they refer to
//! - `column`: column definitions
//! - `table`: clauses of `CREATE TABLE` and `ALTER TABLE`
//! - `alteration`: applies clauses to a table definition

mod alteration;
mod column;
mod statement;
mod table;
mod tokens;

pub use alteration::apply_clauses;
pub use statement::{Body, Statement};
pub use table::{Clause, has_cascading_key};
pub use tokens::{Dialect, Token, tokens};
