//! Transaction and producer ID APIs, handled by the transaction coordinators.
//!
//! Each API has a file named after it.
//! - `transaction_call`: calls a local coordinator
//! - `remote_coordinator`: calls a coordinator on another broker
//! - `verification`: verifies a partition with the coordinator before a transaction first writes to
//!   it (KIP-890)
//! - [`producer_ids`]: producer ID blocks allocated by the controller
mod add_offsets_to_txn;
mod add_partitions_to_txn;
#[cfg(test)]
mod coordinator_tests;
mod describe_transactions;
mod end_txn;
mod init_producer_id;
mod list_transactions;
mod producer_ids;
mod remote_coordinator;
mod transaction_call;
mod txn_offset_commit;
pub(super) mod verification;
mod write_txn_markers;

pub(crate) use add_offsets_to_txn::add_offsets_to_txn;
pub(crate) use add_partitions_to_txn::add_partitions_to_txn;
pub(crate) use describe_transactions::describe_transactions;
pub(crate) use end_txn::end_txn;
pub(crate) use init_producer_id::init_producer_id;
pub(crate) use list_transactions::list_transactions;
pub(crate) use producer_ids::{ProducerIds, allocate_producer_ids};
pub(crate) use remote_coordinator::TransactionPartitions;
pub(crate) use txn_offset_commit::txn_offset_commit;
pub(crate) use write_txn_markers::write_txn_markers;
