//! Tracks the versions of a topic's key subject, so that an upsert table recognizes a key after its
//! schema has changed.

use std::collections::HashMap;
use std::time::Duration;

use ottla_client::ConsumerRecord;
use ottla_registry::framing::SchemaId;
use ottla_registry::schema::ParsedSchema;
use ottla_registry_client::{ClientError, RegistryClient};
use tokio::time::Instant;

use super::schemas;

/// The pause after a lookup that did not find its ID. Plain keys can look like any number of IDs.
const LOOKUP_BACKOFF: Duration = Duration::from_secs(10);

#[derive(Default)]
pub(super) struct KeySubject {
    pub versions: HashMap<SchemaId, ParsedSchema>,
    missed_at: Option<Instant>,
}

impl KeySubject {
    /// Returns whether one key can have several serialized forms.
    pub fn has_evolved(&self) -> bool {
        self.versions.len() > 1
    }

    /// Returns an ID in the keys of these records that is due to be looked up.
    pub fn unknown_id(&self, records: &[ConsumerRecord]) -> Option<SchemaId> {
        if self.missed_at.is_some_and(|time| time.elapsed() < LOOKUP_BACKOFF) {
            return None;
        }
        let ids = records.iter().filter_map(|record| SchemaId::split(record.key.as_deref()?));
        ids.map(|(id, _)| id)
            .find(|id| matches!(id, SchemaId::Id(1..)) && !self.versions.contains_key(id))
    }

    /// Adds the versions that the subject has gained, after a key with this `id` was read.
    pub async fn refresh(
        &mut self,
        registry: &RegistryClient,
        topic: &str,
        id: SchemaId,
    ) -> Result<(), ClientError> {
        match self.read_versions(registry, &format!("{topic}-key"), id).await {
            Err(error) if !error.is_not_found() => return Err(error),
            _ => self.missed_at = (!self.versions.contains_key(&id)).then(Instant::now),
        }
        Ok(())
    }

    async fn read_versions(
        &mut self,
        registry: &RegistryClient,
        subject: &str,
        id: SchemaId,
    ) -> Result<(), ClientError> {
        // The client caches the latest version, so there may be later ones.
        let latest = registry.latest(subject).await?.version;
        // This waits for a registry instance that is behind the producer's.
        if let Err(error) = registry.record_schema(id, subject).await
            && !error.is_not_found()
        {
            return Err(error);
        }
        for number in 1.. {
            let version = match registry.version(subject, number).await {
                Ok(version) => version,
                Err(error) if !error.is_not_found() => return Err(error),
                Err(_) if number <= latest => continue,
                Err(_) => break,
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
