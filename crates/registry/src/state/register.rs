//! Registers schemas, looks them up, and checks their compatibility with a subject.

use std::collections::BTreeSet;
use std::sync::{Arc, PoisonError};

use super::content::{Content, Metadata, Reference, RuleSet, VERSION};
use super::delete::tombstone;
use super::error::{ErrorCode, RegistryError};
use super::record::{Record, SchemaValue};
use super::registry::{Registry, Version, VersionNumber};
use super::request::SchemaRequest;
use super::settings::{Config, Mode, NO_LOGICAL, PolicyName};
use super::subject::Subject;
use crate::compatibility::{self, Level, Policy, reserved};
use crate::schema::{Dependency, InvalidSchema, ParsedSchema};

/// The metadata property that lists reserved field names.
const RESERVED: &str = "confluent:reserved";

/// Maximum length of a chain of references. The schema compilers recurse once per reference.
const REFERENCES_DEPTH_MAX: usize = 200;

/// The ID and version of a registered schema.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Registered {
    pub id: i32,
    pub version: i32,
}

/// A schema from a request, parsed and converted to its stored form.
struct RequestedSchema<'r> {
    registry: &'r Registry,
    context: String,
    content: Content,
    /// The content as Ottla 0.1.0 would have stored it.
    earlier: Option<Content>,
    parsed: ParsedSchema,
}

impl RequestedSchema<'_> {
    /// Returns true if this schema matches `known`, which is version `number` of a subject.
    fn matches(&self, known: &Content, number: i32) -> bool {
        let texts = [Some(&self.content), self.earlier.as_ref()];
        if texts.into_iter().flatten().any(|content| content.matches(known, number)) {
            return true;
        }
        let canonical = self
            .registry
            .canonical_text(&self.context, known)
            .filter(|text| **text == *self.content.schema);
        canonical.is_some_and(|text| {
            let known = Content { schema: text.to_string(), ..known.clone() };
            self.content.matches(&known, number)
        })
    }
}

impl Registry {
    pub(super) fn register(
        &self,
        subject: &Subject,
        request: SchemaRequest,
        id: Option<i32>,
        version: Option<i32>,
    ) -> Result<(Registered, Vec<Record>), RegistryError> {
        if !subject.is_valid() {
            return Err(RegistryError::new(
                ErrorCode::InvalidSubject,
                format!("The specified subject '{subject}' is not a valid."),
            ));
        }
        if let Some(Err(reason)) = request.rule_set.as_ref().map(RuleSet::check) {
            return Err(RegistryError::new(ErrorCode::InvalidRuleSet, reason));
        }
        let config = self.config_in_scope(Some(subject));
        if !modifies_schemas(&config)
            && let Some(known) = self.already_registered(subject, &request, &config, id, version)?
        {
            return Ok((known, Vec::new()));
        }
        if let Err(error) = self.check_mode(subject, id) {
            // Serializers register their schemas without the metadata and rules that these inherited.
            let inherited = self.with_inherited(subject, request, &config);
            return match self.already_registered(subject, &inherited, &config, id, version) {
                Ok(Some(known)) if id.is_none() => Ok((known, Vec::new())),
                _ => Err(error),
            };
        }
        let stored = self.stored(subject);
        let next = self.next_version(subject);
        let imports = self.mode_in_scope(Some(subject)).is_import();
        let (request, version) = self.with_tags(subject, request, version)?;
        let force = request.force;
        let request = if imports {
            request
        } else {
            let request = self.with_text(subject, request);
            let mut request = self.with_inherited(subject, request, &config);
            let metadata = request.metadata.as_ref();
            let is_numbered =
                metadata.is_some_and(|metadata| metadata.properties.contains_key(VERSION));
            if version.is_some() || is_numbered {
                let metadata = request.metadata.get_or_insert_default();
                metadata.properties.insert(VERSION.to_owned(), next.clone()?.to_string());
            }
            request
        };
        let is_checked = id.is_none() && config.validate_new_schemas != Some(false);
        let requested = self.parse_request(subject, request, &config, is_checked)?;
        let mut versions = stored.into_iter().flatten().filter(|(_, version)| !version.deleted);
        let known = versions.rfind(|(number, known)| {
            version.is_none()
                && id.is_none_or(|id| id == known.id)
                && requested.matches(&known.content, **number)
        });
        if let Some((number, known)) = known {
            return Ok((Registered { id: known.id, version: *number }, Vec::new()));
        }
        let requested_version = version.filter(|version| *version != -1);
        let (registered, content) = match id {
            Some(id) => {
                self.import(subject, &requested, id, requested_version.map_or(next, Ok)?)?
            }
            None => {
                let next = next?;
                let RequestedSchema { mut content, earlier, parsed, .. } = requested;
                if requested_version.is_some_and(|version| version != next) {
                    return Err(RegistryError::new(
                        ErrorCode::InvalidSchema,
                        format!("Version is not one more than previous version {}", next - 1),
                    ));
                }
                if config.compatibility_policy == Some(PolicyName::Logical) && !force {
                    return Err(RegistryError::not_permitted(NO_LOGICAL));
                }
                let against = if force {
                    Vec::new()
                } else {
                    self.compatibility_with_all(subject, &content, &parsed, &config)
                };
                if !against.is_empty() {
                    return Err(incompatible(subject, &against));
                }
                let mut known = self.id_of(&subject.context, content.guid());
                // If Ottla 0.1.0 registered this schema under another subject, reuse that text and
                // ID.
                if let (None, Some(earlier)) = (known, earlier) {
                    known = self.id_of(&subject.context, earlier.guid());
                    content = if known.is_some() { earlier } else { content };
                }
                let id = known.map_or_else(|| self.next_id(&subject.context), Ok)?;
                (Registered { id, version: next }, content)
            }
        };
        let mut records = self.replaced(subject, registered);
        let overwritten = stored.and_then(|versions| versions.get(&registered.version));
        let is_lost = overwritten.is_some_and(|version| version.id != registered.id);
        if is_lost || self.has_hidden_ids(&subject.context) {
            records.push(self.last_ids());
        }
        records.push(Record::Schema {
            subject: subject.clone(),
            version: registered.version,
            value: Some(SchemaValue { id: registered.id, content, deleted: false }),
        });
        Ok((registered, records))
    }

