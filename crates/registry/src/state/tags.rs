//! Registers an existing version's schema again with different tags, metadata or rules.
//!
//! As in Confluent Schema Registry, every such request creates a version, even if it changes
//! nothing.

use super::content::{Metadata, RuleSet};
use super::entry::Entry;
use super::error::{ErrorCode, RegistryError, RequestError};
use super::record::Record;
use super::registry::{Registry, VersionNumber};
use super::request::{Request, Response, SchemaRequest};
use super::subject::Subject;
use crate::schema::tags::TagChanges;

/// The changes from which a new version is derived. Omitted fields are unchanged.
#[derive(Clone, Debug, Default)]
pub struct TagRequest {
    /// The expected number of the new version.
    pub new_version: Option<i32>,
    pub tags: TagChanges,
    pub metadata: Option<Metadata>,
    pub rule_set: Option<RuleSet>,
    /// Rules to merge into the previous version's rules. Cannot be combined with `rule_set`.
    pub rules_to_merge: Option<RuleSet>,
    /// Names of rules to remove from the previous version's rules. Cannot be combined with
    /// `rule_set`.
    pub rules_to_remove: Option<Vec<String>>,
}

impl Registry {
    /// Registers a version's schema again with the requested changes.
    ///
    /// # Errors
    /// Fails if the version or a tagged field does not exist, or the result cannot be registered.
    pub fn decide_tags(
        &self,
        subject: &Subject,
        version: VersionNumber,
        request: TagRequest,
    ) -> Result<(Response, Vec<Entry>), RequestError> {
        let (_, changed) = self.version(subject, version, false)?;
        let merges = request.rules_to_merge.is_some() || request.rules_to_remove.is_some();
        if merges && request.rule_set.is_some() {
            let message = "ruleSet should be omitted if specifying rulesToMerge or rulesToRemove";
            let code = ErrorCode::InvalidRuleSet;
            return Err(RegistryError { code, message: message.to_owned() }.into());
        }
        let rule_set = if merges { self.merged_rules(subject, &request) } else { request.rule_set };
        let content = &changed.content;
        let schema = SchemaRequest {
            schema_type: content.schema_type,
            schema: content.schema.clone(),
            references: content.references.clone(),
            metadata: request.metadata.or_else(|| content.metadata.clone()),
            rule_set,
            tags: request.tags,
            ..SchemaRequest::default()
        };
        let version = request.new_version.filter(|number| *number != 0).or(Some(-1));
        self.decide_change(Request::Register {
            subject: subject.clone(),
            schema,
            id: None,
            version,
        })
    }

    /// Deduplicates a retry whose first attempt may have succeeded. If the new version would
    /// duplicate the latest version, returns the latest version and no entries.
    #[must_use]
    pub fn without_repetition(
        &self,
        response: Response,
        entries: Vec<Entry>,
    ) -> (Response, Vec<Entry>) {
        let is_registration = matches!(response, Response::Registered { .. });
        let repeated = entries.iter().filter(|_| is_registration).find_map(|entry| {
            let Entry::Subjects(Record::Schema { subject, value: Some(new), .. }) = entry else {
                return None;
            };
            let (version, latest) = self.version(subject, VersionNumber::Latest, false).ok()?;
            // Imported versions must mirror the source registry, including duplicates.
            let is_repeated = !self.mode_in_scope(Some(subject)).is_import()
                && new.content.repeats(&latest.content);
            is_repeated.then_some(Response::Registered { id: latest.id, version })
        });
        match repeated {
            Some(latest) => (latest, Vec::new()),
            None => (response, entries),
        }
    }

    /// Returns the previous version's rules with the requested changes applied.
    fn merged_rules(&self, subject: &Subject, request: &TagRequest) -> Option<RuleSet> {
        let before = request
            .new_version
            .map_or(VersionNumber::Latest, |number| VersionNumber::Number(number - 1));
        let before = self
            .version(subject, before, false)
            .ok()
            .and_then(|(_, version)| version.content.rule_set.clone());
        let mut rules = match (before, request.rules_to_merge.clone()) {
            (Some(before), Some(merged)) => merged.merge_over(&before),
            (before, merged) => before.or(merged)?,
        };
        let removed = request.rules_to_remove.as_deref().unwrap_or_default();
        for list in [&mut rules.migration_rules, &mut rules.domain_rules, &mut rules.encoding_rules]
        {
            list.retain(|rule| !rule.name.as_ref().is_some_and(|name| removed.contains(name)));
        }
        Some(rules)
    }
}
