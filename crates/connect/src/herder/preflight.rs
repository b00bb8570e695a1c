//! Runs a connector's checks against its external system. Nothing is created or changed.

use std::time::Duration;

use ottla_connect_api::config::Properties;
use ottla_connect_warnings::Warnings;
use tokio::time::timeout;

use super::{Herder, RestError, RestResult};
use crate::plugins::ConnectorPlugin;
use crate::redactor::Redactor;
use crate::runtime::with_causes;
use crate::store::{ConnectorOffsets, OFFSETS_TOPIC};
use crate::validation::keys::CONNECTOR_CLASS;

/// Time allowed for the checks. Many HTTP clients give up after 30 seconds.
const PREFLIGHT_TIMEOUT: Duration = Duration::from_secs(20);

/// Pairs of a setting name and a message.
type Problems = Vec<(String, String)>;

impl Herder {
    /// Returns the problems that would fail the tasks of a valid, unresolved configuration. A check
    /// that cannot be completed is a problem too.
    pub(super) async fn preflight(
        &self,
        plugin: &ConnectorPlugin,
        name: &str,
        config: &Properties,
    ) -> Problems {
        let unchecked = |reason: &str| {
            vec![(CONNECTOR_CLASS.to_owned(), format!("cannot check the configuration: {reason}"))]
        };
        // A validation response has no place for warnings, so they are only logged.
        let warnings = Warnings::new(&format!("{name}-validation"));
        let checks = warnings.scope(self.run_checks(plugin, name, config));
        let problems = match timeout(PREFLIGHT_TIMEOUT, checks).await {
            Ok(Ok(problems)) => problems,
            Ok(Err(error)) => unchecked(&error.message),
            Err(_) => unchecked(&format!("no result within {PREFLIGHT_TIMEOUT:?}")),
        };
        let redactor = Redactor::new(&self.context.providers, config);
        problems.into_iter().map(|(setting, text)| (setting, redactor.redact(&text))).collect()
    }

    async fn run_checks(
        &self,
        plugin: &ConnectorPlugin,
        name: &str,
        config: &Properties,
    ) -> RestResult<Problems> {
        let resolved = self.context.resolve(config)?;
        let checked = match plugin {
            ConnectorPlugin::Source(source) => {
                let topic = resolved.get(OFFSETS_TOPIC).map(|topic| topic.trim());
                let offsets = self.existing_offsets(name, config, topic).await?;
                source.preflight(&resolved, &offsets).await
            }
            ConnectorPlugin::Sink(sink) => sink.preflight(&resolved).await,
        };
        checked.map_err(|error| RestError::internal(with_causes(&error)))
    }

    /// Reads a source's offsets without creating its dedicated offsets `topic`.
    async fn existing_offsets(
        &self,
        name: &str,
        config: &Properties,
        topic: Option<&str>,
    ) -> RestResult<ConnectorOffsets> {
        let mut config = config.clone();
        if let Some(topic) = topic {
            let topics = self.admin_for(&config)?.list_topics(true).await;
            let topics = topics.map_err(|error| RestError::internal(error.to_string()))?;
            if !topics.iter().any(|known| known.name == topic) {
                config.remove(OFFSETS_TOPIC);
            }
        }
        let offsets = self.source_offsets(name, &config).await?;
        offsets.close().await;
        Ok(offsets)
    }
}
