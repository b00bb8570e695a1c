//! Lists what the source has, apart from the topics that the mirror copies.

use std::collections::BTreeSet;

use ottla_client_core::admin::{ConfigResource, ConfigResourceKind, DescribeConfigsOptions};
use ottla_metadata::MetadataImage;
use ottla_metadata::config::{Layers, Values, broker, resolve, topic};
use ottla_mirror::config::belongs_to_brokers;
use ottla_mirror::protocol::Finding;
use ottla_mirror::state::{MirrorTopic, Status, Stored};
use ottla_wire::Uuid;

use super::strictness::{AddressLimits, BROKER_SETTINGS, TOPIC_SETTINGS, split_timestamp_limit};
use super::{Selected, is_eligible, listeners};
use crate::link::Link;
use crate::sentence;
use crate::source::{MirrorError, SourceMetadata};

/// Reports the source's topics that are neither `selected` nor stopped here.
pub(super) fn topics(
    link: &Link,
    image: &MetadataImage,
    metadata: &SourceMetadata,
    selected: &[Selected],
) -> Vec<Finding> {
    let selected: BTreeSet<_> = selected.iter().map(|each| &each.source.name).collect();
    let mut findings = Vec::new();
    let mut excluded = Vec::new();
    let mut dismissed = Vec::new();
    for (name, topic) in &metadata.topics {
        if selected.contains(name)
            || belongs_to_brokers(name)
            || !is_eligible(&link.source.properties, topic)
        {
            continue;
        }
        let entry = MirrorTopic::get(image, name).filter(|entry| entry.belongs_to(&link.name));
        let exists = image.topics.by_name(name).is_some();
        match (entry, metadata.topic(name, Uuid::ZERO)) {
            // The partitions have their own findings.
            (Some(entry), _) if entry.status != Status::Stopped || exists => {}
            (None, _) if !link.config.selects_topic(name) => excluded.push(name),
            (_, Ok(_)) => dismissed.push(name),
            (_, Err(error)) => findings.push(
                Finding::difference(format!("Topic '{name}' is not mirrored. {error}")).about(name),
            ),
        }
    }
    let excluded = sentence("The mirror does not select these topics", excluded);
    let dismissed = sentence("These topics have no copy, because they were stopped", dismissed);
    findings.extend(excluded.into_iter().chain(dismissed).map(Finding::excluded));
    findings
}

/// Compares the replicas of the coordinators' topics that the source uses. Fewer replicas are unsafe
/// unless the destination is too small for more.
pub(super) fn coordinators(
    link: &Link,
    image: &MetadataImage,
    metadata: &SourceMetadata,
) -> Vec<Finding> {
    let values = link.host.broker.values();
    let topics = [
        ("__consumer_offsets", broker::OFFSETS_TOPIC_REPLICATION_FACTOR),
        ("__share_group_state", broker::SHARE_COORDINATOR_STATE_TOPIC_REPLICATION_FACTOR),
        ("__transaction_state", broker::TRANSACTION_STATE_LOG_REPLICATION_FACTOR),
    ];
    let findings = topics.into_iter().filter_map(|(name, setting)| {
        let there = metadata.topics.get(name)?.partitions.first()?.replica_nodes.len();
        let here = match image.topics.by_name(name) {
            Some(topic) => topic.partitions.values().next()?.replicas.len(),
            // By default, the topic gets as many replicas as the cluster's size allows.
            None if !values.is_configured(setting) => return None,
            None => usize::try_from(values.int(setting)).ok()?,
        };
        if image.topics.by_name(name).is_none() && here > image.brokers.len() {
            return Some(Finding::difference(format!(
                "The destination cannot create {name}, which clients need, because {} is higher than \
                 its number of brokers.",
                setting.name()
            )));
        }
        (here < there).then(|| {
            let text = format!(
                "Topic '{name}' has {there} replicas on the source and {here} on the destination."
            );
            Finding::for_setting(setting.name(), here < image.brokers.len(), text)
        })
    });
    findings.collect()
}