    /// Returns the existing version that matches the request. This succeeds in every mode. The
    /// lookup is skipped if tags would modify the schema, because the request then differs from
    /// what is stored.
    fn already_registered(
        &self,
        subject: &Subject,
        request: &SchemaRequest,
        config: &Config,
        id: Option<i32>,
        version: Option<i32>,
    ) -> Result<Option<Registered>, RegistryError> {
        let is_changed = !request.tags.is_empty() || request.propagate_tags;
        if is_changed || request.schema.trim().is_empty() || self.stored(subject).is_none() {
            return Ok(None);
        }
        let requested = self.parse_request(subject, request.clone(), config, false)?;
        let stored = self.stored(subject).into_iter().flatten().rev();
        let mut undeleted = stored.filter(|(_, version)| !version.deleted);
        let latest_only = if version == Some(-1) { 1 } else { usize::MAX };
        let found = undeleted.by_ref().take(latest_only).find(|(number, known)| {
            requested.matches(&known.content, **number)
                && id.is_none_or(|id| id == known.id)
                && version.is_none_or(|version| version == -1 || version == **number)
        });
        Ok(found.map(|(number, known)| Registered { id: known.id, version: *number }))
    }

    /// Returns tombstones for older soft-deleted versions of the same schema. The new version
    /// replaces them, unless they are still referenced.
    fn replaced(&self, subject: &Subject, registered: Registered) -> Vec<Record> {
        let stored = self.stored(subject).into_iter().flatten();
        let replaced = stored.filter(|(number, version)| {
            version.deleted
                && version.id == registered.id
                && **number < registered.version
                && self.referring_ids(subject, **number, true).is_empty()
        });
        replaced.map(|(number, _)| tombstone(subject, *number)).collect()
    }

