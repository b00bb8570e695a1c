//! The engine's interface to the schema registry.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use ottla_registry::framing::SchemaId;
use ottla_registry::schema::{Dependency, ParsedSchema, SchemaType};
use ottla_registry::state::content::{Content, Guid};

/// A schema in the registry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RegisteredSchema {
    /// Schema ID, unique within the registry. It is 0 if the schema was looked up by GUID.
    pub id: u32,
    /// Schema type.
    pub kind: SchemaType,
    /// Schema definition.
    pub text: String,
    /// Referenced schemas, each listed after its own dependencies.
    pub dependencies: Vec<Dependency>,
    /// Why the schema cannot be used for writing or reading.
    pub restrictions: SchemaRestrictions,
}

/// Why a schema cannot be used: it has rules, such as encryption, that would have to be executed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SchemaRestrictions {
    /// Why the schema cannot be used for writing.
    pub writes: Option<String>,
    /// Why the schema cannot be used for reading.
    pub reads: Option<String>,
}

/// Access to a schema registry.
pub trait Schemas: Send + Sync {
    /// Returns the latest schema for a subject.
    fn latest(&self, subject: &str) -> Option<RegisteredSchema>;

    /// Returns the schema with this ID.
    fn by_id(&self, id: u32) -> Option<RegisteredSchema>;

    /// Registers a schema unless the subject already has it, and returns its ID.
    fn register(&self, subject: &str, kind: SchemaType, text: &str) -> Result<u32, String>;

    /// Deletes a subject if it exists.
    fn delete(&self, subject: &str) -> Result<(), String> {
        Err(format!("the registry does not support deleting subject {subject}"))
    }

    /// Returns the latest schema for a subject. Fails if the registry is unavailable.
    fn try_latest(&self, subject: &str) -> Result<Option<RegisteredSchema>, String> {
        Ok(self.latest(subject))
    }

    /// Returns the schema with this ID. Fails if the registry is unavailable.
    fn try_by_id(&self, id: u32) -> Result<Option<RegisteredSchema>, String> {
        Ok(self.by_id(id))
    }

    /// Returns the version that precedes a subject's latest version by `distance`. Fails if the
    /// registry is unavailable.
    fn try_earlier(
        &self,
        _subject: &str,
        _distance: u16,
    ) -> Result<Option<RegisteredSchema>, String> {
        Ok(None)
    }

    /// Like [`try_earlier`](Self::try_earlier), but also accepts a distance of 0, and sees the
    /// versions that were registered after a statement was planned.
    fn try_current(
        &self,
        subject: &str,
        distance: u16,
    ) -> Result<Option<RegisteredSchema>, String> {
        if distance == 0 { self.try_latest(subject) } else { self.try_earlier(subject, distance) }
    }

    /// Returns true if a subject has had more than one version. Fails if the registry is
    /// unavailable.
    fn has_several_versions(&self, _subject: &str) -> Result<bool, String> {
        Ok(false)
    }

    /// Returns the schema with this GUID. Fails if the registry is unavailable.
    fn try_by_guid(&self, _guid: Guid) -> Result<Option<RegisteredSchema>, String> {
        Ok(None)
    }
}

/// Prefix for errors caused by an unavailable registry. These errors must not cause records to be
/// skipped.
pub(crate) const OUTAGE: &str = "The schema registry does not answer";

/// The error for a missing writer schema. It affects every record, so it must not cause records to
/// be skipped.
pub(crate) const NO_SCHEMA: &str = "there is no schema to write with";

/// Looks up a schema for reading. Fails if the schema is missing or unusable, or if the registry is
/// unavailable.
pub(crate) fn find(schemas: &dyn Schemas, id: SchemaId) -> Result<RegisteredSchema, String> {
    let found = match id {
        SchemaId::Id(id) => schemas.try_by_id(id.cast_unsigned()),
        SchemaId::Guid(guid) => schemas.try_by_guid(guid),
    };
    let found = found
        .map_err(|reason| format!("{OUTAGE}: {reason}"))?
        .ok_or_else(|| missing_schema_error(id))?;
    match &found.restrictions.reads {
        Some(reason) => Err(reason.clone()),
        None => Ok(found),
    }
}

/// Returns the error message for a schema that is not in the registry.
pub(crate) fn missing_schema_error(id: SchemaId) -> String {
    format!("Schema {id} not found")
}

/// An in-memory registry.
#[derive(Default)]
pub struct MemorySchemas(Mutex<RegistryState>);

#[derive(Default)]
struct RegistryState {
    schemas: BTreeMap<u32, RegisteredSchema>,
    subjects: BTreeMap<String, Vec<u32>>,
}

