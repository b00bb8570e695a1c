//! Assigns each followed partition to one of the fetchers for its leader.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use ottla_connection::Network;
use ottla_ids::{LeaderEpoch, NodeId};
use ottla_metadata::config::{BrokerValues, broker};
use ottla_supervision::JobMonitor;
use ottla_wire::TopicIdPartition;
use ottla_world::Clock;
use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::task::AbortHandle;
use tokio::time::Instant;

use super::connections::{BrokerConnections, BrokerListener};
use super::fetcher::Fetcher;
use super::followed::{FollowedPartition, FollowedPartitions, Lane};
use crate::cluster::Cluster;
use crate::partition::Partition;
use crate::replica_manager::ReplicaManager;

/// Fetcher configuration.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FetcherConfig {
    /// `num.replica.fetchers`: the number of fetchers per leader. It can be changed dynamically.
    pub fetchers: usize,
    /// `replica.fetch.backoff.ms`, or [`BACKOFF`].
    pub backoff: Duration,
    /// `replica.fetch.backoff.ms`, or [`BACKOFF_MIN`].
    pub backoff_min: Duration,
    /// `replica.fetch.wait.max.ms`.
    pub wait_max_ms: i32,
    /// `replica.fetch.min.bytes`.
    pub bytes_min: i32,
    /// `replica.fetch.max.bytes`: the size limit per partition in a response.
    pub partition_bytes_max: i32,
    /// `replica.fetch.response.max.bytes`.
    pub response_bytes_max: i32,
    /// `replica.socket.timeout.ms`.
    pub request_timeout: Duration,
}

/// Default fetch backoff. It is short because a new leader may learn of its election slightly after
/// its followers, and nothing commits until they fetch.
const BACKOFF: Duration = Duration::from_millis(50);

/// Default backoff at the start of a leader epoch.
const BACKOFF_MIN: Duration = Duration::from_millis(2);

/// Time without a newly committed record after which replicas catch up at full speed.
const IDLE_AFTER: Duration = Duration::from_secs(1);

impl FetcherConfig {
    /// Reads the fetcher settings from the broker configuration.
    #[must_use]
    pub fn from_config(values: &BrokerValues) -> Self {
        let backoff = broker::REPLICA_FETCH_BACKOFF_MS;
        let configured = values.duration(backoff).filter(|_| values.is_configured(backoff));
        Self {
            fetchers: values.size(broker::NUM_REPLICA_FETCHERS),
            backoff: configured.unwrap_or(BACKOFF),
            backoff_min: configured.unwrap_or(BACKOFF_MIN),
            wait_max_ms: values.int(broker::REPLICA_FETCH_WAIT_MAX_MS),
            bytes_min: values.int(broker::REPLICA_FETCH_MIN_BYTES),
            partition_bytes_max: values.int(broker::REPLICA_FETCH_MAX_BYTES),
            response_bytes_max: values.int(broker::REPLICA_FETCH_RESPONSE_MAX_BYTES),
            request_timeout: values.duration(broker::REPLICA_SOCKET_TIMEOUT_MS).unwrap_or_default(),
        }
    }

    /// Returns the backoff after a partition's error. It equals the age of the leader epoch, within
    /// the limits, so it doubles with each attempt to reach a new leader.
    pub(super) fn partition_backoff(&self, epoch_age: Duration) -> Duration {
        epoch_age.max(self.backoff_min).min(self.backoff)
    }
}

/// State shared by all fetchers.
pub(super) struct Shared {
    pub config: FetcherConfig,
    pub connections: Arc<BrokerConnections>,
    pub cluster: Arc<Cluster>,
    pub clock: Arc<dyn Clock>,
    pub jobs: JobMonitor,
    pub started_at: Instant,
    /// When a fetcher last saw a leader's high watermark advance.
    pub produced_at: Mutex<Option<Instant>>,
}

