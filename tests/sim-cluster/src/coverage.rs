//! Counts how often runs reach rare branches. A long run fails if it misses a required branch.

use std::cell::RefCell;
use std::collections::BTreeMap;

use crate::scenario::AdminOperation;

/// A log or log directory could not be opened, and stays offline until the next restart.
pub(crate) const OFFLINE_AT_STARTUP: &str = "offline at startup";

/// Branches that are not required, and are named by the start of their messages.
const UNWANTED: &[&str] = &[INCONSISTENT_COORDINATOR, NO_SPACE_FOR_REPLAY];
pub(crate) const INCONSISTENT_COORDINATOR: &str = "a coordinator has loaded an inconsistent state";
pub(crate) const NO_SPACE_FOR_REPLAY: &str = "no space to restore records from the write-ahead log";

/// Modules that log required branches at the debug level.
pub(crate) const DEBUG_TARGETS: &[&str] =
    &["ottla_replicas::fetchers::followed", "ottla_replicas::fetchers::pacer"];

/// Required branches, each with the start of the message that a node logs there.
const LOGGED: &[(&str, &str)] = &[
    ("truncation", "truncated the log because it diverges"),
    ("fetch out of range", "the fetch offset is out of range on the leader"),
    ("unclean recovery", "recovering logs: the last shutdown was not clean"),
    ("torn write", "truncating incomplete or corrupt data"),
    ("write-ahead log replay", "records restored from the write-ahead log"),
    ("write-ahead log resumed", "write-ahead log resumed"),
    ("lost replica", "replicas have no log on this broker"),
    ("full disk", "disk space is available again"),
    (OFFLINE_AT_STARTUP, "cannot open a log"),
    (OFFLINE_AT_STARTUP, "cannot open log directory"),
    (OFFLINE_AT_STARTUP, "cannot set aside an outdated log"),
    ("lagging follower", "removing lagging followers from the ISR"),
    ("catch-up starts", "a replica starts to catch up in the background"),
    ("catch-up speeds up", "speeding up replicas that catch up slowly"),
    ("catch-up ends", "a replica returns to the live fetcher"),
    ("metadata snapshot transfer", "metadata snapshot copied from the controller"),
    ("compaction", "cleaned"),
    ("move between directories", "log moved to another directory"),
    ("segment tiered", "segment copied to remote storage"),
    ("follower starts from the bucket", "the replica begins after a remote segment"),
    ("failover from the bucket", "diskless partition without a leader is taken over"),
    ("remote segments rediscovered", "__remote_log_metadata lacks segments"),
    ("failover as tiering ends", "downloading remote segments of a topic"),
    ("journal fenced", "a newer leader has fenced a diskless partition"),
];

/// Required branches that the simulator reports with [`hit`].
const OBSERVED: &[&str] = &[
    "broker fenced",
    "leader elected from the ELR",
    "leader elected outside the ISR and ELR",
    "election that loses committed records",
    "reassignment completed",
    "voters changed",
    "producer fenced by a successor",
    "pipelined batch held back",
    "transaction timeout",
    "retention",
    "restore",
    "crash during a disk operation",
    "power loss of a shared machine",
    "full volume",
    "cut-off leader probed",
    "bit flipped",
    "tombstone expired",
    "compaction under load",
    "quiet partition woken",
    "batches retried after a restart",
    "many segments expired",
    "week-long outage",
];

/// Operations that may fail in any one run, but must succeed in some run.
const OPERATIONS: &[&str] = &[
    "RecreateTopic",
    "AddPartition",
    "DeleteRecords",
    "Reassign",
    "CancelReassignment",
    "MoveToDirectory",
    "ElectPreferredLeaders",
    "SetTopicConfig",
    "SetCleanupPolicy",
    "LimitInternalBatches",
    "SetQuota",
    "LowerRetention",
    "SetRetentionMs",
    "SetBrokerConfig",
    "SetTiering",
    "SetDiskless",
    "AddVoter",
    "RemoveVoter",
    "UnregisterBroker",
];

