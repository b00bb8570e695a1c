//! Rebuilds a follower whose next records exist only in remote storage, restarting its log after a
//! remote segment.
//!
//! This runs in a separate task so that the fetcher's other partitions do not wait for object
//! storage.

use std::sync::Arc;
use std::time::Duration;

use ottla_ids::NodeId;
use ottla_tiered::{Error, LeaderStart, LockedLog};
use ottla_time::ExponentialBackoff;
use tokio::time::{Instant, sleep};

use super::followed::{FollowedPartition, FollowedPartitions};
use super::leader_endpoint::LeaderEndpoint;
use super::manager::Shared;
use crate::partition::{ReplicaLog, timestamp};
use crate::remote::RemoteLogManager;

/// Initial retry backoff, which doubles after each attempt.
const BACKOFF_MIN: Duration = Duration::from_millis(100);
/// Maximum retry backoff.
const BACKOFF_MAX: Duration = Duration::from_secs(5);

/// The task that rebuilds a follower from remote storage.
pub(super) struct RemoteBootstrap {
    pub remote: Arc<RemoteLogManager>,
    pub shared: Arc<Shared>,
    pub leader: NodeId,
    pub followed: FollowedPartition,
    /// The log end offset at which the leader rejected the fetch.
    pub log_end: i64,
}

impl RemoteBootstrap {
    /// Spawns the task and pauses fetching until the log has been rebuilt or no longer needs to be.
    pub fn spawn(self, fetcher: Arc<FollowedPartitions>) {
        let FollowedPartition { partition, leader_epoch, .. } = &self.followed;
        let id = partition.key();
        let leader_epoch = *leader_epoch;
        fetcher.wait_for_metadata(id, leader_epoch);
        Arc::clone(&self.remote).spawn(async move {
            self.run().await;
            fetcher.resume(id, leader_epoch, Instant::now() + self.shared.config.backoff);
        });
    }

    /// Returns true if the log is empty and should replicate only the records that have not been
    /// tiered (KIP-1023).
    pub fn skips_copied(&self) -> bool {
        self.remote.config.load().starts_at_last_tiered
            && self.log().with_log(|log| log.tiering().is_some() && log.size() == 0) == Some(true)
    }

    async fn run(&self) {
        let log = self.log();
        let mut backoff = ExponentialBackoff::new(BACKOFF_MIN, BACKOFF_MAX);
        let topic = log.partition.topic();
        let partition = log.partition.index();
        while log.with_log(|log| log.tiering().is_some()) == Some(true) {
            let outcome = self.remote.bootstraps.run(self.attempt(&log)).await;
            let failure = outcome.err().filter(|error| !matches!(error, Error::Cancelled));
            self.remote.accounting.add(topic, |counts| {
                counts.bootstrap_requests += 1;
                counts.bootstrap_errors += u64::from(failure.is_some());
            });
            let Some(failure) = failure else { return };
            log.report(&failure);
            if backoff.failures() == 0 {
                let error = &failure as &dyn std::error::Error;
                tracing::warn!(%topic, partition, error, "cannot initialize a follower from remote storage, will retry");
            }
            sleep(backoff.next_delay()).await;
        }
    }

    async fn attempt(&self, log: &ReplicaLog) -> Result<(), Error> {
        let connection = self
            .shared
            .connections
            .shared(self.leader, "remote storage")
            .await
            .map_err(|error| Error::Leader(error.to_string()))?;
        let leader = LeaderEndpoint {
            shared: &self.shared,
            connection: &connection,
            followed: &self.followed,
        };
        let log_start = leader.offset(timestamp::EARLIEST).await.map_err(Error::Leader)?;
        let mut fetch_from =
            leader.offset(timestamp::EARLIEST_LOCAL).await.map_err(Error::Leader)?;
        if self.skips_copied() {
            // Leaders before Kafka 4.2 reject this request, and a newly elected leader does not
            // know the offset yet.
            let pending = leader.offset(timestamp::EARLIEST_PENDING_UPLOAD).await;
            fetch_from = fetch_from.max(pending.unwrap_or(-1));
        }
        let id = log.partition.remote_id();
        let start = LeaderStart { log_start, fetch_from };
        let epoch_end = |leader_epoch| leader.epoch_end(leader_epoch);
        self.remote.storage.bootstrap_follower(&id, log, start, epoch_end).await.map(drop)
    }

    fn log(&self) -> ReplicaLog {
        let FollowedPartition { partition, leader_epoch, .. } = &self.followed;
        ReplicaLog { log_end: Some(self.log_end), ..ReplicaLog::in_epoch(partition, *leader_epoch) }
    }
}
