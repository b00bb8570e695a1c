//! Lists all versions in a registry, including the soft-deleted ones, which old records refer to.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use ottla_http_client::escaped;
use ottla_registry::state::Subject;
use ottla_registry::state::content::{Metadata, Reference, RuleSet};
use ottla_registry::state::subject::DEFAULT_CONTEXT;
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::registry::{Registry, RegistryError};

/// The number of versions to request at once. A registry may return fewer.
const PAGE_SIZE: usize = 500;

/// The contents of a registry.
pub(super) struct Catalog {
    pub versions: BTreeMap<VersionKey, Version>,
}

/// Identifies a version.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct VersionKey {
    pub subject: Subject,
    pub number: i32,
}

/// A version as the REST API returns it.
#[derive(Deserialize)]
pub(super) struct Version {
    pub id: i32,
    #[serde(rename = "version")]
    number: i32,
    #[serde(flatten)]
    pub content: Content,
    subject: String,
    /// Older registries omit this field.
    deleted: Option<bool>,
    aliases: Option<Vec<String>>,
}

/// The schema that an ID stands for. Registries differ in which empty fields they omit.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Content {
    schema: String,
    schema_type: Option<String>,
    references: Option<Vec<Reference>>,
    metadata: Option<Metadata>,
    rule_set: Option<RuleSet>,
}

impl Catalog {
    pub async fn read(registry: &Registry) -> Result<Self, RegistryError> {
        let names: Vec<String> = registry.get("/subjects?deleted=true").await?;
        // A registry without contexts would take the wildcard literally.
        let has_contexts = names.iter().any(|name| name.starts_with(":."));
        let prefix = if has_contexts { "&subjectPrefix=:*:" } else { "" };
        let mut versions = list(registry, &format!("deleted=true&aliases=true{prefix}")).await?;
        if versions.values().any(|version| version.deleted.is_none()) {
            let live = list(registry, &format!("deleted=false{prefix}")).await?;
            for (key, version) in &mut versions {
                version.deleted.get_or_insert(!live.contains_key(key));
            }
        }
        let mut catalog = Self { versions };
        for name in names {
            if catalog.versions_of(&Subject::parse(&name)).next().is_none() {
                catalog.read_subject(registry, &name).await?;
            }
        }
        Ok(catalog)
    }

    /// Adds a subject's versions one by one, for registries without a complete `/schemas`.
    async fn read_subject(&mut self, registry: &Registry, name: &str) -> Result<(), RegistryError> {
        let path = format!("/subjects/{}/versions", escaped(name));
        let all: Vec<i32> =
            registry.find(&format!("{path}?deleted=true")).await?.unwrap_or_default();
        let live: Vec<i32> = registry.find(&path).await?.unwrap_or_default();
        for number in all {
            let mut version: Version =
                registry.get(&format!("{path}/{number}?deleted=true")).await?;
            version.deleted = Some(!live.contains(&number));
            self.versions.insert(version.key(), version);
        }
        Ok(())
    }

    /// Returns the number of a subject's last version that is not deleted.
    pub fn latest(&self, subject: &Subject) -> Option<i32> {
        let live = self.versions_of(subject).filter(|version| !version.is_deleted());
        live.map(|version| version.number).max()
    }

    /// Returns the contexts, subjects and aliases, all of which can have settings.
    pub fn scopes(&self) -> BTreeSet<Subject> {
        let mut scopes = BTreeSet::from([Subject::of_context(DEFAULT_CONTEXT)]);
        for (VersionKey { subject, .. }, version) in &self.versions {
            scopes.extend([Subject::of_context(&subject.context), subject.clone()]);
            scopes.extend(version.aliases.iter().flatten().map(|alias| Subject::parse(alias)));
        }
        scopes
    }

    pub fn versions_of(&self, subject: &Subject) -> impl Iterator<Item = &Version> {
        let key = |number| VersionKey { subject: subject.clone(), number };
        self.versions.range(key(i32::MIN)..=key(i32::MAX)).map(|(_, version)| version)
    }
}

/// Reads the pages of `/schemas` until one has nothing new, which also ends the listing of a registry
/// that ignores `offset`. The result is empty if the registry has no such endpoint.
async fn list(
    registry: &Registry,
    query: &str,
) -> Result<BTreeMap<VersionKey, Version>, RegistryError> {
    let mut versions = BTreeMap::new();
    let mut offset = 0;
    loop {
        let path = format!("/schemas?{query}&offset={offset}&limit={PAGE_SIZE}");
        let page: Vec<Version> = match registry.get(&path).await {
            Err(error) if offset == 0 && error.is_rejection() => Vec::new(),
            page => page?,
        };
        offset += page.len();
        let known = versions.len();
        versions.extend(page.into_iter().map(|version| (version.key(), version)));
        if versions.len() == known {
            return Ok(versions);
        }
    }
}

impl VersionKey {
    /// Returns the REST path of the subject.
    pub fn subject_path(&self) -> String {
        format!("/subjects/{}", escaped(&self.subject.to_string()))
    }

    /// Returns the REST path of the version, with a query that disregards aliases.
    pub fn path(&self) -> String {
        format!("{}/versions/{}?verbatim=true", self.subject_path(), self.number)
    }
}

impl fmt::Display for VersionKey {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "version {} of subject '{}'", self.number, self.subject)
    }
}

impl Version {
    pub fn key(&self) -> VersionKey {
        VersionKey { subject: Subject::parse(&self.subject), number: self.number }
    }

    pub fn is_deleted(&self) -> bool {
        self.deleted == Some(true)
    }

    /// Registers the schema with its ID as the version `key`.
    pub async fn import_as(
        &self,
        key: &VersionKey,
        registry: &Registry,
    ) -> Result<(), RegistryError> {
        let mut body = json!(self.content);
        body["id"] = self.id.into();
        body["version"] = key.number.into();
        let path = format!("{}/versions?verbatim=true", key.subject_path());
        registry.post(&path, &body).await.map(drop)
    }

    /// Returns the versions that the schema refers to.
    pub fn references(&self) -> impl Iterator<Item = VersionKey> {
        let context = Subject::parse(&self.subject).context;
        self.content.references.iter().flatten().map(move |reference| VersionKey {
            subject: Subject::parse_within(&reference.subject, &context),
            number: reference.version,
        })
    }
}

impl Content {
    fn schema_type(&self) -> &str {
        self.schema_type.as_deref().unwrap_or("AVRO")
    }
}

impl PartialEq for Content {
    fn eq(&self, other: &Self) -> bool {
        self.schema == other.schema
            && self.schema_type() == other.schema_type()
            && self.references.iter().flatten().eq(other.references.iter().flatten())
            && self.metadata == other.metadata
            && self.rule_set == other.rule_set
    }
}