impl Shared {
    pub(super) fn on_produced(&self, now: Instant) {
        *self.produced_at.lock() = Some(now);
    }

    /// Returns true if producers are writing to any partition that this broker follows.
    pub(super) fn has_producers(&self) -> bool {
        self.produced_at.lock().is_some_and(|at| at.elapsed() < IDLE_AFTER)
    }
}

/// A leader's broker ID and the index of a fetcher for that leader.
type FetcherId = (NodeId, usize);

/// A broker's replica fetchers.
pub(crate) struct ReplicaFetchers {
    shared: Arc<Shared>,
    runtime: Handle,
    state: Mutex<State>,
}

struct State {
    /// Number of fetchers per leader.
    count: usize,
    fetchers: HashMap<FetcherId, (Arc<FollowedPartitions>, [AbortHandle; 2])>,
    by_partition: HashMap<TopicIdPartition, FetcherId>,
    /// True once the broker is shutting down. Logs created after that are not fetched.
    is_stopped: bool,
}

impl std::fmt::Debug for ReplicaFetchers {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_struct("ReplicaFetchers").finish_non_exhaustive()
    }
}

impl ReplicaManager {
    /// Enables replica fetchers on the current runtime. Call this before publishing metadata.
    /// `listener` is the inter-broker listener.
    pub fn follow_leaders(
        &self,
        config: FetcherConfig,
        listener: BrokerListener,
        network: Arc<dyn Network>,
    ) {
        let connections = BrokerConnections::new(Arc::clone(&self.cluster), listener, network);
        let shared = Shared {
            config,
            connections: Arc::new(connections),
            cluster: Arc::clone(&self.cluster),
            clock: Arc::clone(&self.environment.clock),
            jobs: self.jobs().clone(),
            started_at: Instant::now(),
            produced_at: Mutex::default(),
        };
        let fetchers = ReplicaFetchers {
            shared: Arc::new(shared),
            runtime: Handle::current(),
            state: Mutex::new(State {
                count: config.fetchers.max(1),
                fetchers: HashMap::new(),
                by_partition: HashMap::new(),
                is_stopped: false,
            }),
        };
        if self.fetchers.set(fetchers).is_err() {
            tracing::debug!("the replica fetchers are already running");
        }
    }

    /// Returns the connections to other brokers, or `None` on a standalone node.
    #[must_use]
    pub fn broker_connections(&self) -> Option<&Arc<BrokerConnections>> {
        self.fetchers.get().map(|fetchers| &fetchers.shared.connections)
    }

    /// Stops all replica fetchers.
    pub fn stop_following(&self) {
        if let Some(fetchers) = self.fetchers.get() {
            fetchers.stop();
        }
    }
}

impl ReplicaFetchers {
    /// Starts fetching a partition from its leader. Stops fetching if there is no leader or this
    /// broker is the leader.
    pub(crate) fn follow(
        &self,
        partition: &Arc<Partition>,
        leader: NodeId,
        leader_epoch: LeaderEpoch,
    ) {
        let id = partition.key();
        let is_other = leader.is_valid() && leader != self.shared.cluster.broker_id;
        let mut state = self.state.lock();
        if state.is_stopped {
            return;
        }
        let fetcher = is_other.then(|| (leader, fetcher_index(id, state.count)));
        if let Some(former) = state.by_partition.get(&id).copied()
            && Some(former) != fetcher
        {
            state.forget(id);
        }
        if let Some(fetcher) = fetcher {
            state.by_partition.insert(id, fetcher);
            let (followed, _) =
                state.fetchers.entry(fetcher).or_insert_with(|| self.start(fetcher));
            followed.set(id, partition, leader_epoch);
        }
    }

    /// Stops fetching a partition.
    pub(crate) fn unfollow(&self, partition: &Partition) {
        self.state.lock().forget(partition.key());
    }

