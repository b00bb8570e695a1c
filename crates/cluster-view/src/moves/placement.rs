//! Brokers, their disks, and the replicas on them, at one moment.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use futures_util::future::join_all;
use ottla_client::admin::{DescribeClusterOptions, LogDirDescription, PartitionReassignment};
use ottla_client::cluster::{Node, Topics};
use ottla_client::{Admin, Error, ErrorCode, PerItem, TopicPartition};

use crate::patience::within;

/// The brokers of a cluster, and the partitions that the user may describe.
#[derive(Clone, Debug, Default)]
pub struct Placement {
    /// Brokers that are registered or have a replica, by id.
    pub brokers: BTreeMap<i32, Broker>,
    pub partitions: BTreeMap<TopicPartition, Partition>,
}

/// A broker and its disks.
#[derive(Clone, Debug)]
pub struct Broker {
    pub node: Node,
    pub state: BrokerState,
    /// Log directories by path, with the error of one that is offline.
    pub directories: PerItem<String, LogDirDescription>,
    /// Bytes of each log.
    pub sizes: HashMap<TopicPartition, i64>,
    /// Reason why a live broker has not described its directories.
    pub silence: Option<Error>,
}

/// State of a broker at the controller.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BrokerState {
    Live,
    /// Stopped, or out of touch with the controller.
    Fenced,
    /// Known only from the replicas that are still assigned to it.
    Unregistered,
}

/// Replicas of a partition.
#[derive(Clone, Debug, Default)]
pub struct Partition {
    pub leader: Option<i32>,
    /// All replicas in order of preference, those that a move adds and removes among them.
    pub replicas: Vec<i32>,
    pub in_sync: Vec<i32>,
    pub adding: Vec<i32>,
    pub removing: Vec<i32>,
}

/// Partitions that a broker leads, and replicas that it has.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Load {
    pub leaders: usize,
    pub replicas: usize,
}

impl Placement {
    /// Reads all that a plan needs, which takes Describe on the cluster.
    ///
    /// # Errors
    /// No broker or no controller answers, or the user may not ask.
    pub async fn read(admin: &Admin) -> Result<Self, Error> {
        // In the other order, a move that ends in between would look like a partition with more replicas.
        let moves = admin.list_partition_reassignments(None).await?;
        let mut placement = Self::outline(admin).await?;
        placement.add_moves(moves);
        placement.add_directories(admin).await;
        Ok(placement)
    }

