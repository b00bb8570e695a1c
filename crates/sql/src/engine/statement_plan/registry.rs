//! Schema registry wrappers for planning and replaying a statement.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use ottla_registry::schema::SchemaType;
use ottla_registry::state::content::Guid;

use super::PlannedSchemas;
use crate::schemas::{RegisteredSchema, Schemas};

/// A registry wrapper that records the schemas looked up during planning, and any outage.
pub(in crate::engine) struct RecordingRegistry {
    inner: Arc<dyn Schemas>,
    lookups: Mutex<RecordedLookups>,
}

#[derive(Default)]
struct RecordedLookups {
    schemas: PlannedSchemas,
    /// IDs of the registered schemas, by subject.
    registered: BTreeMap<String, u32>,
    outage: Option<String>,
}

impl RecordingRegistry {
    pub fn new(inner: Arc<dyn Schemas>) -> Self {
        Self { inner, lookups: Mutex::default() }
    }

    fn lookups(&self) -> MutexGuard<'_, RecordedLookups> {
        self.lookups.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the schemas that were looked up.
    pub fn schemas(&self) -> PlannedSchemas {
        self.lookups().schemas.clone()
    }

    /// Returns why the registry was unavailable, if there was an outage.
    pub fn outage(&self) -> Option<String> {
        self.lookups().outage.clone()
    }

    fn record(
        &self,
        subject: Option<&str>,
        result: Result<Option<RegisteredSchema>, String>,
    ) -> Result<Option<RegisteredSchema>, String> {
        let mut lookups = self.lookups();
        match &result {
            Ok(Some(schema)) => {
                lookups.schemas.schemas.insert(schema.id, schema.clone());
                if let Some(subject) = subject {
                    lookups.schemas.subjects.insert(subject.to_owned(), schema.id);
                }
            }
            Ok(None) => {}
            Err(reason) => lookups.outage = Some(reason.clone()),
        }
        result
    }
}

impl Schemas for RecordingRegistry {
    fn latest(&self, subject: &str) -> Option<RegisteredSchema> {
        self.try_latest(subject).ok().flatten()
    }

    fn by_id(&self, id: u32) -> Option<RegisteredSchema> {
        self.try_by_id(id).ok().flatten()
    }

    fn register(&self, subject: &str, kind: SchemaType, text: &str) -> Result<u32, String> {
        let id = self.inner.register(subject, kind, text).inspect_err(|_| {
            // Distinguish a rejected schema from an outage: after a rejection, other requests still
            // succeed.
            let _ = self.try_latest(subject);
        })?;
        // The subject may have newer schemas that do not match the columns.
        self.record(Some(subject), self.inner.try_by_id(id))?;
        self.lookups().registered.insert(subject.to_owned(), id);
        Ok(id)
    }

    fn delete(&self, subject: &str) -> Result<(), String> {
        self.inner.delete(subject)
    }

    fn try_latest(&self, subject: &str) -> Result<Option<RegisteredSchema>, String> {
        let registered_id = self.lookups().registered.get(subject).copied();
        match registered_id {
            Some(id) => self.record(Some(subject), self.inner.try_by_id(id)),
            None => self.record(Some(subject), self.inner.try_latest(subject)),
        }
    }

    fn try_by_id(&self, id: u32) -> Result<Option<RegisteredSchema>, String> {
        self.record(None, self.inner.try_by_id(id))
    }

    fn try_earlier(
        &self,
        subject: &str,
        distance: u16,
    ) -> Result<Option<RegisteredSchema>, String> {
        self.record(
            Some(&earlier_key(subject, distance)),
            self.inner.try_earlier(subject, distance),
        )
    }

    fn try_current(
        &self,
        subject: &str,
        distance: u16,
    ) -> Result<Option<RegisteredSchema>, String> {
        self.inner.try_current(subject, distance)
    }

    fn try_by_guid(&self, guid: Guid) -> Result<Option<RegisteredSchema>, String> {
        self.inner.try_by_guid(guid)
    }
}

/// Returns the name under which a plan stores an earlier version of a subject.
fn earlier_key(subject: &str, distance: u16) -> String {
    format!("{subject}~{distance}")
}

/// A registry wrapper that serves schemas from a stored plan. It queries the real registry only
/// when a record's schema is not in the plan.
pub(in crate::engine) struct PlannedRegistry {
    pub planned: PlannedSchemas,
    pub inner: Arc<dyn Schemas>,
}

impl Schemas for PlannedRegistry {
    fn latest(&self, subject: &str) -> Option<RegisteredSchema> {
        self.planned.schemas.get(self.planned.subjects.get(subject)?).cloned()
    }

    fn by_id(&self, id: u32) -> Option<RegisteredSchema> {
        self.try_by_id(id).ok().flatten()
    }

    fn register(&self, subject: &str, _: SchemaType, _: &str) -> Result<u32, String> {
        Err(format!(
            "the schema of subject {subject} was registered when the statement was planned"
        ))
    }

    fn try_by_id(&self, id: u32) -> Result<Option<RegisteredSchema>, String> {
        match self.planned.schemas.get(&id) {
            Some(schema) => Ok(Some(schema.clone())),
            None => self.inner.try_by_id(id),
        }
    }

    fn try_earlier(
        &self,
        subject: &str,
        distance: u16,
    ) -> Result<Option<RegisteredSchema>, String> {
        Ok(self.latest(&earlier_key(subject, distance)))
    }

    fn try_current(
        &self,
        subject: &str,
        distance: u16,
    ) -> Result<Option<RegisteredSchema>, String> {
        self.inner.try_current(subject, distance)
    }

    fn try_by_guid(&self, guid: Guid) -> Result<Option<RegisteredSchema>, String> {
        self.inner.try_by_guid(guid)
    }
}
