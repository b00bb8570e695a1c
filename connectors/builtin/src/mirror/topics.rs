//! Creates topics on the target cluster and syncs their partitions, configurations and ACLs from
//! the source.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};

use ottla_client::admin::{
    Acl, AclFilter, AclOperation, AclPermission, AlterConfigOp, ConfigAlteration, ConfigEntry,
    ConfigResource, ConfigResourceKind, ConfigSource, DescribeConfigsOptions, NewPartitions,
    NewTopic, PatternType, ResourceType,
};
use ottla_client::cluster::Topics;
use ottla_client::{Admin, ApiError, Error, ErrorCode, TopicPartition, Uuid};
use ottla_connect_api::ConnectError;

use super::creation;
use super::policy::ReplicationPolicy;
use super::settings::{MirrorConfig, NameFilter, Side};

/// The maximum number of ACLs per request. A controller rejects any request that needs more than
/// 10,000 metadata records.
const ACLS_PER_REQUEST: usize = 1000;

/// A cluster's audit log, which only that cluster may write. It can be replicated under another name.
const AUDIT_TOPIC: &str = "_ottla-audit-log";

/// Partition counts by topic.
type PartitionCounts = BTreeMap<String, i32>;

/// Source partitions, each with the ID of its topic on the target cluster.
pub type Partitions = BTreeMap<TopicPartition, Uuid>;

/// Replicates everything about topics except their records.
pub struct TopicReplicator {
    pub source: Admin,
    target: Admin,
    policy: ReplicationPolicy,
    /// Alias of the target cluster.
    target_alias: String,
    topics: NameFilter,
    /// The only topics to replicate, once no new topics are to be discovered.
    fixed_topics: OnceLock<BTreeSet<String>>,
    /// The entries of `topics` that are names instead of regular expressions.
    named_topics: Vec<String>,
    /// Whether heartbeats are replicated even if `topics` does not match them.
    with_heartbeats: bool,
    replication_factor: i64,
    /// Configurations that are not replicated.
    excluded_configs: NameFilter,
    /// `use.defaults.from=source`.
    with_source_defaults: bool,
    /// Set once the source cluster has reported that it has no authorizer.
    is_without_acls: AtomicBool,
}

/// The result of comparing the topics of both clusters.
pub struct Comparison {
    /// The source partitions that exist on the target.
    pub partitions: Partitions,
    /// Whether all source partitions exist on the target.
    pub is_complete: bool,
    /// The reasons why topics or partitions cannot be created on the target.
    pub rejections: Vec<String>,
    /// Topics that are selected by name, but that neither cluster shows.
    pub unknown_topics: Vec<String>,
}

impl TopicReplicator {
    /// Creates the clients for a source connector's configuration.
    pub fn new(config: &MirrorConfig) -> Result<Self, ConnectError> {
        if config.policy.keeps_names && config.policy.source == config.target {
            return Err(ConnectError::config(
                "source.cluster.alias and target.cluster.alias must differ, or else every topic \
                 appears to come from the target cluster and is not replicated",
            ));
        }
        let settings = &config.settings;
        let is_name = |entry: &&String| {
            entry.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._-".contains(&byte))
        };
        Ok(Self {
            source: config.admin(Side::Source, "replication-source-admin")?,
            target: config.admin(Side::Target, "replication-target-admin")?,
            policy: config.policy.clone(),
            target_alias: config.target.clone(),
            topics: config.topic_filter()?,
            fixed_topics: OnceLock::new(),
            named_topics: settings.list("topics").iter().filter(is_name).cloned().collect(),
            with_heartbeats: settings.flag("heartbeats.replication.enabled")
                && config.policy.renames_heartbeats(),
            replication_factor: settings.number("replication.factor").unwrap_or(-1),
            excluded_configs: NameFilter::new(&config.excluded("config.properties"), &[])?,
            with_source_defaults: settings.text("use.defaults.from") == Some("source"),
            is_without_acls: AtomicBool::new(false),
        })
    }

    fn is_replicated(&self, topic: &str) -> bool {
        let is_included = self.topics.matches(topic)
            || (self.with_heartbeats && self.policy.is_heartbeats_topic(topic));
        is_included
            && !self.policy.is_internal(topic)
            && self.policy.remote_topic(topic) != AUDIT_TOPIC
            && !self.policy.is_cycle(topic, &self.target_alias)
    }

