//! Records of partitions: produced, fetched, found by time and epoch, deleted.
//!
//! # Layout
//! One file an API, named for the API.
//! - `produce`: the request; `incoming_batch`: its batches; `produce_batch`: the header of one;
//!   `produce_verify`: transactions are verified first; [`produce_appended`]: appended, not answered yet
//! - [`fetch`]: records at once, or when there are enough; `read_replica`: the replica that a consumer should read from
//! - [`share`]: records for share groups
//! - `leaders`: current leaders, for requests that reach the wrong broker
#[cfg(test)]
mod data_tests;
mod delete_records;
mod describe_producers;
#[cfg(test)]
mod diskless_tests;
pub(crate) mod fetch;
mod incoming_batch;
mod leaders;
mod list_offsets;
mod offset_for_leader_epoch;
mod produce;
pub(crate) mod produce_appended;
mod produce_batch;
mod produce_verify;
mod read_replica;
pub(crate) mod share;
#[cfg(test)]
mod tiered_tests;

pub(crate) use delete_records::delete_records;
pub(crate) use describe_producers::describe_producers;
pub(crate) use fetch::fetch;
pub(crate) use list_offsets::list_offsets;
pub(crate) use offset_for_leader_epoch::offset_for_leader_epoch;
pub(crate) use produce::produce;
pub(crate) use share::{share_acknowledge, share_fetch};
