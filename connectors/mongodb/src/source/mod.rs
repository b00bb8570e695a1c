//! The MongoDB source, which publishes change stream events after an optional initial snapshot.

pub(super) mod config;
mod copy;
mod fragments;
pub(super) mod keys;
mod reader;
pub(super) mod records;
mod schemas;
mod steps;
mod stream;
mod task;
mod topics;
mod values;

pub use task::MongoSource;