    /// Reads brokers and partitions, which any broker tells any user: without moves and directories.
    ///
    /// # Errors
    /// No broker answers.
    pub async fn outline(admin: &Admin) -> Result<Self, Error> {
        let image = admin.cluster().refresh(Topics::All).await?;
        let describe = |include_fenced_brokers| {
            admin.describe_cluster(DescribeClusterOptions { include_fenced_brokers })
        };
        // Brokers before Kafka 4.0 do not tell a fenced broker from an unregistered one.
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

    /// Takes in the moves that the controller has listed.
    pub fn add_moves(&mut self, moves: Vec<(TopicPartition, PartitionReassignment)>) {
        for (key, PartitionReassignment { replicas, adding, removing }) in moves {
            if let Some(known) = self.partitions.get_mut(&key) {
                (known.replicas, known.adding, known.removing) = (replicas, adding, removing);
            }
        }
    }

    /// Asks each live broker for its directories.
    pub async fn add_directories(&mut self, admin: &Admin) {
        let live = self.brokers.values_mut().filter(|broker| broker.state == BrokerState::Live);
        join_all(live.map(|broker| broker.add_directories(admin))).await;
    }

    /// Topics with a log on a broker that the user may not describe, so that no plan has them. For a broker that tells
    /// nothing, those of all others.
    ///
    /// # Errors
    /// No broker answers.
    pub async fn hidden_topics(&self, admin: &Admin, id: i32) -> Result<Vec<Arc<str>>, Error> {
        let has_told = self.brokers.get(&id).is_some_and(Broker::answers);
        let brokers = self.brokers.values().filter(|broker| !has_told || broker.node.id == id);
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

    /// Partitions with a replica on a broker.
    pub fn on_broker(&self, id: i32) -> impl Iterator<Item = (&TopicPartition, &Partition)> {
        self.partitions.iter().filter(move |(_, partition)| partition.replicas.contains(&id))
    }

    /// Partitions with a move under way.
    pub fn moving(&self) -> impl Iterator<Item = (&TopicPartition, &Partition)> {
        self.partitions.iter().filter(|(_, partition)| partition.is_moving())
    }

    /// Bytes of a partition's log on a broker, if that has told.
    #[must_use]
    pub fn size_on(&self, id: i32, key: &TopicPartition) -> Option<i64> {
        self.brokers.get(&id)?.sizes.get(key).copied()
    }

    /// Bytes of a partition's log on its leader, which a new replica has to copy.
    #[must_use]
    pub fn size(&self, key: &TopicPartition) -> Option<i64> {
        self.size_on(self.partitions.get(key)?.leader?, key)
    }

    /// The load of each broker.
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

    /// Percent by which a broker's `count` differs from an even share of `total` among the live brokers. `None` for less
    /// than a tenth, and where no spread could be closer.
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
        Self { node, state, directories: Vec::new(), sizes: HashMap::new(), silence: None }
    }

    /// True for a live broker that has described its directories.
    #[must_use]
    pub fn answers(&self) -> bool {
        !self.directories.is_empty()
    }

    /// True if it has directories online, and all of them are cordoned.
    #[must_use]
    pub fn is_cordoned(&self) -> bool {
        self.online().next().is_some() && self.online().all(|directory| directory.is_cordoned)
    }

    /// The reason why it gets no new replica, such as `is cordoned`; `None` if it takes them.
    #[must_use]
    pub fn hindrance(&self) -> Option<&'static str> {
        match self.state {
            BrokerState::Unregistered => Some("is not registered"),
            BrokerState::Fenced => Some("is fenced"),
            BrokerState::Live if !self.answers() => Some("does not answer"),
            BrokerState::Live if self.online().next().is_none() => Some("has no directory online"),
            BrokerState::Live => self.is_cordoned().then_some("is cordoned"),
        }
    }

    /// Directories that are online.
    pub fn online(&self) -> impl Iterator<Item = &LogDirDescription> {
        self.directories.iter().filter_map(|(_, directory)| directory.as_ref().ok())
    }

    /// Asks it for its directories. If it does not answer in time, it has its `silence`.
    pub async fn add_directories(&mut self, admin: &Admin) {
        let id = [self.node.id];
        let described = within("DescribeLogDirs", async {
            let answer = admin.describe_log_dirs(&id, None).await?.pop();
            answer.map_or(Err(Error::Closed), |(_, directories)| directories)
        });
        match described.await {
            Ok(directories) => self.directories = directories,
            Err(error) => self.silence = Some(error),
        }
        let logs = self.online().flat_map(|directory| &directory.replicas);
        let logs = logs.filter(|log| !log.is_future);
        self.sizes = logs.map(|log| (log.partition.clone(), log.size)).collect();
    }
}

impl Partition {
    /// True while a move is under way.
    #[must_use]
    pub fn is_moving(&self) -> bool {
        !self.adding.is_empty() || !self.removing.is_empty()
    }

    /// Replicas from before the move.
    #[must_use]
    pub fn origin(&self) -> Vec<i32> {
        self.replicas.iter().copied().filter(|id| !self.adding.contains(id)).collect()
    }

    /// Replicas once the move has ended.
    #[must_use]
    pub fn target(&self) -> Vec<i32> {
        self.replicas.iter().copied().filter(|id| !self.removing.contains(id)).collect()
    }
}

#[cfg(test)]
mod tests {
    use crate::moves::fixture::cluster;

    #[test]
    fn skew_is_told_where_another_spread_would_be_closer() {
        let placement = cluster(&["", "", ""], &[]);
        let cases = [(0, 0), (1, 1), (0, 1), (3, 3), (105, 300), (50, 300)];
        let skews = cases.map(|(count, total)| placement.skew_percent(count, total));
        assert_eq!(skews, [None, None, None, Some(200), None, Some(-50)]);
    }
}
