//! Tests the manual and the files in `packaging/` exactly as written.

mod backup;
mod compose;
mod links;
mod monitor;
pub mod pages;
mod schema_validation;
mod shell;
mod sql_reference;
mod topic_rules;
