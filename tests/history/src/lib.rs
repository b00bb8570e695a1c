//! Checks that no record is lost, duplicated, reordered, or read although it was aborted.
//!
//! Clients report [`Event`]s, a [`Model`] indexes them, and [`properties`] checks the index. Every
//! record has a unique [`Value`], so each read can be traced to one send, as in Jepsen's Kafka
//! workload. The crate is deterministic, and knows nothing about nodes or clocks.
//!
//! A test that writes records and then reads them back only needs [`check_records`], which creates
//! the events from the two lists.

mod event;
mod model;
pub mod properties;
mod records;
#[cfg(test)]
mod tests;
mod violation;

pub use event::{Commit, Event, GroupId, Outcome, Read, Scan, Session, Source, Value, Write};
pub use model::{Model, Topic};
pub use records::{Expect, Guarantee, check_distinct, check_exactly_once, check_records};
pub use violation::{Exemption, Violation};
