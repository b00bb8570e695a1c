//! `--describe`: prints settings and the source of each value.

use ottla_client::admin::{
    Admin, ConfigEntry, ConfigResource, ConfigResourceKind, ConfigSource, DescribeClusterOptions,
    DescribeConfigsOptions, GroupsFilter,
};
use ottla_tool_options::output;

use super::entity::{Entities, EntityType};
use super::error::ConfigCommandError;
use super::quotas;

/// Runs `--describe`.
pub(super) async fn describe(
    admin: &Admin,
    entities: &Entities,
    all: bool,
) -> Result<(), ConfigCommandError> {
    let kind = entities.kinds[0];
    if kind.resource().is_none() {
        return quotas::describe(admin, entities).await;
    }
    let names = match entities.names.first() {
        None => entity_names(admin, kind).await?,
        Some(name) if all || exists(admin, kind, name).await? => vec![name.clone()],
        Some(name) => {
            let what = kind.singular();
            let message =
                format!("The {what} '{name}' doesn't exist and doesn't have dynamic config.");
            return Ok(output::line(message)?);
        }
    };
    for name in names {
        let scope = if all { "All" } else { "Dynamic" };
        if name.is_empty() {
            output::line(format_args!("Default configs for {} in the cluster are:", kind.name()))?;
        } else {
            output::line(format_args!("{scope} configs for {} {name} are:", kind.singular()))?;
        }
        for entry in entries(admin, kind, &name, all).await? {
            output::line(line(&entry))?;
        }
    }
    Ok(())
}

/// Returns an entity's settings, sorted by name. Unless `all` is true, only the entity's own
/// overrides are included.
pub(super) async fn entries(
    admin: &Admin,
    kind: EntityType,
    name: &str,
    all: bool,
) -> Result<Vec<ConfigEntry>, ConfigCommandError> {
    let Some((resource, source)) = kind.resource() else { return Ok(Vec::new()) };
    let source = match source {
        Some(ConfigSource::DynamicBroker) if name.is_empty() => {
            Some(ConfigSource::DynamicDefaultBroker)
        }
        source => source,
    };
    let resource = ConfigResource { kind: resource, name: name.to_owned() };
    let options = DescribeConfigsOptions { include_synonyms: true, ..Default::default() };
    let mut entries = Vec::new();
    for (_, result) in admin.describe_configs(&[resource], &options).await? {
        entries.extend(result?);
    }
    entries.retain(|entry| all || source.is_none_or(|source| entry.source == source));
    entries.sort_by(|left, right| left.name.cmp(&right.name));
    Ok(entries)
}

fn line(entry: &ConfigEntry) -> String {
    let value = |value: &Option<String>| value.clone().unwrap_or_else(|| "null".to_owned());
    let synonyms: Vec<String> = entry
        .synonyms
        .iter()
        .map(|synonym| {
            format!("{}:{}={}", synonym.source.name(), synonym.name, value(&synonym.value))
        })
        .collect();
    format!(
        "  {}={} sensitive={} synonyms={{{}}}",
        entry.name,
        value(&entry.value),
        entry.is_sensitive,
        synonyms.join(", ")
    )
}

async fn exists(admin: &Admin, kind: EntityType, name: &str) -> Result<bool, ConfigCommandError> {
    let is_default =
        name.is_empty() && matches!(kind, EntityType::Brokers | EntityType::BrokerLoggers);
    Ok(is_default || entity_names(admin, kind).await?.iter().any(|known| known == name))
}

/// Returns the names of all entities of a type. For brokers, the list ends with an empty name that
/// represents the cluster-wide defaults.
async fn entity_names(admin: &Admin, kind: EntityType) -> Result<Vec<String>, ConfigCommandError> {
    let names = match kind {
        EntityType::Topics => {
            let listings = admin.list_topics(true).await?;
            listings.into_iter().map(|listing| listing.name).collect()
        }
        EntityType::Brokers | EntityType::BrokerLoggers => {
            let cluster = admin.describe_cluster(DescribeClusterOptions::default()).await?;
            let mut names: Vec<String> =
                cluster.nodes.iter().map(|known| known.node.id.to_string()).collect();
            names.push(String::new());
            names
        }
        EntityType::ClientMetrics => configured(admin, ConfigResourceKind::ClientMetrics).await?,
        EntityType::Groups => {
            let (listings, errors) = admin.list_groups(&GroupsFilter::default()).await?;
            if let Some(error) = errors.into_iter().next() {
                return Err(error.into());
            }
            let mut names: Vec<String> =
                listings.into_iter().map(|listing| listing.group_id).collect();
            match configured(admin, ConfigResourceKind::Group).await {
                Ok(configured) => names.extend(configured),
                // Brokers older than Kafka 4.1 cannot list group config resources.
                Err(ConfigCommandError::Cluster(failure))
                    if failure.exception.contains("UnsupportedVersion") => {}
                Err(error) => return Err(error),
            }
            names.sort();
            names.dedup();
            names
        }
        EntityType::Users | EntityType::Clients | EntityType::Ips => Vec::new(),
    };
    Ok(names)
}

async fn configured(
    admin: &Admin,
    kind: ConfigResourceKind,
) -> Result<Vec<String>, ConfigCommandError> {
    let resources = admin.list_config_resources(&[kind]).await?;
    Ok(resources.into_iter().map(|resource| resource.name).collect())
}
