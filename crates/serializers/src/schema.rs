//! A schema that was understood, with everything that it refers to.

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
use crate::settings::{Choice, IdPlace, ReaderSettings, WriterSettings, strict_key};

/// Loads the schemas that `schema` refers to, and parses it.
///
/// # Errors
/// The registry can't be reached, or does not have them.
pub async fn load(registry: &RegistryClient, schema: &Schema) -> Result<ParsedSchema, Error> {
    let dependencies = registry.dependencies(&schema.references).await?;
    Ok(ParsedSchema::parse(schema.schema_type, &schema.schema, &dependencies, false)?)
}

/// Finds the schema to write a topic's records with, and its id: this one, registered where `config` says so, or the
/// subject's latest.
///
/// # Errors
/// The registry can't be reached, or refuses.
pub async fn resolve(
    registry: &RegistryClient,
    config: &SerializerConfig,
    topic: &str,
    schema: &Schema,
) -> Result<(i32, ParsedSchema), Error> {
    let found = WriterSettings::from(config.clone()).find(registry, topic, schema).await?;
    Ok((found.id, found.parsed))
}

/// A schema to write with, as the registry has it.
#[derive(Debug)]
pub struct WriterSchema {
    id: i32,
    guid: Option<Guid>,
    parsed: ParsedSchema,
}

impl WriterSchema {
    /// Refuses a schema whose rules would have to run when data are written.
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
            details.id.ok_or_else(|| Error::data("the registry does not tell the schema's id"))?;
        Ok(Self { id, guid: details.guid, parsed })
    }

    /// Returns the parsed schema.
    #[must_use]
    pub fn parsed(&self) -> &ParsedSchema {
        &self.parsed
    }
}

impl WriterSettings {
    /// Finds the schema to write a topic's records with: this one, registered where the settings say so, or the subject's
    /// latest.
    ///
    /// # Errors
    /// The registry can't be reached, or refuses.
    pub async fn find(
        &self,
        registry: &RegistryClient,
        topic: &str,
        schema: &Schema,
    ) -> Result<WriterSchema, Error> {
        let config = &self.config;
        let parsed = load(registry, schema).await?;
        let place = (topic, config.field);
        let subject = self.subjects.find(registry, place, (&parsed, &schema.schema)).await?;
        let details = match &self.choice {
            _ if config.auto_register => {
                registry.registered(&subject, schema, config.normalize).await?
            }
            Choice::Schema(id) => {
                let details = registry.details(*id, &subject).await?;
                let id = match id {
                    SchemaId::Id(id) => *id,
                    SchemaId::Guid(_) => registry.id_of(&subject, &details.schema, false).await?,
                };
                Arc::new(SchemaDetails::clone(&details).with_id(id))
            }
            Choice::WithMetadata(properties) => {
                registry.latest_with_metadata(&subject, properties).await?
            }
            Choice::Usual if config.use_latest => registry.latest_details(&subject).await?,
            Choice::Usual => registry.looked_up(&subject, schema, config.normalize).await?,
        };
        // What was registered or found is this schema, in whatever layout the registry keeps it.
        let is_this = config.auto_register || self.choice == Choice::Usual && !config.use_latest;
        if is_this {
            return WriterSchema::new(&details, parsed, &self.rules);
        }
        let chosen = load(registry, &details.schema).await?;
        self.check(&subject, &chosen, &parsed)?;
        WriterSchema::new(&details, chosen, &self.rules)
    }

