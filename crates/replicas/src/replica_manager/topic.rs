//! A topic's replicas and their states.

use std::sync::Arc;

use arc_swap::ArcSwap;
use ottla_wire::Uuid;

use crate::partition::Partition;

/// The state of a partition's local replica.
#[derive(Clone, Debug, Default)]
pub(crate) enum ReplicaState {
    /// The partition has no replica here, or is unknown.
    #[default]
    Absent,
    /// The log will be created in the background or by the first request.
    Planned,
    /// The log is about to be opened.
    Loading,
    /// The log could not be opened.
    Offline,
    Online(Arc<Partition>),
}

/// This broker's replicas of a topic.
#[derive(Debug)]
pub struct TopicReplicas {
    pub name: Arc<str>,
    pub id: Uuid,
    /// Indexed by partition. Entries are updated independently, and the vector is replaced when it
    /// grows.
    replicas: ArcSwap<Vec<Arc<ArcSwap<ReplicaState>>>>,
}

impl TopicReplicas {
    pub(super) fn new(name: Arc<str>, id: Uuid) -> Self {
        Self { name, id, replicas: ArcSwap::default() }
    }

    pub(super) fn replica(&self, index: i32) -> ReplicaState {
        let replicas = self.replicas.load();
        let replica = usize::try_from(index).ok().and_then(|index| replicas.get(index));
        replica.map(|replica| ReplicaState::clone(&replica.load())).unwrap_or_default()
    }

    /// Sets a replica's state. Must not be called concurrently.
    pub(super) fn set(&self, index: i32, replica: ReplicaState) {
        let Ok(at) = usize::try_from(index) else { return };
        self.grow(at);
        if let Some(cell) = self.replicas.load().get(at) {
            cell.store(Arc::new(replica));
        }
    }

    /// Grows the vector to include index `last`. Must not be called concurrently.
    pub(super) fn grow(&self, last: usize) {
        let replicas = self.replicas.load();
        if last < replicas.len() {
            return;
        }
        let mut grown = Vec::with_capacity(last + 1);
        grown.extend(replicas.iter().cloned());
        grown.resize_with(last + 1, Arc::default);
        self.replicas.store(Arc::new(grown));
    }

    /// Returns the index and state of every partition.
    pub(super) fn states(&self) -> Vec<(i32, ReplicaState)> {
        let replicas = self.replicas.load();
        let states = replicas.iter().map(|replica| ReplicaState::clone(&replica.load()));
        (0i32..).zip(states).collect()
    }

    /// Counts the partitions for which `is_counted` returns true.
    pub(super) fn count(&self, is_counted: impl Fn(&ReplicaState) -> bool) -> usize {
        self.replicas.load().iter().filter(|replica| is_counted(&replica.load())).count()
    }

    /// Returns the online partitions in index order.
    pub(crate) fn online(&self) -> Vec<Arc<Partition>> {
        let online = |replica: &Arc<ArcSwap<ReplicaState>>| match &**replica.load() {
            ReplicaState::Online(partition) => Some(Arc::clone(partition)),
            ReplicaState::Absent
            | ReplicaState::Planned
            | ReplicaState::Loading
            | ReplicaState::Offline => None,
        };
        self.replicas.load().iter().filter_map(online).collect()
    }
}
