//! The registry state, built from the topic's records, and queries against it.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::{Arc, Mutex, PoisonError};

use super::associations::Associations;
use super::content::{Content, Guid, Reference};
use super::error::{ErrorCode, RegistryError};
use super::record::{Record, SchemaValue};
use super::settings::{Config, Mode};
use super::subject::{DEFAULT_CONTEXT, Subject};
use super::written::ForeignKeys;
use crate::schema::SchemaType;

/// Subjects, their versions, and settings.
///
/// Schemas are stored as text and parsed on demand, so that a large topic loads quickly.
#[derive(Clone, Debug, Default)]
pub struct Registry {
    /// The settings that apply unless a record overrides them.
    pub(super) defaults: Config,
    contexts: BTreeMap<String, Context>,
    /// Global (`None`), context-level and subject-level settings.
    pub(super) configs: BTreeMap<Option<Subject>, Config>,
    pub(super) modes: BTreeMap<Option<Subject>, Mode>,
    /// Contexts that have a context record, and so continue to exist without subjects.
    pub(super) recorded_contexts: BTreeSet<String>,
    pub(super) associations: Associations,
    pub(super) foreign_keys: ForeignKeys,
    /// The record timestamp of each version.
    pub(super) written_ms: HashMap<(Subject, i32), i64>,
    /// Versions whose records cannot be read.
    pub(super) unreadable: BTreeSet<(Subject, i32)>,
    /// Cache of canonical schema strings, with `None` if the stored string is already canonical.
    /// The key includes the schema type, because the GUID does not cover it.
    pub(super) canonical_texts: Arc<Mutex<HashMap<(SchemaType, Guid), Option<Arc<str>>>>>,
}

/// A namespace for subjects and IDs.
#[derive(Clone, Debug, Default)]
struct Context {
    subjects: BTreeMap<String, BTreeMap<i32, Version>>,
    schemas: BTreeMap<i32, Schema>,
    /// The IDs of each schema. Imports can give a schema several IDs, in which case the lowest is
    /// used.
    ids: BTreeSet<(Guid, i32)>,
    /// The highest ID ever assigned, according to the records.
    last_id: i32,
    /// Versions whose records are so malformed that even the ID is unreadable.
    without_id: BTreeSet<(String, i32)>,
}

impl Context {
    fn id_of(&self, guid: Guid) -> Option<i32> {
        self.ids.range((guid, i32::MIN)..=(guid, i32::MAX)).next().map(|(_, id)| *id)
    }

    /// Returns the highest ID that may be in use. IDs are assigned sequentially, so each unreadable
    /// ID raises it by at most one.
    fn last_id(&self) -> i32 {
        let hidden = i32::try_from(self.without_id.len()).unwrap_or(i32::MAX);
        self.last_id.saturating_add(hidden)
    }
}

#[derive(Clone, Debug)]
struct Schema {
    content: Arc<Content>,
    guid: Guid,
    /// The subjects and versions that use this schema, sorted and including soft-deleted versions.
    /// There is usually only one.
    versions: Vec<(String, i32)>,
}

/// A subject version whose schema references another version.
pub(super) struct Referrer {
    /// The referenced version number.
    pub(super) target: i32,
    pub(super) subject: Subject,
    pub(super) id: i32,
}

/// A version of a subject.
#[derive(Clone, Debug)]
pub struct Version {
    pub id: i32,
    pub content: Arc<Content>,
    pub deleted: bool,
}

/// The version specified in a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum VersionNumber {
    Latest,
    Number(i32),
}

impl VersionNumber {
    /// Parses `latest`, -1 or a positive integer.
    ///
    /// # Errors
    /// Fails for any other string.
    pub fn parse(text: &str) -> Result<Self, RegistryError> {
        match text.parse::<i32>() {
            Ok(-1) => Ok(Self::Latest),
            Ok(number) if number > 0 => Ok(Self::Number(number)),
            _ if text == "latest" => Ok(Self::Latest),
            _ => Err(RegistryError::new(
                ErrorCode::InvalidVersion,
                format!(
                    "The specified version '{text}' is not a valid version id. Allowed values are between \
                     [1, 2^31-1] and the string \"latest\""
                ),
            )),
        }
    }
}

impl Registry {
    /// Creates an empty registry. `defaults` apply unless a record overrides them.
    #[must_use]
    pub fn new(defaults: Config) -> Self {
        Self { defaults, ..Self::default() }
    }

    /// Returns the default context and every context that has had a subject and has not been
    /// deleted.
    #[must_use]
    pub fn contexts(&self) -> BTreeSet<&str> {
        let used = self
            .contexts
            .iter()
            .filter(|(_, context)| !context.subjects.is_empty())
            .map(|(name, _)| name.as_str())
            .chain([DEFAULT_CONTEXT]);
        used.chain(self.recorded_contexts.iter().map(String::as_str)).collect()
    }

