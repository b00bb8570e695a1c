//! `ottla transactions`: inspects transactions and aborts hanging ones, like
//! `kafka-transactions.sh`.

mod cli;
mod command;
mod hanging;
mod show;

pub use command::run;
use command::{failed, failure_context, now_ms};
