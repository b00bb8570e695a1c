//! The MongoDB sink, which writes records as documents.

pub(super) mod config;
pub(super) mod documents;
mod events;
pub(super) mod keys;
mod literal_names;
pub(super) mod native;
mod offset_ids;
mod processors;
mod projection;
mod task;
pub(super) mod writes;

pub use task::MongoSink;