    /// Returns `subject` if it satisfies `matches`. Otherwise, an unqualified name is searched
    /// for in the other contexts. Falls back to `subject` if nothing matches.
    #[must_use]
    pub fn in_any_context(&self, subject: &Subject, matches: impl Fn(&Subject) -> bool) -> Subject {
        if subject.context != DEFAULT_CONTEXT || subject.name.is_empty() || matches(subject) {
            return subject.clone();
        }
        let contexts = self.contexts.keys().filter(|context| *context != DEFAULT_CONTEXT);
        let mut others = contexts
            .map(|context| Subject { context: context.clone(), name: subject.name.clone() });
        others.find(matches).unwrap_or_else(|| subject.clone())
    }

    /// Returns the subjects that have at least one version. Soft-deleted versions count only if
    /// `deleted` is set.
    pub fn subjects(&self, deleted: bool) -> impl Iterator<Item = Subject> + '_ {
        self.contexts.iter().flat_map(move |(context, in_context)| {
            let shown = in_context.subjects.iter().filter(move |(_, versions)| {
                versions.values().any(|version| deleted || !version.deleted)
            });
            shown.map(|(name, _)| Subject { context: context.clone(), name: name.clone() })
        })
    }

    /// Resolves an alias. Any other subject is returned unchanged.
    #[must_use]
    pub fn resolve(&self, subject: &Subject) -> Subject {
        let alias =
            self.configs.get(&Some(subject.clone())).and_then(|config| config.alias.as_deref());
        alias
            .map_or_else(|| subject.clone(), |alias| Subject::parse_within(alias, &subject.context))
    }

    /// Returns the aliases of a subject.
    #[must_use]
    pub fn aliases_of(&self, subject: &Subject) -> Vec<Subject> {
        let names = self.configs.iter().filter_map(|(name, config)| {
            let name = name.as_ref()?;
            let target = Subject::parse_within(config.alias.as_deref()?, &name.context);
            (target == *subject).then(|| name.clone())
        });
        names.collect()
    }

    /// Returns the versions of a subject by number, including soft-deleted versions if `deleted` is
    /// set.
    ///
    /// # Errors
    /// Fails if the subject has no such versions.
    pub fn versions(
        &self,
        subject: &Subject,
        deleted: bool,
    ) -> Result<BTreeMap<i32, &Version>, RegistryError> {
        let versions: BTreeMap<_, _> = self
            .stored(subject)
            .into_iter()
            .flatten()
            .filter(|(_, version)| deleted || !version.deleted)
            .map(|(number, version)| (*number, version))
            .collect();
        if versions.is_empty() {
            Err(RegistryError::subject_not_found(subject))
        } else {
            Ok(versions)
        }
    }

    /// Returns a version of a subject and its number.
    ///
    /// # Errors
    /// Fails if the subject or the version does not exist.
    pub fn version(
        &self,
        subject: &Subject,
        number: VersionNumber,
        deleted: bool,
    ) -> Result<(i32, &Version), RegistryError> {
        let stored =
            self.stored(subject).ok_or_else(|| RegistryError::subject_not_found(subject))?;
        let found = match number {
            // `latest` never resolves to a soft-deleted version.
            VersionNumber::Latest => stored.iter().rfind(|(_, version)| !version.deleted),
            VersionNumber::Number(number) => {
                stored.get_key_value(&number).filter(|(_, version)| deleted || !version.deleted)
            }
        };
        let missing = || match number {
            _ if !deleted && stored.values().all(|version| version.deleted) => {
                RegistryError::subject_not_found(subject)
            }
            VersionNumber::Latest => RegistryError::version_not_found(-1),
            VersionNumber::Number(number) => RegistryError::version_not_found(number),
        };
        found.map(|(number, version)| (*number, version)).ok_or_else(missing)
    }

    /// Returns the schema with this ID in `context`, and the subjects and versions that use it.
    ///
    /// # Errors
    /// Fails if the context has no such ID.
    pub fn schema(
        &self,
        context: &str,
        id: i32,
    ) -> Result<(&Content, Vec<(Subject, i32)>), RegistryError> {
        let schema =
            self.contexts.get(context).and_then(|context| context.schemas.get(&id)).ok_or_else(
                || RegistryError::new(ErrorCode::SchemaNotFound, format!("Schema {id} not found")),
            )?;
        let subject = |name: &String| Subject { context: context.to_owned(), name: name.clone() };
        let versions = schema.versions.iter().map(|(name, number)| (subject(name), *number));
        Ok((&schema.content, versions.collect()))
    }

    /// Returns a schema's ID in each context that contains it.
    #[must_use]
    pub fn ids_of(&self, guid: Guid) -> BTreeMap<&str, i32> {
        let ids = self
            .contexts
            .iter()
            .filter_map(|(name, context)| Some((name.as_str(), context.id_of(guid)?)));
        ids.collect()
    }

    /// Returns the IDs of the schemas that reference a version, excluding soft-deleted schemas.
    #[must_use]
    pub fn referenced_by(&self, subject: &Subject, number: i32) -> Vec<i32> {
        self.referring_ids(subject, number, false)
    }

    /// Returns the IDs of the schemas that reference a version. If `deleted` is set, includes
    /// schemas whose versions are all soft-deleted.
    #[must_use]
    pub fn referring_ids(&self, subject: &Subject, number: i32, deleted: bool) -> Vec<i32> {
        let referrers = self.referrers(subject, deleted).into_iter();
        let ids: BTreeSet<i32> =
            referrers.filter(|found| found.target == number).map(|found| found.id).collect();
        ids.into_iter().collect()
    }

    /// Returns the versions whose schemas reference `subject`.
    pub(super) fn referrers(&self, subject: &Subject, deleted: bool) -> Vec<Referrer> {
        let mut found = Vec::new();
        for (context, in_context) in &self.contexts {
            for (id, schema) in &in_context.schemas {
                let refers = |reference: &&Reference| {
                    Subject::parse_within(&reference.subject, context) == *subject
                };
                for reference in schema.content.references.iter().filter(refers) {
                    let counts = |(name, number): &&(String, i32)| {
                        deleted || !in_context.subjects[name][number].deleted
                    };
                    found.extend(schema.versions.iter().filter(counts).map(|(name, _)| Referrer {
                        target: reference.version,
                        subject: Subject { context: context.clone(), name: name.clone() },
                        id: *id,
                    }));
                }
            }
        }
        found
    }

    pub(super) fn stored(&self, subject: &Subject) -> Option<&BTreeMap<i32, Version>> {
        self.contexts.get(&subject.context)?.subjects.get(&subject.name)
    }

    /// Returns the ID of a schema in a context.
    pub(super) fn id_of(&self, context: &str, guid: Guid) -> Option<i32> {
        self.contexts.get(context)?.id_of(guid)
    }

    /// Returns an ID that has never been used in the context.
    pub(super) fn next_id(&self, context: &str) -> Result<i32, RegistryError> {
        let next = self.last_id(context).checked_add(1);
        next.ok_or_else(|| RegistryError::not_permitted("Schema IDs are exhausted"))
    }

    /// Returns the next version number for a subject. It is higher than any soft-deleted or
    /// unreadable version.
    pub(super) fn next_version(&self, subject: &Subject) -> Result<i32, RegistryError> {
        let stored = self.stored(subject).and_then(BTreeMap::last_key_value);
        let unread = (subject.clone(), i32::MIN)..=(subject.clone(), i32::MAX);
        let unread = self.unreadable.range(unread).next_back().map(|(_, last)| *last);
        let last = stored.map(|(last, _)| *last).max(unread).unwrap_or(0);
        let next = last.checked_add(1);
        next.ok_or_else(|| RegistryError::not_permitted("Version numbers are exhausted"))
    }

    /// Returns the highest ID ever assigned in a context, or 0 if there is none.
    #[must_use]
    pub fn last_id(&self, context: &str) -> i32 {
        self.contexts.get(context).map_or(0, Context::last_id)
    }

    /// Returns a record that preserves the highest ID in each context, even after the context's
    /// schemas are deleted.
    pub(super) fn last_ids(&self) -> Record {
        Record::LastIds(self.last_id_by_context())
    }

    /// Returns a record after which the context assigns only IDs above `id`, or `None` if that is
    /// already the case.
    #[must_use]
    pub fn reserve_ids_up_to(&self, context: &str, id: i32) -> Option<Record> {
        (id > self.last_id(context)).then(|| {
            // Compaction keeps only the latest of these records, so each has to cover all contexts.
            let mut last_ids = self.last_id_by_context();
            last_ids.insert(context.to_owned(), id);
            Record::LastIds(last_ids)
        })
    }

    fn last_id_by_context(&self) -> BTreeMap<String, i32> {
        let used = self.contexts.iter().filter(|(_, context)| context.last_id() > 0);
        used.map(|(name, context)| (name.clone(), context.last_id())).collect()
    }

    /// Returns true if the context has records whose IDs are unreadable.
    pub(super) fn has_hidden_ids(&self, context: &str) -> bool {
        self.contexts.get(context).is_some_and(|context| !context.without_id.is_empty())
    }

    /// Returns true if a subject, a context or the registry has any version.
    pub(super) fn has_schemas(&self, subject: Option<&Subject>) -> bool {
        self.subjects(false).any(|found| subject.is_none_or(|subject| subject.covers(&found)))
    }

    /// Applies a record from the topic.
    pub fn apply(&mut self, record: &Record) {
        match record {
            Record::Schema { subject, version, value } => {
                self.remove(subject, *version);
                self.release_unreadable(subject, *version);
                if let Some(value) = value {
                    self.insert(subject, *version, value);
                }
            }
            Record::Config { subject, value } => set(&mut self.configs, subject, value.clone()),
            Record::Mode { subject, value } => set(&mut self.modes, subject, *value),
            Record::DeleteSubject { subject, version } => {
                let context = self.contexts.get_mut(&subject.context);
                let versions = context.and_then(|context| context.subjects.get_mut(&subject.name));
                for (_, deleted) in
                    versions.into_iter().flat_map(|versions| versions.range_mut(..=*version))
                {
                    deleted.deleted = true;
                }
            }
            Record::ClearSubject { subject } => {
                let deleted: Vec<i32> = self
                    .stored(subject)
                    .into_iter()
                    .flatten()
                    .filter(|(_, version)| version.deleted)
                    .map(|(number, _)| *number)
                    .collect();
                deleted.into_iter().for_each(|number| self.remove(subject, number));
            }
            Record::LastIds(last_ids) => {
                for (name, id) in last_ids {
                    let context = self.contexts.entry(name.clone()).or_default();
                    context.last_id = context.last_id.max(*id);
                    context.without_id.clear();
                }
            }
            Record::Noop => {}
        }
    }

    /// Prevents a version's ID from being reused when its record is unreadable.
    pub(super) fn reserve_id(&mut self, subject: &Subject, number: i32, id: Option<i32>) {
        let context = self.contexts.entry(subject.context.clone()).or_default();
        match id {
            Some(id) => context.last_id = context.last_id.max(id),
            None => drop(context.without_id.insert((subject.name.clone(), number))),
        }
    }

    /// Releases the version number of an unreadable record. Its ID stays reserved.
    fn release_unreadable(&mut self, subject: &Subject, number: i32) {
        if !self.unreadable.remove(&(subject.clone(), number)) {
            return;
        }
        let Some(context) = self.contexts.get_mut(&subject.context) else { return };
        if context.without_id.remove(&(subject.name.clone(), number)) {
            context.last_id = context.last_id.saturating_add(1);
        }
    }

    fn insert(&mut self, subject: &Subject, number: i32, value: &SchemaValue) {
        let context = self.contexts.entry(subject.context.clone()).or_default();
        context.last_id = context.last_id.max(value.id);
        let guid = value.content.guid();
        let schema = context.schemas.entry(value.id).or_insert_with(|| Schema {
            content: Arc::new(value.content.clone()),
            guid,
            versions: Vec::with_capacity(1),
        });
        let version = (subject.name.clone(), number);
        if let Err(index) = schema.versions.binary_search(&version) {
            schema.versions.insert(index, version);
        }
        let content = if schema.guid == guid {
            Arc::clone(&schema.content)
        } else {
            Arc::new(value.content.clone())
        };
        context.ids.insert((schema.guid, value.id));
        let versions = context.subjects.entry(subject.name.clone()).or_default();
        versions.insert(number, Version { id: value.id, content, deleted: value.deleted });
    }

    fn remove(&mut self, subject: &Subject, number: i32) {
        self.written_ms.remove(&(subject.clone(), number));
        let Some(context) = self.contexts.get_mut(&subject.context) else { return };
        let Some(versions) = context.subjects.get_mut(&subject.name) else { return };
        let Some(version) = versions.remove(&number) else { return };
        if versions.is_empty() {
            context.subjects.remove(&subject.name);
        }
        if let Some(schema) = context.schemas.get_mut(&version.id) {
            schema.versions.retain(|(name, other)| (name, *other) != (&subject.name, number));
            if schema.versions.is_empty() {
                context.ids.remove(&(schema.guid, version.id));
                let mut texts = self.canonical_texts.lock().unwrap_or_else(PoisonError::into_inner);
                texts.remove(&(schema.content.schema_type, schema.guid));
                drop(texts);
                context.schemas.remove(&version.id);
            }
        }
    }
}

fn set<V>(
    settings: &mut BTreeMap<Option<Subject>, V>,
    subject: &Option<Subject>,
    value: Option<V>,
) {
    match value {
        Some(value) => settings.insert(subject.clone(), value),
        None => settings.remove(subject),
    };
}