/// Required branches of self-managed clusters, each with the start of its message.
const SELF_MANAGED_LOGGED: &[(&str, &str)] = &[
    ("balancer heals", "the balancer is moving a partition to replace a lost replica"),
    ("balancer drains", "the balancer is moving a partition to decommission"),
    ("balancer adds a replica", "the balancer is moving a partition to add a replica"),
    ("balancer repairs racks", "the balancer is moving a partition to spread"),
    ("balancer evens out replicas", "the balancer is moving a partition to even out replicas"),
    ("balancer evens out leaders", "the balancer is moving a partition to even out leaders"),
    ("balancer cancels a move", "the balancer has canceled"),
    ("voter added automatically", "membership change completed: add voter"),
    ("voter removed automatically", "membership change completed: remove voter"),
];

/// Required branches and operations of self-managed clusters that the simulator reports.
const SELF_MANAGED_OBSERVED: &[&str] = &[
    "fault during formation",
    "seed emptied during formation",
    "node joins late",
    "node ID reused",
    "voter dies",
    "non-voter dies",
    "voter returns empty",
    "non-voter returns empty",
    "decommission of a running node",
    "decommission of a node that is down",
    "decommission of a dead node",
    "decommission of a voter",
    "decommission of the active controller",
    "decommission canceled",
    "decommission canceled too late",
    "decommissioned node exits",
    "minimum ISR rises",
    "minimum ISR falls",
    "controller failover during moves",
    "operator's reassignment continues",
    "ThrottleBroker",
];

/// The required branches of runs with mirrors.
pub(crate) const MIRROR_BRANCHES: &[&str] = &[
    "mirror converges",
    "way back converges",
    "way back truncates",
    "records set aside",
    "mirror paused",
    "mirror fails",
    "diverged mirror recovered",
    "mirror follows an unclean election",
    "deletion passes the mirror",
    "stop during faults",
    "stop during a truncation",
    "stop aborts a transaction",
    "promotion during faults",
    "group continues after a promotion",
    "commit on a mirror survives",
    "write to a mirror attempted",
    "application gets a mirrored producer ID",
    "mirrored producer ID probed",
];

thread_local! {
    static COUNTS: RefCell<BTreeMap<&'static str, u64>> = RefCell::default();
}

/// Counts one occurrence of a branch.
pub fn hit(branch: &'static str) {
    COUNTS.with_borrow_mut(|counts| *counts.entry(branch).or_default() += 1);
}

/// Returns how often the run on this thread has reached a branch.
pub(crate) fn count(branch: &str) -> u64 {
    COUNTS.with_borrow(|counts| counts.get(branch).copied().unwrap_or(0))
}

/// Counts the branch that logs `message`, if there is one.
pub(crate) fn observe_log(message: &str) {
    if let Some((branch, _)) =
        LOGGED.iter().chain(SELF_MANAGED_LOGGED).find(|(_, start)| message.starts_with(start))
    {
        hit(branch);
    } else if let Some(branch) = UNWANTED.iter().find(|start| message.starts_with(**start)) {
        hit(branch);
    }
}

/// Counts an operation that has succeeded.
pub(crate) fn observe_success(operation: &AdminOperation) {
    let description = format!("{operation:?}");
    if let Some(name) =
        OPERATIONS.iter().chain(SELF_MANAGED_OBSERVED).find(|name| description.starts_with(**name))
    {
        hit(name);
    }
}

/// Returns the required branches that only self-managed clusters reach.
pub(crate) fn self_managed_branches() -> impl Iterator<Item = &'static str> {
    let logged = SELF_MANAGED_LOGGED.iter().map(|(branch, _)| branch);
    logged.chain(SELF_MANAGED_OBSERVED).copied()
}

/// Returns the counts of the run on this thread, including zeros for required branches.
pub(crate) fn counts() -> BTreeMap<String, u64> {
    let mut counts = COUNTS.with_borrow(BTreeMap::clone);
    let general = LOGGED.iter().map(|(branch, _)| branch).chain(OBSERVED).chain(OPERATIONS);
    for branch in general.copied().chain(self_managed_branches()) {
        counts.entry(branch).or_default();
    }
    counts.into_iter().map(|(branch, count)| (branch.to_owned(), count)).collect()
}