    /// Compares the schema that data are written with to their own.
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
                "the schema to write with does not fit that of the data: {key}=true refuses it, {key}=false allows it"
            );
            return Ok(());
        }
        let kind = chosen.schema_type();
        let message = format!(
            "Incompatible schema of type '{kind}'. Set {key}=false to disable this check. {first}"
        );
        Err(Error::data(message))
    }

    /// Time after which a schema to write with is looked for again; `None` if it stays.
    #[must_use]
    pub fn refresh_interval(&self, registry: &RegistryClient) -> Option<Duration> {
        let follows = matches!(self.choice, Choice::WithMetadata(_)) && !self.config.auto_register;
        let usual = self.config.refresh_interval(registry);
        if follows { registry.latest_ttl() } else { usual }
    }

    /// Puts the id of a schema where it belongs: at the end of `out`, or into the [header](crate::Field::id_header) whose
    /// value is returned. `message` is the path to a Protobuf message.
    ///
    /// # Errors
    /// The registry did not tell the GUID that headers need.
    pub fn frame(
        &self,
        schema: &WriterSchema,
        message: Option<&[usize]>,
        out: &mut Vec<u8>,
    ) -> Result<Option<Bytes>, Error> {
        let mut header = Vec::new();
        let (id, place) = match self.id_place {
            IdPlace::Prefix => (SchemaId::Id(schema.id), out),
            IdPlace::Header => {
                let missing = "the registry does not tell the GUID of the schema, which HeaderSchemaIdSerializer needs: \
                               write ids in front of the data, or upgrade the registry";
                (SchemaId::Guid(schema.guid.ok_or_else(|| Error::data(missing))?), &mut header)
            }
        };
        id.write(place);
        if let Some(message) = message {
            write_indexes(message, place);
        }
        Ok((!header.is_empty()).then(|| header.into()))
    }
}

/// A schema to read with.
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

    /// The version under which the topic's subject has the schema; `None` for one of another subject.
    ///
    /// # Errors
    /// The registry can't be asked.
    pub async fn version(&self, registry: &RegistryClient) -> Result<Option<i32>, Error> {
        match registry.version_of(&self.subject, &self.details.schema).await {
            Err(error) if error.is_outage() => Err(error.into()),
            version => Ok(version.ok()),
        }
    }

    /// Refuses data for which a rule would have to run. `failed` is the value of the header
    /// [`FAILED_RULE_HEADER`](ottla_registry::rules::FAILED_RULE_HEADER), with which a dead letter names the rule that refused it:
    /// that one does not count again.
    ///
    /// # Errors
    /// There is such a rule.
    pub fn check(&self, failed: Option<&[u8]>) -> Result<(), Error> {
        let counts = |rule: &&MissedRule| failed != Some(rule.name.as_bytes());
        self.missed.iter().find(counts).map_or(Ok(()), |rule| Err(Error::Rule(rule.clone())))
    }
}

impl ReaderSettings {
    /// Finds the schema that data of a topic were written with.
    ///
    /// # Errors
    /// The registry can't be reached, or refuses.
    pub async fn find(
        &self,
        registry: &RegistryClient,
        topic: &str,
        id: SchemaId,
    ) -> Result<ReaderSchema, Error> {
        let associated = self.subjects.associated(registry, topic, self.field()).await?;
        // It says in which context the id is.
        let context = associated.clone().unwrap_or_else(|| self.field().subject(topic));
        let details = registry.details(id, &context).await?;
        let parsed = load(registry, &details.schema).await?;
        let subject = match associated {
            Some(subject) => subject,
            None => {
                let text = &details.schema.schema;
                self.subjects.by_rule((topic, self.field()), (&parsed, text))?
            }
        };
        let missed = match &self.latest {
            None => self.rules.missed(details.rule_set.as_ref(), Work::Read),
            Some(wanted) => self.missed_on_the_way(registry, &subject, &details, wanted).await?,
        };
        Ok(ReaderSchema { subject, details, parsed, missed })
    }

    /// Rules that would have to run before data of one version are data of the latest.
    async fn missed_on_the_way(
        &self,
        registry: &RegistryClient,
        subject: &str,
        details: &SchemaDetails,
        wanted: &BTreeMap<String, String>,
    ) -> Result<Vec<MissedRule>, Error> {
        let latest = registry.latest_with_metadata(subject, wanted).await?;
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
                // One that was deleted for good has no rules left.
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

/// The name of the records that a schema describes: an Avro name, the title of a JSON Schema, or the first message
/// of a Protobuf file.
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
        Error::data("the schema has no record name, which the strategy for subjects needs")
    })
}

#[cfg(test)]
mod tests {
    use ottla_registry::schema::SchemaType;

    use super::*;
    use crate::config::Field;

    #[test]
    fn schemas_that_do_not_fit_the_data_are_refused_where_settings_say_so() {
        let parse = |text: &str| ParsedSchema::parse(SchemaType::Avro, text, &[], true).unwrap();
        let (text, number) = (parse("\"string\""), parse("\"int\""));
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
        let refused = check("latest.compatibility.strict=true", &text).unwrap_err();
        assert!(refused.contains("latest.compatibility.strict=false"), "{refused}");
    }
}
