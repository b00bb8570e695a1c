//! `SearchSink`, which indexes records in OpenSearch or Elasticsearch like Confluent's and Aiven's
//! sinks.
//!
//! # Layout
//! - `keys`, `config`: each vendor's settings and the shared configuration; no I/O
//! - `targets`: maps topics to indices or data streams; no I/O
//! - `document`, `mapping`, `operation`: build documents, mappings and bulk operations; no I/O
//! - `response`: parses bulk responses; no I/O
//! - `overwrites`: repeats the operations of keys that may have changed partitions; no I/O
//! - `progress`: tracks completed records and conflicts caused by redelivery; no I/O
//! - `cluster`: sends requests, with failover between servers
//! - `indices`: creates missing indices, data streams and mappings
//! - `origins`: keeps the offsets of merged and recreated topics apart
//! - `claims`: orders the topics that tasks add to an index at the same time
//! - `task`: writes each batch as sequential bulk requests

mod claims;
mod cluster;
mod config;
mod document;
mod indices;
mod keys;
mod mapping;
mod operation;
mod origins;
mod overwrites;
mod progress;
mod response;
mod targets;
mod task;
#[cfg(test)]
mod tests;

use ottla_connect_api::config::{ConfigDef, Properties};
use ottla_connect_api::{BoxFuture, ConnectError, Connector, SinkConnector, SinkTask};
use ottla_connectors_common::routing::TopicRouting;

use self::cluster::Cluster;
use self::config::SinkConfig;
use self::keys::Vendor;
use self::task::SearchTask;

/// The OpenSearch and Elasticsearch sink under one of its class names, with that class's settings
/// and defaults.
#[derive(Clone, Copy, Debug)]
pub struct SearchSink {
    class: &'static str,
    task_class: &'static str,
    vendor: Vendor,
}

impl SearchSink {
    /// Confluent's `ElasticsearchSinkConnector`.
    pub const ELASTICSEARCH: SearchSink = SearchSink {
        class: "io.confluent.connect.elasticsearch.ElasticsearchSinkConnector",
        task_class: "io.confluent.connect.elasticsearch.ElasticsearchSinkTask",
        vendor: Vendor::Confluent,
    };

    /// Aiven's `OpenSearchSinkConnector`.
    pub const OPENSEARCH: SearchSink = SearchSink {
        class: "io.aiven.kafka.connect.opensearch.OpenSearchSinkConnector",
        task_class: "io.aiven.kafka.connect.opensearch.OpenSearchSinkTask",
        vendor: Vendor::Aiven,
    };

    /// Aiven's `OpensearchSinkConnector`, as it was spelled before version 4.
    pub const OPENSEARCH_3: SearchSink = SearchSink {
        class: "io.aiven.kafka.connect.opensearch.OpensearchSinkConnector",
        task_class: "io.aiven.kafka.connect.opensearch.OpensearchSinkTask",
        vendor: Vendor::Aiven,
    };
}

impl Connector for SearchSink {
    fn class(&self) -> &'static str {
        self.class
    }

    fn task_class(&self) -> &'static str {
        self.task_class
    }

    fn version(&self) -> &'static str {
        ottla_connectors_common::VERSION
    }

    fn config(&self) -> ConfigDef {
        self.vendor.definition()
    }

    /// Both vendors' quick starts set `type.name`, although servers no longer have mapping types.
    fn has_key(&self, name: &str) -> bool {
        name == "type.name"
    }

    fn task_configs(
        &self,
        config: &Properties,
        tasks_max: usize,
    ) -> Result<Vec<Properties>, ConnectError> {
        SinkConfig::new(self.vendor, config)?;
        Ok(vec![config.clone(); tasks_max.max(1)])
    }
}

impl SinkConnector for SearchSink {
    fn start<'a>(
        &'a self,
        config: &'a Properties,
    ) -> BoxFuture<'a, Result<Box<dyn SinkTask>, ConnectError>> {
        Box::pin(async move {
            let task =
                SearchTask::new(SinkConfig::new(self.vendor, config)?, TopicRouting::new(config)?)?;
            Ok(Box::new(task) as Box<dyn SinkTask>)
        })
    }

    fn preflight<'a>(
        &'a self,
        properties: &'a Properties,
    ) -> BoxFuture<'a, Result<Vec<(String, String)>, ConnectError>> {
        Box::pin(async move {
            let config = SinkConfig::new(self.vendor, properties)?;
            let mut cluster = Cluster::new(&config)?;
            let routing = TopicRouting::new(properties)?;
            let names = routing.fixed_names();
            if names.is_empty() {
                cluster.check_credentials().await.map_err(|failure| failure.error)?;
            }
            let mut problems = Vec::new();
            for (_, name) in names {
                let problem = match config.targets.for_topic(&name) {
                    Ok(target) => match indices::mappings(&mut cluster, &target).await {
                        Ok(None) if !config.targets.are_created() => indices::missing(&target),
                        Ok(_) => continue,
                        Err(failure) => return Err(failure.error),
                    },
                    Err(error) => error,
                };
                problems.push(("topics".to_owned(), problem.message));
            }
            Ok(problems)
        })
    }
}
