//! Runtime metadata: threads and their tasks, store lag, and the instances that host a key.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ottla_client::TopicPartition;
use ottla_client::admin::OffsetSpec;
use ottla_client::wire::murmur2::partition_for_key;
use ottla_streams_core::assignor::{HostInfo, Partition};
use ottla_streams_core::task::TaskId;
use ottla_streams_core::topology::SubtopologyTopics;
use ottla_streams_core::value::Value;
use ottla_streams_core::{Error, ErrorKind, Result};

use crate::application::Application;
use crate::errors::client_error;
use crate::topics;

/// A stream thread and its tasks.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ThreadMetadata {
    /// Thread name.
    pub thread_name: String,
    /// Tasks that process records.
    pub active_tasks: BTreeSet<TaskId>,
    /// Tasks that only keep their stores up to date.
    pub standby_tasks: BTreeSet<TaskId>,
}

/// An application instance, identified by its `application.server`, with the stores and partitions
/// it hosts.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct StreamsMetadata {
    /// The `application.server` address.
    pub host_info: HostInfo,
    /// Stores of the instance's active tasks, plus the global stores.
    pub state_store_names: BTreeSet<String>,
    /// Input partitions of the instance's active tasks.
    pub topic_partitions: BTreeSet<TopicPartition>,
    /// Stores for which the instance hosts standby replicas.
    pub standby_state_store_names: BTreeSet<String>,
    /// Input partitions of the instance's standby tasks.
    pub standby_topic_partitions: BTreeSet<TopicPartition>,
}

/// The instances that host a key.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct KeyQueryMetadata {
    /// The instance that runs the active task.
    pub active_host: HostInfo,
    /// Instances with a standby replica, which may be stale.
    pub standby_hosts: BTreeSet<HostInfo>,
    /// The key's partition.
    pub partition: i32,
    /// The topic that `partition` refers to: the store's first source topic.
    pub topic: String,
}

/// How far a store lags behind its changelog.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct LagInfo {
    /// Offset up to which the changelog has been applied to the store.
    pub current_offset_position: i64,
    /// Changelog end offset.
    pub end_offset_position: i64,
    /// Difference between the end offset and the current offset.
    pub offset_lag: i64,
}

/// Returns metadata for the live threads.
pub(crate) fn thread_metadata(application: &Application) -> Vec<ThreadMetadata> {
    let threads = application.threads.lock().clone();
    let alive = threads.iter().filter(|thread| thread.is_alive());
    let metadata = alive.map(|thread| {
        let (active_tasks, standby_tasks) = thread.tasks.lock().by_role();
        ThreadMetadata { thread_name: thread.name().to_owned(), active_tasks, standby_tasks }
    });
    metadata.collect()
}

/// Returns the lag by store and partition. Stores of running tasks have zero lag.
pub(crate) async fn lags(
    application: &Application,
) -> Result<BTreeMap<String, BTreeMap<i32, LagInfo>>> {
    let threads = application.threads.lock().clone();
    let positions = threads.iter().flat_map(|thread| thread.tasks.lock().store_positions());
    let positions: Vec<_> = positions.collect();
    let queries: Vec<(TopicPartition, OffsetSpec)> =
        positions.iter().map(|(_, changelog, _)| (changelog.clone(), OffsetSpec::Latest)).collect();
    let end_offsets = topics::offsets(&application.admin, &queries).await?;
    let mut lags: BTreeMap<String, BTreeMap<i32, LagInfo>> = BTreeMap::new();
    for ((store, changelog, position), (_, end)) in positions.into_iter().zip(end_offsets) {
        let current = position.unwrap_or(end).min(end);
        let lag = LagInfo {
            current_offset_position: current,
            end_offset_position: end,
            offset_lag: end - current,
        };
        lags.entry(store.to_string()).or_default().insert(changelog.partition, lag);
    }
    Ok(lags)
}

/// Returns the active and the standby partitions of each instance that sets `application.server`.
fn by_host(application: &Application) -> [BTreeMap<HostInfo, Vec<Partition>>; 2] {
    let threads = application.threads.lock().clone();
    let info = threads
        .iter()
        .find(|thread| thread.is_alive())
        .map(|thread| thread.assignment().info)
        .unwrap_or_default();
    [info.partitions_by_host, info.standby_partitions_by_host]
}

