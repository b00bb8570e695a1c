//! The console over HTTP, and the verbs that tell the same in a terminal. Its script is judged in Chromium, by
//! `cargo xtask conformance console`.

pub mod browser;
mod cluster;
mod counters;
mod guards;
mod health;
mod login_provider;
mod logins;
mod messages;
mod services;
mod sessions;
mod topics;
