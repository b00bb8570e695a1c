//! `MirrorHeartbeatConnector`, which emits a record every second by default so that replication lag
//! can be measured.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use ottla_client::Admin;
use ottla_connect_api::config::{ConfigDef, ConfigKey, ConfigType, Importance, Properties};
use ottla_connect_api::data::{Schema, SchemaAndValue, SchemaType, Value};
use ottla_connect_api::json::Json;
use ottla_connect_api::record::ConnectRecord;
use ottla_connect_api::{
    BoxFuture, ConnectError, Connector, SourceConnector, SourceOffsets, SourceRecord, SourceTask,
};
use ottla_connectors_common::descriptor;
use tokio::time::{Instant, sleep_until};

use super::policy::HEARTBEATS;
use super::settings::{MirrorConfig, Side, definition, interval};
use super::{formats, internal_topics, offsets};

/// Kafka's `MirrorHeartbeatConnector`.
pub struct MirrorHeartbeat;

impl Connector for MirrorHeartbeat {
    descriptor!(
        class = "org.apache.kafka.connect.mirror.MirrorHeartbeatConnector",
        task_class = "org.apache.kafka.connect.mirror.MirrorHeartbeatTask",
    );

    fn has_key(&self, _name: &str) -> bool {
        // Each MirrorMaker connector receives all of the flow's settings, including client
        // settings.
        true
    }

    fn makes_clients(&self) -> bool {
        true
    }

    fn config(&self) -> ConfigDef {
        let key = |name, kind, text| ConfigKey::new(name, kind, text).importance(Importance::Low);
        definition([
            key("emit.heartbeats.enabled", ConfigType::Boolean, "Write heartbeats.").or("true"),
            key(
                "emit.heartbeats.interval.seconds",
                ConfigType::Long,
                "Interval between heartbeats.",
            )
            .or("1"),
            key(
                "heartbeats.topic.replication.factor",
                ConfigType::Short,
                "Replication factor of the heartbeats topic.",
            )
            .or("3"),
        ])
    }

    fn task_configs(
        &self,
        config: &Properties,
        _tasks_max: usize,
    ) -> Result<Vec<Properties>, ConnectError> {
        let is_enabled = interval(&self.config().parse(config)?, "emit.heartbeats").is_some();
        Ok(if is_enabled { vec![config.clone()] } else { Vec::new() })
    }
}

impl SourceConnector for MirrorHeartbeat {
    fn start<'a>(
        &'a self,
        config: &'a Properties,
        _offsets: &'a dyn SourceOffsets,
    ) -> BoxFuture<'a, Result<Box<dyn SourceTask>, ConnectError>> {
        Box::pin(async move {
            let config = MirrorConfig::new(&self.config(), config)?;
            let interval = config
                .interval("emit.heartbeats")
                .unwrap_or(Duration::from_secs(1))
                .max(Duration::from_millis(1));
            Ok(Box::new(HeartbeatTask {
                admin: config.admin(Side::Target, "heartbeats-target-admin")?,
                config,
                interval,
                next: Instant::now() + interval,
                is_created: false,
            }) as Box<dyn SourceTask>)
        })
    }

    fn preflight<'a>(
        &'a self,
        config: &'a Properties,
        _offsets: &'a dyn SourceOffsets,
    ) -> BoxFuture<'a, Result<Vec<(String, String)>, ConnectError>> {
        Box::pin(async move {
            if self.task_configs(config, 1)?.is_empty() {
                return Ok(Vec::new());
            }
            let config = MirrorConfig::new(&self.config(), config)?;
            config.check_connection(Side::Target).await?;
            Ok(Vec::new())
        })
    }

    fn check_offset(&self, partition: &Json, offset: &Json) -> Result<(), ConnectError> {
        offsets::check(
            partition,
            &["sourceClusterAlias", "targetClusterAlias"],
            false,
            offset,
            true,
        )
    }
}

struct HeartbeatTask {
    config: MirrorConfig,
    admin: Admin,
    interval: Duration,
    next: Instant,
    /// Whether the heartbeats topic has been created.
    is_created: bool,
}

impl SourceTask for HeartbeatTask {
    fn poll(&mut self) -> BoxFuture<'_, Result<Vec<SourceRecord>, ConnectError>> {
        Box::pin(async move {
            if !self.is_created {
                let factor = self.config.settings.number("heartbeats.topic.replication.factor");
                let ensured =
                    internal_topics::ensure(&self.admin, HEARTBEATS, factor.unwrap_or(-1)).await;
                ensured.map_err(|error| ConnectError::retriable(error.to_string()))?;
                self.is_created = true;
            }
            sleep_until(self.next).await;
            self.next = Instant::now() + self.interval;
            let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
            let now_ms = now.as_millis() as i64;
            let source = &self.config.policy.source;
            let target = &self.config.target;
            let (key, value) = formats::heartbeat(source, target, now_ms);
            let bytes =
                |bytes| SchemaAndValue::new(Schema::new(SchemaType::Bytes), Value::Bytes(bytes));
            let mut record = ConnectRecord::new(HEARTBEATS, bytes(value));
            record.key = bytes(key);
            record.partition = Some(0);
            record.timestamp = Some(now_ms);
            let partition = Json::object([
                ("sourceClusterAlias", source.as_str().into()),
                ("targetClusterAlias", target.as_str().into()),
            ]);
            Ok(vec![SourceRecord { record, partition, offset: offsets::offset(0) }])
        })
    }
}

#[cfg(test)]
mod tests {
    use super::super::settings::properties;
    use super::*;

    #[test]
    fn a_negative_interval_disables_heartbeats() {
        for (seconds, tasks) in [("1", 1), ("-1", 0)] {
            let config = properties(&[
                ("source.cluster.alias", "a"),
                ("emit.heartbeats.interval.seconds", seconds),
            ]);
            assert_eq!(MirrorHeartbeat.task_configs(&config, 1).expect("valid").len(), tasks);
        }
    }
}
