//! Prepares the topic of a materialized view, or of a table that owns its topic.

use std::collections::BTreeMap;

use ottla_client::admin::{
    AlterConfigOp, ConfigAlteration, ConfigResource, ConfigResourceKind, ConfigSource,
    DescribeConfigsOptions,
};
use ottla_security::acl::Operation;
use ottla_sql::catalog::Source;
use ottla_sql::parser::syntax::{Properties, SourceKind};
use ottla_sql::parser::{property, quoted};

use super::{CLEANUP_POLICY, RETENTION};
use crate::error::{ApiError, BAD_STATEMENT};
use crate::rights::Rights;
use crate::server::Server;
use crate::statements::Session;
use crate::views::{RunningView, lost_records, offsets};

/// A reader of the topic may be down for a week without missing a deletion.
const TOMBSTONE_RETENTION_MS: &str = "604800000";
/// The active segment is not compacted, and each scan of the view reads it. Some hosted clusters
/// accept no smaller size.
const SEGMENT_BYTES: &str = "52428800";

/// Returns the settings for a view's topic.
pub(super) fn configs(view: &Source, properties: &Properties) -> BTreeMap<String, String> {
    let retention = property(properties, "RETENTION_MS").map(ToString::to_string);
    let policy = match (view.kind, &retention) {
        (SourceKind::Stream, _) => "delete",
        (SourceKind::Table, None) => "compact",
        (SourceKind::Table, Some(_)) => "compact,delete",
    };
    let mut configs = vec![
        (CLEANUP_POLICY, policy),
        (RETENTION, retention.as_deref().unwrap_or("-1")),
        ("retention.bytes", "-1"),
    ];
    if view.kind == SourceKind::Table {
        configs.push(("delete.retention.ms", TOMBSTONE_RETENTION_MS));
        configs.push(("segment.bytes", SEGMENT_BYTES));
    }
    configs.into_iter().map(|(key, value)| (key.to_owned(), value.to_owned())).collect()
}

/// Returns true if a table's topic has all the settings that the server gives to such a topic.
pub(in crate::statements) async fn has_own_configs(server: &Server, table: &Source) -> bool {
    let expected = configs(table, &Properties::new());
    let names: Vec<_> = expected.keys().map(String::as_str).collect();
    let actual = ottla_state_topic::configs(&server.admin, &table.format.topic, &names).await;
    actual.is_ok_and(|actual| actual == expected)
}

/// Rejects an existing topic that has records, and gives an empty one the settings that it lacks.
pub(in crate::statements) async fn adopt(
    server: &Server,
    session: &Session,
    view: &Source,
    properties: &Properties,
) -> Result<(), ApiError> {
    let admin = &server.admin;
    let topic = &view.format.topic;
    let partitions = offsets::partitions(admin, &[topic]).await?;
    let starts = offsets::starts(admin, &partitions).await?;
    if offsets::high_watermarks(admin, &partitions).await? != starts {
        let (kind, advice) = match view.view {
            Some(_) => ("view", "name another one with WITH (KAFKA_TOPIC='...')"),
            None => (
                "table",
                "choose another name. To declare its columns, add WITH (KAFKA_TOPIC='...')",
            ),
        };
        let message = format!(
            "The topic {topic} already has records, which would become rows of the {kind}. Delete the \
             topic, or {advice}."
        );
        return Err(ApiError::new(BAD_STATEMENT, message));
    }
    let resource = ConfigResource { kind: ConfigResourceKind::Topic, name: topic.clone() };
    let options = DescribeConfigsOptions::default();
    let mut configs = configs(view, properties);
    let has_retention = property(properties, "RETENTION_MS").is_some();
    for (_, entries) in admin.describe_configs(std::slice::from_ref(&resource), &options).await? {
        for entry in entries.map_err(ottla_client::Error::from)? {
            let is_required =
                entry.name == CLEANUP_POLICY || entry.name == RETENTION && has_retention;
            let is_chosen = entry.source == ConfigSource::DynamicTopic && !is_required;
            if is_chosen || configs.get(&entry.name) == entry.value.as_ref() {
                configs.remove(&entry.name);
            }
        }
    }
    if configs.is_empty() {
        return Ok(());
    }
    // Only the topic's current settings show whether the statement needs this right.
    if let Some(rights) = Rights::of(server, session)? {
        rights.require(Operation::AlterConfigs, topic)?;
    }
    let changes =
        configs.into_iter().map(|(key, value)| (key, AlterConfigOp::Set(value))).collect();
    for (_, outcome) in
        admin.alter_configs(&[ConfigAlteration { resource, changes }], false).await?
    {
        outcome.map_err(|error| {
            let message = format!("Could not configure the topic {topic}: {error}");
            ApiError::new(BAD_STATEMENT, message)
        })?;
    }
    Ok(())
}

/// Rejects the replacement of a view if one of `topics` has lost records that the view has read.
pub(super) async fn check_rebuildable(
    server: &Server,
    name: &str,
    topics: &[String],
) -> Result<(), ApiError> {
    let lost = match RunningView::find(server, name) {
        Some(view) => lost_records(server, &view, topics).await?,
        // A terminated query leaves no record of where it started.
        None => {
            let partitions = offsets::partitions(&server.admin, topics).await?;
            let mut starts = offsets::starts(&server.admin, &partitions).await?.into_iter();
            starts.find(|(_, start)| *start > 0).map(|(partition, _)| partition.topic.to_string())
        }
    };
    let Some(topic) = lost else { return Ok(()) };
    let message = format!(
        "Cannot replace {name}, because the topic {topic} no longer has all the records that the view \
         has read. To keep its rows, build on it with another view: CREATE MATERIALIZED VIEW name AS \
         SELECT … FROM {0}; To start again from the records that exist, run DROP MATERIALIZED VIEW \
         {0} first.",
        quoted(name)
    );
    Err(ApiError::new(BAD_STATEMENT, message))
}