    /// Applies the request's tag changes to the schema. A retagged schema also records its version
    /// in its metadata.
    fn with_tags(
        &self,
        subject: &Subject,
        mut request: SchemaRequest,
        version: Option<i32>,
    ) -> Result<(SchemaRequest, Option<i32>), RegistryError> {
        let mut changes = std::mem::take(&mut request.tags);
        let is_tagged = !changes.is_empty();
        if std::mem::take(&mut request.propagate_tags)
            && let Ok((_, latest)) = self.version(subject, VersionNumber::Latest, false)
            && let Ok(latest) = self.parse(subject, &latest.content, false)
        {
            changes.added.extend(latest.tags());
        }
        if changes.is_empty() {
            return Ok((request, version));
        }
        let content = Content {
            schema_type: request.schema_type,
            schema: request.schema.clone(),
            references: request.references.clone(),
            ..Content::default()
        };
        let retagged = self
            .parse(subject, &content, false)
            .and_then(|parsed| parsed.retagged_text(&changes))
            .map_err(|reason| RegistryError::new(ErrorCode::InvalidSchema, reason.to_string()))?;
        let version = if is_tagged { version.or(Some(-1)) } else { version };
        Ok((SchemaRequest { schema: retagged, ..request }, version))
    }

    /// Fills in the latest version's schema if the request has none and thus only changes metadata
    /// or rules.
    fn with_text(&self, subject: &Subject, request: SchemaRequest) -> SchemaRequest {
        match self.version(subject, VersionNumber::Latest, false) {
            Ok((_, latest)) if request.schema.trim().is_empty() => SchemaRequest {
                schema_type: latest.content.schema_type,
                schema: latest.content.schema.clone(),
                references: latest.content.references.clone(),
                ..request
            },
            _ => request,
        }
    }

    /// Inherits the latest version's metadata and rules if the request has none, then applies the
    /// configured defaults and overrides.
    fn with_inherited(
        &self,
        subject: &Subject,
        request: SchemaRequest,
        config: &Config,
    ) -> SchemaRequest {
        let previous = self
            .version(subject, VersionNumber::Latest, false)
            .ok()
            .map(|(_, version)| &*version.content);
        let metadata = request.metadata.or_else(|| previous?.metadata.clone());
        let rule_set = request.rule_set.or_else(|| previous?.rule_set.clone());
        SchemaRequest {
            metadata: layered(
                &config.default_metadata,
                metadata,
                &config.override_metadata,
                Metadata::merge_over,
            ),
            rule_set: layered(
                &config.default_rule_set,
                rule_set,
                &config.override_rule_set,
                RuleSet::merge_over,
            ),
            ..request
        }
    }

    /// Checks that the client supplies an ID if and only if the subject is in import mode.
    fn check_mode(&self, subject: &Subject, id: Option<i32>) -> Result<(), RegistryError> {
        self.check_writable(Some(subject))?;
        match (self.mode_in_scope(Some(subject)), id) {
            (mode, Some(_)) if mode.is_import() => Ok(()),
            (_, Some(_)) => Err(RegistryError::not_permitted(format!(
                "{} is not in import mode",
                subject.in_context()
            ))),
            (Mode::Readwrite, None) => Ok(()),
            (_, None) => Err(RegistryError::not_permitted(format!(
                "{} is not in read-write mode",
                subject.in_context()
            ))),
        }
    }

    /// Validates an import with a client-supplied ID, and returns the content to store.
    fn import(
        &self,
        subject: &Subject,
        requested: &RequestedSchema<'_>,
        id: i32,
        version: i32,
    ) -> Result<(Registered, Content), RegistryError> {
        if id < 1 || version < 1 {
            return Err(RegistryError::not_permitted(format!(
                "Id {id} and version {version} must be positive"
            )));
        }
        if self.unreadable.contains(&(subject.clone(), version)) {
            return Err(RegistryError::not_permitted(format!(
                "Overwrite version {version} of subject '{subject}', whose record cannot be read, is not permitted."
            )));
        }
        let mut content = requested.content.clone();
        if let Ok((known, _)) = self.schema(&subject.context, id) {
            // Keep the text already stored for this ID. An earlier release or another
            // implementation may have formatted it differently.
            content.schema.clone_from(&known.schema);
            if content != *known || !requested.matches(known, version) {
                let context = Subject::of_context(&subject.context);
                return Err(RegistryError::not_permitted(format!(
                    "Overwrite new schema with id {id} in context {context} is not permitted."
                )));
            }
        }
        Ok((Registered { id, version }, content))
    }

