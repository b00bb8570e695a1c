//! The S3 sink connector, which validates its configuration and starts tasks.

use std::sync::Arc;

use ottla_connect_api::config::{ConfigDef, Properties};
use ottla_connect_api::{BoxFuture, ConnectError, Connector, SinkConnector, SinkTask};
use ottla_connectors_common::descriptor;
use ottla_connectors_common::keys::warn_if_set;
use ottla_object_store::{Environment, ObjectStore};

use crate::access;
use crate::config::{SinkConfig, store_settings};
use crate::keys::{CUSTOMER_KEY, definition};
use crate::task::S3Task;

/// Confluent's `S3SinkConnector`.
pub struct S3Sink {
    environment: Environment,
}

impl S3Sink {
    /// Creates a sink that falls back to the worker's environment for values such as credentials.
    #[must_use]
    pub fn new(environment: Environment) -> Self {
        Self { environment }
    }

    fn open(
        &self,
        properties: &Properties,
    ) -> Result<(SinkConfig, Arc<dyn ObjectStore>), ConnectError> {
        let settings = definition().parse(properties)?;
        warn_if_set(&settings, "format.json.schema.enable", "use AvroFormat to store schemas");
        let store = store_settings(properties, &settings, &self.environment)?.open();
        Ok((
            SinkConfig::new(properties, &settings)?,
            store.map_err(|error| ConnectError::config(error.to_string()))?,
        ))
    }
}

impl Connector for S3Sink {
    descriptor!(
        class = "io.confluent.connect.s3.S3SinkConnector",
        task_class = "io.confluent.connect.s3.S3SinkTask",
    );

    fn config(&self) -> ConfigDef {
        definition()
    }

    /// The customer key is left out of the definition because its name is not recognized as a
    /// secret, so validation responses would expose it.
    fn has_key(&self, name: &str) -> bool {
        name == CUSTOMER_KEY
    }

    fn validate(&self, properties: &Properties) -> Vec<(String, String)> {
        let Err(error) = self.task_configs(properties, 1) else { return Vec::new() };
        // The offending setting is the first one that the message names, ignoring Kafka's "Invalid
        // value" prefix.
        let message = error.message;
        let named = message.split_once(" for configuration ").map_or(&*message, |(_, rest)| rest);
        let keys = definition().keys;
        let positions = keys.iter().filter_map(|key| Some((named.find(&*key.name)?, &*key.name)));
        let name = positions.min().map_or("s3.bucket.name", |(_, name)| name).to_owned();
        vec![(name, message)]
    }

    fn task_configs(
        &self,
        properties: &Properties,
        tasks_max: usize,
    ) -> Result<Vec<Properties>, ConnectError> {
        let settings = definition().parse(properties)?;
        SinkConfig::new(properties, &settings)?;
        store_settings(properties, &settings, &self.environment)?;
        Ok(vec![properties.clone(); tasks_max.max(1)])
    }
}

impl SinkConnector for S3Sink {
    fn start<'a>(
        &'a self,
        properties: &'a Properties,
    ) -> BoxFuture<'a, Result<Box<dyn SinkTask>, ConnectError>> {
        Box::pin(async move {
            let (config, store) = self.open(properties)?;
            Ok(Box::new(S3Task::new(config, store)) as Box<dyn SinkTask>)
        })
    }

    fn preflight<'a>(
        &'a self,
        properties: &'a Properties,
    ) -> BoxFuture<'a, Result<Vec<(String, String)>, ConnectError>> {
        Box::pin(async move {
            let (config, store) = self.open(properties)?;
            match access::check(&*store, &config).await {
                Ok(()) => Ok(Vec::new()),
                Err(error) if error.is_retriable() => Err(error),
                Err(error) => Ok(vec![("s3.bucket.name".to_owned(), error.message)]),
            }
        })
    }
}
