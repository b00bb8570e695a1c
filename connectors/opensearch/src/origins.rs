//! Keeps the offsets of different topics apart in document IDs and versions.
//!
//! If the configuration always merges topics, IDs contain their original names. For the other cases,
//! the `_meta` of each index stores the lists from which [`Generations`] follow. Generation 0 has the
//! same IDs and versions as in the Java connectors.

use std::collections::BTreeMap;

use ottla_connect_api::json::Json;
use ottla_connect_api::record::ConnectRecord;
use ottla_connect_api::{ConnectError, RecordPosition};
use ottla_connectors_common::generations::Generations;
use ottla_connectors_common::outbound::AttemptError;
use ottla_connectors_common::routing::{Sharing, TopicRouting};
use ottla_http_client::Method;

use crate::claims;
use crate::cluster::Cluster;
use crate::config::{IdStrategy, SinkConfig};
use crate::indices::{mapping_path, mappings, response_error};

/// The member of `_meta` that lists the topic IDs.
pub const TOPIC_IDS: &str = "ottla_topic_ids";
/// The number of bits in a version that hold the offset. The generation is stored above them.
const OFFSET_BITS: u32 = 48;

/// How one topic's offsets are used in one target. The default is right for the only topic that the
/// target has ever had.
#[derive(Clone, Copy, Debug, Default)]
pub struct Origin {
    /// Whether the offsets of other topics would compete for the same IDs or versions.
    is_shared: bool,
    generation: i64,
    /// Whether the index already listed this topic, so that a conflict is not due to a recreation.
    pub is_listed: bool,
}

impl Origin {
    /// Returns the document ID for a record whose key is ignored.
    pub fn id(self, record: &ConnectRecord, position: &RecordPosition) -> String {
        let name = self.name(record, position);
        let partition = record.partition.unwrap_or(position.partition);
        let offset = position.offset;
        match self.generation {
            0 => format!("{name}+{partition}+{offset}"),
            generation => format!("{name}+{partition}+{offset}+{generation}"),
        }
    }

    /// Returns the external version for an offset, or `None` if offsets are not comparable.
    pub fn version(self, offset: i64) -> Option<i64> {
        (!self.is_shared).then(|| (self.generation << OFFSET_BITS).saturating_add(offset))
    }

    fn name<'a>(self, record: &'a ConnectRecord, position: &'a RecordPosition) -> &'a str {
        if self.is_shared { &position.topic } else { &record.topic }
    }
}

/// Returns the generation in an external version.
pub fn generation_of(version: i64) -> i64 {
    version >> OFFSET_BITS
}

/// The origins that a task has resolved.
pub struct Origins {
    pub routing: TopicRouting,
    pub generations: Generations<Origin>,
    /// The lists that have several IDs, were claimed or could not be stored, by target and name.
    lists: BTreeMap<(String, String), Vec<Json>>,
}

impl Origins {
    pub fn new(routing: TopicRouting) -> Origins {
        Origins { routing, generations: Generations::default(), lists: BTreeMap::new() }
    }

    /// Bounds the size and the age of the cache. It must not be called during a batch.
    pub fn trim(&mut self) {
        self.generations.trim();
        if self.lists.len() > self.generations.capacity() {
            self.generations.forget();
            self.lists.clear();
        }
    }

    /// Returns a record's origin if it has been resolved.
    pub fn get(&self, record: &ConnectRecord, position: &RecordPosition) -> Option<Origin> {
        self.generations.get(&position.topic, &record.topic).copied()
    }

    /// Determines a record's origin. Its target must exist.
    ///
    /// # Errors
    /// Fails if the server is unavailable, or if the ID of a recreated topic cannot be stored.
    pub async fn resolve(
        &mut self,
        cluster: &mut Cluster,
        config: &SinkConfig,
        record: &ConnectRecord,
        position: &RecordPosition,
    ) -> Result<(), AttemptError> {
        if self.get(record, position).is_some() {
            return Ok(());
        }
        let target = config.targets.for_topic(&record.topic)?;
        let ids = config.ids(&record.topic);
        let sharing = self.routing.sharing(&position.topic, record.timestamp, |name| match ids {
            IdStrategy::Key => config.targets.for_topic(name).is_ok_and(|other| other == target),
            _ => name == record.topic,
        });
        let is_shared = sharing != Sharing::Never;
        let uses_offsets = ids == IdStrategy::TopicPartitionOffset
            || (config.is_versioned(ids) && config.version_header.is_none() && !is_shared);
        let mut origin = Origin { is_shared, ..Origin::default() };
        let id = self.generations.id(&position.topic).map(str::to_owned);
        if let Some(id) = id.filter(|_| uses_offsets) {
            let indices = mappings(cluster, &target).await?.unwrap_or(Json::Null);
            if sharing == Sharing::Possible {
                origin.is_shared =
                    !self.claim(cluster, &indices, &target, &record.topic, &id).await?;
            }
            let name = origin.name(record, position);
            let id = Json::from(id.as_str());
            origin.is_listed = listed_ids(&indices, name, &[]).contains(&id);
            let mut listed = self.list(&indices, &target, name);
            let found = listed.iter().position(|other| *other == id);
            origin.generation = found.unwrap_or(listed.len()) as i64;
            listed.extend(found.is_none().then_some(id));
            let stored = store_ids(cluster, &indices, name, &listed).await;
            let is_stored = stored.is_ok();
            let is_successor =
                origin.generation > 0 || self.generations.is_recreated(&position.topic);
            match stored {
                Err(failure) if found.is_none() && is_successor => {
                    return Err(recreated(name, &target, failure));
                }
                stored => report(name, &target, stored),
            }
            if !is_stored {
                self.generations.store_failed(found.is_some());
            }
            if listed.len() > 1 || !is_stored {
                self.lists.insert((target, name.to_owned()), listed);
            }
        }
        self.generations.insert(&position.topic, &record.topic, origin);
        Ok(())
    }

