//! Records in the `_schemas` topic, in Confluent Schema Registry's JSON format.
//!
//! The topic is compacted, so a key must always be encoded as the same bytes. Other implementations
//! may encode the same key differently; see [`written`](super::written).

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::content::{Content, Metadata, Reference, RuleSet};
use super::settings::{Config, Mode};
use super::subject::{DEFAULT_CONTEXT, Subject};
use crate::schema::SchemaType;

/// A change to the registry. A `value` of `None` is a tombstone.
#[derive(Clone, Debug, PartialEq)]
pub enum Record {
    Schema {
        subject: Subject,
        version: i32,
        value: Option<SchemaValue>,
    },
    /// Compatibility settings. They are global if `subject` is `None`.
    Config {
        subject: Option<Subject>,
        value: Option<Config>,
    },
    Mode {
        subject: Option<Subject>,
        value: Option<Mode>,
    },
    /// Soft-deletes all versions up to and including `version`.
    DeleteSubject {
        subject: Subject,
        version: i32,
    },
    /// Removes the soft-deleted versions.
    ClearSubject {
        subject: Subject,
    },
    /// A marker that lets a reader find the end of the topic.
    Noop,
    /// The highest ID ever assigned in each context, which would otherwise be lost when the newest
    /// schemas are hard-deleted. Stored as the value of a `NOOP` record, which Confluent Schema
    /// Registry ignores.
    LastIds(BTreeMap<String, i32>),
}

/// A version of a subject.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SchemaValue {
    pub id: i32,
    pub content: Content,
    pub deleted: bool,
}

