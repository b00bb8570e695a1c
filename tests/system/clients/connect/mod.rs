//! Tests for Kafka Connect workers.

mod buffering;
mod exactly_once;
mod in_process;
mod migrations;
mod outages;
mod plugins;
mod responses;
mod tasks;
mod warnings;
pub mod worker;

pub use exactly_once::committed;
pub use worker::{Worker, wait};
