//! Descriptions of the changes in a request, kept until the response reveals their outcome.
//! Performs no I/O.
//!
//! Settings and quotas are described by name only, because values may be secret and reading them
//! requires a different permission.

use std::collections::HashMap;
use std::fmt::Display;

use ottla_security::acl::{Operation, PatternType, Permission, ResourceType};
use ottla_security::scram::ScramMechanism;
use ottla_wire::messages::RequestBody;
use ottla_wire::messages::update_features_request::FeatureUpdateKey;

use super::events::truncate;

/// Maximum number of individually reported changes per request.
pub(super) const CHANGES_MAX: usize = 1000;
/// Maximum number of settings or partitions listed in one change.
const ITEMS_MAX: usize = 40;

/// Change descriptions, keyed by subject: the name or other value that identifies the change in the
/// response.
#[derive(Debug, Default)]
pub(crate) struct RequestedChanges {
    descriptions: HashMap<String, String>,
    /// Whether the limits on the number and length of descriptions are lifted.
    is_complete: bool,
}

impl RequestedChanges {
    /// Describes the changes in a request. Returns `None` for a validate-only request.
    pub(crate) fn from_request(request: &RequestBody) -> Option<Self> {
        (!Self::is_validate_only(request)).then(|| Self::default().describe(request))
    }

    /// Describes every change in a request, for the audit log.
    pub(crate) fn in_full(request: &RequestBody) -> Self {
        Self { is_complete: true, ..Self::default() }.describe(request)
    }

    /// Returns true if a request only validates its changes.
    pub(crate) fn is_validate_only(request: &RequestBody) -> bool {
        match request {
            RequestBody::CreateTopics(request) => request.validate_only,
            RequestBody::CreatePartitions(request) => request.validate_only,
            RequestBody::AlterConfigs(request) => request.validate_only,
            RequestBody::IncrementalAlterConfigs(request) => request.validate_only,
            RequestBody::AlterClientQuotas(request) => request.validate_only,
            RequestBody::UpdateFeatures(request) => request.validate_only,
            _ => false,
        }
    }

    /// Returns the description for a subject, or an empty string if the request had too many
    /// changes.
    pub(crate) fn description(&self, subject: &str) -> &str {
        self.descriptions.get(&self.shorten(subject)).map_or("", String::as_str)
    }

    fn describe(mut self, request: &RequestBody) -> Self {
        self.add_topics_and_configurations(request);
        self.add_security(request);
        self.add_cluster(request);
        self
    }

    fn add(&mut self, subject: &str, description: &str) {
        self.descriptions.insert(self.shorten(subject), self.shorten(description));
    }

    fn changes_max(&self) -> usize {
        if self.is_complete { usize::MAX } else { CHANGES_MAX }
    }

    fn shorten(&self, text: &str) -> String {
        if self.is_complete { text.to_owned() } else { truncate(text) }
    }

    fn join_settings(&self, settings: impl Iterator<Item = impl Display>) -> String {
        if !self.is_complete {
            return join_truncated(settings);
        }
        settings.map(|setting| setting.to_string()).collect::<Vec<_>>().join(", ")
    }

    fn add_topics_and_configurations(&mut self, request: &RequestBody) {
        match request {
            RequestBody::CreateTopics(request) if self.is_complete => {
                for topic in request.topics.iter().filter(|topic| !topic.configs.is_empty()) {
                    let keys = self.join_settings(topic.configs.iter().map(|config| &config.name));
                    self.add(&topic.name, &format!(", settings: {keys}"));
                }
            }
            RequestBody::WriteTxnMarkers(request) if self.is_complete => {
                for marker in &request.markers {
                    let result = if marker.transaction_result { "commit" } else { "abort" };
                    self.add(&marker.producer_id.to_string(), result);
                }
            }
            RequestBody::CreatePartitions(request) => {
                for topic in request.topics.iter().take(self.changes_max()) {
                    self.add(&topic.name, &format!("up to {}", topic.count));
                }
            }
            RequestBody::AlterConfigs(request) => {
                for entry in request.resources.iter().take(self.changes_max()) {
                    let keys = self.join_settings(entry.configs.iter().map(|config| &config.name));
                    let subject = config_subject(entry.resource_type, &entry.resource_name);
                    self.add(&subject, &format!("replace all settings with [{keys}]"));
                }
            }
            RequestBody::IncrementalAlterConfigs(request) => {
                for entry in request.resources.iter().take(self.changes_max()) {
                    let keys = entry
                        .configs
                        .iter()
                        .map(|config| format_config_edit(&config.name, config.config_operation));
                    self.add(
                        &config_subject(entry.resource_type, &entry.resource_name),
                        &self.join_settings(keys),
                    );
                }
            }
            _ => {}
        }
    }

