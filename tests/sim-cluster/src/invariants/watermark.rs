//! Rules for how a replica's high watermark may move between two samples.

use ottla_replicas::{ReplicaRole, ReplicaStatus};

use super::require;
use crate::Violation;

/// Checks one move. `may_truncate` is true if a change of leader may remove committed records from
/// the local log.
pub(super) fn check_move(
    before: &ReplicaStatus,
    after: &ReplicaStatus,
    may_truncate: bool,
) -> Result<(), Violation> {
    let from = before.offsets.high_watermark;
    let to = after.offsets.high_watermark;
    let stayed = |role| {
        before.role == role && after.role == role && before.leader_epoch == after.leader_epoch
    };
    require!(
        to >= from || (may_truncate && !stayed(ReplicaRole::Leader)),
        "monotonic high watermark",
        "the high watermark fell from {from} to {to}"
    );
    // Raising the log start offset raises the high watermark without committing anything.
    if to <= from.max(after.local_log_start) {
        return Ok(());
    }
    require!(
        !stayed(ReplicaRole::Fenced),
        "no commit after fencing",
        "a fenced leader committed offsets {from}..{to}"
    );
    if !stayed(ReplicaRole::Leader) {
        return Ok(());
    }
    if let Some((_, end)) = before.journaled_end.zip(after.journaled_end) {
        require!(to <= end, "upload before commit", "committed up to {to}, uploaded up to {end}");
    }
    if let Some((_, end)) = before.synced_end.zip(after.synced_end) {
        require!(to <= end, "sync before commit", "committed up to {to}, synced up to {end}");
    }
    Ok(())
}
