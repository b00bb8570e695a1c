//! Handles log directories whose disk has stopped responding.
//!
//! A directory is *stalled* if one system call in it has not returned for the timeout, and a write to
//! one of its partitions has made no progress for as long. The write may be in that call, or wait
//! for it through a lock, the WAL or the flush queue. Neither condition is enough: a healthy disk
//! can take long for many calls, or for a background sync while appends complete.
//!
//! The directory's replicas are reported like those of a [full](super::full) volume, so the
//! controller moves their leadership and removes them from the ISR. They also stop serving and
//! fetching. A leader that no other broker can replace stays in service.
//!
//! When shared storage pauses, the controller's disk hangs too. Reports would then pile up, and take
//! effect after the pause has ended. A stall is therefore reported only once the controller has
//! responded during it. A stall that ends unreported moves nothing, and needs no recovery time.
//!
//! Nothing here waits for a disk, or for a lock that is held across a disk call.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use ottla_wire::TopicIdPartition;
use ottla_world::calls::SlowCall;
use tokio::sync::watch;

use crate::replica_manager::ReplicaManager;

/// How long a stalled directory must be responsive before its replicas return.
const RECOVERY_TIME: Duration = Duration::from_secs(5);

/// Lower limit on how long a heartbeat shows that the controller responds. It exceeds the interval
/// between checks.
const CONTACT_TIME_MIN: Duration = Duration::from_secs(1);

/// Detects stalled directories, and takes their replicas out of service.
#[derive(Debug)]
pub struct StallDetector {
    replicas: Arc<ReplicaManager>,
    timeout: Duration,
    directories: Vec<Condition>,
}

#[derive(Debug)]
enum Condition {
    /// Lists how long the writes at each offset have waited during a slow call.
    InService(BTreeMap<(TopicIdPartition, i64), Duration>),
    Stalled {
        cause: SlowCall,
        responsive_for: Duration,
    },
}

impl StallDetector {
    #[must_use]
    pub fn new(replicas: Arc<ReplicaManager>, timeout: Duration) -> Self {
        let directories =
            replicas.directories.iter().map(|_| Condition::InService(BTreeMap::new())).collect();
        Self { replicas, timeout, directories }
    }

    /// Returns true if the controller has accepted a heartbeat that was sent in the second half of the
    /// timeout. Call this before sampling the calls, so that a response after a shared pause is never
    /// combined with a call from during the pause.
    #[must_use]
    pub fn has_controller_contact(&self) -> bool {
        let cluster = &self.replicas.cluster;
        let age = cluster.now().duration_since(cluster.lease.renewed_at());
        age <= CONTACT_TIME_MIN.max(self.timeout / 2)
    }

    /// Updates the directories' conditions from the slow calls, `interval` after the last check.
    /// Without a slow call, this looks at no partition.
    pub fn check(&mut self, calls: &[SlowCall], interval: Duration, has_contact: bool) {
        let was_reported = self.replicas.reports_stalls();
        let states = &self.replicas.states;
        for (directory, condition) in self.directories.iter_mut().enumerate() {
            let path = self.replicas.path(directory).display();
            let oldest = calls
                .iter()
                .filter(|call| states.directory_containing(&call.path) == Some(directory))
                .max_by_key(|call| call.age);
            match (&mut *condition, oldest) {
                (Condition::InService(waits), None) => waits.clear(),
                (Condition::InService(waits), Some(call)) => {
                    let waited = |write| waits.get(&write).copied().unwrap_or_default() + interval;
                    let writes = self.replicas.blocked_writes(directory);
                    *waits = writes.map(|write| (write, waited(write))).collect();
                    if waits.values().any(|waited| call.age.min(*waited) >= self.timeout) {
                        tracing::error!(
                            directory = %path, operation = call.operation, file = %call.path.display(),
                            "a log directory does not respond, so other brokers take over its \
                             partitions if they can; hint: check its disk"
                        );
                        let cause = call.clone();
                        *condition = Condition::Stalled { cause, responsive_for: Duration::ZERO };
                    }
                }
                // The lower limit keeps a disk out of service between consecutive hanging calls.
                (Condition::Stalled { responsive_for, .. }, Some(call))
                    if call.age >= self.timeout / 2 =>
                {
                    *responsive_for = Duration::ZERO;
                }
                (Condition::Stalled { responsive_for, .. }, _) => {
                    *responsive_for += interval;
                    // Without contact, the controller may have replaced this broker unasked.
                    if *responsive_for >= RECOVERY_TIME || (has_contact && !was_reported) {
                        tracing::info!(directory = %path, "the log directory responds again");
                        *condition = Condition::InService(BTreeMap::new());
                    }
                }
            }
            states.set_stalled(directory, matches!(condition, Condition::Stalled { .. }));
        }
    }

