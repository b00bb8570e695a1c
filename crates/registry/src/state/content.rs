//! The content of a schema, independent of where it is registered: text, references, metadata and
//! rules.

use std::collections::{BTreeMap, BTreeSet};

use md5::{Digest, Md5};
use serde::{Deserialize, Serialize};

use crate::schema::SchemaType;

/// The metadata property that holds a schema's version number.
pub(super) const VERSION: &str = "confluent:version";

/// A reference to another registered schema.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Reference {
    pub name: String,
    pub subject: String,
    /// The referenced version, or -1 for the latest.
    pub version: i32,
}

/// Tags and properties that users attach to a schema.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Metadata {
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub tags: BTreeMap<String, BTreeSet<String>>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub properties: BTreeMap<String, String>,
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub sensitive: BTreeSet<String>,
}

/// Rules that serializers run. The registry stores them without evaluating them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct RuleSet {
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub migration_rules: Vec<Rule>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub domain_rules: Vec<Rule>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub encoding_rules: Vec<Rule>,
    /// Where the rules run: `ALL`, `CLIENT`, `GATEWAY`, `SERVER` or `NONE`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub enable_at: Option<String>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Rule {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub doc: Option<String>,
    /// Defaults to `TRANSFORM`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub kind: Option<String>,
    /// Defaults to `WRITEREAD`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mode: Option<String>,
    #[serde(rename = "type", skip_serializing_if = "Option::is_none")]
    pub rule_type: Option<String>,
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub tags: BTreeSet<String>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub params: BTreeMap<String, String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub expr: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub on_success: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub on_failure: Option<String>,
    pub disabled: bool,
}

/// A schema, independent of the subjects and versions under which it is registered.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Content {
    pub schema_type: SchemaType,
    pub schema: String,
    pub references: Vec<Reference>,
    pub metadata: Option<Metadata>,
    pub rule_set: Option<RuleSet>,
}

/// A digest of a schema's content. The same schema has the same digest in every registry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Guid([u8; 16]);

impl From<[u8; 16]> for Guid {
    fn from(bytes: [u8; 16]) -> Self {
        Self(bytes)
    }
}

impl Guid {
    /// Returns the bytes of the digest, as they appear in records.
    #[must_use]
    pub fn bytes(&self) -> &[u8; 16] {
        &self.0
    }
}

impl std::fmt::Display for Guid {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        for (index, byte) in self.0.iter().enumerate() {
            let dash = if [4, 6, 8, 10].contains(&index) { "-" } else { "" };
            write!(f, "{dash}{byte:02x}")?;
        }
        Ok(())
    }
}

impl std::str::FromStr for Guid {
    type Err = InvalidGuid;

    fn from_str(text: &str) -> Result<Self, InvalidGuid> {
        let digits: Vec<u8> = text.bytes().filter(|byte| *byte != b'-').collect();
        let mut bytes = [0; 16];
        if digits.len() != 32 {
            return Err(InvalidGuid);
        }
        for (byte, pair) in bytes.iter_mut().zip(digits.chunks(2)) {
            let pair = std::str::from_utf8(pair).map_err(|_| InvalidGuid)?;
            *byte = u8::from_str_radix(pair, 16).map_err(|_| InvalidGuid)?;
        }
        Ok(Self(bytes))
    }
}

/// A string that is not a valid GUID.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("a GUID has 32 hexadecimal digits")]
pub struct InvalidGuid;

impl Content {
    /// Computes the GUID in the same way as Confluent Schema Registry.
    #[must_use]
    pub fn guid(&self) -> Guid {
        let mut digest = Md5::new();
        digest.update(&self.schema);
        for reference in &self.references {
            digest.update(&reference.name);
            digest.update(&reference.subject);
            digest.update(reference.version.to_be_bytes());
        }
        // The marker byte distinguishes an empty value from a missing value.
        if let Some(metadata) = &self.metadata {
            digest.update([1]);
            metadata.update(&mut digest);
        }
        if let Some(set) = &self.rule_set {
            digest.update([1]);
            let rules = [&set.migration_rules, &set.domain_rules, &set.encoding_rules];
            rules.into_iter().flatten().for_each(|rule| rule.update(&mut digest));
            digest.update(set.enable_at.as_deref().unwrap_or_default());
        }
        Guid(digest.finalize().into())
    }

    /// Returns true if this schema, as sent by a client, matches `known`, which is version `number`
    /// of a subject. Either side may lack the `confluent:version` property.
    pub(super) fn matches(&self, known: &Self, number: i32) -> bool {
        let version = |content: &Self| content.property(VERSION).map(str::to_owned);
        let same_metadata = match (version(self), version(known)) {
            (None, None) | (Some(_), Some(_)) => is_same(&self.metadata, &known.metadata),
            (Some(version), None) if version != number.to_string() => false,
            _ => is_same(&self.without_version(), &known.without_version()),
        };
        same_metadata
            && self.schema_type == known.schema_type
            && self.schema == known.schema
            && self.references == known.references
            && is_same(&self.rule_set, &known.rule_set)
    }

    /// Returns true if the contents are equal apart from the `confluent:version` property.
    pub(super) fn repeats(&self, other: &Self) -> bool {
        let content =
            |content: &Self| Self { metadata: content.without_version(), ..content.clone() };
        content(self).matches(&content(other), 0)
    }