/// Returns all instances that set `application.server`.
pub(crate) fn instances(application: &Application) -> Result<Vec<StreamsMetadata>> {
    let subtopologies = application.topology.topics(&application.config)?;
    let stores_of = |partitions: &BTreeSet<TopicPartition>| -> BTreeSet<String> {
        let reads = |subtopology: &&SubtopologyTopics| {
            partitions.iter().any(|partition| subtopology.sources.contains(&partition.topic))
        };
        let stores =
            subtopologies.iter().filter(reads).flat_map(|subtopology| &subtopology.changelogs);
        stores.map(|changelog| changelog.store.to_string()).collect()
    };
    let global = application.topology.global_stores();
    let [active, standby] = by_host(application);
    let hosts: BTreeSet<HostInfo> = active.keys().chain(standby.keys()).cloned().collect();
    let partitions = |assignments: &BTreeMap<HostInfo, Vec<Partition>>, host: &HostInfo| {
        let partitions = assignments.get(host).into_iter().flatten().cloned();
        partitions
            .map(|(topic, partition)| TopicPartition { topic, partition })
            .collect::<BTreeSet<TopicPartition>>()
    };
    let metadata = hosts.into_iter().map(|host_info| {
        let topic_partitions = partitions(&active, &host_info);
        let standby_topic_partitions = partitions(&standby, &host_info);
        let mut state_store_names = stores_of(&topic_partitions);
        state_store_names.extend(global.iter().map(|store| store.name.to_string()));
        StreamsMetadata {
            host_info,
            state_store_names,
            topic_partitions,
            standby_state_store_names: stores_of(&standby_topic_partitions),
            standby_topic_partitions,
        }
    });
    Ok(metadata.collect())
}

/// Returns a store's first source topic, using a repartition topic only if there is no external
/// topic. The source topics are copartitioned, and repartition topics follow the partitioning of
/// the external topics.
fn source_topic(application: &Application, store: &str) -> Result<Arc<str>> {
    let subtopologies = application.topology.topics(&application.config)?;
    let owner = subtopologies.iter().find(|subtopology| {
        subtopology.changelogs.iter().any(|changelog| *changelog.store == *store)
    });
    let first = |subtopology: &SubtopologyTopics| {
        let others =
            subtopology.sources.iter().find(|topic| !subtopology.repartitions.contains_key(*topic));
        others.or(subtopology.sources.first()).cloned()
    };
    owner.and_then(first).ok_or_else(|| {
        Error::new(
            ErrorKind::InvalidStateStore,
            format!(
                "Cannot get state store {store} because no such store is registered in the topology."
            ),
        )
    })
}

/// Returns the instances that host a key in a store, or `None` while its partition is unassigned.
pub(crate) async fn for_key(
    application: &Application,
    store: &str,
    key: &Value,
) -> Result<Option<KeyQueryMetadata>> {
    let topic = source_topic(application, store)?;
    let bytes = application.topology.key_bytes(store, key, &application.config)?;
    for_serialized_key(application, topic, &bytes).await
}

/// Like `for_key`, but serializes the key as it appears in the source topic.
pub(crate) async fn for_input_key(
    application: &Application,
    store: &str,
    key: &Value,
) -> Result<Option<KeyQueryMetadata>> {
    let topic = source_topic(application, store)?;
    let bytes = application.topology.input_key_bytes(&topic, key, &application.config)?;
    for_serialized_key(application, topic, &bytes).await
}

async fn for_serialized_key(
    application: &Application,
    topic: Arc<str>,
    key: &[u8],
) -> Result<Option<KeyQueryMetadata>> {
    let cluster = application.admin.cluster();
    let image = cluster.metadata_of(&[&topic]).await.map_err(|error| client_error(&error))?;
    let partitions = image.topic(&topic).map_or(0, |topic| topic.partitions.len());
    let Some(partitions) = i32::try_from(partitions).ok().filter(|partitions| *partitions > 0)
    else {
        return Ok(None);
    };
    let partition = (topic, partition_for_key(key, partitions));
    Ok(for_partition(&by_host(application), &partition))
}

/// Returns the instances that host each partition of a store.
pub(crate) fn for_partitions(
    application: &Application,
    store: &str,
) -> Result<Vec<KeyQueryMetadata>> {
    let topic = source_topic(application, store)?;
    let hosts = by_host(application);
    let assigned: BTreeSet<&Partition> =
        hosts[0].values().flatten().filter(|(assigned, _)| *assigned == topic).collect();
    Ok(assigned.into_iter().filter_map(|partition| for_partition(&hosts, partition)).collect())
}

/// Returns the instances that host a partition, or `None` if no active host is known.
fn for_partition(
    [active, standby]: &[BTreeMap<HostInfo, Vec<Partition>>; 2],
    partition: &Partition,
) -> Option<KeyQueryMetadata> {
    let hosts = |hosts: &BTreeMap<HostInfo, Vec<Partition>>| -> BTreeSet<HostInfo> {
        let hosting = hosts.iter().filter(|(_, partitions)| partitions.contains(partition));
        hosting.map(|(host, _)| host.clone()).collect()
    };
    Some(KeyQueryMetadata {
        active_host: hosts(active).pop_first()?,
        standby_hosts: hosts(standby),
        partition: partition.1,
        topic: partition.0.to_string(),
    })
}
