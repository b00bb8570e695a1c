//! The partitions assigned to a pair of fetchers. Metadata updates modify the set, and the
//! fetchers' tasks read it.
//!
//! Producers with `acks=all` wait for the live fetcher, so it must not copy backlogs. A replica
//! outside the ISR starts there with a fetch of one batch, and passes to the catch-up fetcher if it
//! is behind. It returns as soon as a response takes it to the high watermark. The leader learns of
//! that only from the next fetch, so by the time the leader holds back its high watermark for the
//! replica, the replica is neither paced nor throttled.
//!
//! A partition must never be in the requests of both fetchers. A late response could otherwise
//! truncate records that the other fetcher has acknowledged, or one fetcher could acknowledge records
//! that the other has not synced yet. Therefore only the fetcher that has a partition hands it over,
//! and only between its requests.
//!
//! Before each request, a fetcher examines only the partitions that are *unsettled* or whose watch
//! has ended. A partition is unsettled after any update, and while time alone can change its fetch.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use ottla_ids::LeaderEpoch;
use ottla_wire::TopicIdPartition;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::Instant;

use crate::partition::{FollowPosition, Partition};
use crate::watches::{ChangeList, WatchGuard};

/// One of the two fetchers of a pair.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Lane {
    Live,
    CatchUp,
}

/// A followed partition and the leader epoch in which it is followed.
#[derive(Clone, Debug)]
pub(super) struct FollowedPartition {
    pub partition: Arc<Partition>,
    pub leader_epoch: LeaderEpoch,
    /// When this broker learned of the leader epoch.
    pub since: Instant,
    /// When to fetch next. Reset when the leader epoch changes.
    next: NextFetch,
    progress: Progress,
    /// The leader's high watermark in its latest response.
    high_watermark: Option<i64>,
}

/// A replica's position relative to the leader's high watermark.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Progress {
    Unknown,
    Behind,
    /// The replica reached the high watermark at this time. The leader may wait for it until
    /// `replica.lag.time.max.ms` later, even if it is not in the ISR.
    CaughtUp(Instant),
}

impl FollowedPartition {
    /// Returns true if the next fetch only has to find out whether the replica is behind.
    pub(super) fn needs_probe(&self) -> bool {
        self.progress == Progress::Unknown && !self.partition.needs_live_fetcher()
    }

    fn lane(&self) -> Lane {
        let is_behind = match self.progress {
            // The live fetcher would rarely find the throttle open while other replicas catch up.
            Progress::Unknown => self.throttle_delay().is_some(),
            Progress::Behind => true,
            Progress::CaughtUp(_) => false,
        };
        if is_behind && !self.partition.needs_live_fetcher() { Lane::CatchUp } else { Lane::Live }
    }

    /// Returns true if the lane and the throttle cannot change unless the partition does.
    fn is_settled(&self) -> bool {
        matches!(self.progress, Progress::CaughtUp(_)) || self.partition.summary().is_in_sync
    }

    fn readiness(&self, now: Instant) -> Readiness {
        match self.next {
            NextFetch::At(at) if at > now => return Readiness::Delayed(at),
            NextFetch::Paused => return Readiness::Stopped,
            NextFetch::Now | NextFetch::At(_) => {}
        }
        if self.partition.is_stalled() || self.partition.summary().offsets.is_err() {
            return Readiness::Stopped;
        }
        let Some(position) = self.partition.follow_position(self.leader_epoch) else {
            return Readiness::Busy;
        };
        match self.throttle_delay() {
            Some(delay) => Readiness::Delayed(now + delay),
            None if self.awaits_sync() => Readiness::Busy,
            None => Readiness::Ready(position),
        }
    }

    /// Returns true until the log is synced, because a fetch acknowledges the whole log. This broker
    /// may have appended to it as the leader, in the background, or through another fetcher.
    fn awaits_sync(&self) -> bool {
        let is_unsynced = self.partition.unsynced_end().is_some();
        if is_unsynced {
            self.partition.request_flush();
        }
        is_unsynced
    }

    fn throttle_delay(&self) -> Option<Duration> {
        match self.progress {
            Progress::Unknown | Progress::Behind => self.partition.follower_throttle_delay(),
            Progress::CaughtUp(_) => None,
        }
    }
}

