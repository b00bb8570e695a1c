//! Reads and alters connector offsets. The worker stores source offsets; sink offsets belong to a
//! consumer group.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_client::admin::OffsetAndMetadata;
use ottla_client::{Admin, ApiError, Cluster, ErrorCode, TopicPartition};
use ottla_connect_api::config::Properties;
use ottla_connect_api::json::Json;
use ottla_connect_api::{ConnectError, SourceConnector, SourceOffsets as _};
use tokio::task::spawn_blocking;

use super::{Herder, RestError, RestResult};
use crate::client_settings;
use crate::plugins::ConnectorPlugin;
use crate::settings::ExactlyOnce;
use crate::store::{ConnectorOffsets, OffsetPair, TargetState};
use crate::validation::keys::CONNECTOR_CLASS;

/// A partition and offset from a request. A missing field is represented as null.
type SubmittedOffset = (Json, Json);

impl Herder {
    /// Returns a connector's offsets.
    ///
    /// # Errors
    /// Fails if the connector does not exist or the cluster is unreachable.
    pub async fn offsets(&self, name: &str) -> RestResult<Json> {
        let configs = self.configs();
        let config = self.config_of(&configs, name)?;
        let pairs = match self.plugin_of(config)? {
            ConnectorPlugin::Source(_) => {
                let offsets = self.source_offsets(name, config).await?;
                offsets.close().await;
                offsets.all()
            }
            ConnectorPlugin::Sink(_) => self.sink_offsets(name, config).await?,
        };
        let pair = |(partition, offset)| {
            Json::object([("partition", partition), ("offset", without_checks(offset))])
        };
        Ok(Json::object([("offsets", Json::Array(pairs.into_iter().map(pair).collect()))]))
    }

    pub(super) async fn source_offsets(
        &self,
        name: &str,
        config: &Properties,
    ) -> RestResult<ConnectorOffsets> {
        let config = self.context.resolve(config)?;
        let worker = &self.context.config;
        let shared = &self.context.offsets;
        Ok(ConnectorOffsets::open(worker, shared, name, &config).await?)
    }

    pub(super) fn plugin_of(&self, config: &Properties) -> RestResult<&ConnectorPlugin> {
        let class = config.get(CONNECTOR_CLASS).map(String::as_str).unwrap_or_default();
        let plugin = self.context.plugins.find(class);
        plugin.ok_or_else(|| RestError::internal(self.context.plugins.unknown(class)))
    }

    /// Creates an admin client with the connector's overrides.
    pub(super) fn admin_for(&self, config: &Properties) -> RestResult<Admin> {
        let config = self.context.resolve(config)?;
        let settings = client_settings::admin(&self.context.config, Some(&config))?;
        let cluster =
            Cluster::new(settings).map_err(|error| RestError::internal(error.to_string()))?;
        Ok(Admin::new(cluster))
    }

    async fn sink_offsets(&self, name: &str, config: &Properties) -> RestResult<Vec<OffsetPair>> {
        let failed = |error: ottla_client::Error| {
            RestError::internal(format!(
                "Failed to retrieve consumer group offsets for sink connector {name}: {error}"
            ))
        };
        let group = client_settings::sink_group_id(&self.context.config, name, config);
        let committed = self.admin_for(config)?.list_group_offsets(&group, None).await;
        let mut pairs = Vec::new();
        for (key, committed) in committed.map_err(failed)? {
            let Some(committed) = committed.map_err(|error| failed(error.into()))? else {
                continue;
            };
            let partition = Json::object([
                ("kafka_topic", Json::from(&*key.topic)),
                ("kafka_partition", i64::from(key.partition).into()),
            ]);
            pairs.push((
                partition,
                Json::object([("kafka_offset", Json::Integer(committed.offset))]),
            ));
        }
        Ok(pairs)
    }

    /// Alters the offsets of a stopped connector, or resets them all if `submitted` is `None`. Returns
    /// a confirmation message.
    ///
    /// # Errors
    /// Fails if the connector is not stopped or an offset is invalid.
    pub async fn alter_offsets(
        &self,
        name: &str,
        submitted: Option<Vec<SubmittedOffset>>,
    ) -> RestResult<Json> {
        if submitted.as_ref().is_some_and(Vec::is_empty) {
            return Err(RestError::bad_request(
                "Partitions / offsets need to be provided for an alter offsets request",
            ));
        }
        let _guard = self.change_lock.lock().await;
        let configs = self.configs();
        let config = self.config_of(&configs, name)?;
        if configs.target(name) != TargetState::Stopped || !configs.tasks(name).is_empty() {
            return Err(RestError::bad_request(format!(
                "Connectors must be in the STOPPED state before their offsets can be modified. This can be done for the \
                 specified connector by issuing a 'PUT' request to the '/connectors/{name}/stop' endpoint"
            )));
        }
        let done = if submitted.is_some() { "altered" } else { "reset" };
        match self.plugin_of(config)? {
            ConnectorPlugin::Source(source) => {
                if self.context.config.exactly_once() == ExactlyOnce::Enabled {
                    self.fence_locked(name).await?;
                }
                let offsets = self.source_offsets(name, config).await?;
                let removed = |(partition, _)| (partition, Json::Null);
                let pairs =
                    submitted.unwrap_or_else(|| offsets.all().into_iter().map(removed).collect());
                let committed = match check(source, &pairs).await {
                    Ok(()) => offsets.commit(pairs).await,
                    result => result,
                };
                offsets.close().await;
                committed?;
            }
            ConnectorPlugin::Sink(_) => self.alter_sink_offsets(name, config, submitted).await?,
        }
        let message = format!("The offsets for this connector have been {done} successfully");
        Ok(Json::object([("message", Json::from(message))]))
    }

