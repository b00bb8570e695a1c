//! Tables that change at random while worker, node and database are killed: topics and a second database have the same rows
//! after each event. `postgres::life` and `mysql::life` run it.
//!
//! It goes on for `OTTLA_TEST_MINUTES`. A seed decides the changes and the order of events; where a process is when it is
//! killed, it does not.
//!
//! # Layout
//! - `subject`: all that differs between databases
//! - `events`: processes that are killed; `judge`: comparisons
//! - `kinds`: types of columns with their values
//! - `changes`: the tables, and statements that change them
//! - `topics`: rows as events have them

mod changes;
mod events;
mod judge;
mod kinds;
mod subject;
mod topics;

pub use changes::Table;
pub use events::{copies_are_equal, duration};
pub use judge::every_kind_is_copied;
pub use kinds::{Kind, kind};
pub use subject::{Side, Subject, sink};
