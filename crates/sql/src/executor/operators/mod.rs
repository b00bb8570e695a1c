//! The operators. None of them knows about partitions, topics or commits.

pub(super) mod aggregate;
pub(super) mod analytic;
mod band;
mod changes;
pub(super) mod clock_filter;
pub(super) mod copies;
pub(super) mod first_row;
pub(super) mod hash_join;
mod held_rows;
pub(super) mod interval_join;
pub(super) mod join;
pub(super) mod latest;
pub(super) mod lookup;
pub(super) mod once;
pub(super) mod over;
pub(super) mod rank;
pub(super) mod recursion;
pub(super) mod stateless;
#[cfg(test)]
pub(super) mod table_testing;
pub(super) mod time_order;
mod timed;
pub(super) mod unique;
pub(super) mod upserts;
pub(super) mod window_rank;
pub(super) mod windows;
