//! Which values a consumer may receive, regardless of their offsets.

use crate::model::Model;
use crate::{Outcome, Violation};

pub(super) fn only_sent_values(model: &Model) -> Result<(), Violation> {
    for (_, read) in &model.reads {
        if model.writes.get(&read.value).is_none_or(|write| write.partition != read.partition) {
            let detail = format!("the value was never sent to this partition: {read:?}");
            return Err(Violation::new("record integrity", detail));
        }
        if model.failed_sends.contains(&read.value) {
            return Err(Violation::new("no aborted read", format!("the send failed: {read:?}")));
        }
    }
    Ok(())
}

/// A `read_committed` consumer receives a record only after its producer asked to commit. This
/// also rules out transactions that read each other's records (G1c).
pub(super) fn isolation(model: &Model) -> Result<(), Violation> {
    for (read_at, read) in model.reads.iter().filter(|(_, read)| read.reads_committed) {
        let Some(transaction) = model.transaction_of(read.value) else { continue };
        if transaction.outcome == Outcome::Failed {
            let detail = format!("the transaction was aborted: {read:?} at {read_at:?}");
            return Err(Violation::new("no aborted read", detail));
        }
        if transaction.commit_requested_at.is_none_or(|requested_at| *read_at < requested_at) {
            let detail = format!("the transaction was still open: {read:?} at {read_at:?}");
            return Err(Violation::new("no early read", detail));
        }
    }
    Ok(())
}