    async fn sizes(admin: &Admin) -> Result<PartitionCounts, Error> {
        let image = admin.cluster().metadata_of_all().await?;
        let size = |topic: &ottla_client::cluster::TopicMetadata| {
            (topic.name.to_string(), topic.partitions.len() as i32)
        };
        Ok(image.topics.values().map(size).collect())
    }

    /// Creates missing topics and partitions, or only checks that the target would accept them.
    pub async fn replicate(&self, validate_only: bool) -> Result<Comparison, Error> {
        let mut source = Self::sizes(&self.source).await?;
        let fixed = self.fixed_topics.get();
        source.retain(|topic, _| {
            self.is_replicated(topic) && fixed.is_none_or(|fixed| fixed.contains(topic))
        });
        let mut target = Self::sizes(&self.target).await?;
        let missing = missing(&source, &target, &self.policy);
        let mut rejections = Vec::new();
        if !missing.is_empty() {
            // Partitions that already exist on the target are replicated regardless.
            rejections =
                self.create(&missing, &target, validate_only).await.unwrap_or_else(|error| {
                    vec![format!("cannot create topics on the target cluster: {error}")]
                });
            target = Self::sizes(&self.target).await?;
        }
        let is_complete = self::missing(&source, &target, &self.policy).is_empty();
        let image = self.target.cluster().metadata();
        let partitions = source.iter().flat_map(|(topic, size)| {
            let remote = self.policy.remote_topic(topic);
            let target_id = image.topic_id(&remote);
            let target_count = target.get(&remote).copied().unwrap_or(0);
            (0..(*size).min(target_count))
                .map(move |partition| (TopicPartition::new(topic.as_str(), partition), target_id))
        });
        // If both directions share `topics`, a name can refer to a topic on the target.
        let unknown_topics = self.named_topics.iter().filter(|topic| {
            self.is_replicated(topic)
                && !source.contains_key(*topic)
                && !target.contains_key(*topic)
        });
        let unknown_topics = unknown_topics.cloned().collect();
        Ok(Comparison { partitions: partitions.collect(), is_complete, rejections, unknown_topics })
    }

    /// Limits later comparisons to the topics of these partitions. Only the first call has an effect.
    pub fn fix_topics(&self, partitions: &Partitions) {
        self.fixed_topics
            .get_or_init(|| partitions.keys().map(|key| key.topic.to_string()).collect());
    }

    /// Returns whether the target topic of any of these partitions was deleted.
    pub async fn has_lost_target(&self, partitions: &Partitions) -> Result<bool, Error> {
        let ids: BTreeMap<String, Uuid> = partitions
            .iter()
            .map(|(key, id)| (self.policy.remote_topic(&key.topic), *id))
            .collect();
        let names: Vec<&str> = ids.keys().map(String::as_str).collect();
        let topics = Topics::Named { names: &names, create: false };
        let image = self.target.cluster().refresh_once(topics).await?;
        Ok(ids.iter().any(|(name, id)| image.topic(name).is_none_or(|topic| topic.topic_id != *id)))
    }

    async fn create(
        &self,
        missing: &PartitionCounts,
        target: &PartitionCounts,
        validate_only: bool,
    ) -> Result<Vec<String>, Error> {
        let mut rejections = Vec::new();
        let exists = |topic: &String| target.contains_key(&self.policy.remote_topic(topic));
        let (larger, new): (Vec<&String>, Vec<&String>) =
            missing.keys().partition(|topic| exists(topic));
        let mut topics = Vec::new();
        for (topic, configs) in self.source_configs(&new, &mut rejections).await? {
            let configs = configs
                .into_iter()
                .filter(|entry| self.with_source_defaults || entry.source != ConfigSource::Default);
            topics.push(NewTopic {
                name: self.policy.remote_topic(&topic),
                partitions: missing.get(&topic).copied(),
                replication_factor: i16::try_from(self.replication_factor)
                    .ok()
                    .filter(|factor| *factor > 0),
                configs: configs.filter_map(|entry| Some((entry.name, entry.value?))).collect(),
                ..NewTopic::default()
            });
        }
        rejections.extend(creation::create(&self.target, topics, validate_only).await?);
        let additions: Vec<NewPartitions> = larger
            .into_iter()
            .map(|topic| NewPartitions {
                topic: self.policy.remote_topic(topic),
                total: missing[topic],
                assignments: None,
            })
            .collect();
        if !additions.is_empty() {
            for (topic, outcome) in self.target.create_partitions(&additions, validate_only).await?
            {
                match outcome {
                    Ok(()) if validate_only => {}
                    Ok(()) => tracing::info!(topic, "partitions added"),
                    // Another task got there first.
                    Err(error) if error.code == ErrorCode::InvalidPartitions => {}
                    Err(error) => rejections.push(format!(
                        "the new partitions of topic {topic} are not replicated, because the target \
                         cluster rejects them: {error}; hint: add the partitions there"
                    )),
                }
            }
        }
        Ok(rejections)
    }