    /// Returns the newest version of a subject that matches the schema.
    ///
    /// # Errors
    /// Fails if the subject does not exist, the schema is invalid, or no version matches.
    pub fn lookup(
        &self,
        subject: &Subject,
        request: SchemaRequest,
        deleted: bool,
    ) -> Result<(i32, &Version), RegistryError> {
        self.versions(subject, deleted)?;
        let config = self.config_in_scope(Some(subject));
        // A request without metadata also matches the version that registering it would return.
        let inherited = self.with_inherited(subject, request.clone(), &config);
        let found = match self.find(subject, request, &config, deleted)? {
            None => self.find(subject, inherited, &config, deleted)?,
            found => found,
        };
        found.ok_or_else(|| RegistryError::new(ErrorCode::SchemaNotFound, "Schema not found"))
    }

    fn find(
        &self,
        subject: &Subject,
        request: SchemaRequest,
        config: &Config,
        deleted: bool,
    ) -> Result<Option<(i32, &Version)>, RegistryError> {
        let normalize = request.normalize.or(config.normalize).unwrap_or_default();
        let requested = self.parse_request(subject, request, config, false)?;
        let RequestedSchema { content, parsed, .. } = &requested;
        let stored = || {
            let stored = self.stored(subject).into_iter().flatten().rev();
            stored.filter(|(_, version)| deleted || !version.deleted)
        };
        let mut found =
            stored().find(|(number, known)| requested.matches(&known.content, **number));
        if let (None, ParsedSchema::Protobuf(protobuf)) = (found, parsed)
            && let Some(schema) = protobuf.earlier_text_without_meta(normalize)
        {
            let earlier = Content { schema, ..content.clone() };
            found = stored().find(|(number, known)| earlier.matches(&known.content, **number));
        }
        // Serializers may send an Avro schema with its referenced types inlined.
        if let (None, ParsedSchema::Avro(avro), true) =
            (found, parsed, content.references.is_empty())
        {
            let text = avro.resolved_text();
            found = stored().find(|(_, known)| {
                let refers = !known.content.references.is_empty();
                let known = refers.then(|| self.parse(subject, &known.content, false));
                matches!(known, Some(Ok(ParsedSchema::Avro(known))) if known.resolved_text() == text)
            });
        }
        // A schema that was registered without normalization still matches if the normalized
        // strings are equal.
        if found.is_none() && normalize {
            let normalized = parsed.normalized_text();
            found = stored().find(|(_, known)| {
                let known = self.parse(subject, &known.content, false);
                known.is_ok_and(|known| known.normalized_text() == normalized)
            });
        }
        Ok(found.map(|(number, version)| (*number, version)))
    }

    /// Returns the incompatibilities of a schema with `version` or, if that is `None`, with the
    /// versions that the subject's compatibility level covers.
    ///
    /// # Errors
    /// Fails if the version does not exist or the schema is invalid.
    pub fn compatibility(
        &self,
        subject: &Subject,
        request: SchemaRequest,
        version: Option<VersionNumber>,
    ) -> Result<Vec<String>, RegistryError> {
        let config = self.config_in_scope(Some(subject));
        if config.compatibility_policy == Some(PolicyName::Logical) {
            return Err(RegistryError::not_permitted(NO_LOGICAL));
        }
        let is_checked = config.validate_new_schemas != Some(false);
        let Some(version) = version else {
            let RequestedSchema { content, parsed, .. } =
                self.parse_request(subject, request, &config, is_checked)?;
            return Ok(self.compatibility_with_all(subject, &content, &parsed, &config));
        };
        let previous = match (self.version(subject, version, false), version) {
            (Ok(previous), _) => Some(previous),
            // Without a previous version, any schema is compatible.
            (Err(_), VersionNumber::Latest) => None,
            (Err(_), VersionNumber::Number(number)) => {
                return Err(RegistryError::version_not_found(number));
            }
        };
        let RequestedSchema { content, parsed, .. } =
            self.parse_request(subject, request, &config, is_checked)?;
        let known = previous.map(|(_, version)| &*version.content);
        let mut found = reserved_differences(&content, &parsed, known, &config);
        found.extend(previous.into_iter().flat_map(|(number, version)| {
            self.compatibility_with(subject, &parsed, number, version, &config)
        }));
        Ok(with_settings(found, &config))
    }

