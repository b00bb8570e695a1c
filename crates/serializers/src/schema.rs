//! Resolves and parses the schemas used for writing and reading, including their references.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use ottla_registry::compatibility::{self, Level, Policy};
use ottla_registry::framing::{SchemaId, write_indexes};
use ottla_registry::json::Json;
use ottla_registry::rules::{MissedRule, RuleSettings, Work};
use ottla_registry::schema::ParsedSchema;
use ottla_registry::schema::avro::Kind;
use ottla_registry_client::{Guid, RegistryClient, RuleSet, Schema, SchemaDetails};

use crate::config::SerializerConfig;
use crate::error::Error;
use crate::settings::{IdLocation, ReaderSettings, SchemaChoice, WriterSettings, strict_key};

/// Fetches the schemas that `schema` references, and parses it.
///
/// # Errors
/// Fails if the registry is unreachable, a referenced schema does not exist, or the schema is
/// invalid.
pub async fn load(registry: &RegistryClient, schema: &Schema) -> Result<ParsedSchema, Error> {
    let dependencies = registry.dependencies(&schema.references).await?;
    Ok(ParsedSchema::parse(schema.schema_type, &schema.schema, &dependencies, false)?)
}

/// Returns the writer schema for a topic, with its ID. Depending on `config`, this registers
/// `schema`, looks it up, or uses the subject's latest version instead.
///
/// # Errors
/// Fails if the registry is unreachable or rejects the request.
pub async fn resolve(
    registry: &RegistryClient,
    config: &SerializerConfig,
    topic: &str,
    schema: &Schema,
) -> Result<(i32, ParsedSchema), Error> {
    let found = WriterSettings::from(config.clone()).find(registry, topic, schema).await?;
    Ok((found.id, found.parsed))
}

/// A registered schema used for writing.
#[derive(Debug)]
pub struct WriterSchema {
    id: i32,
    guid: Option<Guid>,
    parsed: ParsedSchema,
}

impl WriterSchema {
    /// Rejects a schema with rules that would have to run on write.
    fn new(
        details: &SchemaDetails,
        parsed: ParsedSchema,
        rules: &RuleSettings,
    ) -> Result<Self, Error> {
        let missed = rules.missed(details.rule_set.as_ref(), Work::Write).into_iter().next();
        if let Some(rule) = missed {
            return Err(Error::Rule(rule));
        }
        let id =
            details.id.ok_or_else(|| Error::data("the registry did not return the schema ID"))?;
        Ok(Self { id, guid: details.guid, parsed })
    }

    /// Returns the parsed schema.
    #[must_use]
    pub fn parsed(&self) -> &ParsedSchema {
        &self.parsed
    }
}

impl WriterSettings {
    /// Returns the writer schema for a topic. Depending on the settings, this registers `schema`,
    /// looks it up, or uses another registered version, such as the latest.
    ///
    /// # Errors
    /// Fails if the registry is unreachable or rejects the request.
    pub async fn find(
        &self,
        registry: &RegistryClient,
        topic: &str,
        schema: &Schema,
    ) -> Result<WriterSchema, Error> {
        let config = &self.config;
        let parsed = load(registry, schema).await?;
        let subject =
            self.subjects.find(registry, topic, config.field, &parsed, &schema.schema).await?;
        let details = match &self.choice {
            _ if config.auto_register => {
                registry.registered(&subject, schema, config.normalize).await?
            }
            SchemaChoice::Schema(id) => {
                let details = registry.details(*id, &subject).await?;
                let id = match id {
                    SchemaId::Id(id) => *id,
                    SchemaId::Guid(_) => registry.id_of(&subject, &details.schema, false).await?,
                };
                Arc::new(SchemaDetails::clone(&details).with_id(id))
            }
            SchemaChoice::WithMetadata(properties) => {
                registry.latest_with_metadata(&subject, properties).await?
            }
            SchemaChoice::Default if config.use_latest => registry.latest_details(&subject).await?,
            SchemaChoice::Default => registry.look_up(&subject, schema, config.normalize).await?,
        };
        // The registered schema differs from the caller's only in formatting, if at all, so there
        // is no need to parse it again.
        let is_this =
            config.auto_register || self.choice == SchemaChoice::Default && !config.use_latest;
        if is_this {
            return WriterSchema::new(&details, parsed, &self.rules);
        }
        let chosen = load(registry, &details.schema).await?;
        self.check(&subject, &chosen, &parsed)?;
        WriterSchema::new(&details, chosen, &self.rules)
    }