/// A record that cannot be decoded.
#[derive(Debug, thiserror::Error)]
#[error("not a valid schema registry record: {0}")]
pub struct RecordError(#[from] serde_json::Error);

#[derive(Serialize, Deserialize)]
#[serde(tag = "keytype", rename_all = "SCREAMING_SNAKE_CASE")]
enum Key {
    Schema {
        subject: String,
        version: i32,
        magic: u8,
    },
    Config {
        subject: Option<String>,
        magic: u8,
    },
    Mode {
        subject: Option<String>,
        magic: u8,
    },
    DeleteSubject {
        subject: String,
        magic: u8,
    },
    ClearSubject {
        subject: String,
        magic: u8,
    },
    Noop {
        magic: u8,
    },
    #[serde(other, skip_serializing)]
    Unknown,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct SchemaJson {
    subject: String,
    version: i32,
    id: i32,
    /// Omitted for Avro, which was originally the only format.
    #[serde(default, skip_serializing_if = "is_avro")]
    schema_type: Option<SchemaType>,
    #[serde(default, skip_serializing_if = "is_empty")]
    references: Option<Vec<Reference>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    metadata: Option<Metadata>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    rule_set: Option<RuleSet>,
    schema: String,
    #[serde(default)]
    deleted: bool,
}

#[expect(clippy::ref_option, reason = "serde passes the field")]
fn is_avro(schema_type: &Option<SchemaType>) -> bool {
    schema_type.is_none_or(|schema_type| schema_type == SchemaType::Avro)
}

#[expect(clippy::ref_option, reason = "serde passes the field")]
fn is_empty(references: &Option<Vec<Reference>>) -> bool {
    references.as_ref().is_none_or(Vec::is_empty)
}

#[derive(Serialize, Deserialize)]
struct ModeJson {
    mode: Mode,
}

#[derive(Serialize, Deserialize)]
struct DeleteSubjectJson {
    subject: String,
    version: i32,
}

#[derive(Serialize, Deserialize)]
struct ClearSubjectJson {
    subject: String,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct LastIdsJson {
    last_ids: BTreeMap<String, i32>,
}

impl Record {
    /// Encodes the record's key and value. A value of `None` is a tombstone.
    ///
    /// # Panics
    /// Never in practice, because every field can be serialized as JSON.
    #[must_use]
    pub fn encode(&self) -> (Vec<u8>, Option<Vec<u8>>) {
        let value = match self {
            Self::Schema { subject, version, value } => {
                let value = value.as_ref().map(|value| SchemaJson {
                    subject: subject.to_string(),
                    version: *version,
                    id: value.id,
                    schema_type: Some(value.content.schema_type),
                    references: Some(value.content.references.clone()),
                    metadata: value.content.metadata.clone(),
                    rule_set: value.content.rule_set.clone(),
                    schema: value.content.schema.clone(),
                    deleted: value.deleted,
                });
                value.as_ref().map(json)
            }
            Self::Config { value, .. } => value.as_ref().map(json),
            Self::Mode { value, .. } => value.map(|mode| json(&ModeJson { mode })),
            Self::DeleteSubject { subject, version } => {
                Some(json(&DeleteSubjectJson { subject: subject.to_string(), version: *version }))
            }
            Self::ClearSubject { subject } => {
                Some(json(&ClearSubjectJson { subject: subject.to_string() }))
            }
            Self::Noop => None,
            Self::LastIds(last_ids) => Some(json(&LastIdsJson { last_ids: last_ids.clone() })),
        };
        (self.key(), value)
    }

    /// Encodes only the key.
    ///
    /// # Panics
    /// Never in practice, because every field can be serialized as JSON.
    #[must_use]
    pub fn key(&self) -> Vec<u8> {
        let name = |subject: &Option<Subject>| subject.as_ref().map(ToString::to_string);
        json(&match self {
            Self::Schema { subject, version, .. } => {
                Key::Schema { subject: subject.to_string(), version: *version, magic: 1 }
            }
            Self::Config { subject, .. } => Key::Config { subject: name(subject), magic: 0 },
            Self::Mode { subject, .. } => Key::Mode { subject: name(subject), magic: 0 },
            Self::DeleteSubject { subject, .. } => {
                Key::DeleteSubject { subject: subject.to_string(), magic: 0 }
            }
            Self::ClearSubject { subject } => {
                Key::ClearSubject { subject: subject.to_string(), magic: 0 }
            }
            Self::Noop | Self::LastIds(_) => Key::Noop { magic: 0 },
        })
    }

    /// Returns true if the record is a tombstone that deletes state.
    #[must_use]
    pub fn is_end(&self) -> bool {
        matches!(
            self,
            Self::Schema { value: None, .. }
                | Self::Config { value: None, .. }
                | Self::Mode { value: None, .. }
        )
    }

    /// Decodes a record. Returns `None` for an unknown key type, or for a tombstone that has no
    /// effect.
    ///
    /// # Errors
    /// Fails if the key or value is malformed.
    pub fn decode(key: &[u8], value: Option<&[u8]>) -> Result<Option<Self>, RecordError> {
        // The settings of the default context are the global settings.
        let subject = |name: &Option<String>| {
            let subject = name.as_deref().map(Subject::parse);
            subject.filter(|subject| *subject != Subject::of_context(DEFAULT_CONTEXT))
        };
        Ok(Some(match serde_json::from_slice(key)? {
            Key::Schema { subject, version, .. } => Self::Schema {
                subject: Subject::parse(&subject),
                version,
                value: read::<SchemaJson>(value)?.map(SchemaJson::into_value),
            },
            Key::Config { subject: name, .. } => {
                Self::Config { subject: subject(&name), value: read(value)? }
            }
            Key::Mode { subject: name, .. } => Self::Mode {
                subject: subject(&name),
                value: read::<ModeJson>(value)?.map(|value| value.mode),
            },
            Key::DeleteSubject { subject, .. } => match read::<DeleteSubjectJson>(value)? {
                Some(value) => Self::DeleteSubject {
                    subject: Subject::parse(&subject),
                    version: value.version,
                },
                None => return Ok(None),
            },
            Key::ClearSubject { subject, .. } if value.is_some() => {
                Self::ClearSubject { subject: Subject::parse(&subject) }
            }
            Key::Noop { .. } => match read::<LastIdsJson>(value) {
                Ok(Some(value)) => Self::LastIds(value.last_ids),
                _ => Self::Noop,
            },
            Key::ClearSubject { .. } | Key::Unknown => return Ok(None),
        }))
    }

    /// Extracts the subject, the version and, if readable, the ID from a schema record that
    /// `decode` rejected.
    pub(super) fn reserved_identifiers(
        key: &[u8],
        value: Option<&[u8]>,
    ) -> Option<(Subject, i32, Option<i32>)> {
        let Ok(Key::Schema { subject, version, .. }) = serde_json::from_slice(key) else {
            return None;
        };
        let id = read::<IdJson>(value).ok().flatten().map(|value| value.id);
        Some((Subject::parse(&subject), version, id))
    }
}

#[derive(Deserialize)]
struct IdJson {
    id: i32,
}

impl SchemaJson {
    fn into_value(self) -> SchemaValue {
        SchemaValue {
            id: self.id,
            content: Content {
                schema_type: self.schema_type.unwrap_or_default(),
                schema: self.schema,
                references: self.references.unwrap_or_default(),
                metadata: self.metadata,
                rule_set: self.rule_set,
            },
            deleted: self.deleted,
        }
    }
}

fn json(value: &impl Serialize) -> Vec<u8> {
    serde_json::to_vec(value).expect("records serialize to JSON")
}

fn read<'a, T: Deserialize<'a>>(value: Option<&'a [u8]>) -> Result<Option<T>, serde_json::Error> {
    value.map(serde_json::from_slice).transpose()
}