    fn compatibility_with_all(
        &self,
        subject: &Subject,
        content: &Content,
        parsed: &ParsedSchema,
        config: &Config,
    ) -> Vec<String> {
        let stored = || {
            let stored = self.stored(subject).into_iter().flatten().rev();
            stored.filter(|(_, version)| !version.deleted)
        };
        // Reserved names are checked at every level, against the latest version regardless of its
        // compatibility group.
        let latest = stored().next().map(|(_, version)| &*version.content);
        let mut found = reserved_differences(content, parsed, latest, config);
        let level = config.compatibility_level.unwrap_or_default();
        let group = config.compatibility_group.as_deref();
        let in_group = |version: &Version| {
            group.is_none_or(|group| version.content.property(group) == content.property(group))
        };
        let mut versions = stored().filter(|(_, version)| in_group(version));
        let count = if level.is_transitive() { usize::MAX } else { 1 };
        let incompatible = versions.by_ref().take(count).find_map(|(number, previous)| {
            let found = self.compatibility_with(subject, parsed, *number, previous, config);
            (!found.is_empty()).then_some(found)
        });
        found.extend(incompatible.into_iter().flatten());
        with_settings(found, config)
    }

    fn compatibility_with(
        &self,
        subject: &Subject,
        parsed: &ParsedSchema,
        number: i32,
        previous: &Version,
        config: &Config,
    ) -> Vec<String> {
        let level = config.compatibility_level.unwrap_or_default();
        let policy = config.compatibility_policy.map(Policy::from).unwrap_or_default();
        if level == Level::None {
            return Vec::new();
        }
        let mut found = match self.parse(subject, &previous.content, false) {
            Ok(previous) => compatibility::check(level, policy, parsed, &previous),
            Err(error) => vec![format!("The old schema cannot be read: {error}")],
        };
        if !found.is_empty() {
            found.push(format!("{{oldSchemaVersion: {number}}}"));
            found.push(format!("{{oldSchema: '{}'}}", previous.content.schema));
        }
        found
    }

