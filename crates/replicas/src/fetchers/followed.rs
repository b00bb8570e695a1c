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

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ottla_ids::LeaderEpoch;
use ottla_wire::TopicIdPartition;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::Instant;

use crate::partition::{FollowPosition, Partition};

/// Time between checks of whether a new follower's log is synced.
const SYNC_RECHECK_INTERVAL: Duration = Duration::from_millis(10);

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

    /// Delays the first fetch until the log is synced, because a fetch acknowledges the whole log.
    /// This broker may have appended to it as the leader, or through another fetcher.
    fn sync_delay(&self) -> Option<Duration> {
        if self.high_watermark.is_some() {
            return None;
        }
        self.partition.unsynced_end()?;
        self.partition.request_flush();
        Some(SYNC_RECHECK_INTERVAL)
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
    /// Paused, because the leader's epoch is newer than the local metadata or the log is being
    /// rebuilt from remote storage.
    Paused,
}

/// The partitions of a pair of fetchers. Both arrays are indexed by [`Lane`].
#[derive(Debug, Default)]
pub(super) struct FollowedPartitions {
    lanes: Mutex<[BTreeMap<TopicIdPartition, FollowedPartition>; 2]>,
    changed: [Notify; 2],
}

/// The partitions that are ready to be fetched, with their positions.
#[derive(Debug, Default)]
pub(super) struct ReadyPartitions {
    pub partitions: BTreeMap<TopicIdPartition, (FollowedPartition, FollowPosition)>,
    /// The earliest time at which another partition becomes ready.
    pub next_at: Option<Instant>,
    /// True if the catch-up fetcher has any partitions.
    pub is_catching_up: bool,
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
        let is_catching_up = lanes[Lane::CatchUp as usize].contains_key(&id);
        let lane = if is_catching_up { Lane::CatchUp } else { Lane::Live };
        let is_same = |known: &FollowedPartition| {
            known.leader_epoch == leader_epoch && Arc::ptr_eq(&known.partition, partition)
        };
        if !lanes[lane as usize].get(&id).is_some_and(is_same) {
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
        for (partitions, changed) in self.lanes.lock().iter_mut().zip(&self.changed) {
            if partitions.remove(&id).is_some() {
                changed.notify_one();
            }
        }
    }

    pub(super) fn all(&self) -> Vec<FollowedPartition> {
        self.lanes.lock().iter().flat_map(BTreeMap::values).cloned().collect()
    }

    pub(super) fn contains(&self, lane: Lane, id: &TopicIdPartition) -> bool {
        self.lanes.lock()[lane as usize].contains_key(id)
    }

    pub(super) fn is_empty(&self, lane: Lane) -> bool {
        self.lanes.lock()[lane as usize].is_empty()
    }

    /// Waits until a fetcher's set of partitions changes.
    pub(super) async fn changed(&self, lane: Lane) {
        self.changed[lane as usize].notified().await;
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
        let mut lanes = self.lanes.lock();
        if let Some(known) = lanes.iter_mut().find_map(|partitions| partitions.get_mut(&id))
            && known.leader_epoch == leader_epoch
        {
            change(known);
        }
    }

    /// Hands over the partitions that now belong to the other fetcher. Only the fetcher of `lane`
    /// may call this, after it has appended and synced its last response.
    pub(super) fn hand_over(&self, lane: Lane) {
        let mut lanes = self.lanes.lock();
        let [live, catch_up] = &mut *lanes;
        match lane {
            Lane::Live => {
                for (id, mut followed) in live.extract_if(.., |_, known| known.lane() != lane) {
                    tracing::debug!(partition = %followed.partition.name(), "a replica starts to catch up in the background");
                    followed.progress = Progress::Behind;
                    catch_up.insert(id, followed);
                    self.changed[Lane::CatchUp as usize].notify_one();
                }
            }
            Lane::CatchUp => {
                for (id, followed) in catch_up.extract_if(.., |_, known| known.lane() != lane) {
                    tracing::debug!(partition = %followed.partition.name(), "a replica returns to the live fetcher");
                    live.insert(id, followed);
                    self.changed[Lane::Live as usize].notify_one();
                }
            }
        }
    }

    /// Returns a fetcher's partitions that are ready to be fetched at `now`.
    pub(super) fn ready(&self, lane: Lane, now: Instant) -> ReadyPartitions {
        let lanes = self.lanes.lock();
        let is_catching_up = !lanes[Lane::CatchUp as usize].is_empty();
        let mut ready = ReadyPartitions { is_catching_up, ..ReadyPartitions::default() };
        for (id, followed) in &lanes[lane as usize] {
            match followed.next {
                NextFetch::At(at) if at > now => {
                    ready.next_at = Some(ready.next_at.map_or(at, |next| next.min(at)));
                }
                NextFetch::Paused => {}
                NextFetch::Now | NextFetch::At(_) => {
                    // A partition without a position is about to be removed.
                    let position = followed.partition.follow_position(followed.leader_epoch);
                    if let Some(wait) = followed.throttle_delay().or_else(|| followed.sync_delay())
                    {
                        let at = now + wait;
                        ready.next_at = Some(ready.next_at.map_or(at, |next| next.min(at)));
                    } else if let Some(position) = position {
                        ready.partitions.insert(*id, (followed.clone(), position));
                    }
                }
            }
        }
        ready
    }
}
