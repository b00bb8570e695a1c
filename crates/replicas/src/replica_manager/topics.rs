//! Lock-free lookup, by name or ID, of the topics that have a replica on this broker.

use std::hash::{BuildHasher, RandomState};
use std::sync::Arc;

use foldhash::fast::FixedState;
use ottla_wire::Uuid;

use super::TopicReplicas;

type Table<Key> = papaya::HashMap<Key, Arc<TopicReplicas>, FixedState>;

/// The topics with a local replica. Supports concurrent readers and one writer at a time.
#[derive(Debug)]
pub(super) struct Topics {
    by_name: Table<Arc<str>>,
    by_id: Table<Uuid>,
}

impl Default for Topics {
    fn default() -> Self {
        // foldhash derives its own seeds from addresses, which a simulation cannot reproduce.
        let hasher = || FixedState::with_seed(RandomState::new().hash_one(0_u8));
        Self { by_name: Table::with_hasher(hasher()), by_id: Table::with_hasher(hasher()) }
    }
}

impl Topics {
    pub(super) fn by_name(&self, name: &str) -> Option<Arc<TopicReplicas>> {
        self.by_name.pin().get(name).cloned()
    }

    pub(super) fn by_id(&self, id: Uuid) -> Option<Arc<TopicReplicas>> {
        self.by_id.pin().get(&id).cloned()
    }

    /// Calls `inspect` on the named topic without incrementing its reference count.
    pub(super) fn with<Seen>(
        &self,
        name: &str,
        inspect: impl FnOnce(&TopicReplicas) -> Seen,
    ) -> Option<Seen> {
        self.by_name.pin().get(name).map(|topic| inspect(topic))
    }

    /// Returns all topics, including any whose name has been reused by a newer topic.
    pub(super) fn all(&self) -> Vec<Arc<TopicReplicas>> {
        self.by_id.pin().values().cloned().collect()
    }

    pub(super) fn insert(&self, topic: &Arc<TopicReplicas>) {
        self.by_id.pin().insert(topic.id, Arc::clone(topic));
        self.by_name.pin().insert(Arc::clone(&topic.name), Arc::clone(topic));
    }

    pub(super) fn remove(&self, id: Uuid) -> Option<Arc<TopicReplicas>> {
        let topic = self.by_id.pin().remove(&id).cloned()?;
        // The name may already belong to a topic with a different ID.
        let by_name = self.by_name.pin();
        if by_name.get(&*topic.name).is_some_and(|named| named.id == id) {
            by_name.remove(&*topic.name);
        }
        Some(topic)
    }
}