    /// Returns the latest list for a name.
    fn list(&self, indices: &Json, target: &str, name: &str) -> Vec<Json> {
        let known = self.lists.get(&(target.to_owned(), name.to_owned()));
        listed_ids(indices, name, known.map_or(&[], Vec::as_slice)).to_vec()
    }

    /// Adds a topic ID to the list for a name that other tasks may use too. Returns `false` if the
    /// server denies this.
    async fn claim(
        &mut self,
        cluster: &mut Cluster,
        indices: &Json,
        target: &str,
        name: &str,
        id: &str,
    ) -> Result<bool, AttemptError> {
        let mut listed = self.list(indices, target, name);
        match claims::claim(cluster, target, name, id, &mut listed).await {
            Ok(()) => {
                ottla_connect_warnings::resolve(claims::INDEX);
                self.lists.insert((target.to_owned(), name.to_owned()), listed);
                Ok(true)
            }
            Err(failure) if failure.error.is_retriable() => Err(failure),
            Err(failure) => {
                let message = format!(
                    "document IDs contain the original topic names, because transforms might merge \
                     topics: {}; hint: allow the user to create, read and write the index {}",
                    failure.error,
                    claims::INDEX
                );
                ottla_connect_warnings::warn(claims::INDEX, message);
                Ok(false)
            }
        }
    }

    /// Stores the lists of recreated topics again in the targets that a batch has written to. An
    /// index that was deleted or replaced has lost its list, so the next task would return to
    /// generation 0, whose versions are lower than those of the batch.
    pub async fn restore(&self, cluster: &mut Cluster, is_written: impl Fn(&str) -> bool) {
        for ((target, name), known) in &self.lists {
            if known.len() == 1 || !is_written(target) {
                continue;
            }
            let store = async {
                let indices = mappings(cluster, target).await?.unwrap_or(Json::Null);
                store_ids(cluster, &indices, name, listed_ids(&indices, name, known)).await
            };
            report(name, target, store.await);
        }
    }
}

/// Reports the result of storing a list.
fn report(name: &str, target: &str, stored: Result<(), AttemptError>) {
    let subject = format!("ID of {name} in {target}");
    match stored {
        Ok(()) => ottla_connect_warnings::resolve(&subject),
        Err(failure) => ottla_connect_warnings::warn(
            &subject,
            format_args!(
                "cannot store the ID of the topic {name} in the mapping of '{target}', so records \
                 may be lost if the topic is recreated: {}",
                failure.error
            ),
        ),
    }
}

fn meta(index: &Json) -> &Json {
    index.get("mappings").and_then(|mapping| mapping.get("_meta")).unwrap_or(&Json::Null)
}

fn ids_in<'a>(index: &'a Json, name: &str) -> &'a [Json] {
    meta(index).get(TOPIC_IDS).and_then(|ids| ids.get(name)).map_or(&[], Json::elements)
}

/// Returns the latest list among `known` and those in the indices of a target. Lists only grow.
fn listed_ids<'a>(indices: &'a Json, name: &str, known: &'a [Json]) -> &'a [Json] {
    let lists = indices.members().iter().map(|(_, index)| ids_in(index, name));
    std::iter::once(known).chain(lists).max_by_key(|ids| ids.len()).unwrap_or_default()
}

/// Stores a list in the index with the last name, which after a rollover is the newest index.
async fn store_ids(
    cluster: &mut Cluster,
    indices: &Json,
    name: &str,
    ids: &[Json],
) -> Result<(), AttemptError> {
    let newest = indices.members().iter().max_by_key(|(index_name, _)| index_name);
    let Some((index_name, index)) = newest.filter(|(_, index)| ids_in(index, name) != ids) else {
        return Ok(());
    };
    // The server replaces `_meta` as a whole, so its other members must be sent too.
    let meta = meta(index);
    let lists =
        with_member(meta.get(TOPIC_IDS).unwrap_or(&Json::Null), name, Json::Array(ids.to_vec()));
    let body = Json::object([("_meta", with_member(meta, TOPIC_IDS, lists))]).to_string();
    let response = cluster.send(Method::PUT, &mapping_path(index_name), body).await?;
    if response.status().is_success() { Ok(()) } else { Err(response_error(cluster, &response)) }
}

fn with_member(object: &Json, name: &str, value: Json) -> Json {
    let others = object.members().iter().filter(|member| member.0 != name).cloned();
    Json::object(others.chain([(name.to_owned(), value)]))
}

fn recreated(name: &str, target: &str, failure: AttemptError) -> AttemptError {
    let message = format!(
        "the topic {name} was recreated, and its new ID cannot be stored in '{target}': {}; hint: \
         write to a new index, and allow the user to update its mapping",
        failure.error
    );
    ConnectError { message, ..failure.error }.into()
}