    /// Parses the schema in a request and converts it to its stored form.
    fn parse_request(
        &self,
        subject: &Subject,
        request: SchemaRequest,
        config: &Config,
        new: bool,
    ) -> Result<RequestedSchema<'_>, RegistryError> {
        let SchemaRequest {
            schema_type, schema, references, metadata, rule_set, normalize, ..
        } = request;
        if schema.trim().is_empty() {
            return Err(RegistryError::new(ErrorCode::InvalidSchema, "Empty schema"));
        }
        let mut content = Content { schema_type, schema, references, metadata, rule_set };
        for reference in &mut content.references {
            if reference.version == -1 {
                let target = Subject::parse_within(&reference.subject, &subject.context);
                reference.version = self.version(&target, VersionNumber::Latest, false)?.0;
            }
        }
        let parsed = self.parse(subject, &content, new).map_err(|reason| {
            let message = format!(
                "Invalid schema of type {schema_type} for subject '{subject}', details: {reason}"
            );
            RegistryError::new(ErrorCode::InvalidSchema, message)
        })?;
        let is_normalized = normalize.or(config.normalize).unwrap_or_default();
        if is_normalized {
            content.schema = parsed.normalized_text();
            content.references.sort_by(|a, b| {
                (&a.subject, a.version, &a.name).cmp(&(&b.subject, b.version, &b.name))
            });
            content.references.dedup();
        } else {
            content.schema = parsed.canonical_text();
        }
        let earlier =
            parsed.earlier_text(is_normalized).map(|schema| Content { schema, ..content.clone() });
        let registry = self;
        let context = subject.context.clone();
        Ok(RequestedSchema { registry, context, content, earlier, parsed })
    }

    /// Returns the canonical text of a stored schema if it differs from the stored text. Earlier
    /// releases and other implementations format schemas differently.
    fn canonical_text(&self, context: &str, content: &Content) -> Option<Arc<str>> {
        let key = (content.schema_type, content.guid());
        let lock = || self.canonical_texts.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(known) = lock().get(&key) {
            return known.clone();
        }
        let parsed = self.parse(&Subject::of_context(context), content, false).ok();
        let text = parsed.map(|parsed| parsed.canonical_text());
        let text = text.filter(|text| *text != content.schema).map(Arc::from);
        lock().insert(key, text.clone());
        text
    }

    fn parse(
        &self,
        subject: &Subject,
        content: &Content,
        new: bool,
    ) -> Result<ParsedSchema, InvalidSchema> {
        let dependencies = self.dependencies(subject, &content.references)?;
        ParsedSchema::parse(content.schema_type, &content.schema, &dependencies, new)
    }

    /// Returns all transitively referenced schemas, each after its own dependencies.
    ///
    /// # Errors
    /// Fails if a referenced schema is not registered, or the references are nested too deeply.
    pub fn dependencies(
        &self,
        subject: &Subject,
        references: &[Reference],
    ) -> Result<Vec<Dependency>, InvalidSchema> {
        let mut found = Vec::new();
        self.collect(&subject.context, references, 0, &mut BTreeSet::new(), &mut found)?;
        Ok(found)
    }

    fn collect(
        &self,
        context: &str,
        references: &[Reference],
        depth: usize,
        seen: &mut BTreeSet<String>,
        found: &mut Vec<Dependency>,
    ) -> Result<(), InvalidSchema> {
        if depth > REFERENCES_DEPTH_MAX {
            return Err(InvalidSchema::new("the references are nested too deeply"));
        }
        for reference in references.iter() {
            if !seen.insert(reference.name.clone()) {
                continue;
            }
            let subject = Subject::parse_within(&reference.subject, context);
            let version = self
                .stored(&subject)
                .and_then(|versions| versions.get(&reference.version))
                .ok_or_else(|| {
                    InvalidSchema(format!(
                        "No schema reference found for subject '{subject}' and version {}",
                        reference.version
                    ))
                })?;
            let references = &version.content.references;
            self.collect(&subject.context, references, depth + 1, seen, found)?;
            found.push(Dependency {
                name: reference.name.clone(),
                schema: version.content.schema.clone(),
            });
        }
        Ok(())
    }
}

/// Returns true if the settings add metadata or rules to new schemas.
fn modifies_schemas(config: &Config) -> bool {
    config.default_metadata.is_some()
        || config.override_metadata.is_some()
        || config.default_rule_set.is_some()
        || config.override_rule_set.is_some()
}

/// Returns the incompatibilities caused by names reserved in this schema or the previous version.
fn reserved_differences(
    content: &Content,
    parsed: &ParsedSchema,
    previous: Option<&Content>,
    config: &Config,
) -> Vec<String> {
    if config.validate_fields != Some(true) {
        return Vec::new();
    }
    let names = |content: &Content| content.property(RESERVED).unwrap_or_default().to_owned();
    let before = previous.map(names).unwrap_or_default();
    let found = reserved::differences(&before, &names(content), parsed);
    found.iter().map(|difference| difference.message("new", "old")).collect()
}

/// Appends the applicable settings to a non-empty list of incompatibilities.
fn with_settings(mut found: Vec<String>, config: &Config) -> Vec<String> {
    if !found.is_empty() {
        let level = config.compatibility_level.unwrap_or_default();
        let validate = config.validate_fields.unwrap_or_default();
        found.push(format!("{{validateFields: '{validate}', compatibility: '{level}'}}"));
    }
    found
}

/// Merges a default, the schema's own value and an override, in increasing order of precedence.
fn layered<T: Clone>(
    default: &Option<T>,
    own: Option<T>,
    replacing: &Option<T>,
    merge_over: impl Fn(T, &T) -> T,
) -> Option<T> {
    [own, replacing.clone()].into_iter().flatten().fold(default.clone(), |below, above| {
        Some(match below {
            Some(below) => merge_over(above, &below),
            None => above,
        })
    })
}

fn incompatible(subject: &Subject, found: &[String]) -> RegistryError {
    let message = format!(
        "Schema being registered is incompatible with an earlier schema for subject \"{subject}\", details: [{}]",
        found.join(", ")
    );
    RegistryError::new(ErrorCode::IncompatibleSchema, message)
}