    async fn alter_sink_offsets(
        &self,
        name: &str,
        config: &Properties,
        submitted: Option<Vec<SubmittedOffset>>,
    ) -> RestResult<()> {
        let failed = |detail: &dyn std::fmt::Display| {
            tracing::warn!(connector = name, %detail, "cannot change the offsets of a sink");
            RestError::internal(format!("Failed to modify offsets for sink connector {name}"))
        };
        let admin = self.admin_for(config)?;
        let group = client_settings::sink_group_id(&self.context.config, name, config);
        let Some(submitted) = submitted else {
            let deleted = admin.delete_groups(std::slice::from_ref(&group)).await;
            for (_, result) in deleted.map_err(|error| failed(&error))? {
                match result {
                    Err(error) if error.code != ErrorCode::GroupIdNotFound => {
                        return Err(group_error("reset", name, &error));
                    }
                    _ => {}
                }
            }
            return Ok(());
        };
        let offsets = sink_offsets(submitted)?;
        if let Some((key, _)) =
            offsets.iter().find(|(_, offset)| offset.is_some_and(|offset| offset < 0))
        {
            return Err(failed(&format_args!("negative offset for {key}")));
        }
        let committed = |(key, offset): (&TopicPartition, &Option<i64>)| {
            let offset = OffsetAndMetadata { offset: (*offset)?, ..OffsetAndMetadata::default() };
            Some((key.clone(), offset))
        };
        let altered: Vec<_> = offsets.iter().filter_map(committed).collect();
        if !altered.is_empty() {
            let results = admin.alter_group_offsets(&group, &altered).await;
            for (_, result) in results.map_err(|error| failed(&error))? {
                result.map_err(|error| group_error("alter", name, &error))?;
            }
        }
        let removed: Vec<TopicPartition> = offsets
            .into_iter()
            .filter(|(_, offset)| offset.is_none())
            .map(|(key, _)| key)
            .collect();
        if !removed.is_empty() {
            let results = admin.delete_group_offsets(&group, &removed).await;
            match results.map_err(|error| failed(&error))? {
                Err(error) if error.code != ErrorCode::GroupIdNotFound => {
                    return Err(group_error("alter", name, &error));
                }
                _ => {}
            }
        }
        Ok(())
    }
}

/// Asks a source to validate offsets, on a blocking thread because the call may be slow.
async fn check(
    source: &Arc<dyn SourceConnector>,
    pairs: &[OffsetPair],
) -> Result<(), ConnectError> {
    let source = Arc::clone(source);
    let pairs = pairs.to_vec();
    let check = move || {
        pairs.iter().try_for_each(|(partition, offset)| source.check_offset(partition, offset))
    };
    let panicked = |error| ConnectError::connect(format!("the connector panicked: {error}"));
    spawn_blocking(check).await.map_err(panicked)?
}

/// Converts a coordinator error, such as the sink's group still having members, to a REST error.
fn group_error(operation: &str, name: &str, error: &ApiError) -> RestError {
    let failed = format!("Failed to {operation} consumer group offsets for connector {name}");
    tracing::warn!(connector = name, %error, "cannot change the offsets of a sink");
    match error.code {
        ErrorCode::UnknownMemberId
        | ErrorCode::GroupSubscribedToTopic
        | ErrorCode::NonEmptyGroup => RestError::internal(format!(
            "{failed} either because its tasks haven't stopped completely yet or the connector was resumed before the \
             request to {operation} its offsets could be successfully completed. If the connector is in a stopped state, this \
             operation can be safely retried. If it doesn't eventually succeed, the Connect cluster may need to be \
             restarted to get rid of the zombie sink tasks."
        )),
        _ => RestError::internal(failed),
    }
}

/// Parses a sink's offsets by partition. `None` deletes the partition's offset.
fn sink_offsets(
    submitted: Vec<SubmittedOffset>,
) -> RestResult<BTreeMap<TopicPartition, Option<i64>>> {
    let result = |message: &str| RestError::bad_request(message);
    let text = |json: &Json| json.as_str().map_or_else(|| json.to_string(), str::to_owned);
    let mut offsets = BTreeMap::new();
    for (partition, offset) in submitted {
        if partition.is_null() {
            return Err(result(
                "The partition for a sink connector offset cannot be null or missing",
            ));
        }
        let (Some(topic), Some(number)) =
            (partition.get("kafka_topic"), partition.get("kafka_partition"))
        else {
            return Err(result(
                "The partition for a sink connector offset must contain the keys 'kafka_topic' and 'kafka_partition'",
            ));
        };
        let number = text(number);
        let invalid = |what: &str, kind: &str, value: &str| {
            RestError::bad_request(format!(
                "Failed to parse the following Kafka {what} value in the provided offsets: '{value}'. {kind} values for \
                 sink connectors need to be integers."
            ))
        };
        let number =
            number.parse::<i32>().map_err(|_| invalid("partition", "Partition", &number))?;
        let offset = match (&offset, offset.get("kafka_offset")) {
            (Json::Null, _) => None,
            (_, None) => {
                return Err(result(
                    "The offset for a sink connector should either be null or contain the key 'kafka_offset'",
                ));
            }
            (_, Some(offset)) => {
                let offset = text(offset);
                Some(offset.parse::<i64>().map_err(|_| invalid("offset", "Offset", &offset))?)
            }
        };
        offsets.insert(TopicPartition::new(text(topic), number), offset);
    }
    Ok(offsets)
}

/// Removes the members with which a source verifies its position. They would contradict a position
/// that a user edits and submits.
fn without_checks(mut offset: Json) -> Json {
    if let Json::Object(members) = &mut offset {
        members.retain(|(name, _)| !name.starts_with("ottla.check."));
    }
    offset
}
