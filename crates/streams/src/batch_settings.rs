//! Client settings and memory limits for applications with batch stages.
//!
//! Apart from the cache, such an application should use less than 100 MB, however many tasks and
//! however much state it has. Each buffer therefore has a total size that threads or tasks share.

use ottla_streams_core::task::batch::{MESSAGE_BYTES_SETTING, RECORDS_MAX, message_bytes_max};
use ottla_streams_core::{Result, StreamsConfig, Topology};

use crate::state_dir::EngineOptions;

const MIB: usize = 1024 * 1024;
/// Restored rows that a thread buffers before writing them to disk.
pub(crate) const RESTORED_BYTES: usize = 4 * MIB;
/// Uncommitted changes and held records, in addition to a part of the cache size.
const UNWRITTEN_BYTES: usize = 5 * MIB;
/// The storage engine's block caches, in addition to a part of the cache size.
const BLOCK_CACHE_BYTES: usize = 8 * MIB;
const MEMTABLE_BYTES: usize = 8 * MIB;
/// Smaller memtables or block caches would cost much more time than they save memory.
const ENGINE_BYTES_MIN: usize = 256 * 1024;
/// With decoded records and the allocator's free lists, fetching takes about six times this size.
const FETCH_BYTES: usize = MIB;
/// A resumed input is not fetched until the pending fetch for the other inputs returns.
const FETCH_WAIT_MS: usize = 100;
/// Windows and joins wait for a new source partition, which the group leader has to notice first.
const METADATA_AGE_MS: usize = 5000;

/// Adapts the settings to a topology's batch stages, if it has any. Explicit settings are kept,
/// unless they would reject the largest record of an internal topic.
pub(crate) fn apply(topology: &Topology, config: &mut StreamsConfig) -> Result<()> {
    if topology.batch_stages().next().is_none() {
        return Ok(());
    }
    let message_bytes = message_bytes_max(config)?;
    let cache_bytes = usize::try_from(config.cache_size()?).unwrap_or(0);
    let threads = usize::try_from(config.number_or_default("num.stream.threads")?).unwrap_or(0);
    let threads = threads.max(1);
    let request_bytes = producer_bytes(config, "max.request.size")?.unwrap_or(0).max(message_bytes);
    let buffer_bytes = producer_bytes(config, "buffer.memory")?.unwrap_or(0).max(request_bytes);
    config.set(MESSAGE_BYTES_SETTING, message_bytes.to_string());
    config.set("producer.max.request.size", request_bytes.to_string());
    config.set("producer.buffer.memory", buffer_bytes.to_string());
    // An earlier run under exactly-once may have left aborted records in the changelogs.
    config.set("restore.consumer.isolation.level", "read_committed");

    // A setting with a client prefix takes precedence over these.
    let mut defaults = vec![
        ("max.poll.records", RECORDS_MAX),
        ("fetch.max.bytes", FETCH_BYTES),
        ("statestore.uncommitted.max.bytes", (UNWRITTEN_BYTES + cache_bytes / 8) / threads),
    ];
    if has_state(topology) {
        defaults.push(("fetch.max.wait.ms", FETCH_WAIT_MS));
        if config.get("metadata.max.age.ms").is_none() {
            defaults.push(("consumer.metadata.max.age.ms", METADATA_AGE_MS));
        }
    }
    for (key, value) in defaults {
        if config.get(key).is_none() {
            config.set(key, value.to_string());
        }
    }
    Ok(())
}

/// Returns true if the topology has a stateful batch stage.
pub(crate) fn has_state(topology: &Topology) -> bool {
    topology.batch_stages().any(|stage| stage.state.is_some())
}

/// Returns the storage engine's options for one of a stage's `tasks`, each of which has `stores`.
pub(crate) fn engine_options(
    topology: &Topology,
    cache_bytes: usize,
    tasks: usize,
    stores: usize,
) -> EngineOptions {
    let share = |bytes: usize, parts: usize| (bytes / parts.max(1)).max(ENGINE_BYTES_MIN) as u64;
    EngineOptions {
        cache_bytes: share(BLOCK_CACHE_BYTES + cache_bytes / 8, tasks),
        memtable_bytes: share(MEMTABLE_BYTES, tasks * stores),
        stage_states: Some(
            topology.batch_stages().filter_map(|stage| stage.state.clone()).collect(),
        ),
    }
}

fn producer_bytes(config: &StreamsConfig, key: &str) -> Result<Option<usize>> {
    let bytes = config.number(&format!("producer.{key}"))?.or(config.number(key)?);
    Ok(bytes.and_then(|bytes| usize::try_from(bytes).ok()))
}
