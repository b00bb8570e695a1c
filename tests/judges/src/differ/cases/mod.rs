//! The differential test cases, with one module per subject.

mod access;
mod batches;
mod client_metrics;
mod cluster;
mod configs;
mod create_topics;
mod directories;
mod duplicates;
mod every_api;
mod fetch;
mod groups;
mod lookups;
mod metadata;
mod newer_groups;
mod produce;
mod share_fetch;
mod share_state;
mod terms;
mod transactions;

use super::case::Case;

/// Settings that enable unstable API versions and check for timed-out transactions frequently.
const UNSTABLE: &str = "unstable.api.versions.enable=true\ntransaction.two.phase.commit.enable=true\n\
    transaction.abort.timed.out.transaction.cleanup.interval.ms=50\n";
/// Settings that check for expired offsets frequently.
const FAST_OFFSET_EXPIRY: &str = "offsets.retention.check.interval.ms=50\n";
/// Like `FORGETFUL`, with a linger time for group coordinator writes.
const LINGERING: &str =
    "offsets.retention.check.interval.ms=50\ngroup.coordinator.append.linger.ms=50\n";

/// Returns the cases that take minutes, which run only when selected by name.
pub fn when_named() -> Vec<Case> {
    let subjects = [groups::migrations(), access::all_denied_cases()];
    subjects.into_iter().flatten().collect()
}

/// Returns the cases for servers with the default settings.
fn usual() -> Vec<Case> {
    let subjects = [
        every_api::cases(),
        create_topics::cases(),
        metadata::cases(),
        produce::cases(),
        fetch::cases(),
        lookups::cases(),
        directories::cases(),
        cluster::cases(),
        configs::cases(),
        duplicates::cases(),
        groups::cases(),
        transactions::cases(),
        share_state::cases(),
    ];
    subjects.into_iter().flatten().collect()
}

/// Returns the first cases in [`all`]. The remaining cases need additional servers with special
/// settings.
pub fn short() -> Vec<Case> {
    let subjects = [groups::before_all(), vec![transactions::before_groups()], usual()];
    subjects.into_iter().flatten().collect()
}

/// Returns all cases except those in [`when_named`], in execution order.
pub fn all() -> Vec<Case> {
    let subjects = [
        short(),
        transactions::unstable::cases(UNSTABLE),
        groups::expiry::cases(FAST_OFFSET_EXPIRY),
        groups::expiry::cases(LINGERING),
        transactions::worn_out(),
        client_metrics::cases(),
        newer_groups::cases(),
        access::cases(),
    ];
    subjects.into_iter().flatten().collect()
}
