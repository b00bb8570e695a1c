//! The Redis sink connector and its task. A batch is sent as one pipeline per server, and is
//! complete once all replies have been read.

use std::collections::BTreeSet;
use std::time::Duration;

use ottla_connect_api::config::{ConfigDef, Properties};
use ottla_connect_api::record::ConnectRecord;
use ottla_connect_api::{
    BoxFuture, ConnectError, Connector, SinkConnector, SinkPartition, SinkTask,
};
use ottla_connectors_common::descriptor;
use ottla_connectors_common::outbound::{Address, Backoff};
use ottla_connectors_common::placeholders::{PLACEHOLDER, Placeholders};
use ottla_connectors_common::routing::TopicRouting;

use crate::batch::{RejectedRecords, Write};
use crate::collisions::AmbiguousKeys;
use crate::commands::commands;
use crate::config::{SinkConfig, Target, definition};
use crate::connection::Transport;
use crate::deployment::Deployment;
use crate::replicas::Replicas;
use crate::server::URI;

/// Backoff after the first failure.
const INITIAL_BACKOFF: Duration = Duration::from_millis(100);

/// Redis's `RedisSinkConnector`.
pub struct RedisSink;

impl Connector for RedisSink {
    descriptor!(
        class = "com.redis.kafka.connect.RedisSinkConnector",
        task_class = "com.redis.kafka.connect.sink.RedisSinkTask",
    );

    fn config(&self) -> ConfigDef {
        definition()
    }

    /// The URI is left out of the definition because it may contain a password, which validation
    /// responses would expose.
    fn has_key(&self, name: &str) -> bool {
        name == URI
    }

    fn task_configs(
        &self,
        config: &Properties,
        tasks_max: usize,
    ) -> Result<Vec<Properties>, ConnectError> {
        SinkConfig::new(config, &definition().parse(config)?)?;
        Ok(vec![config.clone(); tasks_max.max(1)])
    }
}

impl SinkConnector for RedisSink {
    fn start<'a>(
        &'a self,
        properties: &'a Properties,
    ) -> BoxFuture<'a, Result<Box<dyn SinkTask>, ConnectError>> {
        Box::pin(async move { Ok(Box::new(RedisTask::new(properties)?) as Box<dyn SinkTask>) })
    }

    fn preflight<'a>(
        &'a self,
        properties: &'a Properties,
    ) -> BoxFuture<'a, Result<Vec<(String, String)>, ConnectError>> {
        Box::pin(async move {
            let RedisTask { config, transport, mut known_nodes, .. } = RedisTask::new(properties)?;
            let deployment =
                Deployment::connect(&transport, &config.server, &mut known_nodes).await?;
            let problem = deployment.write_error(&config).await?;
            Ok(Vec::from_iter(problem.map(|error| (URI.to_owned(), error.message))))
        })
    }
}

struct RedisTask {
    config: SinkConfig,
    routing: TopicRouting,
    transport: Transport,
    placeholders: Placeholders,
    deployment: Option<Deployment>,
    known_nodes: BTreeSet<Address>,
    replicas: Replicas,
    keys: AmbiguousKeys,
    backoff: Backoff,
    rejected: RejectedRecords,
    /// Whether the batch has been written on the open connections and only awaits confirmation from
    /// replicas or a sentinel. Rewriting it on every attempt would fill streams and lists with
    /// duplicates.
    awaits_confirmation: bool,
}

impl SinkTask for RedisTask {
    fn put<'a>(
        &'a mut self,
        records: &'a [ConnectRecord],
    ) -> BoxFuture<'a, Result<(), ConnectError>> {
        Box::pin(async move {
            self.backoff.ready().await?;
            self.write(records).await.map_err(|error| self.backoff.failed(error))?;
            self.backoff.succeeded();
            Ok(())
        })
    }

    fn refused_records(&mut self) -> RejectedRecords {
        std::mem::take(&mut self.rejected)
    }

    fn topics_matched(&mut self, topics: &[String]) {
        self.routing.add_topics(topics);
    }

    fn assigned<'a>(
        &'a mut self,
        _: &'a [SinkPartition],
        taken: &'a [SinkPartition],
    ) -> BoxFuture<'a, Result<(), ConnectError>> {
        // The retried batch will lack the revoked partitions' records, so it must be written again.
        self.awaits_confirmation &= taken.is_empty();
        self.routing.warn_about_shared_keys(|name| {
            let keyspace = self.config.keyspace.replace("${topic}", name);
            self.config.target.is_keyed().then(|| format!("the keyspace '{keyspace}'"))
        });
        Box::pin(std::future::ready(Ok(())))
    }
}

impl RedisTask {
    fn new(properties: &Properties) -> Result<RedisTask, ConnectError> {
        let settings = definition().parse(properties)?;
        let config = SinkConfig::new(properties, &settings)?;
        Ok(RedisTask {
            transport: Transport {
                tls: config.server.tls(&settings)?,
                timeout: config.timeout.saturating_add(config.replicas_timeout),
            },
            config,
            routing: TopicRouting::new(properties)?,
            placeholders: Placeholders::new(PLACEHOLDER),
            deployment: None,
            known_nodes: BTreeSet::new(),
            replicas: Replicas::default(),
            keys: AmbiguousKeys::default(),
            backoff: Backoff::new(INITIAL_BACKOFF, None),
            rejected: Vec::new(),
            awaits_confirmation: false,
        })
    }

    async fn write(&mut self, records: &[ConnectRecord]) -> Result<(), ConnectError> {
        let config = &self.config;
        let is_written = std::mem::take(&mut self.awaits_confirmation);
        let mut deployment = match self.deployment.take() {
            Some(deployment) => deployment,
            None => {
                Deployment::connect(&self.transport, &config.server, &mut self.known_nodes).await?
            }
        };
        if !is_written {
            let mut writes = Vec::new();
            let mut rejected = Vec::new();
            for (index, record) in records.iter().enumerate() {
                let claimed = match config.target {
                    Target::Stream => Ok(()),
                    _ => self.keys.claim(&record.topic, &record.key.value),
                };
                match claimed.and_then(|()| commands(config, &self.placeholders, record)) {
                    Ok(commands) => writes.push(Write { index, commands }),
                    Err(error) => rejected.push((index, error)),
                }
            }
            rejected.extend(deployment.write(&self.transport, config, writes).await?);
            rejected.sort_by_key(|(index, _)| *index);
            self.rejected = rejected;
        }
        let shortfall = self.replicas.confirm(&deployment.written(), config).await?;
        let new_primary = deployment.new_primary(&self.transport, &config.server).await;
        if let Ok(Some(address)) = &new_primary {
            // The connections are dropped, so the next attempt writes the batch to the new primary.
            return Err(ConnectError::retriable(format!(
                "Redis at {address} is the new primary, and may lack the last batch"
            )));
        }
        self.deployment = Some(deployment);
        let unconfirmed = new_primary.err().or(shortfall);
        self.awaits_confirmation = unconfirmed.is_some();
        unconfirmed.map_or(Ok(()), Err)
    }
}
