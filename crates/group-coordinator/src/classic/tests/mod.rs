//! Tests classic groups through their requests and responses.

mod describing;
mod joining;
mod leaving;
mod reloading;
mod static_members;
mod syncing;
mod timeouts;