    fn add_security(&mut self, request: &RequestBody) {
        match request {
            RequestBody::CreateAcls(request) => {
                for (index, entry) in request.creations.iter().enumerate().take(self.changes_max())
                {
                    let codes = [
                        entry.permission_type,
                        entry.operation,
                        entry.resource_type,
                        entry.resource_pattern_type,
                    ];
                    self.add(
                        &index.to_string(),
                        &format_acl(codes, &entry.principal, &entry.resource_name, &entry.host),
                    );
                }
            }
            RequestBody::DeleteAcls(request) if self.is_complete => {
                for (index, filter) in request.filters.iter().enumerate() {
                    let codes = [
                        filter.permission_type,
                        filter.operation,
                        filter.resource_type_filter,
                        filter.pattern_type_filter,
                    ];
                    let [principal, name, host] = [
                        &filter.principal_filter,
                        &filter.resource_name_filter,
                        &filter.host_filter,
                    ]
                    .map(|text| text.as_deref().unwrap_or("<any>"));
                    self.add(&index.to_string(), &format_acl(codes, principal, name, host));
                }
            }
            RequestBody::AlterUserScramCredentials(request) => {
                for deletion in request.deletions.iter().take(self.changes_max()) {
                    self.add(&deletion.name, &format_password("remove", deletion.mechanism));
                }
                for upsertion in request.upsertions.iter().take(self.changes_max()) {
                    self.add(&upsertion.name, &format_password("set", upsertion.mechanism));
                }
            }
            RequestBody::CreateDelegationToken(request) if !request.renewers.is_empty() => {
                let renewers = request.renewers.iter().map(|renewer| {
                    format!("{}:{}", renewer.principal_type, renewer.principal_name)
                });
                self.add("", &format!(", renewers: {}", join_truncated(renewers)));
            }
            RequestBody::AlterClientQuotas(request) => {
                for entry in request.entries.iter().take(self.changes_max()) {
                    let parts =
                        entry.entity.iter().map(|part| (&part.entity_type, &part.entity_name));
                    let keys =
                        entry.ops.iter().map(|change| format_edit(&change.key, change.remove));
                    self.add(&quota_entity(parts), &join_truncated(keys));
                }
            }
            _ => {}
        }
    }

    /// Adds changes to replicas, nodes and features. A change that spans the whole request uses the
    /// empty subject.
    fn add_cluster(&mut self, request: &RequestBody) {
        match request {
            RequestBody::AlterPartitionReassignments(request) => {
                let partitions = request.topics.iter().flat_map(|topic| {
                    topic.partitions.iter().map(move |partition| (&topic.name, partition))
                });
                for (topic, partition) in partitions.take(self.changes_max()) {
                    let description = match &partition.replicas {
                        Some(replicas) => {
                            format!("move to brokers {}", join_truncated(replicas.iter()))
                        }
                        None => "cancel the move".to_owned(),
                    };
                    self.add(&format!("{}:{topic}", partition.partition_index), &description);
                }
            }
            RequestBody::ElectLeaders(request) => {
                const UNCLEAN: i8 = 1;
                let is_unclean = request.election_type == UNCLEAN;
                self.add("", if is_unclean { "elect leaders (unclean)" } else { "elect leaders" });
            }
            RequestBody::UpdateFeatures(request) => {
                let levels = request.feature_updates.iter().map(format_feature_update);
                self.add("", &format!("set the features {}", join_truncated(levels)));
            }
            RequestBody::UnregisterBroker(request) => {
                self.add("", &format!("unregister broker {}", request.broker_id));
            }
            RequestBody::AddRaftVoter(request) => {
                self.add("", &format!("add controller {}", request.voter_id));
            }
            RequestBody::RemoveRaftVoter(request) => {
                self.add("", &format!("remove controller {}", request.voter_id));
            }
            _ => {}
        }
    }
}