    /// Returns the subject that holds `schema` for a topic.
    ///
    /// # Errors
    /// Fails if the registry is unreachable or no subject can be derived.
    pub async fn subject(
        &self,
        registry: &RegistryClient,
        topic: &str,
        schema: &Schema,
    ) -> Result<String, Error> {
        let parsed = load(registry, schema).await?;
        self.subjects.find(registry, topic, self.config.field, &parsed, &schema.schema).await
    }

    /// Checks that the chosen writer schema is backward compatible with the data's own schema.
    fn check(&self, subject: &str, chosen: &ParsedSchema, own: &ParsedSchema) -> Result<(), Error> {
        if self.is_strict == Some(false) {
            return Ok(());
        }
        let found = compatibility::check(Level::Backward, Policy::Strict, chosen, own);
        let Some(first) = found.first() else { return Ok(()) };
        let key = strict_key(&self.choice);
        if self.is_strict.is_none() {
            tracing::warn!(
                subject,
                difference = first,
                "the writer schema is incompatible with the schema of the data: {key}=true \
                 rejects it, {key}=false allows it"
            );
            return Ok(());
        }
        let kind = chosen.schema_type();
        let message = format!(
            "Incompatible schema of type '{kind}'. Set {key}=false to disable this check. {first}"
        );
        Err(Error::data(message))
    }

    /// Returns how often the writer schema is looked up again, or `None` if it is never refreshed.
    #[must_use]
    pub fn refresh_interval(&self, registry: &RegistryClient) -> Option<Duration> {
        let follows =
            matches!(self.choice, SchemaChoice::WithMetadata(_)) && !self.config.auto_register;
        let default = self.config.refresh_interval(registry);
        if follows { registry.latest_ttl() } else { default }
    }

    /// Writes the schema ID. Depending on the settings, either appends it to `out` and returns
    /// `None`, or returns it as the value for the ID [header](crate::Field::id_header). `message`
    /// holds the Protobuf message indexes.
    ///
    /// # Errors
    /// Fails if the ID belongs in a header and the registry did not return a GUID.
    pub fn frame(
        &self,
        schema: &WriterSchema,
        message: Option<&[usize]>,
        out: &mut Vec<u8>,
    ) -> Result<Option<Bytes>, Error> {
        let mut header = Vec::new();
        let (id, destination) = match self.id_location {
            IdLocation::Prefix => (SchemaId::Id(schema.id), out),
            IdLocation::Header => {
                let missing = "the registry did not return the schema GUID, which HeaderSchemaIdSerializer \
                     needs: use PrefixSchemaIdSerializer, or upgrade the registry";
                (SchemaId::Guid(schema.guid.ok_or_else(|| Error::data(missing))?), &mut header)
            }
        };
        id.write(destination);
        if let Some(message) = message {
            write_indexes(message, destination);
        }
        Ok((!header.is_empty()).then(|| header.into()))
    }
}

/// A registered schema used for reading.
#[derive(Debug)]
pub struct ReaderSchema {
    subject: String,
    details: Arc<SchemaDetails>,
    parsed: ParsedSchema,
    missed: Vec<MissedRule>,
}

impl ReaderSchema {
    /// Returns the parsed schema.
    #[must_use]
    pub fn parsed(&self) -> &ParsedSchema {
        &self.parsed
    }

    /// Returns the schema's version in the topic's subject, or `None` if the schema belongs to
    /// another subject.
    ///
    /// # Errors
    /// Fails if the registry is unavailable.
    pub async fn version(&self, registry: &RegistryClient) -> Result<Option<i32>, Error> {
        match registry.version_of(&self.subject, &self.details.schema).await {
            Err(error) if error.is_outage() => Err(error.into()),
            version => Ok(version.ok()),
        }
    }

    /// Checks that the data can be read without executing a rule. `failed` is the value of the
    /// [`FAILED_RULE_HEADER`](ottla_registry::rules::FAILED_RULE_HEADER) header, in which a
    /// dead-letter record names the rule that rejected it. That rule is skipped.
    ///
    /// # Errors
    /// Fails if a rule would have to run.
    pub fn check(&self, failed: Option<&[u8]>) -> Result<(), Error> {
        let applies = |rule: &&MissedRule| failed != Some(rule.name.as_bytes());
        self.missed.iter().find(applies).map_or(Ok(()), |rule| Err(Error::Rule(rule.clone())))
    }
}