    /// Fetches the source topic settings that are eligible for replication, including defaults.
    async fn source_configs(
        &self,
        topics: &[&String],
        problems: &mut Vec<String>,
    ) -> Result<Vec<(String, Vec<ConfigEntry>)>, Error> {
        if topics.is_empty() {
            return Ok(Vec::new());
        }
        let resources: Vec<ConfigResource> = topics.iter().map(|topic| resource(topic)).collect();
        let options = DescribeConfigsOptions::default();
        let described = self.source.describe_configs(&resources, &options).await?;
        let mut all = Vec::new();
        for (resource, outcome) in described {
            match outcome {
                Ok(mut entries) => {
                    entries.retain(|entry| {
                        !entry.is_read_only
                            && !entry.is_sensitive
                            && entry.source != ConfigSource::StaticBroker
                            && !self.excluded_configs.matches(&entry.name)
                    });
                    all.push((resource.name, entries));
                }
                // The topic has just been created or deleted.
                Err(error) if error.code == ErrorCode::UnknownTopicOrPartition => {}
                Err(error) => problems.push(format!(
                    "cannot read the configuration of topic {} on the source cluster: {error}",
                    resource.name
                )),
            }
        }
        Ok(all)
    }

    /// Copies the current source topic configurations to the target topics. Returns a message for
    /// everything that was left out.
    pub async fn sync_configs(&self) -> Result<Vec<String>, Error> {
        let mut problems = Vec::new();
        let target = Self::sizes(&self.target).await?;
        let source = Self::sizes(&self.source).await?;
        let exists = |topic: &&String| {
            self.is_replicated(topic) && target.contains_key(&self.policy.remote_topic(topic))
        };
        let topics: Vec<&String> = source.keys().filter(exists).collect();
        let mut alterations = Vec::new();
        for (topic, entries) in self.source_configs(&topics, &mut problems).await? {
            let change = |entry: ConfigEntry| {
                let is_default = entry.source == ConfigSource::Default;
                let change = match entry.value {
                    Some(value) if !is_default || self.with_source_defaults => {
                        AlterConfigOp::Set(value)
                    }
                    _ => AlterConfigOp::Delete,
                };
                (entry.name, change)
            };
            alterations.push(ConfigAlteration {
                resource: resource(&self.policy.remote_topic(&topic)),
                changes: entries.into_iter().map(change).collect(),
            });
        }
        if alterations.is_empty() {
            return Ok(problems);
        }
        for (resource, outcome) in self.target.alter_configs(&alterations, false).await? {
            let Err(error) = outcome else { continue };
            let topic = &resource.name;
            let alteration = alterations.iter().find(|alteration| alteration.resource == resource);
            match alteration {
                Some(alteration) if error.code == ErrorCode::InvalidConfig => {
                    // The attempts that succeed apply the valid settings.
                    let attempt = |changes| {
                        self.alter(ConfigAlteration { resource: resource.clone(), changes })
                    };
                    for (name, error) in
                        creation::invalid_settings(alteration.changes.clone(), attempt).await?
                    {
                        problems.push(creation::setting_left_out(topic, &name, &error));
                    }
                }
                _ => problems
                    .push(format!("cannot replicate the configuration of topic {topic}: {error}")),
            }
        }
        Ok(problems)
    }

    /// Changes one target topic's settings, and returns the cluster's rejection.
    async fn alter(&self, alteration: ConfigAlteration) -> Result<Option<ApiError>, Error> {
        let outcomes = self.target.alter_configs(&[alteration], false).await?;
        Ok(outcomes.into_iter().find_map(|(_, outcome)| outcome.err()))
    }

