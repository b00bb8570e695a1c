//! Schema registry wrappers for planning and replaying a statement.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use ottla_registry::schema::SchemaType;
use ottla_registry::state::content::Guid;

use super::PlannedSchemas;
use crate::schemas::{RegisteredSchema, Schemas};

/// A registry wrapper that records the schemas that planning looks up, and any outage.
pub(in crate::engine) struct RecordingRegistry {
    real: Arc<dyn Schemas>,
    asked: Mutex<RecordedLookups>,
}

#[derive(Default)]
struct RecordedLookups {
    schemas: PlannedSchemas,
    /// Ids of the schemas that were registered, by subject.
    registered: BTreeMap<String, u32>,
    outage: Option<String>,
}

impl RecordingRegistry {
    pub fn over(real: Arc<dyn Schemas>) -> Self {
        Self { real, asked: Mutex::default() }
    }

    fn asked(&self) -> MutexGuard<'_, RecordedLookups> {
        self.asked.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the schemas that were looked up.
    pub fn schemas(&self) -> PlannedSchemas {
        self.asked().schemas.clone()
    }

    /// Returns why the registry was unavailable, if there was an outage.
    pub fn outage(&self) -> Option<String> {
        self.asked().outage.clone()
    }

    fn keep(
        &self,
        subject: Option<&str>,
        answer: Result<Option<RegisteredSchema>, String>,
    ) -> Result<Option<RegisteredSchema>, String> {
        let mut asked = self.asked();
        match &answer {
            Ok(Some(schema)) => {
                asked.schemas.schemas.insert(schema.id, schema.clone());
                if let Some(subject) = subject {
                    asked.schemas.subjects.insert(subject.to_owned(), schema.id);
                }
            }
            Ok(None) => {}
            Err(reason) => asked.outage = Some(reason.clone()),
        }
        answer
    }
}

impl Schemas for RecordingRegistry {
    fn latest(&self, subject: &str) -> Option<RegisteredSchema> {
        self.ask_latest(subject).ok().flatten()
    }

    fn by_id(&self, id: u32) -> Option<RegisteredSchema> {
        self.ask_by_id(id).ok().flatten()
    }

    fn register(&self, subject: &str, kind: SchemaType, text: &str) -> Result<u32, String> {
        let id = self.real.register(subject, kind, text).inspect_err(|_| {
            // Distinguish a rejected schema from an outage: after a rejection, other requests still
            // succeed.
            let _ = self.ask_latest(subject);
        })?;
        // The subject may have newer schemas that do not match the columns.
        self.keep(Some(subject), self.real.ask_by_id(id))?;
        self.asked().registered.insert(subject.to_owned(), id);
        Ok(id)
    }

    fn delete(&self, subject: &str) -> Result<(), String> {
        self.real.delete(subject)
    }

    fn ask_latest(&self, subject: &str) -> Result<Option<RegisteredSchema>, String> {
        let own = self.asked().registered.get(subject).copied();
        match own {
            Some(id) => self.keep(Some(subject), self.real.ask_by_id(id)),
            None => self.keep(Some(subject), self.real.ask_latest(subject)),
        }
    }

    fn ask_by_id(&self, id: u32) -> Result<Option<RegisteredSchema>, String> {
        self.keep(None, self.real.ask_by_id(id))
    }

    fn ask_by_guid(&self, guid: Guid) -> Result<Option<RegisteredSchema>, String> {
        self.real.ask_by_guid(guid)
    }
}

/// A registry wrapper that serves schemas from a stored plan. It queries the real registry only for
/// a record's schema that is not in the plan.
pub(in crate::engine) struct PlannedRegistry {
    pub planned: PlannedSchemas,
    pub real: Arc<dyn Schemas>,
}

impl Schemas for PlannedRegistry {
    fn latest(&self, subject: &str) -> Option<RegisteredSchema> {
        self.planned.schemas.get(self.planned.subjects.get(subject)?).cloned()
    }

    fn by_id(&self, id: u32) -> Option<RegisteredSchema> {
        self.ask_by_id(id).ok().flatten()
    }

    fn register(&self, subject: &str, _: SchemaType, _: &str) -> Result<u32, String> {
        Err(format!(
            "the schema of subject {subject} was registered when the statement was planned"
        ))
    }

    fn ask_by_id(&self, id: u32) -> Result<Option<RegisteredSchema>, String> {
        match self.planned.schemas.get(&id) {
            Some(schema) => Ok(Some(schema.clone())),
            None => self.real.ask_by_id(id),
        }
    }

    fn ask_by_guid(&self, guid: Guid) -> Result<Option<RegisteredSchema>, String> {
        self.real.ask_by_guid(guid)
    }
}
