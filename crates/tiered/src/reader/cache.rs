//! Caches the manifests and indexes of recently read segments.
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use ottla_object_store::ObjectStore;
use ottla_wire::Uuid;

use crate::discovery::unreadable;
use crate::error::Result;
use crate::metadata::RemoteSegment;
use crate::objects::{Chunks, Manifest, SegmentKeys};
use crate::storage::{RemoteStorage, request};

/// Maximum memory for cached indexes, enough for about 25 segments of 1 GiB. Kafka's larger default
/// is meant for an on-disk cache.
pub const INDEX_CACHE_BYTES_MAX: u64 = 128 << 20;

/// Per-entry memory overhead, excluding the indexes.
const ENTRY_BYTES: usize = 512;

/// An LRU cache of manifests, keyed by segment ID.
#[derive(Debug)]
pub(crate) struct IndexCache {
    /// Each manifest is paired with the sequence number of its last use.
    manifests: HashMap<Uuid, (Arc<Manifest>, u64)>,
    by_use: BTreeMap<u64, Uuid>,
    uses: u64,
    bytes: u64,
    bytes_max: u64,
}

impl Default for IndexCache {
    fn default() -> Self {
        let (manifests, by_use) = Default::default();
        Self { manifests, by_use, uses: 0, bytes: 0, bytes_max: INDEX_CACHE_BYTES_MAX }
    }
}

impl IndexCache {
    fn get(&mut self, id: Uuid) -> Option<Arc<Manifest>> {
        let manifest = self.remove(id)?;
        self.insert(id, Arc::clone(&manifest));
        Some(manifest)
    }

    fn insert(&mut self, id: Uuid, manifest: Arc<Manifest>) {
        self.remove(id);
        self.uses += 1;
        self.bytes += bytes_of(&manifest);
        self.by_use.insert(self.uses, id);
        self.manifests.insert(id, (manifest, self.uses));
        self.shrink();
        assert_eq!(self.by_use.len(), self.manifests.len(), "every cached manifest can be evicted");
    }

    pub(crate) fn remove(&mut self, id: Uuid) -> Option<Arc<Manifest>> {
        let (manifest, used) = self.manifests.remove(&id)?;
        self.by_use.remove(&used);
        self.bytes -= bytes_of(&manifest);
        Some(manifest)
    }

    fn shrink(&mut self) {
        while self.bytes > self.bytes_max
            && let Some((_, id)) = self.by_use.pop_first()
        {
            self.remove(id);
        }
    }
}

fn bytes_of(manifest: &Manifest) -> u64 {
    (ENTRY_BYTES + manifest.indexes.bytes() + manifest.chunks.as_ref().map_or(0, Chunks::bytes))
        as u64
}

impl RemoteStorage {
    /// Sets `remote.log.index.file.cache.total.size.bytes`. The cache is in memory, and never larger than
    /// [`INDEX_CACHE_BYTES_MAX`].
    pub fn set_index_cache_bytes(&self, bytes: u64) {
        let mut cache = self.cache.lock();
        cache.bytes_max = bytes.min(INDEX_CACHE_BYTES_MAX);
        cache.shrink();
    }

    /// Returns a segment's manifest and indexes, downloading them if they are not cached.
    pub(super) async fn manifest(
        &self,
        segment: &RemoteSegment,
        keys: &SegmentKeys,
    ) -> Result<Arc<Manifest>> {
        let cached = self.cache.lock().get(segment.id);
        if let Some(manifest) = cached {
            return Ok(manifest);
        }
        let manifest = Arc::new(Manifest::download(self.parts.store.as_ref(), keys).await?);
        self.cache.lock().insert(segment.id, Arc::clone(&manifest));
        Ok(manifest)
    }
}

impl Manifest {
    pub(crate) async fn download(store: &dyn ObjectStore, keys: &SegmentKeys) -> Result<Self> {
        let (manifest, indexes) = tokio::try_join!(
            request(store, &keys.manifest, store.get(&keys.manifest)),
            request(store, &keys.indexes, store.get(&keys.indexes))
        )?;
        Self::parse(&manifest, &indexes)
            .map_err(|detail| unreadable(store, &keys.manifest, &detail))
    }
}
