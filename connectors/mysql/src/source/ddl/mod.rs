//! Parses the parts of binlog statements that affect columns and keys. Performs no I/O.
//!
//! The server has already accepted every statement, so the parser does not validate them and skips
//! everything else.

mod alteration;
mod column;
mod foreign_key;
mod statement;
mod table;
mod tokens;

pub use alteration::apply_clauses;
pub use column::DeclaredColumn;
pub use foreign_key::{ForeignKey, ReferentialAction, cascading_keys};
pub use statement::{Body, Statement};
pub use table::{Clause, UnloggedRows};
pub use tokens::{Dialect, Token, tokens};
