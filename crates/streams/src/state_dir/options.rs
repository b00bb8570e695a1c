//! The storage engine's settings for a task and its stores.
//!
//! A store keeps the settings that it was created with, so they can change between releases.

use std::sync::Arc;

use fjall::KeyspaceCreateOptions;
use fjall::compaction::Leveled;
use fjall::config::{
    BlockSizePolicy, BloomConstructionPolicy, FilterPolicy, FilterPolicyEntry, PartitioningPolicy,
};

const CACHE_BYTES: u64 = 4 * 1024 * 1024;
const MEMTABLE_BYTES: u64 = 4 * 1024 * 1024;
/// The engine's default for level 0 is twice as large, and takes twice as long to build.
const FILTER_BITS_PER_KEY: f32 = 10.0;
/// The number of flushed files at which a stage's state is compacted. Each such compaction rewrites
/// level 1, and a stage's memtables are small. On the other hand, a scan has to seek in every file.
const STATE_LEVEL_0_FILES: u8 = 8;
/// The same number for a stage's other stores. The engine delays writes at 20 files.
const RESULT_LEVEL_0_FILES: u8 = 14;
const RESULT_BLOCK_BYTES: u32 = 16 * 1024;
/// The size of a stage's compacted files. Level 1 holds as many files as level 0.
const FILE_BYTES: u64 = 16 * 1024 * 1024;

/// The memory that the storage engine may use for one task, and how the task uses its stores.
#[derive(Clone)]
pub(crate) struct EngineOptions {
    pub cache_bytes: u64,
    /// The size of each store's memtable.
    pub memtable_bytes: u64,
    /// The names of the stages' state stores, if the task has batch stages. Its other stores hold
    /// results, which are written much more often than they are read.
    pub stage_states: Option<Vec<String>>,
}

impl Default for EngineOptions {
    fn default() -> Self {
        Self { cache_bytes: CACHE_BYTES, memtable_bytes: MEMTABLE_BYTES, stage_states: None }
    }
}

impl EngineOptions {
    /// Returns the settings for a new keyspace.
    pub(super) fn keyspace(&self, name: &str) -> KeyspaceCreateOptions {
        let filter = BloomConstructionPolicy::BitsPerKey(FILTER_BITS_PER_KEY);
        let mut options = KeyspaceCreateOptions::default()
            .max_memtable_size(self.memtable_bytes)
            .filter_policy(FilterPolicy::all(FilterPolicyEntry::Bloom(filter)));
        let Some(states) = &self.stage_states else { return options };
        let is_state = states.iter().any(|state| state == name);
        if !is_state {
            options = options.data_block_size_policy(BlockSizePolicy::all(RESULT_BLOCK_BYTES));
        }
        let files = if is_state { STATE_LEVEL_0_FILES } else { RESULT_LEVEL_0_FILES };
        let compaction =
            Leveled::default().with_l0_threshold(files).with_table_target_size(FILE_BYTES);
        // A partitioned index or filter consists of small blocks that share the cache. A whole one
        // is faster, but stays in memory until its file is rewritten. That happens soon in level 0
        // of a stage's state, whose files overlap because commits update the input positions.
        let partitioning = PartitioningPolicy::new([!is_state, true]);
        options
            .compaction_strategy(Arc::new(compaction))
            .index_block_partitioning_policy(partitioning.clone())
            .filter_block_partitioning_policy(partitioning)
    }
}