    /// Redistributes the partitions across `count` fetchers per leader.
    pub(crate) fn resize(&self, count: usize) {
        let followed: Vec<_> = {
            let mut state = self.state.lock();
            if std::mem::replace(&mut state.count, count.max(1)) == count.max(1) {
                return;
            }
            let all =
                state.fetchers.iter().map(|((leader, _), (followed, _))| (*leader, followed.all()));
            all.flat_map(|(leader, all)| all.into_iter().map(move |each| (leader, each))).collect()
        };
        for (leader, FollowedPartition { partition, leader_epoch, .. }) in followed {
            self.follow(&partition, leader, leader_epoch);
        }
    }

    /// Replaces all fetchers, because one that hangs in a write to a stalled directory would also
    /// stop its partitions in the other directories.
    pub(crate) fn restart(&self) {
        let mut state = self.state.lock();
        for (id, fetcher) in &mut state.fetchers {
            let (previous, tasks) = std::mem::replace(fetcher, self.start(*id));
            tasks.iter().for_each(AbortHandle::abort);
            let (followed, _) = fetcher;
            for FollowedPartition { partition, leader_epoch, .. } in previous.all() {
                followed.set(partition.key(), &partition, leader_epoch);
            }
        }
    }

    fn stop(&self) {
        let mut state = self.state.lock();
        state.is_stopped = true;
        for (_, (_, tasks)) in state.fetchers.drain() {
            tasks.iter().for_each(AbortHandle::abort);
        }
    }

    fn start(&self, id: FetcherId) -> (Arc<FollowedPartitions>, [AbortHandle; 2]) {
        let (leader, number) = id;
        let followed = Arc::<FollowedPartitions>::default();
        let tasks = [Lane::Live, Lane::CatchUp].map(|lane| {
            let shared = Arc::clone(&self.shared);
            let fetcher = Fetcher::new(leader, number, lane, Arc::clone(&followed), shared);
            self.runtime.spawn(fetcher.run()).abort_handle()
        });
        (followed, tasks)
    }
}

/// Returns the index of the fetcher that handles a partition.
fn fetcher_index(id: TopicIdPartition, count: usize) -> usize {
    let bytes = id.topic_id.as_bytes().iter();
    let topic = bytes.fold(0usize, |hash, byte| hash.wrapping_mul(31).wrapping_add((*byte).into()));
    topic.wrapping_add(usize::try_from(id.partition).unwrap_or(0)) % count
}

impl State {
    fn forget(&mut self, id: TopicIdPartition) {
        let fetcher = self.by_partition.remove(&id).and_then(|id| self.fetchers.get(&id));
        if let Some((followed, _)) = fetcher {
            followed.remove(id);
        }
    }
}

#[cfg(test)]
mod tests {
    use ottla_connection::Tcp;

    use super::*;
    use crate::fixture::{BROKER, Fixture};

    /// Queued logs are still created and assigned leaders during shutdown.
    #[tokio::test]
    async fn no_leader_is_followed_once_the_broker_stops() {
        let config = FetcherConfig {
            fetchers: 1,
            backoff: Duration::from_secs(1),
            backoff_min: Duration::from_secs(1),
            wait_max_ms: 500,
            bytes_min: 1,
            partition_bytes_max: 1 << 20,
            response_bytes_max: 1 << 20,
            request_timeout: Duration::from_secs(1),
        };
        let mut fixture = Fixture::new();
        let partitions = Arc::clone(fixture.partitions());
        partitions.follow_leaders(config, BrokerListener::default(), Arc::new(Tcp));
        let fetchers = || {
            let fetchers = partitions.fetchers.get().expect("initialized");
            fetchers.state.lock().fetchers.len()
        };
        let id = fixture.create_replicated("t", 1, &[], &[BROKER, 2], &[BROKER, 2]);
        fixture.move_leadership(id, 2);
        assert_eq!(fetchers(), 1);
        partitions.stop_following();
        fixture.move_leadership(id, 2);
        assert_eq!(fetchers(), 0);
    }
}
