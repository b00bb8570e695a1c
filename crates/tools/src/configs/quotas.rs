//! Quotas for users, clients and IP addresses.

use std::collections::BTreeMap;

use ottla_client::admin::{
    Admin, ClientQuotas, QuotaAlteration, QuotaEntity, QuotaFilter, QuotaMatch, ScramMechanism,
};
use ottla_java::number::double_text;
use ottla_java::order::{sort_as_hash_map, sort_as_sized_hash_map};
use ottla_tool_options::output;

use super::entity::{Entities, EntityType};
use super::error::ConfigCommandError;
use super::quota_names::{CLIENT, IP};
use super::scram;

/// Runs `--describe` for users, clients or IP addresses.
pub(super) async fn describe(admin: &Admin, entities: &Entities) -> Result<(), ConfigCommandError> {
    for mut quotas in quotas(admin, entities).await? {
        // In Kafka, the values pass through a hash map in the broker and then another in the
        // client.
        sort_as_hash_map(&mut quotas.values, |(key, _)| key);
        let count = quotas.values.len();
        sort_as_sized_hash_map(&mut quotas.values, count, |(key, _)| key);
        let values = quotas
            .values
            .iter()
            .map(|(key, value)| format!("{key}={}", double_text(*value)))
            .collect::<Vec<String>>()
            .join(", ");
        let formatted = format_entity(&quotas.entity);
        output::line(format_args!("Quota configs for {formatted} are {values}"))?;
    }
    let is_for_users = entities.kinds == [EntityType::Users];
    if is_for_users && !entities.names.iter().any(String::is_empty) {
        scram::describe(admin, &entities.names).await?;
    }
    Ok(())
}

async fn quotas(
    admin: &Admin,
    entities: &Entities,
) -> Result<Vec<ClientQuotas>, ConfigCommandError> {
    if entities.names.len() > entities.kinds.len() {
        return Err(ConfigCommandError::Usage(
            "More entity names specified than entity types".to_owned(),
        ));
    }
    let component = |(index, kind): (usize, &EntityType)| {
        let requested = match entities.names.get(index) {
            None => QuotaMatch::Any,
            Some(name) if name.is_empty() => QuotaMatch::Default,
            Some(name) => QuotaMatch::Name(name.clone()),
        };
        (entity_type(*kind).to_owned(), requested)
    };
    let components = entities.kinds.iter().enumerate().map(component).collect();
    Ok(admin.describe_client_quotas(&QuotaFilter { components, is_strict: true }).await?)
}

fn entity_type(kind: EntityType) -> &'static str {
    match kind {
        EntityType::Users => "user",
        EntityType::Clients => "client-id",
        _ => "ip",
    }
}

fn format_entity(entity: &QuotaEntity) -> String {
    let parts = [("user", "user-principal"), ("client-id", "client-id"), ("ip", "ip")];
    let named = parts.iter().filter_map(|(kind, formatted)| {
        let (_, name) = entity.iter().find(|(known, _)| known == kind)?;
        Some(match name.as_deref() {
            None | Some("") => format!("the default {formatted}"),
            Some(name) => format!("{formatted} '{name}'"),
        })
    });
    named.collect::<Vec<String>>().join(", ")
}

/// Runs `--alter` for users, clients or IP addresses.
pub(super) async fn alter(
    admin: &Admin,
    entities: &Entities,
    added: &BTreeMap<String, String>,
    deleted: &[String],
) -> Result<(), ConfigCommandError> {
    let is_quota_change =
        check_keys(entities, added, deleted).map_err(ConfigCommandError::Usage)?;
    if !is_quota_change {
        return scram::alter(admin, &entities.names[0], added, deleted).await;
    }
    let current: Vec<String> = quotas(admin, entities)
        .await?
        .into_iter()
        .next()
        .map(|quotas| quotas.values.into_iter().map(|(key, _)| key).collect())
        .unwrap_or_default();
    let absent: Vec<&str> =
        deleted.iter().filter(|key| !current.contains(key)).map(String::as_str).collect();
    if !absent.is_empty() {
        return Err(ConfigCommandError::Usage(format!("Invalid config(s): {}", absent.join(","))));
    }
    let mut changes = Vec::new();
    for (key, value) in added {
        let parsed = value.trim().parse().map_err(|_| {
            let what = "Cannot parse quota configuration value for";
            ConfigCommandError::Usage(format!("{what} {key}: {value}"))
        })?;
        changes.push((key.clone(), Some(parsed)));
    }
    changes.extend(deleted.iter().map(|key| (key.clone(), None)));
    let parts = entities.kinds.iter().zip(&entities.names).map(|(kind, name)| {
        (entity_type(*kind).to_owned(), (!name.is_empty()).then(|| name.clone()))
    });
    let alteration = QuotaAlteration { entity: parts.collect(), changes };
    for (_, result) in admin.alter_client_quotas(&[alteration], false).await? {
        result?;
    }
    Ok(())
}

/// Rejects settings that do not apply to these entities. Returns true for quotas and false for
/// credentials.
fn check_keys(
    entities: &Entities,
    added: &BTreeMap<String, String>,
    deleted: &[String],
) -> Result<bool, String> {
    let is_for_users = entities.kinds == [EntityType::Users];
    let is_for_ips = entities.kinds == [EntityType::Ips];
    let is_credential = |key: &&String| ScramMechanism::from_name(key).is_some();
    let is_known = |key: &&String| {
        if is_for_ips {
            IP.contains(&key.as_str())
        } else {
            CLIENT.contains(&key.as_str()) || (is_for_users && is_credential(key))
        }
    };
    let (what, kind) = match (is_for_users, is_for_ips) {
        (true, _) => ("quota and SCRAM credential", "users"),
        (_, true) => ("connection quota", "ips"),
        _ => ("quota", "clients"),
    };
    let keys: [(&str, Vec<&String>); 2] = if is_for_ips {
        [("added", added.keys().chain(deleted).collect()), ("deleted", Vec::new())]
    } else {
        [("added", added.keys().collect()), ("deleted", deleted.iter().collect())]
    };
    for (done, keys) in &keys {
        let unknown: Vec<&str> =
            keys.iter().filter(|key| !is_known(key)).map(|key| key.as_str()).collect();
        if !unknown.is_empty() {
            let unknown = unknown.join(", ");
            return Err(format!(
                "Only {what} configs can be {done} for '{kind}' using --bootstrap-server. Unexpected config \
                 names: {unknown}"
            ));
        }
    }
    let all = || added.keys().chain(deleted);
    if !is_for_users || !all().any(|key| is_credential(&key)) {
        return Ok(true);
    }
    if entities.names.iter().any(String::is_empty) {
        return Err(
            "The use of --entity-default or --user-defaults is not allowed with User SCRAM Credentials using \
             --bootstrap-server."
                .to_owned(),
        );
    }
    if !all().all(|key| is_credential(&key)) {
        return Err(
            "Cannot alter both quota and SCRAM credential configs simultaneously for 'users' using \
             --bootstrap-server."
                .to_owned(),
        );
    }
    Ok(false)
}
