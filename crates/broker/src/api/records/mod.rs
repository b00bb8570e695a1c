//! APIs that produce, fetch and delete records, and look up offsets by timestamp or epoch.
//!
//! Each API has a file named after it.
//! - `produce`: the Produce handler
//! - `incoming_batch`: the batches in a produce request
//! - `produce_batch`: batch header checks
//! - `produce_order`: the order of a producer's batches after a retriable error
//! - `produce_schemas`: schema validation during the append
//! - `produce_verify`: transaction verification before the append
//! - [`produce_appended`]: a request that has been appended and awaits its response
//! - [`fetch`]: the Fetch handler, including long polling
//! - `read_replica`: selects the replica that a consumer should read from
//! - [`share`]: fetches and acknowledgments for share groups
//! - `leaders`: leader hints for requests that reach the wrong broker
#[cfg(test)]
mod cold_tests;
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
#[cfg(test)]
mod order_tests;
mod produce;
pub(crate) mod produce_appended;
mod produce_batch;
pub(crate) mod produce_order;
mod produce_schemas;
mod produce_verify;
mod read_replica;
#[cfg(test)]
mod schema_tests;
#[cfg(test)]
mod session_tests;
pub(crate) mod share;
#[cfg(test)]
mod stall_tests;
#[cfg(test)]
mod tiered_tests;

pub(crate) use delete_records::delete_records;
pub(crate) use describe_producers::describe_producers;
pub(crate) use fetch::fetch;
pub(crate) use list_offsets::list_offsets;
pub(crate) use offset_for_leader_epoch::offset_for_leader_epoch;
pub(crate) use produce::produce;
pub(crate) use share::{share_acknowledge, share_fetch};
