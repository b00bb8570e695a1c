//! Statements in the binary log, as far as they change columns and keys. Pure.
//!
//! The server has accepted each of them, so nothing is checked here, and everything else in them is passed over.
//!
//! # Layout
//! - `tokens`: words, names, texts and parentheses
//! - `statement`: kinds of statements, and the tables that they name
//! - `column`: a column with its type and attributes
//! - `table`: clauses of `CREATE TABLE` and `ALTER TABLE`; `alteration`: their effect on a definition

mod alteration;
mod column;
mod statement;
mod table;
mod tokens;

pub use alteration::altered;
pub use statement::{Body, Statement};
pub use table::Clause;
pub use tokens::{Dialect, Token, tokens};
