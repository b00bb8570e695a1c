//! The properties of a history, one function each.
//!
//! Kafka allows transactions to interleave their writes (G0), so no property forbids that.

mod groups;
mod logs;
mod values;

pub use groups::{all_copied, all_delivered};
pub use logs::{justified_epoch_bump, no_lost_deletion};

use crate::{Exemption, Model, Violation};

/// Checks the properties that hold for every prefix of a history.
pub fn check(model: &Model) -> Result<(), Violation> {
    values::only_sent_values(model)?;
    let unless_lost = |result: Result<(), Violation>| match result {
        Err(_) if model.exempts(Exemption::CoordinatorsAfterLoss, model.is_loss_permitted) => {
            Ok(())
        }
        result => result,
    };
    unless_lost(values::isolation(model))?;
    unless_lost(groups::no_repeated_copy(model))?;
    for (partition, log) in &model.logs {
        if model.may_lose_records(partition) {
            continue;
        }
        logs::one_value_per_offset(partition, log)?;
        logs::log_start_offset(model, partition, log)?;
        logs::no_duplicate(model, partition, log)?;
        logs::producer_order(model, partition, log)?;
        logs::consecutive_polls(model, partition, log)?;
        logs::complete_scan(model, partition, log)?;
        logs::confirmed_in_scan(model, partition, log)?;
        unless_lost(groups::no_lost_commit(model, partition, log))?;
        unless_lost(groups::no_redelivery(model, partition, log))?;
    }
    Ok(())
}
