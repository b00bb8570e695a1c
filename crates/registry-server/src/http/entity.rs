//! The JSON representation of schemas in requests and responses.

use ottla_registry::schema::tags::{EntityTags, TagChanges};
use ottla_registry::schema::{InvalidSchema, ParsedSchema, SchemaType};
use ottla_registry::state::content::{Content, Metadata, Reference, RuleSet};
use ottla_registry::state::subject::DEFAULT_CONTEXT;
use ottla_registry::state::{ErrorCode, Registry, RegistryError, SchemaRequest, Subject, Version};
use serde::{Deserialize, Serialize};

use super::associations::AssociationEntity;
use super::request_context::RequestContext;
use crate::error::RestError;

/// A schema in a request body.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct SchemaBody {
    pub(super) id: Option<i32>,
    pub(super) version: Option<i32>,
    schema_type: Option<String>,
    schema: Option<String>,
    references: Option<Vec<Reference>>,
    metadata: Option<Metadata>,
    rule_set: Option<RuleSet>,
    #[serde(default)]
    schema_tags_to_add: Option<Vec<EntityTags>>,
    #[serde(default)]
    schema_tags_to_remove: Option<Vec<EntityTags>>,
    #[serde(default)]
    propagate_schema_tags: Option<bool>,
}

impl SchemaBody {
    /// Parses the schema that a request registers or looks up.
    pub(super) fn parse(call: &RequestContext) -> Result<(Self, SchemaRequest), RestError> {
        let mut body: Self = call.body()?;
        let request = SchemaRequest {
            // A client can enable normalization, but cannot disable it.
            normalize: call.flag("normalize").then_some(true),
            force: call.flag("force"),
            ..body.take_request()?
        };
        Ok((body, request))
    }

    /// Moves the schema and its references, metadata, rules and tags out of the body.
    pub(super) fn take_request(&mut self) -> Result<SchemaRequest, RestError> {
        let schema_type = match self.schema_type.as_deref() {
            None | Some("") => SchemaType::Avro,
            Some(name) => SchemaType::named(name).ok_or_else(|| RegistryError {
                code: ErrorCode::InvalidSchema,
                message: format!("Invalid schema type {name}"),
            })?,
        };
        Ok(SchemaRequest {
            schema_type,
            schema: self.schema.take().unwrap_or_default(),
            references: self.references.take().unwrap_or_default(),
            metadata: self.metadata.take(),
            rule_set: self.rule_set.take(),
            tags: TagChanges {
                added: self.schema_tags_to_add.take().unwrap_or_default(),
                removed: self.schema_tags_to_remove.take().unwrap_or_default(),
            },
            propagate_tags: self.propagate_schema_tags.unwrap_or_default(),
            ..SchemaRequest::default()
        })
    }
}

/// A schema in a response.
#[derive(Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct SchemaEntity {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) subject: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) version: Option<i32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) id: Option<i32>,
    /// Required by clients that write schema IDs to record headers.
    pub(super) guid: String,
    pub(super) schema_type: SchemaType,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) references: Vec<Reference>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) metadata: Option<Metadata>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) rule_set: Option<RuleSet>,
    pub(super) schema: String,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) schema_tags: Vec<EntityTags>,
    /// The timestamp of the version's record, in milliseconds since the Unix epoch.
    #[serde(rename = "ts", skip_serializing_if = "Option::is_none")]
    pub(super) timestamp_ms: Option<i64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) deleted: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) max_id: Option<i32>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) aliases: Vec<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) associations: Vec<AssociationEntity>,
}

impl SchemaEntity {
    pub(super) fn new(content: &Content) -> Self {
        Self {
            guid: content.guid().to_string(),
            schema_type: content.schema_type,
            references: content.references.clone(),
            metadata: content.metadata.clone(),
            rule_set: content.rule_set.clone(),
            schema: content.schema.clone(),
            ..Self::default()
        }
    }

    pub(super) fn for_version(
        registry: &Registry,
        subject: &Subject,
        number: i32,
        version: &Version,
    ) -> Self {
        Self {
            subject: Some(subject.to_string()),
            version: Some(number),
            id: Some(version.id),
            timestamp_ms: registry.written_ms(subject, number),
            deleted: Some(version.deleted),
            ..Self::new(&version.content)
        }
    }
}

/// The output options for a schema, taken from query parameters.
pub(super) struct OutputOptions<'a> {
    format: Option<&'a str>,
    has_qualified_references: bool,
    requested_tags: Vec<String>,
}

impl<'a> OutputOptions<'a> {
    pub(super) fn from_query(call: &'a RequestContext) -> Self {
        Self {
            format: call.text("format"),
            has_qualified_references: call.text("referenceFormat") == Some("qualified"),
            requested_tags: call.texts("findTags"),
        }
    }

    /// Applies the options to a schema in `context`. A format that the schema type does not support
    /// is ignored.
    pub(super) fn apply(
        &self,
        registry: &Registry,
        context: &str,
        content: &Content,
        mut entity: SchemaEntity,
    ) -> Result<SchemaEntity, RestError> {
        let has_format = matches!(
            (content.schema_type, self.format),
            (SchemaType::Protobuf, Some("serialized" | "ignore_extensions"))
                | (SchemaType::Avro, Some("resolved"))
        );
        if has_format || !self.requested_tags.is_empty() {
            let parsed = parse(registry, context, content)?;
            entity.schema_tags = parsed.tags();
            let matches = |tag: &String| {
                // For the latest version, Confluent's Java client joins the tags with commas.
                let requested = self.requested_tags.iter();
                let mut requested =
                    requested.flat_map(|list| list.split(',').chain([list.as_str()]));
                requested.any(|requested| requested == "*" || requested == tag)
            };
            entity.schema_tags.retain(|found| found.tags.iter().any(matches));
            if has_format {
                entity.schema = match parsed {
                    ParsedSchema::Avro(schema) => schema.resolved_text(),
                    ParsedSchema::Protobuf(schema) if self.format == Some("serialized") => {
                        schema.descriptor_text()
                    }
                    ParsedSchema::Protobuf(schema) => schema.text_without_extensions(),
                    ParsedSchema::Json(schema) => schema.canonical_text(),
                };
            }
        }
        if self.has_qualified_references && context != DEFAULT_CONTEXT {
            for reference in &mut entity.references {
                reference.subject = Subject::parse_within(&reference.subject, context).to_string();
            }
        }
        Ok(entity)
    }
}

fn parse(registry: &Registry, context: &str, content: &Content) -> Result<ParsedSchema, RestError> {
    let invalid = |error: InvalidSchema| {
        RestError::from(RegistryError {
            code: ErrorCode::InvalidSchema,
            message: error.to_string(),
        })
    };
    let dependencies = registry
        .dependencies(&Subject::of_context(context), &content.references)
        .map_err(invalid)?;
    let parsed = ParsedSchema::parse(content.schema_type, &content.schema, &dependencies, false);
    parsed.map_err(invalid)
}
