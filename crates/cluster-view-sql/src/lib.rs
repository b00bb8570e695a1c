//! The parts of an operator's view of a cluster that need the SQL parser. They are separate from
//! `ottla-cluster-view` so that the administration tools do not depend on SQL and Streams.
//!
//! # Layout
//! - `filter`: record filters, which are search terms or a condition
//! - `condition`, `path`: SQL `WHERE` conditions on record fields
//! - [`statements`]: runs a user's statements on a SQL server
//! - [`read_only`]: checks that statements change nothing
//! - [`masked_topics`]: checks that statements expose no masked field
//! - [`masked_causes`]: hides the failures that may quote a masked field
//! - `results`: converts the server's responses to tables

mod condition;
mod filter;
pub mod masked_causes;
pub mod masked_topics;
mod path;
pub mod read_only;
mod results;
pub mod statements;

pub use filter::Filter;
pub use results::{StatementResult, Table};