    fn without_version(&self) -> Option<Metadata> {
        let mut metadata = self.metadata.clone();
        metadata.iter_mut().for_each(|metadata| drop(metadata.properties.remove(VERSION)));
        metadata
    }

    /// Returns a metadata property, if it is set.
    #[must_use]
    pub fn property(&self, name: &str) -> Option<&str> {
        self.metadata.as_ref()?.properties.get(name).map(String::as_str)
    }
}

/// Returns true if two values are equal, or one is missing and the other is empty.
fn is_same<T: Default + PartialEq>(one: &Option<T>, other: &Option<T>) -> bool {
    match (one, other) {
        (Some(one), Some(other)) => one == other,
        (None, None) => true,
        (Some(value), None) | (None, Some(value)) => *value == T::default(),
    }
}

impl Metadata {
    /// Merges this metadata over `other`. On a conflict, this metadata wins.
    pub(super) fn merge_over(mut self, other: &Self) -> Self {
        for (path, tags) in &other.tags {
            self.tags.entry(path.clone()).or_insert_with(|| tags.clone());
        }
        for (name, value) in &other.properties {
            self.properties.entry(name.clone()).or_insert_with(|| value.clone());
        }
        self.sensitive.extend(other.sensitive.iter().cloned());
        self
    }

    fn update(&self, digest: &mut Md5) {
        for (path, tags) in &self.tags {
            digest.update(path);
            tags.iter().for_each(|tag| digest.update(tag));
        }
        for (name, value) in &self.properties {
            digest.update(name);
            digest.update(value);
        }
        self.sensitive.iter().for_each(|name| digest.update(name));
    }
}

impl RuleSet {
    /// Appends these rules to the rules of `other`, replacing any with the same name.
    pub(super) fn merge_over(self, other: &Self) -> Self {
        let merge = |rules: Vec<Rule>, others: &[Rule]| -> Vec<Rule> {
            let is_kept = |other: &&Rule| rules.iter().all(|rule| rule.name != other.name);
            let kept: Vec<Rule> = others.iter().filter(is_kept).cloned().collect();
            kept.into_iter().chain(rules).collect()
        };
        Self {
            migration_rules: merge(self.migration_rules, &other.migration_rules),
            domain_rules: merge(self.domain_rules, &other.domain_rules),
            encoding_rules: merge(self.encoding_rules, &other.encoding_rules),
            enable_at: self.enable_at.or_else(|| other.enable_at.clone()),
        }
    }

    /// Checks names, types and modes.
    pub(super) fn check(&self) -> Result<(), String> {
        const MIGRATION: &[&str] = &["UPGRADE", "DOWNGRADE", "UPDOWN"];
        const DOMAIN: &[&str] = &["WRITE", "READ", "WRITEREAD"];
        let mut names = BTreeSet::new();
        let kinds = [
            ("Migration", &self.migration_rules, MIGRATION),
            ("Domain", &self.domain_rules, DOMAIN),
            ("Encoding", &self.encoding_rules, DOMAIN),
        ];
        for (kind, rules, modes) in kinds {
            for rule in rules {
                let name = rule.name.as_deref().ok_or("Missing rule name")?;
                if !names.insert(name) {
                    return Err(format!("Found rule with duplicate name '{name}'"));
                }
                check_name(name)?;
                if rule.rule_type.is_none() {
                    return Err("Missing rule type".to_owned());
                }
                if !modes.contains(&rule.mode.as_deref().unwrap_or("WRITEREAD")) {
                    return Err(format!("{kind} rules can only be {}", modes.join(", ")));
                }
            }
        }
        Ok(())
    }
}

/// Maximum length of a rule name.
const NAME_CHARACTERS_MAX: usize = 256;

fn check_name(name: &str) -> Result<(), String> {
    let Some(first) = name.chars().next() else { return Err("Empty rule name".to_owned()) };
    if name.chars().count() > NAME_CHARACTERS_MAX {
        return Err("Rule name too long".to_owned());
    }
    if !first.is_alphabetic() && first != '_' {
        return Err(format!("Illegal initial character in rule name: {name}"));
    }
    if name.chars().any(|other| !other.is_alphanumeric() && !"_-".contains(other)) {
        return Err(format!("Illegal character in rule name: {name}"));
    }
    Ok(())
}

impl Rule {
    fn update(&self, digest: &mut Md5) {
        let or = |text: &Option<String>, default: &str| {
            text.clone().unwrap_or_else(|| default.to_owned())
        };
        for text in [
            or(&self.name, ""),
            or(&self.doc, ""),
            or(&self.kind, "TRANSFORM"),
            or(&self.mode, "WRITEREAD"),
        ] {
            digest.update(text);
        }
        digest.update(or(&self.rule_type, ""));
        self.tags.iter().for_each(|tag| digest.update(tag));
        for (name, value) in &self.params {
            digest.update(name);
            digest.update(value);
        }
        for text in [&self.expr, &self.on_success, &self.on_failure].into_iter().flatten() {
            digest.update(text);
        }
        if self.disabled {
            digest.update([1]);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Content;

    #[test]
    fn guid_is_the_digest_of_the_text() {
        let content = Content { schema: "\"string\"".to_owned(), ..Content::default() };
        // `printf '"string"' | md5sum`
        assert_eq!(content.guid().to_string(), "095d71cf-1255-6b9d-5e33-0ad575b3df5d");
        assert_eq!(content.guid().to_string().parse(), Ok(content.guid()));
        assert!("095d71cf".parse::<super::Guid>().is_err());
    }
}