/// Returns the subject for a configuration resource.
pub(super) fn config_subject(resource_type: i8, name: &str) -> String {
    format!("{resource_type}:{name}")
}

/// Returns the subject for a quota entity. The types and names may be in any order.
pub(super) fn quota_entity<'a>(
    parts: impl Iterator<Item = (&'a String, &'a Option<String>)>,
) -> String {
    let mut parts: Vec<_> = parts.take(ITEMS_MAX).collect();
    parts.sort();
    join_truncated(
        parts
            .into_iter()
            .map(|(kind, name)| format!("{kind} {}", name.as_deref().unwrap_or("<default>"))),
    )
}

/// Formats an ACL from its permission, operation, resource type and pattern type codes.
pub(super) fn format_acl(codes: [i8; 4], principal: &str, name: &str, host: &str) -> String {
    let [permission, operation, resource, pattern] = codes;
    format!(
        "{} {principal} {} on {}:{}:{name} from {host}",
        Permission::from_code(permission).map_or("?", Permission::name),
        Operation::from_code(operation).map_or("?", Operation::name),
        ResourceType::from_code(resource).map_or("?", ResourceType::title),
        PatternType::from_code(pattern).map_or("?", PatternType::name),
    )
}

/// Joins the first `ITEMS_MAX` items with commas.
pub(crate) fn join_truncated(mut items: impl Iterator<Item = impl Display>) -> String {
    let mut texts: Vec<_> = items.by_ref().take(ITEMS_MAX).map(|item| item.to_string()).collect();
    texts.extend(items.next().map(|_| "and more".to_owned()));
    texts.join(", ")
}

/// Joins sorted partition numbers, as ranges if they are too many to list.
pub(super) fn join_partitions(partitions: &[i32]) -> String {
    if partitions.len() <= ITEMS_MAX {
        return join_truncated(partitions.iter());
    }
    let runs = partitions.chunk_by(|first, next| first.checked_add(1) == Some(*next));
    join_truncated(runs.map(|run| match run {
        [first, .., last] => format!("{first} to {last}"),
        _ => run[0].to_string(),
    }))
}

fn format_password(action: &str, mechanism: i8) -> String {
    format!(
        "{action} a password ({})",
        ScramMechanism::from_code(mechanism).map_or("?", ScramMechanism::name)
    )
}

fn format_feature_update(update: &FeatureUpdateKey) -> String {
    const SAFE_DOWNGRADE: i8 = 2;
    const UNSAFE_DOWNGRADE: i8 = 3;
    let kind = if update.upgrade_type == UNSAFE_DOWNGRADE {
        " (unsafe downgrade)"
    } else if update.upgrade_type == SAFE_DOWNGRADE || update.allow_downgrade {
        " (downgrade)"
    } else {
        ""
    };
    format!("{}={}{kind}", update.feature, update.max_version_level)
}

fn format_config_edit(key: &str, operation: i8) -> String {
    const DELETE: i8 = 1;
    const APPEND: i8 = 2;
    const SUBTRACT: i8 = 3;
    match operation {
        APPEND => format!("append to {key}"),
        SUBTRACT => format!("subtract from {key}"),
        _ => format_edit(key, operation == DELETE),
    }
}

fn format_edit(key: &str, is_removed: bool) -> String {
    format!("{} {key}", if is_removed { "remove" } else { "set" })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn many_partitions_are_listed_as_ranges() {
        let partitions: Vec<i32> = (0..60).chain([70, 80, 81]).collect();
        assert_eq!(join_partitions(&partitions), "0 to 59, 70, 80 to 81");
        assert_eq!(join_partitions(&partitions[..3]), "0, 1, 2");
    }
}