    /// Copies the replicated topics' ACLs to the target cluster. Returns a message for each ACL
    /// that was left out.
    pub async fn sync_acls(&self) -> Result<Vec<String>, Error> {
        let filter = AclFilter { resource: Some(ResourceType::Topic), ..AclFilter::ANY };
        let acls = match self.source.describe_acls(&filter).await {
            Ok(acls) => acls,
            Err(error) if error.code() == Some(ErrorCode::SecurityDisabled) => {
                if !self.is_without_acls.swap(true, Ordering::Relaxed) {
                    tracing::info!(
                        "the source cluster has no authorizer, so there are no ACLs to replicate"
                    );
                }
                return Ok(Vec::new());
            }
            Err(error) => return Err(error),
        };
        let acls: Vec<Acl> = acls
            .into_iter()
            .filter(|acl| self.is_replicated(&acl.name))
            .filter_map(|acl| target_acl(acl, &self.policy))
            .collect();
        let mut problems = Vec::new();
        for batch in acls.chunks(ACLS_PER_REQUEST) {
            for (acl, outcome) in self.target.create_acls(batch).await? {
                if let Err(error) = outcome {
                    problems
                        .push(format!("cannot replicate an ACL of topic {}: {error}", acl.name));
                }
            }
        }
        Ok(problems)
    }
}

fn resource(topic: &str) -> ConfigResource {
    ConfigResource { kind: ConfigResourceKind::Topic, name: topic.to_owned() }
}

/// Returns the source topics that are missing on the target or have fewer partitions there.
fn missing(
    source: &PartitionCounts,
    target: &PartitionCounts,
    policy: &ReplicationPolicy,
) -> PartitionCounts {
    let is_missing = |topic: &String, size: i32| {
        target.get(&policy.remote_topic(topic)).is_none_or(|target_count| *target_count < size)
    };
    let missing = source.iter().filter(|(topic, size)| is_missing(topic, **size));
    missing.map(|(topic, size)| (topic.clone(), *size)).collect()
}

/// Returns the ACL for the remote topic, if any. Only MirrorMaker writes to remote topics, so write
/// permission is dropped and permission for all operations is downgraded to read. As in Kafka,
/// prefixed ACLs are not copied.
fn target_acl(acl: Acl, policy: &ReplicationPolicy) -> Option<Acl> {
    if acl.pattern != PatternType::Literal {
        return None;
    }
    let operation = match (acl.permission, acl.operation) {
        (AclPermission::Allow, AclOperation::Write) => return None,
        (AclPermission::Allow, AclOperation::All) => AclOperation::Read,
        (_, operation) => operation,
    };
    Some(Acl { name: policy.remote_topic(&acl.name).into(), operation, ..acl })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn policy() -> ReplicationPolicy {
        ReplicationPolicy {
            keeps_names: false,
            separator: ".".to_owned(),
            internal_separator: ".".to_owned(),
            source: "a".to_owned(),
        }
    }

    #[test]
    fn missing_topics_are_new_or_have_grown() {
        let sizes = |pairs: &[(&str, i32)]| -> PartitionCounts {
            pairs.iter().map(|(topic, size)| ((*topic).to_owned(), *size)).collect()
        };
        let source = sizes(&[("new", 2), ("grown", 3), ("same", 1), ("smaller", 1)]);
        let target = sizes(&[("a.grown", 1), ("a.same", 1), ("a.smaller", 2), ("new", 2)]);
        assert_eq!(missing(&source, &target, &policy()), sizes(&[("new", 2), ("grown", 3)]));
    }

    #[test]
    fn permissions_to_write_are_not_replicated() {
        use AclOperation::{All, Describe, Read, Write};
        use AclPermission::{Allow, Deny};

        let replicated = |operation, permission, pattern| {
            let acl = Acl {
                resource: ResourceType::Topic,
                name: "t".into(),
                pattern,
                principal: "User:ann".into(),
                host: "*".into(),
                operation,
                permission,
            };
            target_acl(acl, &policy()).map(|acl| acl.operation)
        };
        assert_eq!(replicated(Write, Allow, PatternType::Literal), None);
        assert_eq!(replicated(Write, Deny, PatternType::Literal), Some(Write));
        assert_eq!(replicated(All, Allow, PatternType::Literal), Some(Read));
        assert_eq!(replicated(All, Deny, PatternType::Literal), Some(All));
        assert_eq!(replicated(Describe, Allow, PatternType::Literal), Some(Describe));
        assert_eq!(replicated(Read, Allow, PatternType::Prefixed), None);
    }
}