    /// Decides whether the controller is told of the stalls, and returns that. `is_metadata_stalled`
    /// is true if the broker has a stall outside its directories.
    pub fn update_report(&self, is_metadata_stalled: bool, has_contact: bool) -> bool {
        let has_stalls = is_metadata_stalled || self.stalls().next().is_some();
        let reports = has_stalls && (has_contact || self.replicas.reports_stalls());
        self.replicas.cluster.reports_stalls.store(reports, Ordering::Release);
        reports
    }

    /// Returns the index of each stalled directory, and the call that stalled it.
    pub fn stalls(&self) -> impl Iterator<Item = (usize, &SlowCall)> {
        self.directories.iter().enumerate().filter_map(|(directory, condition)| match condition {
            Condition::InService(_) => None,
            Condition::Stalled { cause, .. } => Some((directory, cause)),
        })
    }

    /// Takes replicas out of service and returns them. If the broker `is_fenced` because of a stall,
    /// that applies to all directories. Call this after every check, because ISRs change.
    pub fn update_replicas(&mut self, is_fenced: bool) {
        let has_stalls = is_fenced || self.stalls().next().is_some();
        if !self.replicas.cluster.has_stalls.swap(has_stalls, Ordering::AcqRel) && !has_stalls {
            return;
        }
        let replicas = &self.replicas;
        let image = Arc::clone(&replicas.cluster.image());
        let mut has_stopped_replicas = false;
        for partition in replicas.all() {
            let Some(known) = image.partition(partition.topic_id(), partition.index()) else {
                continue;
            };
            let own = replicas.broker_id();
            let is_given_up = if is_fenced {
                known.leader != own || image.can_replace(partition.key(), own)
            } else {
                partition
                    .directories_in_use()
                    .any(|directory| replicas.states.is_stalled(directory))
                    && (known.leader != own || replicas.can_fail_over(partition.key()))
            };
            if is_given_up {
                has_stopped_replicas |= partition.set_stalled(true);
                replicas.compare_assignment(&partition, known);
            } else if partition.is_stalled() {
                // The update reports the real directory again.
                replicas.defer_update(&partition);
                partition.set_stalled(false);
            }
        }
        if has_stopped_replicas && let Some(fetchers) = replicas.fetchers.get() {
            fetchers.restart();
            replicas.cluster.replicas_stalled.send_replace(());
        }
    }
}

impl ReplicaManager {
    /// Returns a receiver that is notified whenever a stall takes replicas out of service.
    #[must_use]
    pub fn watch_stalls(&self) -> watch::Receiver<()> {
        self.cluster.replicas_stalled.subscribe()
    }

    pub(super) fn reports_stalls(&self) -> bool {
        self.cluster.reports_stalls.load(Ordering::Acquire)
    }

    fn blocked_writes(&self, directory: usize) -> impl Iterator<Item = (TopicIdPartition, i64)> {
        let mut partitions = self.all();
        partitions.retain(|partition| partition.directories_in_use().any(|used| used == directory));
        partitions
            .into_iter()
            .filter_map(|partition| Some((partition.key(), partition.blocked_write()?)))
    }

    /// Returns true if reporting a replica as stalled makes another broker take over.
    pub(super) fn can_fail_over(&self, replica: TopicIdPartition) -> bool {
        let image = self.cluster.image();
        image.metadata_version().unwrap_or_default().supports_directories()
            && image.can_replace(replica, self.broker_id())
    }

    /// Gives up a replica whose log cannot be created in a stalled directory. A diskless partition
    /// waits for a retry, so that two stalled brokers do not pass it back and forth without a pause.
    pub(in crate::replica_manager) fn report_stalled_creation(
        &self,
        replica: TopicIdPartition,
        directory: usize,
        is_retry: bool,
    ) {
        if self.states.is_stalled(directory) && !self.reports_stalls() {
            return;
        }
        if is_retry && self.can_fail_over(replica) {
            let id = ottla_metadata::directory::full(self.directories[directory].id);
            self.report_assignment(replica, id);
        } else {
            self.report_no_space_for_log(replica.topic_id, replica.partition, directory);
        }
    }
}

#[cfg(test)]
mod tests;