/// Compares the settings of one broker in each cluster.
pub(super) async fn broker_settings(
    link: &Link,
    metadata: &SourceMetadata,
) -> Result<Vec<Finding>, MirrorError> {
    let ids = metadata.brokers.keys().take(1);
    let resources: Vec<_> = ids
        .map(|id| ConfigResource { kind: ConfigResourceKind::Broker, name: id.to_string() })
        .collect();
    let options = DescribeConfigsOptions::default();
    let described = link.source.admin()?.describe_configs(&resources, &options).await;
    let mut findings = vec![Finding::unchecked(
        "Client quotas, group settings and passwords are neither copied nor compared.",
    )];
    let Some((_, Ok(entries))) = described.into_iter().flatten().next() else {
        findings.push(Finding::unchecked(
            "The brokers' settings are not compared, which needs DescribeConfigs on the source cluster.",
        ));
        return Ok(findings);
    };
    let hidden = entries.iter().filter(|entry| entry.is_sensitive && entry.value.is_none());
    let hidden: Vec<_> = hidden.map(|entry| entry.name.clone()).collect();
    let mut source: Values =
        entries.into_iter().filter_map(|entry| Some((entry.name, entry.value?))).collect();
    split_timestamp_limit(&mut source, "log.");
    let values = link.host.broker.values();
    findings.extend(broker_differences(&source, values.layers()));
    findings.extend(address_limit_differences(&source, values.layers()));
    findings.extend(listeners::differences(&source, &hidden, values.layers()));
    findings.extend(topic_default_differences(&source, values.layers()));
    Ok(findings)
}

fn broker_differences(source: &Values, destination: Layers<'_>) -> Vec<Finding> {
    let differences = BROKER_SETTINGS.into_iter().filter_map(|(name, stricter)| {
        let key = broker::find(name)?;
        let here = resolve::broker(&key.key, &[], destination).into_iter().next()?.value?;
        // A source without Ottla's topic rules allows what their defaults allow.
        let default = key.key.default.filter(|_| broker::is_topic_rule(name));
        let there = source.get(name).map(String::as_str).or(default);
        let there = there.filter(|there| there.trim() != here.trim())?;
        let text =
            format!("The brokers have {name}={there} on the source and {here} on the destination.");
        Some(Finding::for_setting(name, stricter.holds(there, &here), text))
    });
    differences.collect()
}

fn address_limit_differences(source: &Values, destination: Layers<'_>) -> Vec<Finding> {
    let default = broker::MAX_CONNECTIONS_PER_IP;
    let overrides = broker::MAX_CONNECTIONS_PER_IP_OVERRIDES.name();
    let limits = |layers: Layers<'_>| {
        let value = |name| layers.first_value(name).map(String::as_str);
        let limit = value(default.name()).or(default.key().default)?;
        AddressLimits::parse(limit, value(overrides).unwrap_or_default())
    };
    let there = limits(Layers { broker: None, cluster: None, file: source })
        .filter(|_| source.contains_key(default.name()));
    let lower = there.zip(limits(destination)).map(|(there, here)| here.lower_than(&there));
    lower.into_iter().flatten().map(|text| Finding::for_setting(overrides, true, text)).collect()
}

/// Reports the stricter defaults, which apply to the topics that are created after the switch.
fn topic_default_differences(source: &Values, destination: Layers<'_>) -> Vec<Finding> {
    let differences = TOPIC_SETTINGS.into_iter().filter_map(|(name, stricter)| {
        let key = topic::find(name)?;
        let default = key.synonyms.iter().find(|synonym| source.contains_key(synonym.name))?;
        let there =
            resolve::topic_value(key, None, Layers { broker: None, cluster: None, file: source });
        let here = resolve::topic_value(key, None, destination);
        stricter.holds(&there, &here).then(|| {
            let text = format!(
                "New topics get {name}={there} on the source and {here} on the destination. The \
                 brokers' setting is {}.",
                default.name
            );
            Finding::for_setting(name, true, text)
        })
    });
    differences.collect()
}
