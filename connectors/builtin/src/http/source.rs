//! `HttpSource`, which polls an endpoint for the elements of a JSON array, like castorm's
//! connector.

mod config;
mod offset;
mod page;
mod requests;
mod task;
mod template;

use ottla_connect_api::config::{ConfigDef, Properties};
use ottla_connect_api::json::Json;
use ottla_connect_api::{
    BoxFuture, ConnectError, Connector, SourceConnector, SourceOffsets, SourceTask,
};
use ottla_connectors_common::descriptor;

use self::config::SourceConfig;
use self::offset::Offset;
use self::task::HttpTask;
use super::text::problems;

/// Castorm's `HttpSourceConnector`.
pub struct HttpSource;

impl Connector for HttpSource {
    descriptor!(
        class = "com.github.castorm.kafka.connect.http.HttpSourceConnector",
        task_class = "com.github.castorm.kafka.connect.http.HttpSourceTask",
    );

    fn config(&self) -> ConfigDef {
        config::definition()
    }

    /// Returns a single task, because a second task would fetch the same records.
    fn task_configs(&self, config: &Properties, _: usize) -> Result<Vec<Properties>, ConnectError> {
        Ok(vec![config.clone()])
    }
}

impl SourceConnector for HttpSource {
    fn start<'a>(
        &'a self,
        properties: &'a Properties,
        offsets: &'a dyn SourceOffsets,
    ) -> BoxFuture<'a, Result<Box<dyn SourceTask>, ConnectError>> {
        Box::pin(async move {
            let config = SourceConfig::new(properties)?;
            let offset = match offsets.offset(&offset::partition()) {
                Some(stored) if !stored.members().is_empty() => Offset::from_json(&stored)?,
                _ => config.initial_offset.clone(),
            };
            Ok(Box::new(HttpTask::new(config, offset)) as Box<dyn SourceTask>)
        })
    }

    /// Loads the settings. No request is sent, because any request may have side effects.
    fn preflight<'a>(
        &'a self,
        properties: &'a Properties,
        _: &'a dyn SourceOffsets,
    ) -> BoxFuture<'a, Result<Vec<(String, String)>, ConnectError>> {
        Box::pin(async move { Ok(problems(SourceConfig::new(properties))) })
    }

    fn exactly_once(&self, properties: &Properties) -> Option<bool> {
        Some(config::page_format(properties).is_ok_and(|format| format.deduplicates_exactly()))
    }

    fn check_offset(&self, partition: &Json, offset: &Json) -> Result<(), ConnectError> {
        if !offset.is_null() && !partition.members().is_empty() {
            return Err(ConnectError::connect("The only partition of this connector is {}"));
        }
        Offset::from_json(offset).map(drop)
    }
}
