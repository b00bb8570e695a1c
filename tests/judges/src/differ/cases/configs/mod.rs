//! DescribeConfigs, AlterConfigs, IncrementalAlterConfigs and ListConfigResources.

mod brokers;
mod describe;
mod legacy;
mod others;
pub mod terms;
mod topics;

use crate::differ::case::Case;

/// Returns all configuration cases, in execution order.
pub fn cases() -> Vec<Case> {
    let subjects =
        [describe::cases(), topics::cases(), brokers::cases(), others::cases(), legacy::cases()];
    subjects.into_iter().flatten().collect()
}