/// When to fetch a partition next.
#[derive(Clone, Copy, Debug)]
enum NextFetch {
    Now,
    At(Instant),
    /// Paused, because the leader's epoch is newer than the local metadata or another task is
    /// working on the log.
    Paused,
}

/// Whether a partition can be part of the next request.
enum Readiness {
    Ready(FollowPosition),
    Delayed(Instant),
    /// The partition's lock is stuck, its log is being synced, or its role is just changing.
    Busy,
    /// Paused or offline.
    Stopped,
}

/// The partitions of a pair of fetchers. The arrays are indexed by [`Lane`].
#[derive(Debug, Default)]
pub(super) struct FollowedPartitions {
    lanes: Mutex<[LanePartitions; 2]>,
    changed: [Notify; 2],
    changed_replicas: [Arc<ChangeList>; 2],
}

/// The partitions of one fetcher.
#[derive(Debug, Default)]
struct LanePartitions {
    partitions: BTreeMap<TopicIdPartition, FollowedPartition>,
    watches: BTreeMap<TopicIdPartition, WatchGuard>,
    /// Also lists the partitions that were removed.
    unsettled: BTreeSet<TopicIdPartition>,
}

impl LanePartitions {
    fn insert(&mut self, id: TopicIdPartition, followed: FollowedPartition) {
        self.partitions.insert(id, followed);
        self.unsettled.insert(id);
    }
}

/// How a fetcher's next request may differ from its previous one.
#[derive(Debug, Default)]
pub(super) struct Changes {
    /// The partitions that were examined, with their positions if they are to be fetched.
    pub partitions: Vec<(TopicIdPartition, Option<(FollowedPartition, FollowPosition)>)>,
    /// The earliest time at which another partition becomes ready.
    pub next_at: Option<Instant>,
    /// True if the catch-up fetcher has any partitions.
    pub is_catching_up: bool,
    /// True if another partition may become ready at any moment.
    pub has_busy: bool,
}

impl FollowedPartitions {
    /// Adds a partition or updates its leader epoch.
    pub(super) fn set(
        &self,
        id: TopicIdPartition,
        partition: &Arc<Partition>,
        leader_epoch: LeaderEpoch,
    ) {
        let mut lanes = self.lanes.lock();
        let is_catching_up = lanes[Lane::CatchUp as usize].partitions.contains_key(&id);
        let lane = if is_catching_up { Lane::CatchUp } else { Lane::Live };
        let is_same = |known: &FollowedPartition| {
            known.leader_epoch == leader_epoch && Arc::ptr_eq(&known.partition, partition)
        };
        if !lanes[lane as usize].partitions.get(&id).is_some_and(is_same) {
            let followed = FollowedPartition {
                partition: Arc::clone(partition),
                leader_epoch,
                since: Instant::now(),
                next: NextFetch::Now,
                progress: Progress::Unknown,
                high_watermark: None,
            };
            lanes[lane as usize].insert(id, followed);
            self.changed[lane as usize].notify_one();
        }
    }

    pub(super) fn remove(&self, id: TopicIdPartition) {
        for (lane, changed) in self.lanes.lock().iter_mut().zip(&self.changed) {
            if lane.partitions.remove(&id).is_some() {
                lane.unsettled.insert(id);
                changed.notify_one();
            }
        }
    }

    pub(super) fn all(&self) -> Vec<FollowedPartition> {
        self.lanes.lock().iter().flat_map(|lane| lane.partitions.values()).cloned().collect()
    }

    pub(super) fn contains(&self, lane: Lane, id: &TopicIdPartition) -> bool {
        self.lanes.lock()[lane as usize].partitions.contains_key(id)
    }

    pub(super) fn is_empty(&self, lane: Lane) -> bool {
        self.lanes.lock()[lane as usize].partitions.is_empty()
    }

    /// Waits until a fetcher's set of partitions changes.
    pub(super) async fn changed(&self, lane: Lane) {
        self.changed[lane as usize].notified().await;
    }

    /// Waits until the state of one of a fetcher's replicas changes.
    pub(super) async fn replica_changed(&self, lane: Lane) {
        self.changed_replicas[lane as usize].changed().await;
    }

