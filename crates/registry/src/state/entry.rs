//! All record types in the `_schemas` topic: subjects and their settings, plus the newer context
//! and association records.

use serde::{Deserialize, Serialize};

use super::associations::{Association, AssociationKey};
use super::error::RequestError;
use super::record::{Record, RecordError};
use super::registry::Registry;
use super::request::{Request, Response};
use super::subject::DEFAULT_CONTEXT;

/// The only tenant.
pub(super) const TENANT: &str = "default";

/// A record in the topic.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub enum Entry {
    Subjects(Record),
    /// Creates or deletes a context. A context can exist without subjects.
    Context {
        name: String,
        exists: bool,
    },
    /// Sets an association, or deletes it if `value` is `None`.
    Association {
        key: AssociationKey,
        value: Option<Association>,
    },
}

#[derive(Serialize, Deserialize)]
#[serde(tag = "keytype", rename_all = "SCREAMING_SNAKE_CASE")]
enum Key {
    Context {
        #[serde(default)]
        tenant: String,
        context: String,
        magic: u8,
    },
    #[serde(rename = "ASSOC")]
    Association {
        #[serde(flatten)]
        key: AssociationKey,
        magic: u8,
    },
    #[serde(other, skip_serializing)]
    Unknown,
}

#[derive(Serialize)]
struct ContextValue<'a> {
    tenant: &'a str,
    context: &'a str,
}

impl Entry {
    /// Encodes the record's key and value. A value of `None` is a tombstone.
    ///
    /// # Panics
    /// Never in practice, because every field can be serialized as JSON.
    #[must_use]
    pub fn encode(&self) -> (Vec<u8>, Option<Vec<u8>>) {
        match self {
            Self::Subjects(record) => record.encode(),
            Self::Context { name, exists } => {
                let value = exists.then(|| json(&ContextValue { tenant: TENANT, context: name }));
                (self.key(), value)
            }
            Self::Association { value, .. } => (self.key(), value.as_ref().map(json)),
        }
    }

    /// Encodes only the key.
    ///
    /// # Panics
    /// Never in practice, because every field can be serialized as JSON.
    #[must_use]
    pub fn key(&self) -> Vec<u8> {
        match self {
            Self::Subjects(record) => record.key(),
            Self::Context { name, .. } => {
                let tenant = TENANT.to_owned();
                let context = name.clone();
                json(&Key::Context { tenant, context, magic: 0 })
            }
            Self::Association { key, .. } => json(&Key::Association { key: key.clone(), magic: 0 }),
        }
    }

    /// Returns true if the record is a tombstone that deletes state.
    #[must_use]
    pub fn is_end(&self) -> bool {
        match self {
            Self::Subjects(record) => record.is_end(),
            Self::Context { exists, .. } => !exists,
            Self::Association { value, .. } => value.is_none(),
        }
    }

    /// Decodes a record. Returns `None` for an unknown key type, or for a tombstone that has no
    /// effect.
    ///
    /// # Errors
    /// Fails if the key or value is malformed.
    pub fn decode(key: &[u8], value: Option<&[u8]>) -> Result<Option<Self>, RecordError> {
        // Try subject records first. They are the most common, so few keys are parsed twice.
        if let Some(record) = Record::decode(key, value)? {
            return Ok(Some(Self::Subjects(record)));
        }
        Ok(match serde_json::from_slice(key)? {
            Key::Context { context, .. } => {
                Some(Self::Context { name: context, exists: value.is_some() })
            }
            Key::Association { key, .. } => {
                let value = value.map(serde_json::from_slice).transpose()?;
                Some(Self::Association { key, value })
            }
            Key::Unknown => None,
        })
    }
}

impl From<Record> for Entry {
    fn from(record: Record) -> Self {
        Self::Subjects(record)
    }
}

fn json(value: &impl Serialize) -> Vec<u8> {
    serde_json::to_vec(value).expect("records serialize to JSON")
}

impl Registry {
    /// Applies a record from the topic.
    pub fn apply_entry(&mut self, entry: &Entry) {
        match entry {
            Entry::Subjects(record) => self.apply(record),
            Entry::Context { name, exists: true } => {
                self.recorded_contexts.insert(name.clone());
            }
            Entry::Context { name, exists: false } => {
                self.recorded_contexts.remove(name);
            }
            Entry::Association { key, value } => self.associations.set(key, value.clone()),
        }
    }

    /// Evaluates a request. Returns the records to write, and the response to send once they are
    /// committed.
    ///
    /// # Errors
    /// Fails with Confluent's error code if Confluent Schema Registry would reject the request.
    pub fn decide_change(&self, request: Request) -> Result<(Response, Vec<Entry>), RequestError> {
        self.check_associations(&request)?;
        let deleted = match &request {
            Request::DeleteContext { context } => Some(context.clone()),
            _ => None,
        };
        let (response, records) = self.decide_request(request)?;
        let mut entries = self.with_contexts(records);
        if let Some(name) = deleted.filter(|name| self.recorded_contexts.contains(name)) {
            entries.push(Entry::Context { name, exists: false });
        }
        Ok((response, entries))
    }

    /// Converts records to entries, prepending a context record if they register the first schema
    /// in that context.
    pub(super) fn with_contexts(&self, records: Vec<Record>) -> Vec<Entry> {
        let new = records
            .iter()
            .find_map(|record| match record {
                Record::Schema { subject, value: Some(_), .. } => Some(&subject.context),
                _ => None,
            })
            .filter(|name| *name != DEFAULT_CONTEXT && !self.recorded_contexts.contains(*name))
            .map(|name| Entry::Context { name: name.clone(), exists: true });
        new.into_iter().chain(records.into_iter().map(Entry::from)).collect()
    }
}
