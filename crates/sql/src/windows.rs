//! The windows of ksqlDB's `WINDOW` clause.

use ottla_streams_core::dsl::AnyWindows;
use ottla_streams_core::error::Result;
use ottla_streams_core::windows::{SessionWindows, TimeWindows};

use crate::parser::syntax::{WindowClause, WindowKind};

/// Without a grace period, a window accepts rows for this long after its start.
const DEFAULT_OPEN_MS: i64 = 86_400_000;

/// Returns the grace period that the clause gives, or the default.
pub(crate) fn grace_ms(clause: &WindowClause, is_final: bool) -> i64 {
    let (WindowKind::Tumbling(size) | WindowKind::Hopping(size, _) | WindowKind::Session(size)) =
        clause.kind;
    clause.grace.unwrap_or(if is_final { 0 } else { (DEFAULT_OPEN_MS - size).max(0) })
}

/// Returns the clause's windows. Fails if a duration is out of range.
pub(crate) fn windows(clause: &WindowClause, is_final: bool) -> Result<AnyWindows> {
    let grace = grace_ms(clause, is_final);
    Ok(match clause.kind {
        WindowKind::Tumbling(size) => TimeWindows::of_size_and_grace(size, grace)?.into(),
        WindowKind::Hopping(size, advance) => {
            TimeWindows::of_size_and_grace(size, grace)?.advance_by(advance)?.into()
        }
        WindowKind::Session(gap) => SessionWindows::of_inactivity_gap_and_grace(gap, grace)?.into(),
    })
}
