//! Events of a change stream as records, after a copy of the collections where that is asked for.
//!
//! # Layout
//! - `task`: the connector, and its task
//! - `reader`, `copy`: the change stream and its place; documents that were there before it
//! - `keys`, `config`: pure: the table of keys, and the commands that follow from them
//! - `records`, `topics`: pure: the record for an event, and its topic
//! - `schemas`, `values`: pure: schemas that are given or inferred, and documents in their form
//! - `fragments`: pure: joins the parts of events above 16 MiB

pub(super) mod config;
mod copy;
mod fragments;
pub(super) mod keys;
mod reader;
pub(super) mod records;
mod schemas;
mod task;
mod topics;
mod values;

pub use task::MongoSource;