    /// Records a replica's log end offset after a response. Returns how far the leader's high
    /// watermark has advanced since the previous response.
    pub(super) fn on_fetched(
        &self,
        followed: &FollowedPartition,
        log_end: i64,
        high_watermark: i64,
        lag_max: Duration,
    ) -> i64 {
        let now = Instant::now();
        self.update(followed.partition.key(), followed.leader_epoch, |known| {
            known.high_watermark = Some(high_watermark);
            known.progress = match known.progress {
                _ if log_end >= high_watermark => Progress::CaughtUp(now),
                Progress::CaughtUp(at) if now - at <= lag_max => Progress::CaughtUp(at),
                _ => Progress::Behind,
            };
        });
        followed.high_watermark.map_or(0, |before| high_watermark.saturating_sub(before).max(0))
    }

    /// Delays the next fetch of a partition until `at`.
    pub(super) fn back_off(&self, id: TopicIdPartition, leader_epoch: LeaderEpoch, at: Instant) {
        self.update(id, leader_epoch, |known| known.next = NextFetch::At(at));
    }

    /// Resumes fetching at `at`, after another task has finished with the partition.
    pub(super) fn resume(&self, id: TopicIdPartition, leader_epoch: LeaderEpoch, at: Instant) {
        self.back_off(id, leader_epoch, at);
        self.changed.iter().for_each(Notify::notify_one);
    }

    /// Pauses a partition until its leader epoch changes or it is resumed.
    pub(super) fn wait_for_metadata(&self, id: TopicIdPartition, leader_epoch: LeaderEpoch) {
        self.update(id, leader_epoch, |known| known.next = NextFetch::Paused);
    }

    fn update(
        &self,
        id: TopicIdPartition,
        leader_epoch: LeaderEpoch,
        change: impl FnOnce(&mut FollowedPartition),
    ) {
        for lane in self.lanes.lock().iter_mut() {
            if let Some(known) = lane.partitions.get_mut(&id)
                && known.leader_epoch == leader_epoch
            {
                change(known);
                lane.unsettled.insert(id);
                return;
            }
        }
    }

    /// Examines the partitions that may have changed, and hands over those that now belong to the
    /// other fetcher. Only the fetcher of `lane` may call this, after it has appended and synced its
    /// last response.
    pub(super) fn take_changes(&self, lane: Lane, now: Instant) -> Changes {
        let mut lanes = self.lanes.lock();
        let list = &self.changed_replicas[lane as usize];
        let mut examined = std::mem::take(&mut lanes[lane as usize].unsettled);
        examined.extend(list.take());
        let mut changes = Changes::default();
        for id in examined {
            let own = &mut lanes[lane as usize];
            own.watches.remove(&id);
            let Some(followed) = own.partitions.get(&id) else {
                changes.partitions.push((id, None));
                continue;
            };
            // The watch starts first, so that it covers everything that is read below.
            let watch = followed.partition.watch(list);
            if followed.lane() != lane {
                self.hand_over(&mut lanes, id, lane);
                changes.partitions.push((id, None));
                continue;
            }
            own.watches.insert(id, watch);
            let mut fetch = None;
            let mut is_settled = false;
            match followed.readiness(now) {
                Readiness::Ready(position) => {
                    fetch = Some((followed.clone(), position));
                    is_settled = followed.is_settled();
                }
                Readiness::Delayed(at) => {
                    changes.next_at = Some(changes.next_at.map_or(at, |next| next.min(at)));
                }
                Readiness::Busy => changes.has_busy = true,
                Readiness::Stopped => is_settled = true,
            }
            if !is_settled {
                own.unsettled.insert(id);
            }
            changes.partitions.push((id, fetch));
        }
        changes.is_catching_up = !lanes[Lane::CatchUp as usize].partitions.is_empty();
        changes
    }

    fn hand_over(&self, lanes: &mut [LanePartitions; 2], id: TopicIdPartition, from: Lane) {
        let mut followed =
            lanes[from as usize].partitions.remove(&id).expect("the caller found it");
        let partition = followed.partition.name();
        let to = match from {
            Lane::Live => {
                tracing::debug!(%partition, "a replica starts to catch up in the background");
                followed.progress = Progress::Behind;
                Lane::CatchUp
            }
            Lane::CatchUp => {
                tracing::debug!(%partition, "a replica returns to the live fetcher");
                Lane::Live
            }
        };
        lanes[to as usize].insert(id, followed);
        self.changed[to as usize].notify_one();
    }
}
