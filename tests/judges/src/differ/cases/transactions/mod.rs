//! Transactions: verification of writes, commits and aborts, and visibility of records.

mod coordinator;
mod exhausted_epochs;
mod listing;
mod markers;
mod offsets;
mod partitions;
mod produce;
mod reads;
pub mod terms;
pub mod unstable;

use crate::differ::case::Case;

pub use coordinator::before_groups;
pub use exhausted_epochs::cases as worn_out;

/// Returns all transaction cases, in execution order.
pub fn cases() -> Vec<Case> {
    let subjects = [
        coordinator::cases(),
        partitions::cases(),
        produce::cases(),
        offsets::cases(),
        reads::cases(),
        markers::cases(),
        listing::cases(),
    ];
    subjects.into_iter().flatten().collect()
}
