//! A crash test in which tables change at random while the worker, node and database are killed.
//! After each event, the topics and a second database must have the same rows as the source.
//! `postgres::life` and `mysql::life` run this test.
//!
//! The test runs for `OTTLA_TEST_MINUTES`. The seed determines the changes and the order of events,
//! but not the exact point at which a process is killed.

mod changes;
mod events;
mod kinds;
mod subject;
mod topics;
mod verify;

pub use changes::Table;
pub use events::{copies_are_equal, duration};
pub use kinds::{ColumnType, kind};
pub use subject::{Side, TestDatabase, sink};
pub use verify::every_kind_is_copied;