impl MemorySchemas {
    fn state(&self) -> MutexGuard<'_, RegistryState> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Registers a schema with its dependencies, optionally under a specific ID.
    pub fn add(
        &self,
        subject: &str,
        kind: SchemaType,
        text: &str,
        dependencies: Vec<Dependency>,
        id: Option<u32>,
    ) -> Result<u32, String> {
        let parsed = ParsedSchema::parse(kind, text, &dependencies, false)
            .map_err(|error| error.to_string())?;
        let text = parsed.canonical_text();
        let mut state = self.state();
        let known =
            state.schemas.values().find(|schema| schema.kind == kind && schema.text == text);
        let known = known.map(|schema| schema.id).filter(|known| id.is_none_or(|id| id == *known));
        let next = state.schemas.last_key_value().map_or(1, |(last, _)| last + 1);
        let id = known.or(id).unwrap_or(next);
        let restrictions = SchemaRestrictions::default();
        state.schemas.insert(id, RegisteredSchema { id, kind, text, dependencies, restrictions });
        let versions = state.subjects.entry(subject.to_owned()).or_default();
        versions.retain(|version| *version != id);
        versions.push(id);
        Ok(id)
    }
}

impl Schemas for MemorySchemas {
    fn latest(&self, subject: &str) -> Option<RegisteredSchema> {
        let state = self.state();
        let id = state.subjects.get(subject)?.last()?;
        state.schemas.get(id).cloned()
    }

    fn by_id(&self, id: u32) -> Option<RegisteredSchema> {
        self.state().schemas.get(&id).cloned()
    }

    fn register(&self, subject: &str, kind: SchemaType, text: &str) -> Result<u32, String> {
        self.add(subject, kind, text, Vec::new(), None)
    }

    fn delete(&self, subject: &str) -> Result<(), String> {
        self.state().subjects.remove(subject);
        Ok(())
    }

    fn try_earlier(
        &self,
        subject: &str,
        distance: u16,
    ) -> Result<Option<RegisteredSchema>, String> {
        let state = self.state();
        let mut ids = state.subjects.get(subject).into_iter().flatten().rev();
        Ok(ids.nth(distance.into()).and_then(|id| state.schemas.get(id)).cloned())
    }

    fn has_several_versions(&self, subject: &str) -> Result<bool, String> {
        Ok(self.state().subjects.get(subject).is_some_and(|versions| versions.len() > 1))
    }

    fn try_by_guid(&self, guid: Guid) -> Result<Option<RegisteredSchema>, String> {
        let has_guid = |schema: &&RegisteredSchema| {
            let schema_type = schema.kind;
            let schema = schema.text.clone();
            Content { schema_type, schema, ..Content::default() }.guid() == guid
        };
        Ok(self.state().schemas.values().find(has_guid).cloned())
    }
}

/// A dry-run registry. New schemas are kept in memory, with IDs that count down from the maximum.
pub struct DryRunSchemas {
    inner: Arc<dyn Schemas>,
    added: MemorySchemas,
}

impl DryRunSchemas {
    /// Wraps a real registry, forwarding lookups but not registrations.
    pub fn new(inner: Arc<dyn Schemas>) -> Self {
        Self { inner, added: MemorySchemas::default() }
    }
}

impl Schemas for DryRunSchemas {
    fn latest(&self, subject: &str) -> Option<RegisteredSchema> {
        self.added.latest(subject).or_else(|| self.inner.latest(subject))
    }

    fn by_id(&self, id: u32) -> Option<RegisteredSchema> {
        self.added.by_id(id).or_else(|| self.inner.by_id(id))
    }

    fn try_latest(&self, subject: &str) -> Result<Option<RegisteredSchema>, String> {
        self.added
            .latest(subject)
            .map_or_else(|| self.inner.try_latest(subject), |own| Ok(Some(own)))
    }

    fn try_by_id(&self, id: u32) -> Result<Option<RegisteredSchema>, String> {
        self.added.by_id(id).map_or_else(|| self.inner.try_by_id(id), |own| Ok(Some(own)))
    }

    fn try_by_guid(&self, guid: Guid) -> Result<Option<RegisteredSchema>, String> {
        self.inner.try_by_guid(guid)
    }

    fn try_earlier(
        &self,
        subject: &str,
        distance: u16,
    ) -> Result<Option<RegisteredSchema>, String> {
        self.inner.try_earlier(subject, distance)
    }

    fn register(&self, subject: &str, kind: SchemaType, text: &str) -> Result<u32, String> {
        let lowest = self.added.state().schemas.first_key_value().map(|(id, _)| *id);
        let id = lowest.unwrap_or(u32::MAX) - 1;
        self.added.add(subject, kind, text, Vec::new(), Some(id))
    }
}