impl ReaderSettings {
    /// Fetches the schema that a record in `topic` was written with.
    ///
    /// # Errors
    /// Fails if the registry is unreachable or rejects the request.
    pub async fn find(
        &self,
        registry: &RegistryClient,
        topic: &str,
        id: SchemaId,
    ) -> Result<ReaderSchema, Error> {
        let associated = self.subjects.associated(registry, topic, self.field()).await?;
        // The subject determines the context in which the ID is resolved.
        let context = associated.clone().unwrap_or_else(|| self.field().subject(topic));
        let details = registry.record_schema(id, &context).await?;
        let parsed = load(registry, &details.schema).await?;
        let subject = match associated {
            Some(subject) => subject,
            None => {
                let text = &details.schema.schema;
                self.subjects.by_strategy(topic, self.field(), &parsed, text)?
            }
        };
        let missed = match &self.latest {
            None => self.rules.missed(details.rule_set.as_ref(), Work::Read),
            Some(requested) => {
                self.missed_migration_rules(registry, &subject, &details, requested).await?
            }
        };
        Ok(ReaderSchema { subject, details, parsed, missed })
    }

    /// Returns the rules that would have to run to migrate data from its version to the latest
    /// version.
    async fn missed_migration_rules(
        &self,
        registry: &RegistryClient,
        subject: &str,
        details: &SchemaDetails,
        requested: &BTreeMap<String, String>,
    ) -> Result<Vec<MissedRule>, Error> {
        let latest = registry.latest_with_metadata(subject, requested).await?;
        let from = registry.version_of(subject, &details.schema).await?;
        let to = latest.version.unwrap_or(from);
        let work = if from < to { Work::Upgrade } else { Work::Downgrade };
        let encoded =
            details.rule_set.clone().map(|set| RuleSet { domain_rules: Vec::new(), ..set });
        let mut missed = self.rules.missed(encoded.as_ref(), Work::Read);
        for version in from.min(to) + 1..=from.max(to) {
            let version = match registry.version_details(subject, version).await {
                Ok(version) => version,
                Err(error) if error.is_outage() => return Err(error.into()),
                // A hard-deleted version no longer has rules.
                Err(_) => continue,
            };
            missed.extend(self.rules.missed(version.rule_set.as_ref(), work));
        }
        let decoded =
            latest.rule_set.clone().map(|set| RuleSet { encoding_rules: Vec::new(), ..set });
        missed.extend(self.rules.missed(decoded.as_ref(), Work::Read));
        Ok(missed)
    }
}

/// Returns a schema's record name: the full Avro name, the JSON Schema title, or the name of the
/// first message in a Protobuf file.
pub(crate) fn record_name(schema: &ParsedSchema, text: &str) -> Result<String, Error> {
    let name = match schema {
        ParsedSchema::Avro(schema) => match schema.kind(schema.root()) {
            Kind::Record(named, _) => Some(named.name.full()),
            _ => None,
        },
        ParsedSchema::Json(_) => {
            let json = Json::parse(text)?;
            let title = json.as_object().and_then(|members| members.get("title"));
            title.and_then(Json::as_text).map(str::to_owned)
        }
        ParsedSchema::Protobuf(schema) => {
            schema.message_at(&[0]).map(|message| message.full_name().to_owned())
        }
    };
    name.ok_or_else(|| {
        Error::data("the schema has no record name, which the subject name strategy requires")
    })
}

#[cfg(test)]
mod tests {
    use ottla_registry::schema::SchemaType;

    use super::*;
    use crate::config::Field;

    #[test]
    fn incompatible_schemas_are_rejected_in_strict_mode() {
        let parse = |text: &str| ParsedSchema::parse(SchemaType::Avro, text, &[], true).unwrap();
        let text = parse("\"string\"");
        let number = parse("\"int\"");
        let check = |setting: &str, chosen: &ParsedSchema| {
            let pairs =
                setting.split_once('=').map(|(key, value)| (key.to_owned(), value.to_owned()));
            let settings =
                WriterSettings::from_properties(Field::Value, &pairs.into_iter().collect())
                    .unwrap();
            settings.check("t-value", chosen, &number).map_err(|error| error.to_string())
        };
        assert_eq!(check("", &text), Ok(()));
        assert_eq!(check("latest.compatibility.strict=false", &text), Ok(()));
        assert_eq!(check("latest.compatibility.strict=true", &parse("\"long\"")), Ok(()));
        let rejected = check("latest.compatibility.strict=true", &text).unwrap_err();
        assert!(rejected.contains("latest.compatibility.strict=false"), "{rejected}");
    }
}
