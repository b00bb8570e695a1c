//! Tests for the console over HTTP, and for the subcommands that show the same information in a
//! terminal. `cargo xtask conformance console` tests the console's JavaScript in Chromium.

mod balancing;
pub mod browser;
mod cluster;
mod counters;
mod features;
mod forms;
mod guards;
mod health;
mod login_provider;
mod logins;
pub mod messages;
mod queues;
mod read_only;
mod redrives;
mod services;
mod sessions;
mod storage;
mod topics;
