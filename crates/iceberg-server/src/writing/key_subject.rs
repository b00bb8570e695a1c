//! Tracks the versions of a topic's key subject, so that an upsert table recognizes a key after its
//! schema has changed.
//!
//! Plain keys, such as integers, can look like any number of schema IDs. Their lookups are therefore
//! limited, and a table can [continue without an answer](KeySubject::postpone).

use std::collections::{HashMap, HashSet};
use std::time::Duration;

use ottla_client::ConsumerRecord;
use ottla_registry::framing::SchemaId;
use ottla_registry::schema::ParsedSchema;
use ottla_registry_client::{ClientError, RegistryClient};
use tokio::time::Instant;

use super::schemas;

/// How long an ID that the subject lacks is not looked up again.
const MISS_PERIOD: Duration = Duration::from_secs(10);
/// The maximum number of lookups in that period while the subject has no versions.
const LOOKUPS_MAX: usize = 10;
/// The delay of a postponed lookup.
const POSTPONEMENT: Duration = Duration::from_secs(30);

#[derive(Default)]
pub(super) struct KeySubject {
    /// Includes versions that have since been deleted, because rows may still have their IDs.
    pub versions: HashMap<SchemaId, ParsedSchema>,
    /// Whether a lookup has been completed or postponed.
    pub was_looked_up: bool,
    misses: Option<Misses>,
    /// The ID of the postponed lookup, and when it is due.
    postponed: Option<(SchemaId, Instant)>,
}

/// The IDs that recent lookups did not find.
struct Misses {
    since: Instant,
    lookups: usize,
    ids: HashSet<SchemaId>,
}

impl KeySubject {
    /// Returns whether one key can have several serialized forms.
    pub fn has_evolved(&self) -> bool {
        self.versions.len() > 1
    }

    /// Returns an ID that is due to be looked up before these records are appended.
    pub fn unknown_id(&mut self, records: &[ConsumerRecord]) -> Option<SchemaId> {
        if let Some((id, due_at)) = self.postponed {
            return (Instant::now() >= due_at).then_some(id);
        }
        self.misses.take_if(|misses| misses.since.elapsed() >= MISS_PERIOD);
        let mut unknown = key_ids(records).filter(|id| !self.versions.contains_key(id));
        match &self.misses {
            None => unknown.next(),
            Some(misses) if misses.lookups >= LOOKUPS_MAX && self.versions.is_empty() => None,
            Some(misses) => unknown.find(|id| !misses.ids.contains(id)),
        }
    }

    /// Suspends all lookups after the lookup of `id` has failed.
    pub fn postpone(&mut self, id: SchemaId) {
        self.was_looked_up = true;
        self.postponed = Some((id, Instant::now() + POSTPONEMENT));
    }

    /// Adds the versions that the subject has gained, after a key with this `id` was read.
    pub async fn refresh(
        &mut self,
        registry: &RegistryClient,
        topic: &str,
        id: SchemaId,
        records: &[ConsumerRecord],
    ) -> Result<(), ClientError> {
        found(self.read_versions(registry, &format!("{topic}-key"), id).await)?;
        self.was_looked_up = true;
        self.postponed = None;
        let misses = self.misses.get_or_insert_with(|| Misses {
            since: Instant::now(),
            lookups: 0,
            ids: HashSet::new(),
        });
        if misses.lookups < LOOKUPS_MAX {
            misses.lookups += 1;
            misses.ids.extend(key_ids(records).filter(|id| !self.versions.contains_key(id)));
        }
        Ok(())
    }

    async fn read_versions(
        &mut self,
        registry: &RegistryClient,
        subject: &str,
        id: SchemaId,
    ) -> Result<(), ClientError> {
        // Soft-deleted versions can follow the latest version.
        let latest = found(registry.latest(subject).await)?.map_or(0, |latest| latest.version);
        if latest > 0 {
            // This waits for a registry instance that is behind the producer's.
            found(registry.record_schema(id, subject).await)?;
        }
        for number in 1.. {
            let version = match found(registry.version(subject, number).await)? {
                Some(version) => version,
                None if number <= latest => continue,
                None => break,
            };
            match schemas::parse(registry, &version.schema).await? {
                Ok(schema) => {
                    self.versions.insert(SchemaId::Id(version.id), schema);
                }
                Err(error) => {
                    tracing::warn!(
                        subject,
                        number,
                        error,
                        "keys of an invalid schema are compared as bytes"
                    );
                }
            }
        }
        Ok(())
    }
}

/// Returns the schema IDs that the keys appear to begin with.
fn key_ids(records: &[ConsumerRecord]) -> impl Iterator<Item = SchemaId> {
    let ids = records.iter().filter_map(|record| SchemaId::split(record.key.as_deref()?));
    ids.map(|(id, _)| id).filter(|id| matches!(id, SchemaId::Id(1..)))
}

/// Converts "not found" to `None`.
fn found<T>(result: Result<T, ClientError>) -> Result<Option<T>, ClientError> {
    match result {
        Err(error) if error.is_not_found() => Ok(None),
        other => other.map(Some),
    }
}
