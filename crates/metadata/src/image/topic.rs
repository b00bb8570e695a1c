//! Topics, indexed by ID and by name.

use std::sync::Arc;

use imbl::OrdMap;
use ottla_wire::Uuid;

use super::partition::PartitionImage;

/// A topic.
#[derive(Clone, Debug, PartialEq)]
pub struct TopicImage {
    pub id: Uuid,
    pub name: Arc<str>,
    pub partitions: OrdMap<i32, Arc<PartitionImage>>,
}

impl TopicImage {
    /// Looks up a partition by index.
    #[must_use]
    pub fn partition(&self, index: i32) -> Option<&PartitionImage> {
        self.partitions.get(&index).map(Arc::as_ref)
    }
}

/// All topics, indexed by ID and by name.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Topics {
    by_id: OrdMap<Uuid, Arc<TopicImage>>,
    by_name: OrdMap<Arc<str>, Uuid>,
}

impl Topics {
    /// Looks up a topic by ID.
    #[must_use]
    pub fn by_id(&self, id: Uuid) -> Option<&Arc<TopicImage>> {
        self.by_id.get(&id)
    }

    /// Looks up a topic by name.
    #[must_use]
    pub fn by_name(&self, name: &str) -> Option<&Arc<TopicImage>> {
        self.by_id.get(self.by_name.get(name)?)
    }

    /// Returns the ID of the named topic.
    #[must_use]
    pub fn id_of(&self, name: &str) -> Option<Uuid> {
        self.by_name.get(name).copied()
    }

    /// Iterates over all topics in name order.
    pub fn iter(&self) -> impl Iterator<Item = &Arc<TopicImage>> {
        self.by_name.values().filter_map(|id| self.by_id.get(id))
    }

    /// Iterates over topics in name order, starting at `name`.
    pub fn iter_from(&self, name: &str) -> impl Iterator<Item = &Arc<TopicImage>> {
        self.by_name.range(Arc::<str>::from(name)..).filter_map(|(_, id)| self.by_id.get(id))
    }

    /// Returns the number of topics.
    #[must_use]
    pub fn len(&self) -> usize {
        self.by_id.len()
    }

    /// Returns true if there are no topics.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.by_id.is_empty()
    }

    /// Returns the IDs of topics that were added, removed or changed in `next`.
    pub(crate) fn differing_ids(&self, next: &Self) -> Vec<Uuid> {
        self.by_id.diff(&next.by_id).map(|item| *diff_key(item)).collect()
    }

    pub(super) fn check_name_index(&self) -> Result<(), String> {
        let is_indexed = |topic: &Arc<TopicImage>| self.id_of(&topic.name) == Some(topic.id);
        if self.by_name.len() != self.by_id.len() || !self.by_id.values().all(is_indexed) {
            return Err(format!("the name index does not match the topics: {:?}", self.by_name));
        }
        Ok(())
    }

    pub(super) fn insert(&mut self, topic: TopicImage) {
        self.by_name.insert(topic.name.clone(), topic.id);
        self.by_id.insert(topic.id, Arc::new(topic));
    }

    pub(super) fn remove(&mut self, id: Uuid) -> Option<Arc<TopicImage>> {
        let topic = self.by_id.remove(&id)?;
        self.by_name.remove(&topic.name);
        Some(topic)
    }

    pub(super) fn get_mut(&mut self, id: Uuid) -> Option<&mut TopicImage> {
        self.by_id.get_mut(&id).map(Arc::make_mut)
    }

    pub(super) fn ids(&self) -> Vec<Uuid> {
        self.by_id.keys().copied().collect()
    }
}

/// Returns the key of an entry in a map diff.
pub(crate) fn diff_key<'a, K, V>(item: imbl::ordmap::DiffItem<'a, 'a, K, V>) -> &'a K {
    match item {
        imbl::ordmap::DiffItem::Add(key, _) | imbl::ordmap::DiffItem::Remove(key, _) => key,
        imbl::ordmap::DiffItem::Update { new, .. } => new.0,
    }
}
