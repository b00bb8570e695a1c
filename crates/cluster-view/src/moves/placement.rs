//! A snapshot of the brokers, their disks and their replicas.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use futures_util::future::join_all;
use ottla_balancer::BrokerState;
use ottla_client::admin::{DescribeClusterOptions, LogDirDescription, PartitionReassignment};
use ottla_client::cluster::{Node, Topics};
use ottla_client::{Admin, Error, ErrorCode, PerItem, TopicPartition};

use crate::timeouts::with_timeout;

/// The brokers of a cluster, and the partitions that the user may describe.
#[derive(Clone, Debug, Default)]
pub struct Placement {
    /// Brokers that are registered or have a replica, by ID.
    pub brokers: BTreeMap<i32, Broker>,
    pub partitions: BTreeMap<TopicPartition, Partition>,
}

/// A broker and its disks.
#[derive(Clone, Debug)]
pub struct Broker {
    pub node: Node,
    pub state: BrokerState,
    /// Log directories by path. An offline directory has an error.
    pub directories: PerItem<String, LogDirDescription>,
    /// Size of each log in bytes.
    pub sizes: HashMap<TopicPartition, i64>,
    /// Why a live broker failed to describe its directories.
    pub request_error: Option<Error>,
}

/// A partition's replicas.
#[derive(Clone, Debug, Default)]
pub struct Partition {
    pub leader: Option<i32>,
    /// All replicas in preference order, including those being added or removed.
    pub replicas: Vec<i32>,
    pub in_sync: Vec<i32>,
    pub adding: Vec<i32>,
    pub removing: Vec<i32>,
}

/// A broker's leader and replica counts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Load {
    pub leaders: usize,
    pub replicas: usize,
}

impl Placement {
    /// Reads everything needed for planning. Requires Describe on the cluster.
    ///
    /// # Errors
    /// Fails if no broker or no controller responds, or if the user is not authorized.
    pub async fn read(admin: &Admin) -> Result<Self, Error> {
        // List reassignments first. Otherwise, a reassignment that finishes between the two
        // requests would look like a partition with extra replicas.
        let moves = admin.list_partition_reassignments(None).await?;
        let mut placement = Self::read_metadata(admin).await?;
        placement.add_moves(moves);
        placement.add_directories(admin).await;
        Ok(placement)
    }

    /// Reads only brokers and partitions, without reassignments or directories. Any broker provides
    /// these to any user.
    ///
    /// # Errors
    /// Fails if no broker responds.
    pub async fn read_metadata(admin: &Admin) -> Result<Self, Error> {
        let image = admin.cluster().refresh(Topics::All).await?;
        let describe = |include_fenced_brokers| {
            admin.describe_cluster(DescribeClusterOptions { include_fenced_brokers })
        };
        // Before Kafka 4.0, a fenced broker is indistinguishable from an unregistered broker.
        let (cluster, unlisted) = match describe(true).await {
            Err(Error::UnsupportedVersion { .. }) => (describe(false).await?, BrokerState::Fenced),
            cluster => (cluster?, BrokerState::Unregistered),
        };
        let mut placement = Self::default();
        for known in cluster.nodes {
            let state = if known.is_fenced { BrokerState::Fenced } else { BrokerState::Live };
            placement.brokers.insert(known.node.id, Broker::new(known.node, state));
        }
        for topic in image.topics.values() {
            for known in &topic.partitions {
                for id in &known.replicas {
                    let absent = || Broker::new(Node::unreachable(*id), unlisted);
                    placement.brokers.entry(*id).or_insert_with(absent);
                }
                let partition = Partition {
                    leader: known.leader,
                    replicas: known.replicas.clone(),
                    in_sync: known.in_sync.clone(),
                    ..Partition::default()
                };
                let key = TopicPartition::new(Arc::clone(&topic.name), known.partition);
                placement.partitions.insert(key, partition);
            }
        }
        Ok(placement)
    }

    /// Merges in the reassignments that the controller listed.
    pub fn add_moves(&mut self, moves: Vec<(TopicPartition, PartitionReassignment)>) {
        for (key, PartitionReassignment { replicas, adding, removing }) in moves {
            if let Some(known) = self.partitions.get_mut(&key) {
                known.replicas = replicas;
                known.adding = adding;
                known.removing = removing;
            }
        }
    }

    /// Asks each live broker for its directories.
    pub async fn add_directories(&mut self, admin: &Admin) {
        let live = self.brokers.values_mut().filter(|broker| broker.state == BrokerState::Live);
        join_all(live.map(|broker| broker.add_directories(admin))).await;
    }

    /// Returns the topics that have a log on broker `id` but that the user may not describe, and
    /// that a plan would therefore miss. If the broker did not describe its logs, checks the logs
    /// of all other brokers instead.
    ///
    /// # Errors
    /// Fails if no broker responds.
    pub async fn hidden_topics(&self, admin: &Admin, id: i32) -> Result<Vec<Arc<str>>, Error> {
        let has_reported = self.brokers.get(&id).is_some_and(Broker::is_responsive);
        let brokers = self.brokers.values().filter(|broker| !has_reported || broker.node.id == id);
        let logs = brokers.flat_map(|broker| broker.sizes.keys());
        let unknown = logs.filter(|key| !self.partitions.contains_key(key));
        let names: BTreeSet<&str> = unknown.map(|key| &*key.topic).collect();
        if names.is_empty() {
            return Ok(Vec::new());
        }
        let names: Vec<&str> = names.into_iter().collect();
        let image = admin.cluster().refresh(Topics::Named { names: &names, create: false }).await?;
        let is_hidden =
            |name: &&str| image.refused.get(*name) == Some(&ErrorCode::TopicAuthorizationFailed);
        Ok(names.into_iter().filter(is_hidden).map(Arc::from).collect())
    }

