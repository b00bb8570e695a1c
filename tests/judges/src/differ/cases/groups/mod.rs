//! Groups: members and committed offsets.

mod consumer;
mod edges;
pub mod expiry;
mod foreign;
mod large;
mod membership;
mod migration;
mod no_coordinator;
mod offsets;

use crate::differ::case::Case;

pub use membership::alone;
pub use migration::cases as migrations;
pub use no_coordinator::cases as before_all;

/// Returns all group cases, in execution order.
pub fn cases() -> Vec<Case> {
    let subjects = [
        membership::cases(),
        offsets::cases(),
        edges::cases(),
        consumer::cases(),
        foreign::cases(),
        large::cases(),
    ];
    subjects.into_iter().flatten().collect()
}
