//! The properties of a real cluster that a short run lacks: many partitions and segments, disks
//! that take time, and outages of days.

use std::time::Duration;

/// The topic with many partitions, to which no application writes.
pub const QUIET_TOPIC: &str = "quiet";

/// The topic in which nearly every write starts a segment.
pub const SEGMENTED_TOPIC: &str = "segmented";

/// The choices of a scenario that has both of these topics.
#[derive(Clone, Copy, Debug)]
pub struct ScalePlan {
    /// The time that each sync takes.
    pub sync_latency: Duration,
    /// How many segments [`SEGMENTED_TOPIC`] gains after the faults.
    pub segments: usize,
    pub removal: SegmentRemoval,
    pub outage: LongOutage,
}

/// The operation that removes many segments at once.
#[derive(Clone, Copy, Debug)]
pub enum SegmentRemoval {
    LowerRetention,
    DeleteRecords,
    RecreateTopic,
}

/// How the cluster is turned off for a week.
#[derive(Clone, Copy, Debug)]
pub enum LongOutage {
    Stop,
    Kill,
    /// This broker stops before the other nodes, and misses the first writes after they return.
    AbsentBroker(i32),
}