    /// Returns the partitions with a replica on a broker.
    pub fn on_broker(&self, id: i32) -> impl Iterator<Item = (&TopicPartition, &Partition)> {
        self.partitions.iter().filter(move |(_, partition)| partition.replicas.contains(&id))
    }

    /// Returns the partitions being reassigned.
    pub fn moving(&self) -> impl Iterator<Item = (&TopicPartition, &Partition)> {
        self.partitions.iter().filter(|(_, partition)| partition.is_moving())
    }

    /// Returns the size in bytes of a partition's log on a broker, if the broker reported it.
    #[must_use]
    pub fn size_on(&self, id: i32, key: &TopicPartition) -> Option<i64> {
        self.brokers.get(&id)?.sizes.get(key).copied()
    }

    /// Returns the size in bytes of the leader's log, which a new replica has to copy.
    #[must_use]
    pub fn size(&self, key: &TopicPartition) -> Option<i64> {
        self.size_on(self.partitions.get(key)?.leader?, key)
    }

    /// Returns the load of each broker.
    #[must_use]
    pub fn loads(&self) -> BTreeMap<i32, Load> {
        let mut loads: BTreeMap<_, _> =
            self.brokers.keys().map(|id| (*id, Load::default())).collect();
        for partition in self.partitions.values() {
            for id in &partition.replicas {
                let load = loads.entry(*id).or_default();
                load.replicas += 1;
                load.leaders += usize::from(partition.leader == Some(*id));
            }
        }
        loads
    }

    /// Returns the percentage by which a broker's `count` differs from an even share of `total`
    /// among the live brokers. Returns `None` if the difference is below 10% or no distribution
    /// could be more even.
    #[must_use]
    pub fn skew_percent(&self, count: usize, total: usize) -> Option<i64> {
        let live = self.brokers.values().filter(|broker| broker.state == BrokerState::Live);
        let share = total as f64 / live.count().max(1) as f64;
        let excess = count as f64 - share;
        (excess.abs() >= (share / 10.0).max(1.0)).then(|| (excess * 100.0 / share).round() as i64)
    }
}

impl Broker {
    pub(super) fn new(node: Node, state: BrokerState) -> Self {
        Self { node, state, directories: Vec::new(), sizes: HashMap::new(), request_error: None }
    }

    /// Returns whether the broker is live and has described its directories.
    #[must_use]
    pub fn is_responsive(&self) -> bool {
        !self.directories.is_empty()
    }

    /// Returns whether the broker has online directories and all of them are cordoned.
    #[must_use]
    pub fn is_cordoned(&self) -> bool {
        self.online().next().is_some() && self.online().all(|directory| directory.is_cordoned)
    }

    /// Returns why the broker cannot accept new replicas, such as `is cordoned`, or `None` if it
    /// can.
    #[must_use]
    pub fn ineligibility_reason(&self) -> Option<&'static str> {
        match self.state {
            BrokerState::Unregistered => Some("is not registered"),
            BrokerState::Fenced => Some("is fenced"),
            BrokerState::Live if !self.is_responsive() => Some("does not answer"),
            BrokerState::Live if self.online().next().is_none() => Some("has no directory online"),
            BrokerState::Live => self.is_cordoned().then_some("is cordoned"),
        }
    }

    /// Returns the online directories.
    pub fn online(&self) -> impl Iterator<Item = &LogDirDescription> {
        self.directories.iter().filter_map(|(_, directory)| directory.as_ref().ok())
    }

    /// Fetches the broker's directories. A failure or timeout is stored in `request_error`.
    pub async fn add_directories(&mut self, admin: &Admin) {
        let id = [self.node.id];
        let described = with_timeout("DescribeLogDirs", async {
            let response = admin.describe_log_dirs(&id, None).await?.pop();
            response.map_or(Err(Error::Closed), |(_, directories)| directories)
        });
        match described.await {
            Ok(directories) => self.directories = directories,
            Err(error) => self.request_error = Some(error),
        }
        let logs =
            self.online().flat_map(|directory| &directory.replicas).filter(|log| !log.is_future);
        self.sizes = logs.map(|log| (log.partition.clone(), log.size)).collect();
    }
}

impl Partition {
    /// Returns whether a reassignment is in progress.
    #[must_use]
    pub fn is_moving(&self) -> bool {
        !self.adding.is_empty() || !self.removing.is_empty()
    }

    /// Returns the replicas before the reassignment.
    #[must_use]
    pub fn original_replicas(&self) -> Vec<i32> {
        self.replicas.iter().copied().filter(|id| !self.adding.contains(id)).collect()
    }

    /// Returns the replicas after the reassignment.
    #[must_use]
    pub fn target_replicas(&self) -> Vec<i32> {
        self.replicas.iter().copied().filter(|id| !self.removing.contains(id)).collect()
    }
}

#[cfg(test)]
mod tests {
    use crate::moves::fixture::cluster;

    #[test]
    fn skew_is_reported_only_if_a_more_even_spread_exists() {
        let placement = cluster(&["", "", ""], &[]);
        let cases = [(0, 0), (1, 1), (0, 1), (3, 3), (105, 300), (50, 300)];
        let skews = cases.map(|(count, total)| placement.skew_percent(count, total));
        assert_eq!(skews, [None, None, None, Some(200), None, Some(-50)]);
    }
}
