//! Parses the parts of binlog statements that affect columns and keys. Performs no I/O.
//!
//! The server has already accepted every statement, so the parser does not validate them and skips
//! everything else.

mod alteration;
mod column;
mod statement;
mod table;
mod tokens;

pub use alteration::apply_clauses;
pub use statement::{Body, Statement};
pub use table::{Clause, has_cascading_key};
pub use tokens::{Dialect, Token, tokens};
